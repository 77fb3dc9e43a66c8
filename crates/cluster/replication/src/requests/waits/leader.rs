//! The leader's half of the state machine for blocked readers: tracks the waits of each node, and
//! decides what to send to that node. It does no I/O, and does not decide which entries a reader
//! receives.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::NodeId;
use bytes::Bytes;
use streams::command::{Command, DeliveryCommand, ReadGroup, Stamp, Step};
use streams::event::Event;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{CommandRun, State};
use tokio::time::Instant;

use crate::requests::waits::message::{Message, ReadResult, Update, WaitReply, Woken};
use crate::requests::waits::read_sessions::Ticket;
use crate::requests::waits::registry::{Registry, WaitId};

/// The most bytes of replies that one poll carries, so that it arrives in time over the slowest line. The
/// node asks for a reply that didn't fit by voiding the read's ticket.
const CARRIED_BYTES_MAX: usize = 256 << 10;

/// The largest expected reply to a standing read, for which its node has reserved no memory. For a larger one the
/// client is woken, and reads by itself.
pub(super) const STANDING_REPLY_BYTES_MAX: usize = 64 << 10;

/// How long a poll is held while there is no reader to wake.
const POLL_KEPT: Duration = Duration::from_secs(1);

/// How long a node's waits are kept without a message from it. Longer than a poll, its transit and
/// a few retries.
const WAITS_KEPT: Duration = Duration::from_secs(4);

/// An event that the leader's bookkeeping of blocked reads must handle. `R` says where the reply to a
/// message goes.
pub(super) enum Input<'a, R> {
    Message {
        from: NodeId,
        message: Message,
        reply_to: R,
    },
    /// Log entries were applied.
    Applied(&'a [Event]),
    /// How many entries of each stream are about to be proposed.
    Appending(&'a BTreeMap<&'a Bytes, u64>),
    /// A standing read has this reply; `None` if its outcome is unknown.
    Finished(ProposedRead, Option<Reply<Entry>>),
    /// A periodic tick, on which the leader handles whatever depends on the passing of time.
    Tick,
    /// The time of [`LeaderWaits::next_alarm_ms`] has come.
    Alarm,
    /// This node no longer leads the shard. The value is the node that may lead now, if known.
    Deposed(Option<NodeId>),
}

/// What the leader must do for blocked reads after an input: reply to a node, or propose a read.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action<R> {
    Reply(R, WaitReply),
    /// Propose this standing read. The read's outcome must come back as [`Input::Finished`].
    Propose(ProposedRead, CommandRun),
}

/// What the leader knows while it handles one input: the shard's state, the time, and its connections.
pub(super) struct View<'a> {
    pub(super) state: &'a State,
    pub(super) now: Instant,
    pub(super) stamp: Stamp,
    pub(super) connection_of: &'a dyn Fn(NodeId) -> Connection,
}

/// The leader's connection to a node.
#[derive(Clone, Copy)]
pub(super) struct Connection {
    /// When the connection was opened. A newer connection may come from a restarted process.
    pub(super) since: Duration,
    /// Whether the connection is open, and the leader has heard from the node recently.
    pub(super) is_alive: bool,
}

/// A standing read that the proposer has received.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ProposedRead {
    id: WaitId,
    epoch: u64,
    ticket: Ticket,
}

/// The state of a node that has waits here.
struct WaitingNode<R> {
    epoch: u64,
    poll: Option<(R, Instant)>,
    woken: Woken,
    /// The size of the replies in `woken`.
    carried_bytes: usize,
    last_message: Instant,
    /// The value of [`Connection::since`] when the node's last message arrived.
    connected_since: Duration,
}

/// The leader's record of the waits (blocked client reads) on a shard, and of the nodes that they belong
/// to.
pub(super) struct LeaderWaits<R> {
    registry: Registry,
    nodes: BTreeMap<NodeId, WaitingNode<R>>,
    /// The reads that have not been proposed. Each belongs to the current epoch of its node.
    standing: BTreeMap<WaitId, (Ticket, CommandRun)>,
    actions: Vec<Action<R>>,
}

impl<R> LeaderWaits<R> {
    pub(super) fn new() -> Self {
        Self {
            registry: Registry::default(),
            nodes: BTreeMap::new(),
            standing: BTreeMap::new(),
            actions: Vec::new(),
        }
    }

    /// Whether no node has registered waits with this leader, so that only a message from a node can
    /// cause work.
    pub(super) fn is_idle(&self) -> bool {
        self.nodes.is_empty()
    }

    /// The earliest time at which a consumer group's RATE limit allows further deliveries to waiting
    /// readers. It needs its own timer, because ticks are too coarse for a short rate window.
    pub(super) fn next_alarm_ms(&self) -> Option<u64> {
        self.registry.next_alarm_ms()
    }

