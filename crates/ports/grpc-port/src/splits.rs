//! The methods that split a shard, and the parts of a status response that describe slots and a split.

use base::ShardId;
use port_common::failure::CallFailure;
use shard_api::{AdminError, SplitStage, SplitStatus};
use topology::{SLOTS_COUNT, ShardMap, SlotId};
use weir_proto::v1;

pub(super) async fn split(
    node: Option<&dyn shard_api::Management>,
    request: v1::SplitShardRequest,
) -> Result<v1::SplitShardResponse, CallFailure> {
    let v1::SplitShardRequest { shard, slot } = request;
    let id = u16::try_from(shard).ok().map(ShardId).filter(|it| !it.is_meta());
    let id = id.ok_or_else(|| {
        let message = format!("there is no shard {shard}; `weir shards list` lists them");
        CallFailure::invalid("NO_SHARD", message)
    })?;
    let cut = u16::try_from(slot).ok().filter(|it| *it < SLOTS_COUNT).ok_or_else(|| {
        let message = format!("there is no slot {slot}; the last one is {}", SLOTS_COUNT - 1);
        CallFailure::invalid("NO_SLOT", message)
    })?;
    let new = required(node)?.split_shard(id, SlotId(cut)).await?;
    Ok(v1::SplitShardResponse { new_shard: new.0.into() })
}

pub(super) async fn cancel(
    node: Option<&dyn shard_api::Management>,
) -> Result<v1::CancelSplitResponse, CallFailure> {
    required(node)?.cancel_split().await?;
    Ok(v1::CancelSplitResponse {})
}

pub(super) fn required(
    node: Option<&dyn shard_api::Management>,
) -> Result<&dyn shard_api::Management, CallFailure> {
    node.ok_or_else(|| AdminError::refused("this node has no replicas").into())
}

pub(super) fn slots_messages(map: &ShardMap) -> Vec<v1::ShardSlots> {
    let message = |shard: ShardId| {
        let (first, last) = map.slots_of(shard)?;
        Some(v1::ShardSlots {
            shard: shard.0.into(),
            first_slot: first.0.into(),
            last_slot: last.0.into(),
        })
    };
    map.shards().filter_map(message).collect()
}

pub(super) fn split_message(split: &SplitStatus) -> v1::Split {
    let stage = match split.stage {
        SplitStage::Copying => "copying",
        SplitStage::Cancelling => "cancelling",
        SplitStage::Finishing => "finishing",
    };
    v1::Split {
        shard: split.shard.0.into(),
        new_shard: split.new.0.into(),
        slot: split.cut.0.into(),
        stage: stage.to_owned(),
        copied_bytes: split.copied_bytes,
    }
}
