//! The map by which this node routes requests, and the gateway of each shard. Finding a request's
//! gateway and queuing it there happen under one lock, so no request can overtake an earlier one
//! while a split changes the map.

use std::collections::{BTreeMap, BTreeSet};

use base::{ShardId, SlotId, slot_of};
use bytes::Bytes;
use futures::future::join_all;
use parking_lot::{RwLock, RwLockReadGuard};
use shard_api::{Outcome, ProposeError, SendState};
use streams::command::{Appends, Command, KeyCommand, ShardCommand, Step};
use streams::error::Refusal;
use streams::reply::{Entry, Reply};
use tokio::sync::{oneshot, watch};
use topology::ShardMap;

use crate::requests::gateway::handle::{Handle, Request};

/// Holds this node's shard map and gateways under one lock.
pub struct Routing {
    table: RwLock<Table>,
    /// The first slot of the new shard, while a split is under way.
    planned_cut: RwLock<Option<SlotId>>,
    /// The number of shards that have a gateway.
    count: watch::Sender<usize>,
}

/// A shard map, and the gateway of each of its shards.
pub struct Table {
    /// The shard map. Until the node has the map from the meta group, this is the map of
    /// `cluster.toml`, which may be outdated.
    pub map: ShardMap,
    /// The gateways, indexed by shard id. Empty until the node has the map from the meta group.
    pub gateways: Vec<Handle>,
}

impl Routing {
    /// Creates a routing without gateways. `guess` is its map until the meta group's map is known.
    pub fn new(guess: ShardMap) -> Self {
        let table = RwLock::new(Table { map: guess, gateways: Vec::new() });
        Self { table, planned_cut: RwLock::default(), count: watch::Sender::new(0) }
    }

    /// Locks the table for reading. Locking it again while the guard is held can deadlock.
    pub fn table(&self) -> RwLockReadGuard<'_, Table> {
        self.table.read()
    }

    pub fn map(&self) -> ShardMap {
        self.table().map.clone()
    }

    pub fn shard_of(&self, key: &[u8]) -> ShardId {
        self.table().map.shard_of(key)
    }

    /// The shard of a key once the planned split has ended.
    pub fn future_shard_of(&self, key: &[u8]) -> ShardId {
        let planned_cut = *self.planned_cut.read();
        let slot = slot_of(key);
        let map = &self.table().map;
        let shard = map.shard_of_slot(slot);
        let departs =
            |cut| map.slots_of(shard).is_some_and(|(first, _)| first < cut && cut <= slot);
        if planned_cut.is_some_and(departs) { ShardId(map.len()) } else { shard }
    }

    pub fn plan_split(&self, cut: Option<SlotId>) {
        *self.planned_cut.write() = cut;
    }

    /// Changes the table while no request is routed.
    pub fn change(&self, change: impl FnOnce(&mut Table)) {
        let mut table = self.table.write();
        change(&mut table);
        self.count.send_replace(table.gateways.len());
    }

    /// Subscribes to the number of shards that have a gateway.
    pub fn count(&self) -> watch::Receiver<usize> {
        self.count.subscribe()
    }
}

impl Table {
    pub fn is_open(&self) -> bool {
        !self.gateways.is_empty()
    }

