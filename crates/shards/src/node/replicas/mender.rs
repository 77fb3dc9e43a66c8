//! Replaces the parts that this node's archive has lost by copies from peers, and gives peers such
//! copies. A replica goes on meanwhile: only what reads those parts has to wait.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId, is_full};
use bytes::Bytes;
use store::{CheckpointNumber, Part, Store, Switch};
use tokio::time::sleep;

use crate::node::disk::data_dir::DataDir;
use crate::node::fatal::FatalCause;
use crate::node::local::groups::Groups;
use crate::node::local::shards::LocalShards;
use crate::node::local::storage::Storage;
use crate::peers::router::Router;
use crate::peers::router::call::{Content, IncomingCall, Method};
use crate::replica::fork::is_unfinished_fork;
use crate::replica::machine::Broken;
use crate::replica::machine::data::Data;
use crate::replica::repair::archived::first_unreadable;
use crate::replica::state::Replica;

mod message;

use message::{
    Answer, KEYS_MAX, REPLY_BYTES, decode_reply, decode_request, encode_reply, encode_request,
};

/// Time between two looks at the archive's list of damage.
const EVERY: Duration = Duration::from_millis(200);

/// That time grows up to this while no peer supplies the parts.
const PAUSE_MAX: Duration = Duration::from_secs(3);

/// Timeout for one reply.
const TIMEOUT: Duration = Duration::from_secs(10);

/// What comes next for a damaged shard.
pub(super) enum Mending {
    /// Its group can start.
    Done,
    /// No peer supplies the part now, so the replica is kept. A peer's checkpoint would lack the same
    /// part, and this replica may have other parts that the peers have lost.
    Waits,
    /// Only a whole checkpoint of one of these peers helps.
    CopyFrom(Vec<NodeId>),
}

/// Gets lost parts from peers.
pub(super) struct Mender<'a> {
    pub(super) groups: &'a Groups,
    pub(super) router: &'a Router,
    pub(super) data_dir: &'a DataDir,
}

impl Mender<'_> {
    /// Mends the running replicas, until the node stops or must end.
    pub(super) async fn run(&self) -> Result<(), FatalCause> {
        let mut pause = EVERY;
        loop {
            let mut is_complete = true;
            if let Some(shards) = self.groups.shards() {
                let damage = shards.storage().archive().status().damage;
                let mut damaged: Vec<ShardId> = damage.iter().map(|it| it.shard).collect();
                damaged.dedup();
                for shard in damaged {
                    let mended = self.mend_running(shards, shard).await;
                    is_complete &=
                        mended.map_err(|broken| self.data_dir.record_damage(shard, &broken))?;
                }
            }
            pause = if is_complete { EVERY } else { PAUSE_MAX.min(pause + EVERY) };
            sleep(pause).await;
        }
    }

    /// Returns false if parts are lost that no peer has supplied.
    async fn mend_running(&self, shards: &LocalShards, shard: ShardId) -> Result<bool, Broken> {
        let storage = shards.storage();
        // What was mended stays on the list until a checkpoint has it.
        if storage.archive().wants_switch(shard) {
            return Ok(true);
        }
        let Some(group) = shards.group(shard) else {
            // Takes the parts of a shard that was deleted off the list.
            return Ok(lost_keys(storage, shard, Bytes::new()).await?.is_empty());
        };
        let is_complete = self.mend(storage, &group.replica).await?;
        if storage.archive().wants_switch(shard) {
            group.replica.force_checkpoint();
            storage.wake_checkpointer();
        }
        if !is_complete {
            let archive = storage.archive().clone();
            storage.offload().run(move || archive.recheck(shard)).await?;
        }
        Ok(is_complete)
    }

    /// Mends a damaged shard, if its group can't start only because its log needs a lost part.
    pub(super) async fn mend_stopped(
        &self,
        shards: &LocalShards,
        shard: ShardId,
    ) -> Result<Mending, Broken> {
        let storage = shards.storage();
        let needed = shards.needed_parts(shard);
        let peers = Vec::from_iter(self.router.connected_peers());
        if needed.is_empty() {
            return Ok(Mending::CopyFrom(peers));
        }
        if peers.is_empty() {
            return Ok(Mending::Waits);
        }
        // The log may need more of what is missing, and each such part would end the node again.
        let archive = storage.archive().clone();
        storage.offload().run(move || archive.examine_missing(shard)).await?;
        // Only the state knows which pages of an index are the right ones.
        let replica = shards.load_stopped(shard).await?;
        let mending = self.mend_loaded(storage, &replica, peers, &needed).await;
        replica.close()?;
        mending
    }

    /// Mends a replica that doesn't run, and finds out whether it now has the `needed` parts.
    async fn mend_loaded(
        &self,
        storage: &Storage,
        replica: &Arc<Replica>,
        peers: Vec<NodeId>,
        needed: &[Bytes],
    ) -> Result<Mending, Broken> {
        self.mend(storage, replica).await?;
        let shard = replica.shard();
        let archive = storage.archive().clone();
        let keys = needed.to_vec();
        let finish = move || {
            if let Some(root) = archive.root(shard)?.filter(|_| archive.wants_switch(shard)) {
                let number = CheckpointNumber(root.number.0 + 1);
                archive.switch(shard, Switch { number, meta: root.meta, ..Switch::default() })?;
            }
            Ok::<_, Broken>(first_unreadable(&*archive, shard, &keys)?)
        };
        if storage.offload().run(finish).await?.is_none() {
            return Ok(Mending::Done);
        }
        let moved_on = self.moved_on(storage, replica, peers, needed).await?;
        Ok(if moved_on.is_empty() { Mending::Waits } else { Mending::CopyFrom(moved_on) })
    }

    /// The peers whose checkpoints have removed or changed one of these parts, and have lost none.
    async fn moved_on(
        &self,
        storage: &Storage,
        replica: &Arc<Replica>,
        peers: Vec<NodeId>,
        keys: &[Bytes],
    ) -> Result<Vec<NodeId>, Broken> {
        let keys = &keys[..keys.len().min(KEYS_MAX)];
        let mut moved_on = Vec::new();
        for peer in peers {
            let Some(answers) = self.ask(peer, replica.shard(), keys).await else { continue };
            if answers.contains(&Answer::Lost) {
                continue;
            }
            let asked = answers.len();
            if own_parts(storage, replica, keys, answers).await?.len() < asked {
                moved_on.push(peer);
            }
        }
        Ok(moved_on)
    }

    /// A peer's answers for the first keys; `None` if there is no good reply.
    async fn ask(&self, peer: NodeId, shard: ShardId, keys: &[Bytes]) -> Option<Vec<Answer>> {
        let reply = self.router.call(peer, shard, Method::Parts, encode_request(keys), TIMEOUT);
        decode_reply(keys, reply.await.ok()?).ok()
    }

    /// Asks the peers for all that is known to be lost. Returns whether they had it all.
    async fn mend(&self, storage: &Storage, replica: &Arc<Replica>) -> Result<bool, Broken> {
        let shard = replica.shard();
        let mut is_complete = true;
        let mut after = Bytes::new();
        loop {
            let mut keys = lost_keys(storage, shard, after).await?;
            let Some(last) = keys.last().cloned() else { return Ok(is_complete) };
            after = last;
            for peer in self.router.connected_peers() {
                keys = self.mend_from(peer, storage, replica, keys).await?;
            }
            is_complete &= keys.is_empty();
        }
    }

    /// Returns the keys that are still lost.
    async fn mend_from(
        &self,
        peer: NodeId,
        storage: &Storage,
        replica: &Arc<Replica>,
        mut keys: Vec<Bytes>,
    ) -> Result<Vec<Bytes>, Broken> {
        let shard = replica.shard();
        let mut left = Vec::new();
        while !keys.is_empty() {
            let Some(answers) = self.ask(peer, shard, &keys).await else { break };
            let answered = answers.len();
            let parts = own_parts(storage, replica, &keys, answers).await?;
            let taken = take(storage, shard, parts).await?;
            if !taken.is_empty() {
                tracing::info!(%shard, %peer, parts = taken.len(), "mended the archive from a peer");
            }
            left.extend(keys.drain(..answered).filter(|key| taken.binary_search(key).is_err()));
        }
        left.append(&mut keys);
        Ok(left)
    }
}

