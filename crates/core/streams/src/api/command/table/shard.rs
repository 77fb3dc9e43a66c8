//! The rows of the commands on a whole shard.

use base::Feature;

use crate::api::command::ShardCommand;
use crate::api::command::costs::{Adds, Returns, Visits, Work};
use crate::api::command::properties::{Properties, Routing, changes};
use crate::api::named_keys::Keys;

impl ShardCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Flush => changes(Feature::Released, Keys::None)
                .costing(Returns::Little, Adds::Nothing, Visits::AllKeys)
                .routed(Routing::AllShards),
            Self::ExpireDue => changes(Feature::Released, Keys::None).costing(
                Returns::Little,
                Adds::Nothing,
                Visits::ExpiredKeys,
            ),
            Self::SetSettings(_) => changes(Feature::Released, Keys::None).costing(
                Returns::Little,
                Adds::Nothing,
                Visits::Nothing,
            ),
            Self::SetDefaults(defaults) => changes(Feature::Released, Keys::None)
                .costing(Returns::Little, Adds::Nothing, Visits::Nothing)
                .with_list(defaults),
            Self::WriteOff(all) => changes(Feature::Released, Keys::None)
                .costing(Returns::Little, Adds::Nothing, Visits::AllKeys)
                .with_bytes(size_of_val(&all[..])),
            Self::BlankOpenBlocks(streams) => changes(Feature::Released, Keys::None)
                .costing(Returns::Little, Adds::Nothing, Visits::Nothing)
                .with_bytes(size_of_val(&streams[..]))
                .working(Work::Named(streams.len())),
            Self::ForgetReplies { gone } => changes(Feature::Released, Keys::None)
                .costing(Returns::Little, Adds::Nothing, Visits::Nothing)
                .with_bytes(size_of_val(&gone[..])),
            Self::LowerClock | Self::ClampTimes => changes(Feature::Released, Keys::None).costing(
                Returns::Little,
                Adds::Nothing,
                Visits::Nothing,
            ),
            Self::Split { .. } => changes(Feature::Released, Keys::None).costing(
                Returns::Little,
                Adds::Nothing,
                Visits::Nothing,
            ),
        }
    }
}
