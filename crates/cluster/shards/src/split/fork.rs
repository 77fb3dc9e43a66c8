//! Makes this node's replica of a split's new shard from its replica of the old shard, and reports the
//! progress to the old shard's leader. A node that misses the split copies the new shard from a peer,
//! like any other replica: see `repair`.
//!
//! ```text
//! request  1, number of the split u64, new shard u16
//! reply    0 copying | 1 ready | 2 started
//! ```

use std::collections::BTreeSet;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use futures::future::join_all;
use replica::fork::Forked;
use replica::repair;
use replica::repair::RefillError;
use replica::root_meta::RootMeta;
use replica::runtime::types::{
    DecodeError, FieldReader, LogId, Membership, SnapshotMeta, StoredMembership, log_id,
};
use replication::group::typed::DataGroup;
use replication::peers::router::Router;
use replication::peers::router::call::{IncomingCall, Method};
use shard_api::NodeError;
use store::Switch;
use streams::split::SplitProgress;
use tokio::time::{sleep, timeout};
use topology::Split;

use crate::fatal::FatalCause;
use crate::local::groups::Groups;
use crate::local::shards::{LocalShards, Presence};
use crate::local::storage::Storage;
use crate::split::state::{BUSY, progress, under_way};

/// The first byte of a request.
const VERSION: u8 = 1;

/// Timeout for asking a voter for its `ForkStage`. The split doesn't wait for a voter that answers more slowly.
const CALL_TIMEOUT: Duration = Duration::from_millis(500);

/// A node's progress in creating its replica of the new shard of a split.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ForkStage {
    Copying,
    /// Only the old shard's newest changes are left to copy.
    Ready,
    /// The replica has a checkpoint, and runs.
    Started,
}

const STAGES: [ForkStage; 3] = [ForkStage::Copying, ForkStage::Ready, ForkStage::Started];

/// The position of a new shard's first checkpoint. No leader has this term, and no log has the entry:
/// a replica without the checkpoint can only get a snapshot.
fn first_position() -> LogId {
    log_id(0, 1)
}

/// Asks each voter for its progress with the new shard of `split`; `None` for a voter that doesn't
/// answer.
pub(super) async fn stages(
    groups: &Groups,
    router: &Router,
    voters: Vec<NodeId>,
    split: Split,
) -> Vec<Option<ForkStage>> {
    let Split { number, shard, new, .. } = split;
    let me = router.me().node;
    let ask = |voter: NodeId| async move {
        if voter == me {
            return Some(own_stage(groups, shard, number, new));
        }
        let request = encode_request(number, new);
        let reply = router.call(voter, shard, Method::Fork, request, CALL_TIMEOUT).await.ok()?;
        let stage = *reply.head.first()?;
        STAGES.get(usize::from(stage)).copied()
    };
    join_all(voters.into_iter().map(ask)).await
}

/// Tells the leader of a shard that is being split this node's progress with the new shard's replica.
pub(crate) fn answer_stage(groups: &Groups, call: IncomingCall) {
    match decode_request(&call.content.head) {
        Ok((number, new)) => {
            let stage = own_stage(groups, call.shard, number, new);
            call.responder.send(Bytes::from(vec![stage as u8]));
        }
        Err(error) => call.responder.refuse(&error.to_string()),
    }
}

fn encode_request(number: u64, new: ShardId) -> Bytes {
    [&[VERSION][..], &number.to_le_bytes(), &new.0.to_le_bytes()].concat().into()
}

fn decode_request(bytes: &[u8]) -> Result<(u64, ShardId), DecodeError> {
    let mut reader = FieldReader::new("request for a fork's stage", bytes);
    reader.version()?;
    let number = reader.u64()?;
    let new = ShardId(reader.u16()?);
    Ok((number, new))
}