    pub(super) fn has_standing_reads(&self) -> bool {
        !self.standing.is_empty()
    }

    /// The consumer group reads that start waiting, or resume waiting, with a node's `update`.
    pub(super) fn group_reads<'a>(
        &'a self,
        from: NodeId,
        update: &'a Update,
    ) -> impl Iterator<Item = &'a ReadGroup> {
        let again = update.again.iter().filter_map(move |id| self.registry.query((from, *id)));
        again.chain(update.add.iter().map(|(_, query)| query)).filter_map(|query| match query {
            Query::WouldDeliver(read) => Some(read),
            _ => None,
        })
    }

    pub(super) fn step(&mut self, view: &View<'_>, input: Input<'_, R>) -> Vec<Action<R>> {
        let state = view.state;
        let now_ms = view.stamp.now_ms;
        self.registry.set_time(now_ms);
        self.pass_over_absent(view);
        match input {
            Input::Message { from, message, reply_to } => {
                self.receive(view, from, message, reply_to);
                self.pass_over_absent(view);
            }
            Input::Applied(events) => {
                let keys: BTreeSet<&Bytes> =
                    events.iter().filter_map(Event::key_for_readers).collect();
                keys.iter().for_each(|key| self.registry.key_changed(state, key));
            }
            Input::Appending(counts) => self.expect_entries(state, counts),
            Input::Finished(read, reply) => self.finish(state, &read, reply),
            Input::Tick => {
                self.registry.time_passed(state, now_ms);
                self.expire(view);
            }
            Input::Alarm => self.registry.ring_alarms(state, now_ms),
            Input::Deposed(leader) => {
                let nodes = std::mem::replace(self, Self::new()).nodes;
                let polls = nodes.into_values().filter_map(|node| node.poll);
                self.actions
                    .extend(polls.map(|(to, _)| Action::Reply(to, WaitReply::NotLeader(leader))));
            }
        }
        self.wake(view);
        std::mem::take(&mut self.actions)
    }

    fn receive(&mut self, view: &View<'_>, from: NodeId, message: Message, reply_to: R) {
        let connected_since = (view.connection_of)(from).since;
        let (Message::Update(Update { epoch, .. }) | Message::Poll { epoch }) = message;
        if matches!(message, Message::Update(Update { first: true, .. })) {
            self.forget(view.state, from);
            let node = WaitingNode {
                epoch,
                poll: None,
                woken: Woken::default(),
                carried_bytes: 0,
                last_message: view.now,
                connected_since,
            };
            self.nodes.insert(from, node);
        }
        let Some(node) = self.nodes.get_mut(&from).filter(|node| node.epoch == epoch) else {
            return self.actions.push(Action::Reply(reply_to, WaitReply::Unknown));
        };
        node.last_message = view.now;
        node.connected_since = connected_since;
        let confirmed = match message {
            Message::Poll { .. } => node.poll.replace((reply_to, view.now)).map(|(older, _)| older),
            Message::Update(update) => {
                self.update(view.state, from, update);
                Some(reply_to)
            }
        };
        self.actions.extend(confirmed.map(wake_nobody));
    }

    fn update(&mut self, state: &State, from: NodeId, update: Update) {
        for id in &update.done {
            if let Some((ticket, _)) = self.standing.remove(&(from, *id)) {
                self.report(from, ticket, ReadResult::NotProposed);
            }
        }
        for (id, run) in update.standing {
            if let Some(ticket) = Ticket::of(&run).filter(|_| run.origin.node == from) {
                self.standing.insert((from, id), (ticket, run));
            }
        }
        update.done.iter().for_each(|id| self.registry.remove(state, (from, *id)));
        update.again.iter().for_each(|id| self.registry.resume(state, (from, *id)));
        for (id, query) in update.add {
            self.registry.add(state, (from, id), query);
        }
    }

    fn expect_entries(&mut self, state: &State, counts: &BTreeMap<&Bytes, u64>) {
        for (key, count) in counts {
            let stands = |id| self.standing.contains_key(&id);
            for (id, share) in self.registry.expect_entries(state, key, *count, stands) {
                let reads =
                    self.standing.get_mut(&id).into_iter().flat_map(|(_, run)| &mut run.commands);
                reads.for_each(|read| limit_to(read, share));
            }
        }
    }

    /// Proposes the standing reads of woken readers, and answers the polls of nodes that have news.
    fn wake(&mut self, view: &View<'_>) {
        let is_large = |read: &Command| {
            view.state.command_reply_size(read).above(STANDING_REPLY_BYTES_MAX as u64).is_some()
        };
        for (of, id) in self.registry.take_woken() {
            let Some(node) = self.nodes.get_mut(&of) else { continue };
            match self.standing.remove(&(of, id)) {
                None => node.woken.hinted.push(id),
                // The client of an absent node may be gone.
                Some((ticket, run))
                    if self.registry.absent().contains(&of)
                        || run.commands.iter().any(is_large) =>
                {
                    self.report(of, ticket, ReadResult::NotProposed);
                }
                Some((ticket, mut run)) => {
                    // Appends that are not applied yet may come before the read, and be larger.
                    run.commands
                        .iter_mut()
                        .for_each(|it| it.limit_delivery(STANDING_REPLY_BYTES_MAX as u64));
                    let read = ProposedRead { id: (of, id), epoch: node.epoch, ticket };
                    self.actions.push(Action::Propose(read, run));
                }
            }
        }
        for node in self.nodes.values_mut().filter(|node| !node.woken.is_empty()) {
            if let Some((reply_to, _)) = node.poll.take() {
                node.carried_bytes = 0;
                let woken = std::mem::take(&mut node.woken);
                self.actions.push(Action::Reply(reply_to, WaitReply::Woken(woken)));
            }
        }
    }

    /// Tells the registry to skip the group readers of nodes that may be dead, or may have restarted since
    /// their last message.
    fn pass_over_absent(&mut self, view: &View<'_>) {
        let is_absent = |(id, node): &(&NodeId, &WaitingNode<R>)| {
            let connection = (view.connection_of)(**id);
            !connection.is_alive || connection.since != node.connected_since
        };
        let absent = self.nodes.iter().filter(is_absent).map(|(id, _)| *id).collect();
        if *self.registry.absent() != absent {
            self.registry.set_absent(view.state, absent);
        }
    }

    /// Passes the outcome of a standing read to its node.
    fn finish(&mut self, state: &State, read: &ProposedRead, reply: Option<Reply<Entry>>) {
        let (of, _) = read.id;
        let Some(node) = self.nodes.get_mut(&of).filter(|node| node.epoch == read.epoch) else {
            return;
        };
        let bytes = node.carried_bytes + reply.as_ref().map_or(0, Reply::approximate_bytes);
        let Some(reply) = reply.filter(|_| bytes <= CARRIED_BYTES_MAX) else {
            return self.report(of, read.ticket, ReadResult::Unknown);
        };
        node.carried_bytes = bytes;
        if reply != Reply::Nil {
            self.registry.remove(state, read.id);
        }
        self.report(of, read.ticket, ReadResult::Applied(reply));
    }

    fn report(&mut self, to: NodeId, ticket: Ticket, result: ReadResult) {
        if let Some(node) = self.nodes.get_mut(&to) {
            node.woken.reads.push((ticket, result));
        }
    }

    fn forget(&mut self, state: &State, node: NodeId) {
        if self.nodes.remove(&node).is_some() {
            self.standing.retain(|(of, _), _| *of != node);
            self.registry.remove_node(state, node);
        }
    }

    /// Forgets the nodes that have stopped polling, and ends the polls that were held long enough.
    fn expire(&mut self, view: &View<'_>) {
        let gone = self.nodes.iter().filter(|(_, node)| view.now - node.last_message > WAITS_KEPT);
        let gone: Vec<NodeId> = gone.map(|(id, _)| *id).collect();
        gone.into_iter().for_each(|node| self.forget(view.state, node));
        for node in self.nodes.values_mut() {
            let expired = node.poll.take_if(|(_, at)| view.now - *at > POLL_KEPT);
            self.actions.extend(expired.map(|(reply_to, _)| wake_nobody(reply_to)));
        }
    }
}

fn wake_nobody<R>(reply_to: R) -> Action<R> {
    Action::Reply(reply_to, WaitReply::Woken(Woken::default()))
}

/// Adds the entries that a command appends, if it succeeds, to the counts by key. Readers of entries
/// that are not counted are woken when those are applied.
pub(super) fn count_appends<'a>(command: &'a Command, counts: &mut BTreeMap<&'a Bytes, u64>) {
    command.count_appends(|key, count| *counts.entry(key).or_default() += count);
    let Command::Transaction(transaction) = command else { return };
    for step in &transaction.steps {
        if let Step::Command(command) = step {
            count_appends(command, counts);
        }
    }
}

/// Limits a standing read to `count` entries.
fn limit_to(read: &mut Command, count: u64) {
    match read {
        Command::Delivery(DeliveryCommand::Read(read)) => read.count = count,
        Command::Delivery(DeliveryCommand::Fetch(fetch)) => fetch.entries_max = count,
        _ => {}
    }
}
