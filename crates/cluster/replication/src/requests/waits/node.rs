//! A node's half of the state machine for readers that are blocked on one shard: decides what to send
//! to the leader, and when to wake a client. It does no I/O.
//!
//! One message with changes is in flight at a time, so that changes arrive in order. In addition
//! there is one poll, which the leader answers when there are readers to wake.

use std::collections::{BTreeMap, VecDeque};

use base::NodeId;
use shard_api::{ProposeError, Wait, Wake};
use streams::command::Command;
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{CommandRun, Origin};
use tokio::time::Instant;

use crate::limits::MESSAGE_BYTES;
use crate::requests::queued::{RequestError, RunOutcome};
use crate::requests::waits::message::{Message, ReadResult, Update, WaitReply, Woken};
use crate::requests::waits::read_sessions::{ReadSessions, Ticket, Usage};

/// The largest reply that a shard keeps for a free read session.
const KEPT_BYTES_MAX: usize = 64 << 10;

/// The size limit of a standing read. The standing reads of all read sessions then fit into one message.
const STANDING_BYTES_MAX: usize = 2 << 10;

/// The most new waits in one message.
const NEW_WAITS_MAX: usize = 500;

/// Where a wait is in the diagram of [`super`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The client was woken, and repeats its read.
    Awake,
    Waiting,
    /// Its read may take effect at any time, so the client gets no hint.
    Standing(Ticket),
    /// The client wants to leave, and waits until this deadline to learn what became of its read.
    Withdrawing(Ticket, Instant),
}

impl Stage {
    fn ticket(self) -> Option<Ticket> {
        match self {
            Self::Standing(ticket) | Self::Withdrawing(ticket, _) => Some(ticket),
            Self::Awake | Self::Waiting => None,
        }
    }
}

/// A client's wait that has not ended.
struct OpenWait {
    wait: Wait,
    stage: Stage,
    /// Whether the leader has the wait under the current epoch, or will get it.
    sent: bool,
}

/// A request that this node sends to the shard's leader on behalf of its blocked clients.
pub(super) enum Call {
    Message(Message),
    Void(Ticket, CommandRun),
}

/// The leader's reply to a call; `None` if there was none.
pub(super) enum CallResult {
    Update(Option<WaitReply>),
    Poll(Option<WaitReply>),
    Void(Ticket, RunOutcome),
}

/// Why this node must start a new epoch, in which it sends all its waits to the leader again.
pub(super) enum Setback {
    /// The leader has dropped this node's waits.
    Forgotten,
    /// The node that was called doesn't lead or doesn't answer. The given one may lead.
    NotLeader(Option<NodeId>),
}

/// What this node needs to build the log commands of standing reads, which the leader proposes for
/// blocked clients.
#[derive(Clone, Copy)]
pub(super) struct Sender {
    pub(super) origin: Origin,
    /// How many times the shard has been split, according to this node's map: see
    /// [`CommandRun::splits`].
    pub(super) splits: u16,
}

impl Sender {
    fn run_of(self, ticket: Ticket, command: Command) -> CommandRun {
        CommandRun {
            origin: Origin { read_session: Some(ticket.read_session), ..self.origin },
            first: ticket.number,
            lowest_unanswered: ticket.number,
            splits: self.splits,
            commands: vec![command],
            ..CommandRun::default()
        }
    }
}

/// The current epoch: which changes to the waits must still be sent to the leader, and the state of the calls
/// that send them.
#[derive(Default)]
struct Epoch {
    number: u64,
    add: Vec<u64>,
    done: Vec<u64>,
    again: Vec<u64>,
    is_announced: bool,
    is_confirmed: bool,
    is_updating: bool,
    is_polling: bool,
}

/// The waits (blocked reads) of this node's clients on one shard.
#[derive(Default)]
pub(super) struct NodeWaits {
    open: BTreeMap<u64, OpenWait>,
    epoch: Epoch,
    read_sessions: ReadSessions,
    /// The deadlines of withdrawals in their order, each with its wait. Some may have ended.
    withdrawals: VecDeque<(Instant, u64)>,
    woken: Vec<(u64, Wake)>,
}

impl NodeWaits {
    /// Creates an empty set of waits. `epoch` must differ from the epochs of the node's earlier
    /// incarnations.
    pub(super) fn new(epoch: u64) -> Self {
        Self { epoch: Epoch { number: epoch, ..Epoch::default() }, ..Self::default() }
    }