fn own_stage(groups: &Groups, old: ShardId, number: u64, new: ShardId) -> ForkStage {
    // Read first: the copy ends before the new shard starts.
    let fork = groups.get(old).and_then(|group| group.replica.fork_status());
    if groups.get(new).is_some_and(|group| group.replica.checkpoint().is_some()) {
        return ForkStage::Started;
    }
    match fork {
        Some(fork) if fork.number == number && fork.is_ready => ForkStage::Ready,
        Some(_) | None => ForkStage::Copying,
    }
}

/// Creates this node's replica of a split's new shard by copying from the old shard, and runs until the
/// split has ended. Begins again if a snapshot or a restart of the old shard's group interrupts the
/// copy.
pub(super) async fn make_new_replica(shards: &LocalShards, split: Split) -> Result<(), FatalCause> {
    let local = shards.local_shard(split.new);
    while under_way(shards, split.number).is_some() {
        if let Ok(_filling) = local.filling.try_lock()
            && let Some(old) = shards.data_group(split.shard)
            && progress(&old, &split).can_copy()
            && lacks(shards, split.new)
        {
            fork_once(shards, &old, split).await?;
        }
        sleep(BUSY).await;
    }
    Ok(())
}

/// Whether this node has no state of the new shard, and its log can continue from the first
/// checkpoint.
fn lacks(shards: &LocalShards, new: ShardId) -> bool {
    let purged = shards.storage().journal().log_state(new).purged;
    matches!(shards.presence(new), Presence::Empty | Presence::Damaged(_))
        && purged.is_none_or(|purged| purged.index <= first_position().index)
}

async fn fork_once(shards: &LocalShards, old: &DataGroup, split: Split) -> Result<(), FatalCause> {
    let storage = shards.storage();
    // No move changes the voters between the beginning of a split and its end.
    let (_, membership) = old.replica.applied_state();
    let voters = membership.voter_ids().collect();
    storage.forget(split.new).await?;
    let mut copying = replica::fork::begin(&old.replica, split.number, split.new);
    let copied = loop {
        // The checkpointer would notice the cut only when its sleep ends.
        storage.wake_checkpointer();
        if let Ok(copied) = timeout(BUSY, &mut copying).await {
            break copied;
        }
        // A standby that has missed the cut gets no further until a peer has sent it the new shard.
        if under_way(shards, split.number).is_none()
            && progress(old, &split) == SplitProgress::Begun
        {
            let replica = old.replica.clone();
            storage.offload().run(move || replica::fork::cancel(&replica)).await;
        }
    };
    let Ok(mut forked) = copied else { return storage.forget(split.new).await };
    install(storage, split.new, voters, &mut forked).await?;
    shards.start_forked(split.new, forked.state).await?;
    tracing::info!(shard = %split.new, from = %split.shard, "started a shard of a split");
    Ok(())
}

/// Makes a complete copy the first checkpoint of the new shard.
async fn install(
    storage: &Storage,
    new: ShardId,
    voters: BTreeSet<u64>,
    forked: &mut Forked,
) -> Result<(), FatalCause> {
    let last_log_id = Some(first_position());
    let membership = Membership::new_with_defaults(vec![voters], []);
    let last_membership = StoredMembership::new(last_log_id, membership);
    let header = forked.state.checkpoint().header;
    let meta = RootMeta::encode(&SnapshotMeta { last_log_id, last_membership }, &header);
    match repair::prepare_log(storage.journal(), new, last_log_id).await {
        Ok(()) => {}
        Err(RefillError::Broken(broken)) => return Err(broken.into()),
        Err(error @ RefillError::Io(_)) => return Err(FatalCause::of_journal(error)),
        Err(error) => return Err(FatalCause::unlocated(NodeError::Refused(error.to_string()))),
    }
    let switch = Switch { number: forked.checkpoint, meta, ..Switch::default() };
    let store = storage.store().clone();
    Ok(storage.offload().run(move || store.switch(new, switch)).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuzz_forks() {
        let corpus = [encode_request(7, ShardId(2)).to_vec()];
        fuzz::feed_varied("forks", 5_000, &corpus, |bytes| {
            let Ok((number, new)) = decode_request(bytes) else { return false };
            assert!(bytes.starts_with(&encode_request(number, new)));
            true
        });
    }
}
