//! Redis's names for the types of keys.

use streams::KeyType;
use streams::collection::CollectionType;

use super::arguments::is_word;

const ALL: [KeyType; 6] = [
    KeyType::Stream,
    KeyType::String,
    KeyType::Collection(CollectionType::Hash),
    KeyType::Collection(CollectionType::Set),
    KeyType::Collection(CollectionType::SortedSet),
    KeyType::Collection(CollectionType::List),
];

pub(crate) fn name(key_type: KeyType) -> &'static str {
    match key_type {
        KeyType::Stream => "stream",
        KeyType::String => "string",
        KeyType::Collection(CollectionType::Hash) => "hash",
        KeyType::Collection(CollectionType::Set) => "set",
        KeyType::Collection(CollectionType::SortedSet) => "zset",
        KeyType::Collection(CollectionType::List) => "list",
    }
}

/// The type with this name, ignoring case; `None` if Weir has no such type.
pub(crate) fn named(word: &[u8]) -> Option<KeyType> {
    ALL.into_iter().find(|key_type| is_word(word, name(*key_type)))
}
