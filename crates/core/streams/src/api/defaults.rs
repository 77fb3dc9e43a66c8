//! Defaults by key prefix. The meta group stores them, and each shard takes over a copy by a command.

use bytes::Bytes;

use super::policy::Retention;

/// The defaults of the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Defaults {
    /// Grows with each change. A shard ignores defaults that are not newer than its own.
    pub revision: u64,
    /// The defaults for each prefix, sorted by prefix. The longest prefix that matches a key applies.
    pub prefixes: Vec<PrefixDefaults>,
}

/// The defaults for the streams whose keys begin with `prefix`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PrefixDefaults {
    pub prefix: Bytes,
    pub retention: Retention,
    /// IDLE-MS: a stream is deleted after this long without an append.
    pub idle_ms: Option<u64>,
}

impl Defaults {
    /// The approximate size in memory.
    pub fn bytes(&self) -> usize {
        self.prefixes.iter().map(|it| size_of_val(it) + it.prefix.len()).sum()
    }
}
