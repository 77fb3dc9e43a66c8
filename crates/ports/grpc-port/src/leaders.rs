//! Tells clients which node leads a shard, so that they can save the hop to it. It never refuses a request.

use std::collections::BTreeSet;

use base::{ShardId, SlotId, slot_of};
use port_common::shards::PortShards;
use tonic::Response;
use weir_proto::v1;

/// The slot of a stream that a request names in one of two fields, as text or as bytes.
pub(super) fn slot_of_either(text: &str, bytes: &[u8]) -> SlotId {
    slot_of(if text.is_empty() { bytes } else { text.as_bytes() })
}

/// The known leaders of these shards.
pub(super) fn of_shards(shards: &PortShards, named: BTreeSet<ShardId>) -> Vec<v1::Leader> {
    named.into_iter().filter_map(|shard| of_shard(shards, shard)).collect()
}

/// The known leaders of the shards that own these slots now.
pub(super) fn of_slots(
    shards: &PortShards,
    slots: impl IntoIterator<Item = SlotId>,
) -> Vec<v1::Leader> {
    let map = shards.map();
    of_shards(shards, slots.into_iter().map(|slot| map.shard_of_slot(slot)).collect())
}

/// The leader of the shard that owns a slot now.
pub(super) fn of_slot(shards: &PortShards, slot: SlotId) -> Option<v1::Leader> {
    of_shard(shards, shards.map().shard_of_slot(slot))
}

fn of_shard(shards: &PortShards, shard: ShardId) -> Option<v1::Leader> {
    let (first, last) = shards.map().slots_of(shard)?;
    let node_id = shards.leader(shard)?.0;
    Some(v1::Leader { first_slot: first.0.into(), last_slot: last.0.into(), node_id })
}

/// A unary response whose metadata names the leader for a slot.
pub(super) fn response<T>(shards: &PortShards, slot: SlotId, message: T) -> Response<T> {
    let mut response = Response::new(message);
    if let Some(v1::Leader { first_slot, last_slot, node_id }) = of_slot(shards, slot) {
        let text = format!("{first_slot}-{last_slot}={node_id}");
        response.metadata_mut().insert(v1::LEADER, text.try_into().expect("the text is ASCII"));
    }
    response
}