    /// The number of the current epoch. The results of calls that were made under another epoch must be
    /// ignored.
    pub(super) fn epoch(&self) -> u64 {
        self.epoch.number
    }

    /// The clients to wake since the last call.
    pub(super) fn take_woken(&mut self) -> Vec<(u64, Wake)> {
        std::mem::take(&mut self.woken)
    }

    pub(super) fn query(&self, id: u64) -> Option<&Query> {
        Some(&self.open.get(&id)?.wait.query)
    }

    pub(super) fn add(&mut self, id: u64, wait: Wait) {
        self.open.insert(id, OpenWait { wait, stage: Stage::Waiting, sent: false });
        self.epoch.add.push(id);
    }

    /// Resumes the wait of a client that was woken but found nothing to read.
    pub(super) fn resume(&mut self, id: u64) {
        let Some(open) = self.open.get_mut(&id) else { return };
        if open.stage == Stage::Awake {
            open.stage = Stage::Waiting;
        }
        if open.sent { self.epoch.again.push(id) } else { self.epoch.add.push(id) }
    }

    pub(super) fn remove(&mut self, id: u64) {
        if self.open.remove(&id).is_some_and(|open| open.sent) {
            self.epoch.done.push(id);
        }
    }

    /// Withdraws a client's standing read from the leader. The client is woken as soon as the read can
    /// no longer take effect, or at `deadline`.
    pub(super) fn withdraw(&mut self, id: u64, deadline: Instant) {
        let Some(open) = self.open.get_mut(&id) else { return };
        let Some(ticket) = open.stage.ticket() else { return self.hint(id) };
        if std::mem::take(&mut open.sent) {
            self.epoch.done.push(id);
        }
        open.stage = Stage::Withdrawing(ticket, deadline);
        self.withdrawals.push_back((deadline, id));
    }

    /// Ends the withdrawals of standing reads whose deadline has passed; their clients get an unknown
    /// outcome. Returns the deadline of the next withdrawal.
    pub(super) fn expire(&mut self, now: Instant) -> Option<Instant> {
        while let Some(&(deadline, id)) = self.withdrawals.front() {
            if let Some(Stage::Withdrawing(ticket, until)) = self.open.get(&id).map(|it| it.stage)
                && until == deadline
            {
                if deadline > now {
                    return Some(deadline);
                }
                self.end_read(id, ticket, Wake::Read(Err(ProposeError::Unknown)));
            }
            self.withdrawals.pop_front();
        }
        None
    }

    /// Wakes a client with an error, because this node cannot serve it.
    pub(super) fn fail(&mut self, id: u64) {
        let Some(open) = self.open.get_mut(&id) else { return };
        let error = match std::mem::replace(&mut open.stage, Stage::Awake) {
            Stage::Awake => return,
            Stage::Waiting => ProposeError::Expired,
            Stage::Standing(_) | Stage::Withdrawing(..) => ProposeError::Unknown,
        };
        self.woken.push((id, Wake::Read(Err(error))));
    }

    /// Wakes a client with an error if it waits for a delivery, which is a write.
    pub(super) fn refuse_delivery(&mut self, id: u64, error: &ProposeError) {
        let Some(open) = self.open.get_mut(&id) else { return };
        if matches!(open.wait.query, Query::WouldDeliver(_)) && open.stage != Stage::Awake {
            open.stage = Stage::Awake;
            self.woken.push((id, Wake::Read(Err(error.clone()))));
        }
    }

    /// Starts a new epoch: all pending waits are sent again, in the order in which they arrived.
    pub(super) fn restart(&mut self) {
        let pending = self.open.iter().filter(|(_, open)| open.stage != Stage::Awake);
        let add = pending.map(|(id, _)| *id).collect();
        self.epoch = Epoch { number: self.epoch.number.wrapping_add(1), add, ..Epoch::default() };
        self.open.values_mut().for_each(|open| open.sent = false);
        self.read_sessions.void_all();
    }

