//! The unit in which commands on several keys are atomic. RENAME, COPY and transactions need keys
//! with the same [`Placement`].

use base::ShardId;
use bytes::Bytes;
use dialect::protocol::error::SyntaxError;
use topology::{SlotId, slot_of};

use crate::shared::options::PortMode;
use crate::shared::port::PortState;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    Shard(ShardId),
    /// The key's slot. Used on the port for cluster-aware clients, where Redis Cluster's stricter rule
    /// applies.
    Slot(SlotId),
}

/// Where a key belongs, as this port sees it: its shard in standalone mode, its hash slot in cluster
/// mode.
pub(crate) fn placement_of(port: &PortState, key: &[u8]) -> Placement {
    match port.options.mode {
        PortMode::Standalone => Placement::Shard(port.shards.shard_of(key)),
        PortMode::Cluster => Placement::Slot(slot_of(key)),
    }
}

/// The placement that all keys share with each other and with `first`. `None` if there are no keys.
pub(crate) fn common_placement<'a>(
    keys: impl Iterator<Item = &'a Bytes>,
    first: Option<Placement>,
    placement_of: impl Fn(&[u8]) -> Placement,
) -> Result<Option<Placement>, SyntaxError> {
    let mut common = first;
    for key in keys {
        let placement = placement_of(key);
        match (common, placement) {
            (Some(common), _) if common == placement => {}
            (Some(_), Placement::Shard(_)) => return Err(SyntaxError::KeysInSeveralShards),
            (Some(_), Placement::Slot(_)) => return Err(SyntaxError::KeysInSeveralSlots),
            (None, _) => common = Some(placement),
        }
    }
    Ok(common)
}
