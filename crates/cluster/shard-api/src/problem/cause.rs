//! The cause of a problem: words, and the keys that they are about. It becomes text only for a reader, who may not be
//! allowed to see every key.

use std::fmt;
use std::ops::Add;

use serde::{Deserialize, Serialize};

/// A cause keeps no longer key, because causes travel between nodes.
const KEY_BYTES_MAX: usize = 1024;

/// A problem's text shows at most this many bytes of the name of a stream or group.
pub(super) const NAME_BYTES_SHOWN: usize = 100;

/// The name of a stream or group, for the text of a problem.
pub fn name_shown(name: &[u8]) -> String {
    name[..name.len().min(NAME_BYTES_SHOWN)].escape_ascii().to_string()
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Cause(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Part {
    Words(String),
    /// Only for readers who may see the key. If that is unknown, they must be allowed to see all keys.
    Subject {
        key: Option<Vec<u8>>,
        words: String,
    },
}

impl Cause {
    /// Words that reveal something of a key.
    pub fn subject(key: Option<&[u8]>, words: String) -> Self {
        let key = key.filter(|it| it.len() <= KEY_BYTES_MAX).map(<[u8]>::to_vec);
        Self(vec![Part::Subject { key, words }])
    }

    pub fn key(key: &[u8]) -> Self {
        Self::name_in(key, key)
    }

    /// A name that belongs to a key, such as that of a group.
    pub fn name_in(key: &[u8], name: &[u8]) -> Self {
        Self::subject(Some(key), format!("'{}'", name_shown(name)))
    }

    pub fn joined(causes: impl IntoIterator<Item = Self>, separator: &str) -> Option<Self> {
        causes.into_iter().reduce(|all, next| all + separator + next)
    }

    /// The text for a reader who `sees` only some keys. For `None`, `sees` says whether the reader sees every key.
    pub fn text_for(&self, sees: impl Fn(Option<&[u8]>) -> bool) -> String {
        let parts = self.0.iter().map(|part| match part {
            Part::Subject { key, .. } if !sees(key.as_deref()) => "(hidden)",
            Part::Words(words) | Part::Subject { words, .. } => words,
        });
        parts.collect()
    }
}

impl<T: Into<String>> From<T> for Cause {
    fn from(words: T) -> Self {
        Self(vec![Part::Words(words.into())])
    }
}

impl<T: Into<Self>> Add<T> for Cause {
    type Output = Self;

    fn add(mut self, more: T) -> Self {
        self.0.extend(more.into().0);
        self
    }
}

/// The whole text, for the log and for operators.
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text_for(|_| true))
    }
}