    /// Takes the calls to send to the leader: voided tickets, changes to the waits, and a poll. No
    /// update or poll is made while the previous one is in flight. The calls belong to the epoch that
    /// was current before this method ran, because it may start a new one.
    pub(super) fn take_calls(&mut self, sender: Sender) -> Vec<Call> {
        let void = |ticket| Call::Void(ticket, sender.run_of(ticket, Command::Void));
        let mut calls: Vec<Call> =
            self.read_sessions.take_to_void().into_iter().map(void).collect();
        let Epoch { add, done, again, is_updating, .. } = &self.epoch;
        let has_changes = !(add.is_empty() && done.is_empty() && again.is_empty());
        if has_changes && !is_updating {
            calls.push(Call::Message(Message::Update(self.next_update(sender))));
        }
        if !self.epoch.is_confirmed || self.epoch.is_polling {
            return calls;
        }
        if !self.open.is_empty() || self.read_sessions.is_any_taken() {
            self.epoch.is_polling = true;
            calls.push(Call::Message(Message::Poll { epoch: self.epoch.number }));
        } else if !self.epoch.is_updating {
            // Without polls the leader forgets this epoch, and the next ticket would have to be voided.
            self.restart();
        }
        calls
    }

    /// The next message with changes. It takes as many new waits as its limits allow.
    fn next_update(&mut self, sender: Sender) -> Update {
        let epoch = &mut self.epoch;
        epoch.is_updating = true;
        let mut update = Update {
            epoch: epoch.number,
            first: !std::mem::replace(&mut epoch.is_announced, true),
            done: std::mem::take(&mut epoch.done),
            again: std::mem::take(&mut epoch.again),
            ..Update::default()
        };
        let mut bytes = 0;
        let mut taken = 0;
        while taken < NEW_WAITS_MAX
            && bytes < MESSAGE_BYTES
            && let Some(id) = epoch.add.get(taken).copied()
        {
            taken += 1;
            // The wait may have ended meanwhile, or be listed twice.
            if let Some(open) = self.open.get_mut(&id).filter(|open| !open.sent) {
                open.sent = true;
                bytes += open.wait.query.approximate_bytes();
                update.add.push((id, open.wait.query.clone()));
            }
        }
        epoch.add.drain(..taken);
        let waiting = update.again.iter().chain(update.add.iter().map(|(id, _)| id));
        update.standing =
            waiting.filter_map(|id| Some((*id, self.hand_over(*id, sender)?))).collect();
        update
    }

    /// Assigns a ticket to a wait's standing read, and returns the run to send to the leader. `None` if the
    /// wait gets no ticket; its client is then woken by a hint.
    fn hand_over(&mut self, id: u64, sender: Sender) -> Option<CommandRun> {
        let open = self.open.get_mut(&id)?;
        let may_stand = open.sent && open.stage == Stage::Waiting;
        let is_small = |read: &&Command| read.approximate_bytes() <= STANDING_BYTES_MAX;
        let read = open.wait.standing.as_deref().filter(|_| may_stand).filter(is_small)?.clone();
        let ticket = self.read_sessions.take(id)?;
        open.stage = Stage::Standing(ticket);
        Some(sender.run_of(ticket, read))
    }

    /// Handles the result of a call to the leader. After an error, the caller must start the next epoch.
    pub(super) fn receive(&mut self, result: CallResult) -> Result<(), Setback> {
        let accepted = |reply| match reply {
            Some(WaitReply::Woken(woken)) => Ok(woken),
            Some(WaitReply::Unknown) => Err(Setback::Forgotten),
            Some(WaitReply::NotLeader(leader)) => Err(Setback::NotLeader(leader)),
            None => Err(Setback::NotLeader(None)),
        };
        match result {
            CallResult::Update(reply) => {
                accepted(reply)?;
                self.epoch.is_updating = false;
                self.epoch.is_confirmed = true;
            }
            CallResult::Poll(reply) => {
                self.wake(accepted(reply)?);
                self.epoch.is_polling = false;
            }
            CallResult::Void(ticket, Ok(mut replies)) => {
                let reply = replies.pop().ok_or(Setback::Forgotten)?.given();
                self.applied(ticket, reply.unwrap_or(Reply::Refused(Refusal::Stale)));
            }
            CallResult::Void(_, Err(RequestError::NotLeader(leader))) => {
                return Err(Setback::NotLeader(leader));
            }
            CallResult::Void(_, Err(RequestError::OutcomeUnknown)) => {
                return Err(Setback::NotLeader(None));
            }
        }
        Ok(())
    }

