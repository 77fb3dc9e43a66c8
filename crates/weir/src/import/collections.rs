//! Copies hashes, sets and sorted sets with their times to live, one whole collection at a time. They
//! are chosen by a pattern, as strings are.

use std::collections::BTreeMap;

use backup_format::COLLECTIONS_BYTES_MAX;
use bytes::Bytes;

use super::cursor::PAGE_ITEMS_MAX;
use super::error::ImportError;
use super::progress::{Observer, Omission, Step};
use super::reply;
use super::server::{Request, Server, request, word};
use super::values::NO_EXPIRY;

/// Redis's names for one type of collection, and for its commands.
pub(super) struct CollectionType {
    pub(super) name: &'static str,
    scan: &'static [u8],
    add: &'static [u8],
    remove: &'static [u8],
    content: Content,
}

/// What an element has beside its name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Value,
    Nothing,
    Score,
}

#[rustfmt::skip]
pub(super) static TYPES: [CollectionType; 3] = [
    CollectionType { name: "hash", scan: b"HSCAN", add: b"HSET", remove: b"HDEL", content: Content::Value },
    CollectionType { name: "set",  scan: b"SSCAN", add: b"SADD", remove: b"SREM", content: Content::Nothing },
    CollectionType { name: "zset", scan: b"ZSCAN", add: b"ZADD", remove: b"ZREM", content: Content::Score },
];

/// The content of each element by its name; empty in a set.
type Elements = BTreeMap<Bytes, Bytes>;

impl CollectionType {
    /// Makes the target's collection equal to the source's, and reads it back. Unless it `replaces`, it
    /// only adds elements, which continues an interrupted copy. Returns `false` if the source's
    /// collection is gone meanwhile.
    pub(super) async fn copy(
        &self,
        source: &mut Server,
        target: &mut Server,
        key: &[u8],
        replaces: bool,
        observer: Observer<'_>,
    ) -> Result<bool, ImportError> {
        let original = self.read(source, key).await?;
        let left_ms = source.query(&[b"PTTL", key], reply::integer).await?;
        let expiry = match left_ms {
            _ if original.is_empty() => return Ok(false),
            NO_EXPIRY => request(&[b"PERSIST", key]),
            1.. => request(&[b"PEXPIRE", key, &word(left_ms)]),
            _ => return Ok(false),
        };
        if self.content == Content::Value && has_expiring_field(source, key, &original).await? {
            observer(Step::Omitted(Omission::FieldExpiry, key));
        }
        let of_type = target.query(&[b"TYPE", key], reply::bytes).await?;
        if of_type != "none" && of_type != self.name {
            return Err(ImportError::CollectionOfOtherType { key: key.to_vec() });
        }
        let earlier = self.read(target, key).await?;
        if !replaces && earlier.iter().any(|(name, content)| original.get(name) != Some(content)) {
            return Err(ImportError::CollectionExists { key: key.to_vec() });
        }
        let surplus = earlier.keys().filter(|name| !original.contains_key(*name));
        let missing = original.iter().filter(|(name, content)| earlier.get(*name) != Some(content));
        let removals = surplus.map(|name| request(&[self.remove, key, name]));
        let additions = missing.map(|(name, content)| self.addition(key, name, content));
        let requests: Vec<Request> = removals.chain(additions).chain([expiry]).collect();
        for page in requests.chunks(PAGE_ITEMS_MAX) {
            target.call_all(page).await?;
        }
        match self.read(target, key).await? {
            copy if copy == original => Ok(true),
            copy if copy.is_empty() && left_ms != NO_EXPIRY => Ok(false),
            _ => Err(ImportError::CollectionChanged { key: key.to_vec() }),
        }
    }

    fn addition(&self, key: &[u8], name: &[u8], content: &[u8]) -> Request {
        match self.content {
            Content::Value => request(&[self.add, key, name, content]),
            Content::Nothing => request(&[self.add, key, name]),
            Content::Score => request(&[self.add, key, content, name]),
        }
    }

    /// A scan, so that a large collection doesn't hold up its server.
    async fn read(&self, server: &mut Server, key: &[u8]) -> Result<Elements, ImportError> {
        let mut elements = Elements::new();
        let mut bytes = 0;
        let mut cursor = word(0);
        loop {
            let words = [self.scan, key, &cursor, b"COUNT", &word(PAGE_ITEMS_MAX)];
            let (next, found) = server.query(&words, reply::scanned).await?;
            bytes += found.iter().map(Bytes::len).sum::<usize>();
            if bytes > COLLECTIONS_BYTES_MAX {
                return Err(ImportError::CollectionTooLarge { key: key.to_vec() });
            }
            let mut found = found.into_iter();
            while let Some(name) = found.next() {
                let content = match self.content {
                    Content::Value => found.next(),
                    Content::Nothing => None,
                    Content::Score => found.next().map(canonical_score),
                };
                elements.insert(name, content.unwrap_or_default());
            }
            if next == "0" {
                return Ok(elements);
            }
            cursor = next;
        }
    }
}

/// Whether one of these fields of a hash has a time to live. A server without `HPTTL` has none.
async fn has_expiring_field(
    server: &mut Server,
    key: &[u8],
    fields: &Elements,
) -> Result<bool, ImportError> {
    let names = Vec::from_iter(fields.keys().map(|name| &name[..]));
    for page in names.chunks(PAGE_ITEMS_MAX) {
        let count = word(page.len());
        let words = [&[b"HPTTL", key, b"FIELDS", &count], page].concat();
        let Some(times) = server.try_call(&words).await? else { return Ok(false) };
        if reply::items(&times).unwrap_or_default().iter().any(|it| it.as_integer() >= Some(0)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Versions of Redis write the same score with different digits, and Weir has no negative zero.
fn canonical_score(text: Bytes) -> Bytes {
    let score = std::str::from_utf8(&text).ok().and_then(|text| text.parse::<f64>().ok());
    score.map_or(text, |score| format!("{:e}", score + 0.0).into())
}
