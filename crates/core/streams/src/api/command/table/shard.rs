//! The rows of the commands on a whole shard.

use base::Feature;

use crate::api::command::ShardCommand;
use crate::api::command::costs::Visits;
use crate::api::command::properties::{Properties, Routing, changes};
use crate::api::named_keys::Keys::{self};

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
