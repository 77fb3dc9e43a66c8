//! The cluster's default limits for streams, by key prefix. This module only stores them: each shard
//! applies its own copy.

use borsh::{BorshDeserialize, BorshSerialize};
use std::collections::BTreeMap;

/// The most key prefixes that may have defaults. Each checkpoint of each shard repeats all of them.
pub const DEFAULTS_PREFIXES_MAX: usize = 256;

/// The length in bytes of the longest key prefix that may have default limits.
pub const DEFAULTS_PREFIX_BYTES_MAX: usize = 256;

/// The cluster's current default limits for streams, by key prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ClusterDefaults {
    /// The revision of the defaults. It grows with each change, and is 0 before the first.
    pub revision: u64,
    pub by_prefix: BTreeMap<Vec<u8>, PrefixLimits>,
}

/// The limits for the streams under one prefix. `None` is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct PrefixLimits {
    pub age_ms: Option<u64>,
    pub bytes: Option<u64>,
    pub entries: Option<u64>,
    pub idle_ms: Option<u64>,
}

impl ClusterDefaults {
    /// Whether limits can be set for `prefix`: it is not too long, and either has limits already or fits
    /// within the maximum number of prefixes.
    pub fn has_room_for(&self, prefix: &[u8]) -> bool {
        let is_free = self.by_prefix.len() < DEFAULTS_PREFIXES_MAX;
        prefix.len() <= DEFAULTS_PREFIX_BYTES_MAX
            && (is_free || self.by_prefix.contains_key(prefix))
    }

    /// Sets the limits of a prefix, or deletes the prefix.
    pub(crate) fn change(&mut self, prefix: Vec<u8>, limits: Option<PrefixLimits>) {
        match limits {
            Some(limits) => self.by_prefix.insert(prefix, limits),
            None => self.by_prefix.remove(&prefix),
        };
        self.revision += 1;
    }
}
