//! Replaces the parts that this node's archive has lost by copies from peers, and gives peers such
//! copies. A replica goes on meanwhile: only what reads those parts has to wait.
//!
//! *Invariant:* a repair never changes a shard's state. A copy is taken only if it is what this
//! replica's own index describes, and no block is given up here: that takes an operator's write-off.
//!
//! *Example:* a file with the blocks 7 to 9 of a stream is gone. Node 2 has 7 and 8, which go into a new
//! file; the next checkpoint lists it. Node 2 has lost 9, too, and node 3 is down. So 9 stays
//! [`Unrepaired`], confirmed by node 2 alone, and is asked for again in each round.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId, is_full};
use bytes::Bytes;
use replica::fork::is_unfinished_fork;
use replica::machine::Broken;
use replica::machine::data::Data;
use replica::repair::archived::first_unreadable;
use replica::state::Replica;
use replication::peers::router::Router;
use replication::peers::router::call::{Content, IncomingCall, Method};
use store::{Part, Store, Switch};
use streams::lost::{LostBlocks, LostEntries};
use streams::{lost_with_part, page_of_part};
use tokio::time::sleep;

use crate::disk::data_dir::DataDir;
use crate::fatal::FatalCause;
use crate::local::groups::Groups;
use crate::local::shards::LocalShards;
use crate::local::storage::Storage;
use crate::repair::unrepaired::{Unrepaired, UnrepairedShards};

mod message;

use message::{
    Answer, KEYS_MAX, REPLY_BYTES, decode_reply, decode_request, encode_reply, encode_request,
};

/// Time between two looks at the archive's list of damage.
const EVERY: Duration = Duration::from_millis(200);

/// The longest pause between two attempts, while no peer supplies the parts.
const PAUSE_MAX: Duration = Duration::from_secs(3);

/// Timeout for one reply.
const TIMEOUT: Duration = Duration::from_secs(10);

/// What comes next for a damaged shard.
pub(super) enum Remedy {
    /// The shard is repaired, and its Raft group can start.
    Done,
    /// No peer supplies the part now, so the replica is kept. A peer's checkpoint would lack the same
    /// part, and this replica may have other parts that the peers have lost.
    Waits,
    /// The shard can only be repaired by copying a whole checkpoint from one of these peers.
    CopyFrom(Vec<NodeId>),
}

/// The files that an earlier process has marked as damaged.
#[derive(Clone, Copy)]
enum Suspects {
    Unexamined,
    /// The marks stay until the damage is repaired, in case the node restarts.
    Marked,
    None,
}

/// Gets lost parts from peers.
pub(super) struct Repairer<'a> {
    pub(super) groups: &'a Groups,
    pub(super) router: &'a Router,
    pub(super) data_dir: &'a DataDir,
    pub(super) unrepaired: &'a UnrepairedShards,
}

