//! What the directories of stopped nodes say about the completeness of their data.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use base::{NodeId, ShardId, SlotId};
use bytes::Bytes;
use streams::lost::LostEntries;

/// One fact for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// A part of a directory is not used. Other findings say whether data is missing because of it.
    Damage { dir: PathBuf, what: String },
    /// A promotion has begun here, after which the directory no longer knows its former peers.
    HalfPromoted { dir: PathBuf },
    /// A shard is read from this node. Its newest log entry has this time, or 0 if none has one.
    Source { shard: ShardId, node: NodeId, written_ms: u64 },
    /// The directories are no majority of the shard's replicas. The `absent` ones may have
    /// acknowledged later writes among themselves.
    NoMajority { shard: ShardId, absent: Vec<NodeId> },
    /// A directory had later log entries of the shard, or may have had some, and they cannot be read.
    LogLost { shard: ShardId },
    /// The shard's last commands are applied, but are not known to be committed: their clients may
    /// never have had a reply. `keys` are the first few that they name.
    Unconfirmed { shard: ShardId, commands: usize, keys: Vec<Bytes> },
    /// A split gave these slots to a shard that no directory has. They are read from `shard`, which
    /// had them before.
    BeforeSplit { shard: ShardId, slots: RangeInclusive<SlotId> },
    /// This copy of the shard is from before a split whose new shard is also present. Keys that have
    /// moved between the two shards in the meantime are in both shards, or in neither.
    SplitMissed { shard: ShardId },
    /// No directory can read the blocks with these entries. The rest of their stream is there.
    EntriesLost { shard: ShardId, entries: LostEntries },
    /// No directory has all keys of these slots. By the meta group, they belong to `shard`, on `nodes`.
    Missing { shard: ShardId, slots: RangeInclusive<SlotId>, nodes: Vec<NodeId> },
}

impl Finding {
    /// Whether data is known to be missing, beyond the last writes that a minority may always lack.
    pub fn is_loss(&self) -> bool {
        match self {
            Self::LogLost { .. } | Self::EntriesLost { .. } | Self::Missing { .. } => true,
            Self::Damage { .. }
            | Self::HalfPromoted { .. }
            | Self::SplitMissed { .. }
            | Self::Source { .. }
            | Self::NoMajority { .. }
            | Self::Unconfirmed { .. }
            | Self::BeforeSplit { .. } => false,
        }
    }

    /// The key by which a report sorts findings: the shard, then `false` for the finding that names the
    /// shard's source and `true` for remarks on it. `None` if the finding concerns no single shard.
    pub(super) fn report_order(&self) -> Option<(ShardId, bool)> {
        match self {
            Self::Damage { .. } | Self::HalfPromoted { .. } => None,
            Self::Source { shard, .. } => Some((*shard, false)),
            Self::NoMajority { shard, .. }
            | Self::LogLost { shard }
            | Self::SplitMissed { shard }
            | Self::EntriesLost { shard, .. }
            | Self::Unconfirmed { shard, .. }
            | Self::BeforeSplit { shard, .. }
            | Self::Missing { shard, .. } => Some((*shard, true)),
        }
    }

    /// For a `Damage` finding, the directory and the damage as a prefix for an error message; otherwise
    /// `None`.
    pub(super) fn damage(&self) -> Option<String> {
        let Self::Damage { dir, what } = self else { return None };
        Some(format!("{}: {what}; ", dir.display()))
    }
}
