//! Accepts the requests of this node's clients, and passes them to the gateways. It refuses what a
//! fence, the format or the disks don't allow, and never decides who leads.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use replica::machine::data::Data;
use replication::group::typed::DataGroup;
use replication::peers::router::Router;
use replication::requests::answer::Answerer;
use replication::requests::gateway::handle::Request;
use replication::requests::queued::Caller;
use replication::requests::routing::{Routing, Table};
use shard_api::{
    ClientMemory, NO_REPLY_MEMORY, Outcome, Pending, ProposeError, ReplyKind, ReplyRoom,
    ReplySender, SendState, Turn,
};
use streams::ReplySize;
use streams::command::{Command, DeliveryCommand};
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::common::{CommonParts, pending_bytes_max};
use crate::disk::data_dir::DataDir;
use crate::disk::gauge::DiskGauge;
use crate::fatal::FatalCause;
use crate::local::early_requests::EarlyRequests;
use crate::local::groups::Groups;
use crate::local::shards::LocalShards;

/// How often waiting requests are checked for their timeout.
const EXPIRE_EVERY: Duration = Duration::from_millis(50);

/// Passes each request to the gateway of its shard or, until the node has the map, to a queue.
pub(crate) struct Intake {
    groups: Arc<Groups>,
    routing: Arc<Routing>,
    early_requests: EarlyRequests,
    gauge: Arc<DiskGauge>,
    data_dir: Arc<DataDir>,
    router: Arc<Router>,
    /// The number of shards in `cluster.toml`.
    configured_shards: u16,
    request_timeout: Duration,
    memory: ClientMemory,
}