    fn wake(&mut self, woken: Woken) {
        woken.hinted.into_iter().for_each(|id| self.hint(id));
        for (ticket, result) in woken.reads {
            match result {
                ReadResult::Applied(reply) => {
                    let has_ended = reply != Reply::Nil;
                    let id = self.applied(ticket, reply).filter(|_| has_ended);
                    if let Some(open) = id.and_then(|id| self.open.get_mut(&id)) {
                        open.sent = false;
                    }
                }
                ReadResult::NotProposed => {
                    if let Some(id) = self.read_sessions.give_back(ticket, Usage::Unused) {
                        self.end_read(id, ticket, Wake::Hint);
                    }
                }
                ReadResult::Unknown => self.read_sessions.void(ticket),
            }
        }
    }

    /// Passes the reply for a ticket to the wait that holds the ticket, and returns that wait's id.
    fn applied(&mut self, ticket: Ticket, reply: Reply<Entry>) -> Option<u64> {
        let is_large = reply.approximate_bytes() > KEPT_BYTES_MAX;
        let usage = if is_large { Usage::UsedWithLargeReply } else { Usage::Used };
        let id = self.read_sessions.give_back(ticket, usage)?;
        let wake = match reply {
            // The gateway finds the shard that has the key now.
            Reply::Refused(Refusal::ShardSplit | Refusal::Misplaced) => Wake::Hint,
            // The leader can no longer build the reply.
            Reply::Refused(Refusal::Stale) => Wake::Read(Err(ProposeError::Unknown)),
            reply => Wake::Read(Ok(reply)),
        };
        self.end_read(id, ticket, wake);
        Some(id)
    }

    /// Wakes a client, if it still waits for this ticket.
    fn end_read(&mut self, id: u64, ticket: Ticket, wake: Wake) {
        if let Some(open) =
            self.open.get_mut(&id).filter(|open| open.stage.ticket() == Some(ticket))
        {
            open.stage = Stage::Awake;
            self.woken.push((id, wake));
        }
    }

    /// Wakes a waiting client so that it repeats its read. Skips a client with a ticket: that client will be
    /// woken anyway, and its next wait is checked again.
    fn hint(&mut self, id: u64) {
        if let Some(open) = self.open.get_mut(&id).filter(|open| open.stage == Stage::Waiting) {
            open.stage = Stage::Awake;
            self.woken.push((id, Wake::Hint));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use streams::command::{ReadGroup, ReadLimits};
    use streams::query::After;

    use super::*;

    /// Sends the next update, and has it confirmed.
    fn send(waits: &mut NodeWaits) -> Update {
        let update = waits.next_update(Sender { origin: Origin::default(), splits: 0 });
        assert!(
            waits.receive(CallResult::Update(Some(WaitReply::Woken(Woken::default())))).is_ok()
        );
        update
    }

    fn tickets(update: &Update) -> Vec<Ticket> {
        update.standing.iter().filter_map(|(_, run)| Ticket::of(run)).collect()
    }

    /// A ticket that was not used is handed out again, and may go to the same wait.
    #[test]
    fn the_deadline_of_a_withdrawal_that_has_ended_does_not_fail_the_next_read() {
        let mut waits = NodeWaits::new(0);
        (0..2).for_each(|id| waits.add(id, Wait::with_group_read(ReadGroup::default())));
        let second = tickets(&send(&mut waits))[1];
        let deadline = Instant::now() + Duration::from_secs(3);
        (0..2).for_each(|id| waits.withdraw(id, deadline));
        waits.wake(Woken { hinted: Vec::new(), reads: vec![(second, ReadResult::NotProposed)] });
        assert_eq!(waits.take_woken(), [(1, Wake::Hint)]);
        waits.resume(1);
        assert_eq!(tickets(&send(&mut waits)), [second]);

        assert_eq!(waits.expire(deadline), None);
        assert_eq!(waits.take_woken(), [(0, Wake::Read(Err(ProposeError::Unknown)))]);
    }

    /// One message with all of them would be too large for the link, and break the connection every
    /// time.
    #[test]
    fn many_large_waits_are_sent_in_several_messages() {
        let mut waits = NodeWaits::new(0);
        let streams = vec![(Bytes::from(vec![b'k'; 200 << 10]), After::Last)];
        let query = Query::Read { count: 0, limits: ReadLimits::default(), streams };
        (0..8).for_each(|id| waits.add(id, Wait::for_hint(query.clone())));
        let waits_sent: Vec<usize> = (0..4).map(|_| send(&mut waits).add.len()).collect();
        assert_eq!(waits_sent, [3, 3, 2, 0]);
    }
}
