//! The commands on a whole shard.

use base::Feature;

use super::costs::Visits;
use super::properties::{Properties, Routing, changes};
use crate::api::defaults::Defaults;
use crate::api::lost::LostBlocks;
use crate::api::named_keys::Keys::{self};
use crate::api::settings::ShardSettings;
use crate::api::split::SplitStep;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardCommand {
    /// FLUSHALL and FLUSHDB, for this shard.
    Flush,
    /// The leader's tick: removes expired keys, [`EXPIRE_KEYS_MAX`](crate::api::limits::EXPIRE_KEYS_MAX)
    /// at most.
    ExpireDue,
    /// Replaces the shard's settings with the cluster's, unless the shard's are newer.
    SetSettings(ShardSettings),
    /// Replaces the shard's defaults by key prefix with the cluster's, unless the shard's are newer.
    SetDefaults(Defaults),
    /// An operator's request: removes blocks that every replica has lost, without reading them. The
    /// reply is the number of entries in those blocks.
    WriteOff(Vec<LostBlocks>),
    /// An operator's request: sets a shard clock that is far ahead back to the leader's time, which the
    /// command's `Stamp` holds. The reply is the difference in milliseconds, or 0.
    LowerClock,
    /// The leader's tick after [`Self::LowerClock`]: sets some stored times that lie in the future
    /// to the present. The reply is 1 if more are left.
    ClampTimes,
    /// One step of a shard split. `number` identifies the split.
    Split { number: u64, step: SplitStep },
}

impl ShardCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Flush => changes(Feature::Streams, Keys::None)
                .routed(Routing::AllShards)
                .visiting(Visits::AllKeys),
            Self::ExpireDue => changes(Feature::Streams, Keys::None).visiting(Visits::ExpiredKeys),
            Self::SetSettings(settings) => changes(settings.feature(), Keys::None),
            Self::SetDefaults(defaults) => {
                changes(Feature::Defaults, Keys::None).with_list(defaults)
            }
            Self::WriteOff(all) => changes(Feature::WriteOffs, Keys::None)
                .with_bytes(size_of_val(&all[..]))
                .visiting(Visits::AllKeys),
            Self::LowerClock | Self::ClampTimes => changes(Feature::RulesV13, Keys::None),
            Self::Split { .. } => changes(Feature::Splits, Keys::None),
        }
    }
}