impl Intake {
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>) -> Self {
        let options = &parts.options;
        Self {
            groups,
            routing: parts.routing.clone(),
            early_requests: EarlyRequests::new(pending_bytes_max(options), options.request_timeout),
            gauge: parts.gauge.clone(),
            data_dir: parts.data_dir.clone(),
            router: parts.router.clone(),
            configured_shards: parts.first_map.len(),
            request_timeout: options.request_timeout,
            memory: parts.client_memory.clone(),
        }
    }

    pub(crate) fn write(
        self: &Arc<Self>,
        shard: ShardId,
        mut command: Command,
        turn: Turn,
    ) -> Pending {
        if let Err(error) = self.groups.check_fence() {
            turn.note_failed(&error);
            return Pending::ready(Err(error));
        }
        if let Err(error) = self.fit_format(&mut command) {
            // No client repeats a command that the format lacks, so later commands may pass it.
            if !matches!(error, ProposeError::NeedsFormat { .. }) {
                turn.note_failed(&error);
            }
            return Pending::ready(Err(error));
        }
        if command.needs_disk_space()
            && let Some(full) = self.full_voter(shard)
        {
            command.forbid_computed_growth();
            if command.needs_disk_space() {
                let error = ProposeError::DiskFull(full);
                turn.note_failed(&error);
                return Pending::ready(Err(error));
            }
        }
        if command.may_return_much() {
            return self.write_reserving(shard, command, turn);
        }
        let (answer, pending) = ReplySender::new(ReplyRoom::default());
        let send_state = SendState::default();
        self.send(shard, Request::Write { command, answer, send_state: send_state.clone(), turn });
        pending.withdrawable(send_state)
    }

    /// Reserves the memory for a command's reply, and then proposes it. A command whose reply has an unknown size is
    /// proposed at once: if that reply is large, it waits at the shard.
    fn write_reserving(
        self: &Arc<Self>,
        shard: ShardId,
        mut command: Command,
        turn: Turn,
    ) -> Pending {
        let (mut answer, pending) =
            ReplySender::new(ReplyRoom::new(&self.memory, ReplyKind::Whole));
        let send_state = SendState::default();
        let pending = pending.withdrawable(send_state.clone());
        if let Some(bytes_max) = self.memory.read_bytes_max() {
            command.limit_delivery(bytes_max);
        }
        // No replica can tell the size of a script's reply, so a script doesn't wait for the replica's lock.
        let group = self.groups.data(shard).filter(|_| !matches!(command, Command::Script(_)));
        let size = match &group {
            Some(group) => group.replica.unless_busy(|data| self.reply_size(data, &mut command)),
            None => Some(ReplySize::Unknown),
        };
        let is_reserved = size.is_some_and(|size| self.try_reserve(size, &mut answer));
        let Some(group) = group.filter(|_| !is_reserved) else {
            self.send(shard, Request::Write { command, answer, send_state, turn });
            return pending;
        };
        let intake = self.clone();
        // On its own thread the replica is never busy.
        group.thread.clone().spawn(async move {
            let size = group.replica.with(|data| intake.reply_size(data, &mut command));
            drop(group);
            let reserved = intake.reserve(size, &command, &mut answer).await;
            let request = Request::Write { command, answer, send_state, turn };
            match reserved {
                Ok(()) => intake.send(shard, request),
                Err(refused) => request.answer(refused),
            }
        });
        pending.deferred()
    }

    /// Reserves the memory for a command's reply, unless that means waiting. Returns whether the command can be sent.
    fn try_reserve(&self, size: ReplySize, answer: &mut ReplySender) -> bool {
        match size {
            ReplySize::About(bytes) => self.can_hold(bytes) && answer.room.admit(bytes as usize),
            ReplySize::Unknown => {
                answer.has_unknown_size = true;
                true
            }
        }
    }

    /// Waits for the memory of a command's reply. The error is what its client gets instead.
    async fn reserve(
        &self,
        size: ReplySize,
        command: &Command,
        answer: &mut ReplySender,
    ) -> Result<(), Outcome> {
        if self.try_reserve(size, answer) {
            return Ok(());
        }
        let ReplySize::About(bytes) = size else { return Ok(()) };
        if !self.can_hold(bytes) && command.has_indivisible_reply() {
            return Err(Ok(Reply::Refused(Refusal::ReadTooLarge)));
        }
        let waited = timeout(self.request_timeout / 2, answer.reserve(bytes as usize)).await;
        if waited.is_ok() && !answer.is_closed() { Ok(()) } else { Err(Err(NO_REPLY_MEMORY)) }
    }

    fn can_hold(&self, reply_bytes: u64) -> bool {
        reply_bytes <= self.memory.reply_bytes_max() as u64
    }

    /// Shortens a claim to what this node can hold. Returns the size of the reply.
    fn reply_size(&self, data: &Data, command: &mut Command) -> ReplySize {
        if let Command::Delivery(DeliveryCommand::AutoClaim(claim)) = command
            && let Some(bytes_max) = self.memory.read_bytes_max()
        {
            data.state().limit_claim(claim, bytes_max);
        }
        data.state().command_reply_size(command)
    }

    pub(crate) fn read(&self, shard: ShardId, query: Query, room: ReplyRoom) -> Pending {
        let (answer, pending) = ReplySender::new(room);
        self.ask_leader(shard, query, answer);
        pending
    }

    fn ask_leader(&self, shard: ShardId, query: Query, answer: ReplySender) {
        match self.groups.check_format(query.feature()) {
            Ok(()) => self.send(shard, Request::Read { query, caller: Caller::current(), answer }),
            Err(error) => answer.send(Err(error)),
        }
    }

    /// Answers a query from this node's replica of the shard if it can, and asks the shard's leader
    /// otherwise.
    pub(crate) fn read_here(self: &Arc<Self>, shard: ShardId, query: Query) -> Pending {
        let room = ReplyRoom::new(&self.memory, ReplyKind::Whole);
        match self.groups.data(shard) {
            Some(group) => self.ask_replica(group, query, room),
            None => self.read(shard, query, room),
        }
    }

    /// Answers a query from this node's replica if earlier reads have seen no newer state, and asks the shard's
    /// leader otherwise.
    pub(crate) fn continue_read(
        self: &Arc<Self>,
        shard: ShardId,
        query: Query,
        room: ReplyRoom,
    ) -> Pending {
        let is_fresh = |group: &DataGroup| {
            group.continuation.confirmation().is_some() && !group.replica.is_closed()
        };
        match self.groups.data(shard).filter(is_fresh) {
            Some(group) => self.ask_replica(group, query, room),
            None => self.read(shard, query, room),
        }
    }

    fn ask_replica(self: &Arc<Self>, group: DataGroup, query: Query, room: ReplyRoom) -> Pending {
        let shard = group.shard;
        let (answer, pending) = ReplySender::new(room);
        match Answerer::without_barrier(&group).cached(&query, &answer.room) {
            Ok(Some(reply)) => self.reply_here(shard, query, reply, answer),
            Ok(None) => {
                group.thread.clone().spawn(self.clone().fetch_here(group, query, answer));
            }
            Err(_) => answer.send(Err(ProposeError::Stopped)),
        }
        pending
    }

    /// Answers a cold query from this node's replica.
    async fn fetch_here(self: Arc<Self>, group: DataGroup, query: Query, answer: ReplySender) {
        let answering = Answerer::without_barrier(&group).fetching(&query, &answer.room);
        match timeout(self.request_timeout, answering).await {
            Ok(Ok(reply)) => self.reply_here(group.shard, query, reply, answer),
            // The replica was closed meanwhile.
            Ok(Err(_)) => self.ask_leader(group.shard, query, answer),
            Err(_) => answer.send(Err(ProposeError::Expired)),
        }
    }

    fn reply_here(&self, shard: ShardId, query: Query, reply: Reply<Entry>, answer: ReplySender) {
        match reply {
            // The replica may have applied a split that the node's map lacks. Only the gateway waits for memory.
            Reply::Refused(Refusal::Misplaced | Refusal::ReplyNeedsMemory(_)) => {
                self.ask_leader(shard, query, answer)
            }
            reply => answer.send(Ok(reply)),
        }
    }

    /// Sends a command of the node itself to a shard, without the checks of a client's write.
    pub(crate) fn propose(&self, shard: ShardId, command: Command) -> oneshot::Receiver<Outcome> {
        let (request, answered) = Request::own(command);
        self.send(shard, request);
        answered
    }

    fn send(&self, shard: ShardId, request: Request) {
        let table = self.routing.table();
        match self.groups.shards() {
            None => self.early_requests.push(shard, request),
            Some(_) if !table.is_open() => self.early_requests.push(shard, request),
            Some(shards) if shards.is_stopping() => request.answer(Err(ProposeError::Stopped)),
            Some(_) => table.send(shard, request),
        }
    }

    /// Checks the format that a command needs. A command that is too new first loses the parts that it can do without.
    fn fit_format(&self, command: &mut Command) -> Result<(), ProposeError> {
        let checked = self.groups.check_format(command.feature());
        if let Err(ProposeError::NeedsFormat { used, .. }) = checked {
            command.fit(used);
            return self.groups.check_format(command.feature());
        }
        checked
    }

    /// A voter whose full disk keeps a shard from accepting appends.
    pub(crate) fn full_voter(&self, shard: ShardId) -> Option<NodeId> {
        if !self.gauge.is_any_full() {
            return None;
        }
        self.gauge.blocking_voter(&self.groups.shards()?.voters(shard))
    }

    /// Whether this node has the shard map, so that requests go to the gateways instead of the queue.
    pub(crate) fn is_open(&self) -> bool {
        self.routing.table().is_open()
    }

    /// Checks that this program knows the cluster's format. Then, if that is confirmed, and this node belongs
    /// to a formed cluster and has the meta group's shard map, starts routing requests by that map.
    pub(crate) fn open(&self, shards: &LocalShards) -> Result<(), FatalCause> {
        let meta = shards.meta().unwrap_or_default();
        self.router.follow_format(&meta)?;
        if !self.data_dir.is_formed() || self.router.format.confirmed().is_none() || self.is_open()
        {
            return Ok(());
        }
        let Some(map) = meta.map() else { return Ok(()) };
        let configured = self.configured_shards;
        if configured != map.formed_with() && configured != map.len() {
            tracing::warn!(
                "the cluster has {} shards; `shards = {configured}` in cluster.toml counts only \
                 when a cluster forms, and `weir shards split` adds shards",
                map.len()
            );
        }
        let gateways = map.shards().map(|shard| shards.gateway(shard)).collect();
        self.routing.change(|table| {
            // Requests for all shards were divided by the wrong map.
            if table.map != map {
                self.early_requests.refuse_all();
            }
            *table = Table { map, gateways };
            self.early_requests.open(table);
        });
        Ok(())
    }

    /// Refuses requests that time out while they wait for the map. Returns once the node has it.
    pub(crate) async fn expire_waiting(self: Arc<Self>) {
        while !self.is_open() {
            sleep(EXPIRE_EVERY).await;
            self.early_requests.expire();
        }
    }

    /// Refuses all requests that are currently queued until the node has the shard map.
    pub(crate) fn refuse_waiting(&self) {
        self.early_requests.refuse_all();
    }

    /// Lets no request wait for the map any more, because the node is about to stop.
    pub(crate) fn stop_waiting(&self) {
        self.early_requests.close();
    }
}