async fn lost_keys(storage: &Storage, shard: ShardId, after: Bytes) -> Result<Vec<Bytes>, Broken> {
    let archive = storage.archive().clone();
    Ok(storage.offload().run(move || archive.lost_keys(shard, &after, KEYS_MAX)).await?)
}

/// Those of a peer's parts that are right for this replica.
async fn own_parts(
    storage: &Storage,
    replica: &Arc<Replica>,
    keys: &[Bytes],
    answers: Vec<Answer>,
) -> Result<Vec<Part>, Broken> {
    let answers: Vec<_> = keys.iter().cloned().zip(answers).collect();
    let replica = replica.clone();
    let check = move || {
        let mut own = Vec::new();
        for (key, answer) in answers {
            if let Answer::Has(value) = answer
                && replica.with(|data: &mut Data| data.is_own_part(&key, &value))?
            {
                own.push(Part { key, value });
            }
        }
        Ok(own)
    };
    storage.offload().run(check).await
}

/// Gives parts to the archive, and returns their keys; none if the disk is full.
async fn take(storage: &Storage, shard: ShardId, parts: Vec<Part>) -> Result<Vec<Bytes>, Broken> {
    let archive = storage.archive().clone();
    let take = move || match archive.mend(shard, &parts) {
        Ok(_) => Ok(parts.into_iter().map(|part| part.key).collect()),
        Err(store::Error::Io(error)) if is_full(&error) => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    };
    storage.offload().run(take).await
}

/// Answers a peer's request for parts. It needs no running group: nodes that each wait for another
/// part can help each other.
pub(crate) fn serve(groups: &Groups, call: IncomingCall) {
    let Some(storage) = groups.storage() else {
        return call.responder.refuse("this node has no data yet");
    };
    let Ok(keys) = decode_request(&call.content.head) else {
        return call.responder.refuse("a malformed request for parts");
    };
    let store = storage.store().clone();
    let offload = storage.offload().clone();
    crate::runtime::spawn(async move {
        let shard = call.shard;
        call.responder.send_result(offload.run(move || read(&*store, shard, &keys)).await);
    });
}

fn read(store: &dyn Store, shard: ShardId, keys: &[Bytes]) -> Result<Content, store::Error> {
    // The copy for a split that was cancelled may have the blocks of another shard under these keys.
    let pin = store.pin(shard)?.filter(|pin| !is_unfinished_fork(&pin.root()));
    let mut answers = Vec::new();
    let mut bytes = 0;
    for key in keys {
        answers.push(match pin.as_ref().map(|pin| pin.get(key)) {
            Some(Ok(Some(value))) => {
                bytes += value.len();
                Answer::Has(value)
            }
            Some(Ok(None)) => Answer::Lacks,
            Some(Err(store::Error::ArchiveDamaged { .. })) | None => Answer::Lost,
            Some(Err(error)) => return Err(error),
        });
        if bytes >= REPLY_BYTES {
            break;
        }
    }
    Ok(encode_reply(keys, answers))
}