    /// Whether a split has taken any of these keys away from a shard.
    pub fn has_moved<'a>(&self, shard: ShardId, mut keys: impl Iterator<Item = &'a Bytes>) -> bool {
        self.map.splits_of(shard) > 0 && keys.any(|key| self.map.shard_of(key) != shard)
    }

    /// Passes a request to a shard's gateway. The caller may have chosen the shard before a split: the
    /// request then goes to the shard of its first key. A DEL or a command of joined appends is divided
    /// among the shards of its keys.
    pub fn send(&self, shard: ShardId, request: Request) {
        if self.map.splits_of(shard) == 0 {
            return self.send_to(shard, request);
        }
        let first = match &request {
            Request::Write { command: Command::Key(KeyCommand::Delete { keys }), .. }
                if self.has_moved(shard, keys.iter()) =>
            {
                let parts = self.removals(keys);
                return self.send_parts(request, parts, merged);
            }
            Request::Write { command: command @ Command::AddEach(appends), .. }
                if self.has_moved(shard, command.keys()) =>
            {
                let appends = appends.clone();
                return self.send_appends(request, &appends);
            }
            // A step without keys, such as DBSIZE, was allowed while there was one shard.
            Request::Write { command: Command::Transaction(transaction), .. }
                if transaction.steps.iter().any(Step::concerns_all_keys) =>
            {
                return request.answer(Ok(Reply::Refused(Refusal::Misplaced)));
            }
            Request::Write { command, .. } => command.keys().next(),
            Request::Read { query, .. } => query.keys().next(),
        };
        self.send_to(first.map_or(shard, |key| self.map.shard_of(key)), request);
    }

    /// Passes on a request that was meant for `old` before `new` was split from it.
    pub(crate) fn send_after_split(&self, old: ShardId, new: ShardId, request: Request) {
        match &request {
            Request::Write {
                command:
                    command @ Command::Shard(ShardCommand::Flush | ShardCommand::SetSettings(_)),
                ..
            } => {
                let parts = vec![(old, command.clone()), (new, command.clone())];
                self.send_parts(request, parts, merged);
            }
            // Only the caller can merge the replies of two shards.
            Request::Read { query, .. } if query.keys().next().is_none() => {
                request.answer(Ok(Reply::Refused(Refusal::Misplaced)));
            }
            _ => self.send(old, request),
        }
    }

    fn send_to(&self, shard: ShardId, request: Request) {
        match self.gateways.get(usize::from(shard.0)) {
            Some(gateway) => gateway.send(request),
            None => request.answer(Err(ProposeError::Expired)),
        }
    }

    /// One DEL for each shard that has some of the keys.
    fn removals(&self, keys: &[Bytes]) -> Vec<(ShardId, Command)> {
        let mut by_shard = BTreeMap::<ShardId, Vec<Bytes>>::new();
        for key in keys {
            by_shard.entry(self.map.shard_of(key)).or_default().push(key.clone());
        }
        by_shard
            .into_iter()
            .map(|(shard, keys)| (shard, Command::Key(KeyCommand::Delete { keys })))
            .collect()
    }

    /// Gives each shard its own appends, and puts their replies back in order.
    fn send_appends(&self, whole: Request, appends: &Appends) {
        let owners = Vec::from_iter(appends.iter().map(|(key, _)| self.map.shard_of(key)));
        let shards = Vec::from_iter(BTreeSet::from_iter(owners.iter().copied()));
        let part = |shard: &ShardId| {
            (*shard, Command::AddEach(appends.only(|key| self.map.shard_of(key) == *shard)))
        };
        self.send_parts(whole, shards.iter().map(part).collect(), move |replies| {
            let replies = BTreeMap::from_iter(shards.into_iter().zip(replies));
            let reply_at = |(place, owner): (usize, &ShardId)| {
                replies[owner].of_append(owners[..place].iter().filter(|it| *it == owner).count())
            };
            Ok(Reply::Transaction(owners.iter().enumerate().map(reply_at).collect()))
        });
    }

    /// Sends the commands in `parts` instead of the write `whole`, using that write's `Turn`. Answers `whole`
    /// with the merged replies once all have arrived. If one part fails, the others may have taken effect.
    fn send_parts(
        &self,
        whole: Request,
        parts: Vec<(ShardId, Command)>,
        merge: impl FnOnce(Vec<Reply<Entry>>) -> Outcome + Send + 'static,
    ) {
        let Request::Write { send_state, turn, .. } = &whole else { return };
        let is_withdrawn = !send_state.begin_send();
        if is_withdrawn {
            return;
        }
        if let Some(error) = turn.refusal() {
            return whole.answer(Err(error));
        }
        let send = |(shard, command)| {
            let (answer, answered) = oneshot::channel();
            self.send_to(
                shard,
                Request::Write {
                    command,
                    answer: answer.into(),
                    send_state: SendState::default(),
                    turn: turn.clone(),
                },
            );
            answered
        };
        let answers: Vec<_> = parts.into_iter().map(send).collect();
        shard_api::tasks::spawn(async move {
            let replies: Option<_> =
                join_all(answers).await.into_iter().map(|it| it.ok()?.ok()).collect();
            whole.answer(replies.map_or(Err(ProposeError::Unknown), merge));
        });
    }
}

/// Merges the replies to the parts of a write into the sum of their counts, or OK. If a part was refused, the
/// outcome is unknown, because the others may have taken effect.
fn merged(replies: Vec<Reply<Entry>>) -> Outcome {
    let mut total = Reply::Ok;
    for reply in replies {
        total = match (total, reply) {
            (Reply::Count(sum), Reply::Count(count)) => Reply::Count(sum + count),
            (Reply::Ok, first @ (Reply::Ok | Reply::Count(_))) => first,
            _ => return Err(ProposeError::Unknown),
        };
    }
    Ok(total)
}