impl Repairer<'_> {
    /// Repairs the running replicas, until the node stops or must end.
    pub(super) async fn run(&self) -> Result<(), FatalCause> {
        let mut pause = EVERY;
        let mut suspects = Suspects::Unexamined;
        loop {
            let mut is_complete = true;
            if let Some(shards) = self.groups.shards() {
                self.follow_write_offs(shards)?;
                let archive = shards.storage().archive().clone();
                let mut damaged: Vec<_> =
                    archive.status().damage.iter().map(|it| it.shard).collect();
                damaged.dedup();
                self.unrepaired.retain(|shard| damaged.contains(&shard));
                let is_due = match suspects {
                    Suspects::Unexamined => true,
                    Suspects::Marked => damaged.is_empty(),
                    Suspects::None => false,
                };
                if is_due {
                    let examine = move || archive.examine_suspects();
                    let are_left = shards.storage().offload().bulk().run(examine).await?;
                    suspects = if are_left { Suspects::Marked } else { Suspects::None };
                }
                for shard in damaged {
                    let repaired = self.repair_running(shards, shard).await;
                    is_complete &=
                        repaired.map_err(|broken| self.data_dir.record_damage(shard, &broken))?;
                }
            }
            pause = if is_complete { EVERY } else { PAUSE_MAX.min(pause + EVERY) };
            sleep(pause).await;
        }
    }

    /// Passes the meta group's write-offs to the running replicas.
    fn follow_write_offs(&self, shards: &LocalShards) -> Result<(), FatalCause> {
        let Some(meta) = shards.meta().filter(|meta| meta.has_write_offs()) else { return Ok(()) };
        for group in shards.data_groups() {
            let followed = group.replica.follow_write_offs(&meta);
            followed.map_err(|broken| self.data_dir.record_damage(group.shard, &broken))?;
            if group.replica.is_checkpoint_requested() {
                shards.storage().wake_checkpointer();
            }
        }
        Ok(())
    }

    /// Repairs the lost archived parts of a running replica from peers. Returns false if some parts are still
    /// lost.
    async fn repair_running(&self, shards: &LocalShards, shard: ShardId) -> Result<bool, Broken> {
        let storage = shards.storage();
        // What was repaired stays on the list until a checkpoint has it.
        if storage.archive().wants_switch(shard) {
            return Ok(true);
        }
        let Some(group) = shards.data_group(shard) else {
            // Takes the parts of a shard that was deleted off the list.
            return Ok(lost_keys(storage, shard, Bytes::new()).await?.is_empty());
        };
        match self.repair_and_save(storage, &group.replica).await {
            // The shard moved away, and its replica was deleted, while the repair waited for peers.
            Err(broken) if group.replica.is_late_read(&broken) => Ok(true),
            is_complete => is_complete,
        }
    }

    /// Repairs a running replica, and asks for a checkpoint that has the new parts. Returns false if
    /// parts are lost that no peer has supplied.
    async fn repair_and_save(
        &self,
        storage: &Storage,
        replica: &Arc<Replica<Data>>,
    ) -> Result<bool, Broken> {
        let shard = replica.shard();
        let mut unrepaired = self.repair(storage, replica).await?;
        let is_complete = unrepaired.blocks.is_empty();
        unrepaired.entries = entries_in(storage, replica, &unrepaired.blocks).await?;
        // Blocks that were trimmed or written off leave the list with a checkpoint, too.
        let are_removed = !is_complete && unrepaired.entries.is_empty();
        self.unrepaired.set(shard, unrepaired);
        if storage.archive().wants_switch(shard) || are_removed {
            replica.force_checkpoint();
            storage.wake_checkpointer();
        }
        if !is_complete {
            // A peer's blanked block is taken only once a checkpoint has the deletions.
            replica.request_checkpoint();
            let archive = storage.archive().clone();
            storage.offload().run(move || archive.recheck(shard)).await?;
        }
        Ok(is_complete)
    }

    /// Repairs a damaged shard, if its group can't start only because its log needs a lost part.
    pub(super) async fn repair_stopped(
        &self,
        shards: &LocalShards,
        shard: ShardId,
    ) -> Result<Remedy, Broken> {
        let storage = shards.storage();
        let needed = shards.needed_parts(shard);
        if needed.is_empty() {
            return Ok(Remedy::CopyFrom(Vec::from_iter(self.router.connected_peers())));
        }
        // The log may need more of what is missing, and each such part would end the node again.
        let archive = storage.archive().clone();
        storage.offload().run(move || archive.examine_missing(shard)).await?;
        // Only the state knows which pages of an index are the right ones.
        let replica = shards.load_stopped(shard).await?;
        let remedy = self.repair_loaded(shards, &replica, &needed).await;
        replica.close()?;
        remedy
    }

    /// Repairs a replica that doesn't run, and finds out whether it can now apply its log. `needed` are
    /// the parts at which it has failed.
    async fn repair_loaded(
        &self,
        shards: &LocalShards,
        replica: &Arc<Replica<Data>>,
        needed: &[Bytes],
    ) -> Result<Remedy, Broken> {
        let storage = shards.storage();
        let meta = shards.meta().unwrap_or_default();
        let shard = replica.shard();
        let mut unrepaired = self.repair(storage, replica).await?;
        let archive = storage.archive().clone();
        let switch = move || {
            if let Some(root) = archive.root(shard)?.filter(|_| archive.wants_switch(shard)) {
                let number = root.number.next();
                archive.switch(shard, Switch { number, meta: root.meta, ..Switch::default() })?;
            }
            archive.recheck(shard)
        };
        storage.offload().run(switch).await?;
        // Before the dry run, which changes the state.
        unrepaired.entries = entries_in(storage, replica, &unrepaired.blocks).await?;
        let moved_on = self.moved_on(storage, replica, needed).await?;
        let tried = replica.clone();
        let has_write_offs = meta.has_write_offs();
        let dry_run = move || tried.follow_write_offs(&meta).and_then(|()| tried.dry_run());
        let stopped_at = storage.offload().run(dry_run).await?;
        // A dry run that passes is not enough. A follower applies an entry before it has synced it, so the log may lack the
        // entry that has ended the node. The leader would send it again.
        if stopped_at.is_none() && (has_write_offs || are_readable(storage, shard, needed).await?) {
            self.unrepaired.retain(|other| other != shard);
            return Ok(Remedy::Done);
        }
        if let Some(part) = stopped_at {
            // The next round asks whether peers have moved beyond this part, too.
            shards.need_part(shard, part);
            unrepaired.stuck_after = replica.applied().map(|applied| applied.index);
        }
        self.unrepaired.set(shard, unrepaired);
        Ok(if moved_on.is_empty() { Remedy::Waits } else { Remedy::CopyFrom(moved_on) })
    }

    /// The peers whose checkpoints have removed or changed at least one of the parts in `keys`. A peer that has
    /// lost any of these parts is left out.
    async fn moved_on(
        &self,
        storage: &Storage,
        replica: &Arc<Replica<Data>>,
        keys: &[Bytes],
    ) -> Result<Vec<NodeId>, Broken> {
        let keys = &keys[..keys.len().min(KEYS_MAX)];
        let mut moved_on = Vec::new();
        for peer in self.router.connected_peers() {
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

    /// Asks a peer for the parts with these keys. The answers may cover only a prefix of `keys`. `None` if the
    /// call fails or the reply doesn't decode.
    async fn ask(&self, peer: NodeId, shard: ShardId, keys: &[Bytes]) -> Option<Vec<Answer>> {
        let reply = self.router.call(peer, shard, Method::Parts, encode_request(keys), TIMEOUT);
        decode_reply(keys, reply.await.ok()?).ok()
    }

    /// Asks the peers for all parts that the replica is known to have lost. Returns the blocks that no peer has
    /// supplied.
    async fn repair(
        &self,
        storage: &Storage,
        replica: &Arc<Replica<Data>>,
    ) -> Result<Unrepaired, Broken> {
        let shard = replica.shard();
        let peers = Vec::from_iter(self.router.connected_peers());
        let confirmed_by = peers.iter().copied().collect();
        let mut unrepaired = Unrepaired { confirmed_by, ..Unrepaired::default() };
        let mut after = Bytes::new();
        loop {
            let mut keys = lost_keys(storage, shard, after).await?;
            let Some(last) = keys.last().cloned() else { return Ok(unrepaired) };
            after = last;
            for peer in &peers {
                if !self.repair_from(*peer, storage, replica, &mut keys).await? {
                    unrepaired.confirmed_by.remove(peer);
                }
            }
            unrepaired.blocks.extend(keys.iter().filter_map(|key| lost_with_part(key)));
            LostBlocks::join(&mut unrepaired.blocks);
        }
    }

    /// Asks a peer for the parts whose keys are in `left`, and keeps in `left` only the keys that are still
    /// lost. Returns whether the peer has said that it has none of the remaining parts.
    async fn repair_from(
        &self,
        peer: NodeId,
        storage: &Storage,
        replica: &Arc<Replica<Data>>,
        left: &mut Vec<Bytes>,
    ) -> Result<bool, Broken> {
        let shard = replica.shard();
        let mut keys = std::mem::take(left);
        let mut has_none = true;
        while !keys.is_empty() {
            let Some(answers) = self.ask(peer, shard, &keys).await else { break };
            let answered = answers.len();
            let offered = answers.iter().filter(|it| matches!(it, Answer::Has(_))).count();
            // A peer without a page may have all its blocks, and their index in another form.
            let lacks_page =
                |(key, it): (&Bytes, _)| it == &Answer::Lacks && page_of_part(key).is_some();
            has_none &= !keys.iter().zip(&answers).any(lacks_page);
            let parts = own_parts(storage, replica, &keys, answers).await?;
            let taken = take(storage, shard, parts).await?;
            debug_assert!(taken.is_sorted(), "keys stay in the order of the archive's list");
            has_none &= taken.len() == offered;
            if !taken.is_empty() {
                tracing::info!(%shard, %peer, parts = taken.len(), "repaired the archive from a peer");
            }
            left.extend(keys.drain(..answered).filter(|key| taken.binary_search(key).is_err()));
        }
        has_none &= keys.is_empty();
        left.append(&mut keys);
        Ok(has_none)
    }
}

async fn are_readable(storage: &Storage, shard: ShardId, keys: &[Bytes]) -> Result<bool, Broken> {
    let store = storage.store().clone();
    let keys = keys.to_vec();
    let lost = storage.offload().run(move || first_unreadable(&*store, shard, &keys)).await?;
    Ok(lost.is_none())
}

async fn lost_keys(storage: &Storage, shard: ShardId, after: Bytes) -> Result<Vec<Bytes>, Broken> {
    let archive = storage.archive().clone();
    Ok(storage.offload().run(move || archive.lost_keys(shard, &after, KEYS_MAX)).await?)
}

/// Describes the stream entries that the replica had in the lost `blocks`. Empty if an index page turns out to
/// be lost, too. The next round of repair then includes that page.
async fn entries_in(
    storage: &Storage,
    replica: &Arc<Replica<Data>>,
    blocks: &[LostBlocks],
) -> Result<Vec<LostEntries>, Broken> {
    if blocks.is_empty() {
        return Ok(Vec::new());
    }
    let replica = replica.clone();
    let blocks = blocks.to_vec();
    let describe = move || replica.with(|data| data.lost_entries(&blocks));
    match storage.offload().run(describe).await {
        Err(Broken::Store(store::Error::ArchiveDamaged { .. })) => Ok(Vec::new()),
        entries => entries,
    }
}

/// Checks the parts in a peer's `answers` against this replica's state, and returns the parts that match.
async fn own_parts(
    storage: &Storage,
    replica: &Arc<Replica<Data>>,
    keys: &[Bytes],
    answers: Vec<Answer>,
) -> Result<Vec<Part>, Broken> {
    let answers: Vec<_> = keys.iter().cloned().zip(answers).collect();
    let replica = replica.clone();
    let check = move || {
        let mut own = Vec::new();
        for (key, answer) in answers {
            if let Answer::Has(value) = answer
                && replica.with(|data| data.is_own_part(&key, &value))?
            {
                own.push(Part { key, value });
            }
        }
        Ok(own)
    };
    storage.offload().run(check).await
}

/// Passes replacements for lost parts to the archive, and returns their keys. Returns no keys if the disk is
/// full.
async fn take(storage: &Storage, shard: ShardId, parts: Vec<Part>) -> Result<Vec<Bytes>, Broken> {
    let archive = storage.archive().clone();
    let take = move || match archive.repair(shard, &parts) {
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
    shard_api::tasks::spawn(async move {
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
