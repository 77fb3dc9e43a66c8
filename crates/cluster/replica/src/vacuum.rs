//! What a vacuum does to one replica: it writes stored blocks again without the bytes of removed entries, and purges the log.
//! Neither changes the replica's state.

use std::sync::Arc;

use store::{Part, Switch};
use tokio::sync::oneshot;

use crate::checkpoint::CheckpointerHandle;
use crate::machine::Broken;
use crate::state::Replica;

/// Gives sealed blocks of the replica's checkpoint new values, which must have the same live entries. Leaves out those that
/// were removed meanwhile. Returns false, and changes nothing, if the replica is closed or the node stops.
pub async fn rewrite(
    replica: &Arc<Replica>,
    checkpointer: &CheckpointerHandle,
    blocks: Vec<Part>,
) -> Result<bool, Broken> {
    let blocks = Arc::new(blocks);
    while !replica.is_closed() && !replica.is_torn() {
        let (done, outcome) = oneshot::channel();
        let replica = replica.clone();
        let blocks = blocks.clone();
        checkpointer
            .between_checkpoints(Box::new(move || drop(done.send(switch_to(&replica, &blocks)))));
        let Ok(has_switched) = outcome.await else { break };
        if has_switched? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Makes a checkpoint that differs from the current one only in these blocks. Returns false if another is being written.
fn switch_to(replica: &Replica, blocks: &[Part]) -> Result<bool, Broken> {
    let Replica { store, shard, .. } = replica;
    let _writing = replica.writing.lock();
    let Some(number) = replica.take_checkpoint_number() else { return Ok(false) };
    let Some(root) = store.root(*shard)? else { return Ok(true) };
    if let Err(error) = store.rewrite(*shard, number, blocks) {
        store.abandon(*shard, number)?;
        return Err(error.into());
    }
    store.switch(*shard, Switch { number, meta: root.meta, ..Switch::default() })?;
    replica.renumber_checkpoint(number);
    Ok(true)
}

/// How far [`purge_up_to`] has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purge {
    AsFarAsSaved,
    /// A follower that receives a snapshot, or catches up after one, needs earlier entries.
    HeldForFollower,
}

/// Purges the log up to `index`, even if the journal would keep more for followers that were away. What the checkpoint lacks,
/// or a follower that is receiving a snapshot needs, stays.
pub fn purge_up_to(replica: &Replica, index: u64) -> Purge {
    let Some(saved) = replica.checkpoint().and_then(|it| it.meta.last_log_id) else {
        return Purge::AsFarAsSaved;
    };
    let free = saved.index.min(index);
    let allowed = replica.holds.purge_upto(free, u64::MAX);
    replica.set_purge(Some(allowed));
    if allowed < free { Purge::HeldForFollower } else { Purge::AsFarAsSaved }
}
