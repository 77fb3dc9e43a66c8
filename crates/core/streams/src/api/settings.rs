//! The settings of a shard that can change while it runs. They are part of the state and change by
//! a command, so every replica applies a new value at the same place in the log.

use super::limits::{
    BLOCK_BYTES_DEFAULT, BLOCK_BYTES_MAX, BLOCK_ENTRIES_DEFAULT, BLOCK_ENTRIES_MAX,
    COLLECTIONS_BYTES_MAX, IDEMPOTENCE_IDS_MAX, IDEMPOTENCE_MS_MAX, STRINGS_BYTES_MAX,
};

/// A shard's settings. A number out of range counts as the nearest one in range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardSettings {
    /// Grows with each change. A shard ignores settings that are not newer than its own.
    pub revision: u64,
    /// The most entries in a block; 0 stands for `BLOCK_ENTRIES_MAX`.
    pub block_entries_max: u64,
    /// The most bytes in a block, as Redis would encode it; 0 stands for `BLOCK_BYTES_MAX`.
    pub block_bytes_max: u64,
    /// How long a stream remembers producers' ids, unless XCFGSET has set it for the stream.
    pub idempotence_ms: u64,
    /// How many ids a stream remembers of each producer, unless XCFGSET has set it for the stream.
    pub idempotence_ids_max: u64,
    /// The limits of strings and collections; `None` until a client sets one of them.
    pub value_limits: Option<ValueLimits>,
}

/// The most memory that the strings of a shard may be charged, and its collections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValueLimits {
    pub strings_bytes: u64,
    pub collections_bytes: u64,
}

impl Default for ValueLimits {
    fn default() -> Self {
        Self {
            strings_bytes: STRINGS_BYTES_MAX as u64,
            collections_bytes: COLLECTIONS_BYTES_MAX as u64,
        }
    }
}

impl Default for ShardSettings {
    fn default() -> Self {
        Self {
            revision: 0,
            block_entries_max: BLOCK_ENTRIES_DEFAULT,
            block_bytes_max: BLOCK_BYTES_DEFAULT,
            idempotence_ms: IDEMPOTENCE_MS_MAX,
            idempotence_ids_max: IDEMPOTENCE_IDS_MAX,
            value_limits: None,
        }
    }
}

impl ShardSettings {
    /// All numbers but `value_limits`, in the order in which they are encoded.
    pub(crate) fn numbers(&self) -> [u64; 5] {
        let Self { revision, block_entries_max, block_bytes_max, .. } = *self;
        let Self { idempotence_ms, idempotence_ids_max, .. } = *self;
        [revision, block_entries_max, block_bytes_max, idempotence_ms, idempotence_ids_max]
    }

    pub(crate) fn from_numbers(numbers: [u64; 5]) -> Self {
        let [revision, block_entries_max, block_bytes_max, idempotence_ms, idempotence_ids_max] =
            numbers;
        Self {
            revision,
            block_entries_max,
            block_bytes_max,
            idempotence_ms,
            idempotence_ids_max,
            value_limits: None,
        }
    }

    /// The effective limit of entries in a block: the setting, capped at `BLOCK_ENTRIES_MAX`.
    pub(crate) fn block_entries(&self) -> usize {
        let max = BLOCK_ENTRIES_MAX;
        usize::try_from(self.block_entries_max)
            .map_or(max, |it| if it == 0 { max } else { it.min(max) })
    }

    /// The effective limit of bytes in a block: the setting, capped at `BLOCK_BYTES_MAX`.
    pub(crate) fn block_bytes(&self) -> u64 {
        let max = BLOCK_BYTES_MAX;
        if self.block_bytes_max == 0 { max } else { self.block_bytes_max.min(max) }
    }
}
