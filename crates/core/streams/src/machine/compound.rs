//! The code shared by transactions and scripts: both apply a series of steps, and under rules V13 both
//! end as soon as a step hits a limit.
//!
//! | the limit is met | result |
//! |---|---|
//! | before the first change | the command is refused |
//! | after changes that a savepoint covers | they are undone, and the command is refused |
//! | after a *lasting* change, which none covers | [`Refusal::Interrupted`]: the steps up to the savepoint, or else up to the limit, stay |

use std::collections::BTreeSet;

use base::EntryId;
use bytes::Bytes;

use crate::api::command::{Command, DeliveryCommand, SettlementCommand, Stamp, Step};
use crate::api::dialect::Dialect;
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::event::Event;
use crate::api::id::StreamNumber;
use crate::api::limits::{SAVED_ITEMS_FEW, SAVED_ITEMS_MAX};
use crate::api::reply::{EntryRef, Reply};
use crate::api::rules::Behaviour;
use crate::commands::context::ApplyContext;
use crate::data::blocks::block::Blocks;
use crate::data::values::charges::Charges;
use crate::shard::state::State;

use super::step::Done;
use super::walks::Walks;

/// A transaction or a script that is being applied.
pub(super) struct Compound<'a> {
    pub(super) state: &'a mut State,
    pub(super) dialect: Option<&'a dyn Dialect>,
    pub(super) blocks: &'a dyn Blocks,
    stamp: Stamp,
    /// The replies to the completed steps of a transaction.
    pub(super) replies: Vec<Reply<EntryRef>>,
    /// The size of the replies so far, as it counts against the limit of the gateway.
    pub(super) replied_bytes: u64,
    /// The blocks that scripts have read, by their base ids.
    pub(super) blocks_read: BTreeSet<(StreamNumber, EntryId)>,
    /// The changes so far, in order.
    events: Vec<Event>,
    has_changed: bool,
    /// The bytes that scripts have received since the last change that cannot be undone.
    handled_bytes: u64,
    /// How far the command was at its savepoint. The mark stays if the savepoint is given up, so that no
    /// command gets a second savepoint.
    mark: Option<Mark>,
    charges_before: Charges,
    /// Whether a restricted script has read, claimed or acknowledged entries of a group.
    is_worker: bool,
    /// The keys of scripts' streams whose backlog was full at the start, and that have not accepted an append
    /// since.
    full: BTreeSet<Bytes>,
    walks: Walks,
}

#[derive(Clone, Copy)]
struct Mark {
    events_count: usize,
    replies_count: usize,
    has_changed: bool,
    /// Whether only [`Compound::save_as_precaution`] has asked for the savepoint.
    is_precaution: bool,
}

/// Why a transaction or script runs no further step. No script can catch this error.
pub(super) enum Halt {
    Limit(Refusal),
    Fault(Fault),
}

impl From<Fault> for Halt {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl From<Stop> for Halt {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Refused(refusal) => Self::Limit(refusal),
            Stop::Fault(fault) => Self::Fault(fault),
        }
    }
}

impl<'a> Compound<'a> {
    /// Begins to apply a transaction or script. `events` are those that the command has caused already,
    /// by removing expired keys.
    pub(super) fn new(
        state: &'a mut State,
        dialect: Option<&'a dyn Dialect>,
        blocks: &'a dyn Blocks,
        stamp: Stamp,
        command: &Command,
        events: Vec<Event>,
    ) -> Self {
        Self {
            full: state.full_script_keys(command),
            charges_before: state.charges,
            state,
            dialect,
            blocks,
            stamp,
            replies: Vec::new(),
            replied_bytes: 0,
            blocks_read: BTreeSet::new(),
            events,
            has_changed: false,
            handled_bytes: 0,
            mark: None,
            is_worker: false,
            walks: Walks::default(),
        }
    }

    /// Prepares an undeclared key as the declared keys were prepared before the command: expires it if due,
    /// notes a full backlog, and applies the leader's restriction. It loads the key first, so that nothing
    /// depends on whether this replica has evicted it.
    pub(super) fn admit(&mut self, key: &Bytes) -> Result<(), Fault> {
        self.state.load_key(self.blocks, key)?;
        let now_ms = self.state.clock.now_ms;
        let mut context = ApplyContext {
            state: self.state,
            blocks: self.blocks,
            now_ms,
            stamp: self.stamp,
            events: Vec::new(),
        };
        context.expire_key(key);
        self.events.extend(context.events);
        if self.state.has_full_backlog(key) {
            self.full.insert(key.clone());
        }
        self.state.restrict_undeclared(key);
        Ok(())
    }

    /// Applies a step that is no script.
    pub(super) fn step(&mut self, step: &Step) -> Result<Reply<EntryRef>, Halt> {
        let reply = match step {
            Step::Command(_) if self.has_rewritten_too_much() || self.rebuilds_too_much(step) => {
                Reply::Refused(Refusal::TooMuchWork)
            }
            Step::Command(command) if self.full.is_empty() => self.command(command)?,
            Step::Command(command) => self.command_within_backlog(command)?,
            Step::Query(query) => {
                self.state.load_for_jobs(self.blocks, query)?;
                self.state.answer_step(self.blocks, query)?
            }
        };
        match reply {
            Reply::Refused(refusal) if refusal.is_limit() => self.meet(refusal),
            reply => Ok(reply),
        }
    }

    /// The rewritten pages are at most all pages, so a command that can't be undone is better completed.
    fn has_rewritten_too_much(&self) -> bool {
        self.state.running.rewritten.bytes >= self.state.budgets.transaction_reply_bytes
            && !self.has_lasting_change()
    }

    /// Counts what the step may rebuild. A transaction was judged before its first step, and has room here for groups
    /// that have grown since.
    fn rebuilds_too_much(&mut self, step: &Step) -> bool {
        let items_max = 2 * self.state.budgets.repeated_items;
        self.state.rebuild(step).is_some_and(|walk| self.walks.add(walk) > items_max)
    }

    /// Handles a step that has hit a limit: halts the transaction or script. Before rules V13, the
    /// refusal is only the reply to that step.
    pub(super) fn meet(&self, limit: Refusal) -> Result<Reply<EntryRef>, Halt> {
        if self.state.rules.has(Behaviour::WholeCompounds) {
            Err(Halt::Limit(limit))
        } else {
            Ok(Reply::Refused(limit))
        }
    }

    /// Halts a script at a call that the leader's restriction refuses. Before an allowed call, sets a
    /// savepoint so that the call can be undone.
    ///
    /// The script of a worker is not halted once it has changed a large stream: that may be what fills the memory, and only
    /// its workers can drain it.
    pub(super) fn check_restriction(&mut self, call: &Step) -> Result<(), Halt> {
        let (Step::Command(command), Some(restriction)) = (call, &self.state.running.restriction)
        else {
            return Ok(());
        };
        let is_large = self.state.running.shared_items > SAVED_ITEMS_FEW;
        if self.is_worker && (is_large || self.has_lasting_change()) {
            return Ok(());
        }
        let has_closed_keys = !restriction.closed_keys.is_empty();
        let refusal = self.state.check_restriction(self.blocks, self.stamp, command)?;
        // Undoing an acknowledgement for the sake of a read would free nothing.
        let starved = || self.state.check_intake(self.stamp, command).filter(|_| !self.is_worker);
        if let Some(refusal) = refusal.or_else(starved) {
            return Err(Halt::Limit(refusal));
        }
        self.is_worker |= matches!(
            command,
            Command::Settlement(
                SettlementCommand::Ack { .. }
                    | SettlementCommand::AckDelete { .. }
                    | SettlementCommand::Complete { .. }
                    | SettlementCommand::CompleteOwn { .. }
            ) | Command::Delivery(
                DeliveryCommand::Read(_)
                    | DeliveryCommand::Claim(_)
                    | DeliveryCommand::AutoClaim(_)
            )
        );
        self.save(if has_closed_keys && !self.is_worker {
            SAVED_ITEMS_MAX
        } else {
            SAVED_ITEMS_FEW
        });
        Ok(())
    }

    /// Applies a command while MAXBACKLOG may still refuse the whole transaction or script.
    fn command_within_backlog(&mut self, command: &Command) -> Result<Reply<EntryRef>, Fault> {
        let target = command.appends().map(|(key, _)| key).filter(|key| self.full.contains(*key));
        if target.is_some()
            && !self.has_lasting_change()
            && let Err(full) = self.state.check_backlog(self.stamp, command)
        {
            return Ok(Reply::Refused(full));
        }
        self.save(SAVED_ITEMS_FEW);
        let events_before = self.events.len();
        let reply = self.command(command)?;
        // A repeated request has no event, and says nothing about the room.
        if let Some(key) = target
            && self.events.len() > events_before
        {
            self.full.remove(key);
        }
        Ok(reply)
    }

    fn command(&mut self, command: &Command) -> Result<Reply<EntryRef>, Fault> {
        let may_overshoot =
            self.state.rules.has(Behaviour::WholeCompounds) && self.has_lasting_change();
        self.state.running.charges_granted =
            if may_overshoot { self.state.charges_with_overshoot() } else { self.charges_before };
        let done = self.state.apply_step(self.blocks, self.stamp, command)?;
        let has_done_nothing = matches!(done.reply, Reply::Refused(_) | Reply::Count(0));
        // Only commands on streams can change something without an event.
        if !done.events.is_empty() || command.needs_streams() && !has_done_nothing {
            self.has_changed = true;
            if self.state.running.savepoint.is_none() {
                self.handled_bytes = 0;
            }
        }
        self.events.extend(done.events);
        Ok(done.reply)
    }

    /// Counts bytes that a script has received or is about to receive, and sets a savepoint once the
    /// total is large, so that the script can be undone.
    pub(super) fn note_handled(&mut self, bytes: u64) {
        self.handled_bytes = self.handled_bytes.saturating_add(bytes);
        let budgets = &self.state.budgets;
        if self.has_handled_much() {
            self.save(
                self.handled_bytes
                    .saturating_mul(budgets.saved_items_per_byte)
                    .min(SAVED_ITEMS_MAX),
            );
        }
    }

    pub(super) fn has_handled_much(&self) -> bool {
        self.handled_bytes >= self.state.budgets.large_script_bytes
    }

    /// Sets a savepoint, so that the following changes can be undone if that copies at most `items_max`
    /// items. If a savepoint exists, only raises its limit.
    pub(super) fn save(&mut self, items_max: u64) {
        if let Some(savepoint) = &mut self.state.running.savepoint {
            savepoint.items_max = savepoint.items_max.max(items_max);
            self.mark.iter_mut().for_each(|mark| mark.is_precaution = false);
        } else if self.mark.is_none_or(|mark| mark.is_precaution)
            && self.state.rules.has(Behaviour::WholeCompounds)
        {
            self.mark = Some(Mark {
                events_count: self.events.len(),
                replies_count: self.replies.len(),
                has_changed: self.has_changed,
                is_precaution: false,
            });
            self.state.begin_savepoint(items_max);
        }
    }

    /// Sets a small savepoint in case a script meets a limit that only Weir has. If this savepoint is given up,
    /// the script can still get the one that it would have had without it.
    pub(super) fn save_as_precaution(&mut self) {
        if self.mark.is_none() {
            self.save(SAVED_ITEMS_FEW);
            self.mark.iter_mut().for_each(|mark| mark.is_precaution = true);
        }
    }

    /// The mark to which the command can roll back; `None` if there is no savepoint or it was given up.
    fn valid_mark(&self) -> Option<Mark> {
        self.mark.filter(|_| self.state.running.savepoint.is_some())
    }

    pub(super) fn has_lasting_change(&self) -> bool {
        self.valid_mark().map_or(self.has_changed, |mark| mark.has_changed)
    }

    /// Whether a halt now would undo changes, and all of them. Otherwise an uncaught refusal stays an ordinary error.
    pub(super) fn can_undo_refusal(&self) -> bool {
        self.state.rules.has(Behaviour::RefusalsUndo)
            && self.has_changed
            && !self.has_lasting_change()
    }

    /// Undoes what can be undone after a halt. Returns the refusal for the client.
    pub(super) fn undo(&mut self, halt: Halt) -> Result<Refusal, Fault> {
        let limit = match halt {
            Halt::Limit(limit) => limit,
            Halt::Fault(fault) => return Err(fault),
        };
        if let Some(mark) = self.valid_mark() {
            self.state.roll_back();
            // An undeclared key that has expired at its first use stays removed.
            let undone = self.events.split_off(mark.events_count);
            self.events.extend(undone.into_iter().filter(|it| matches!(it, Event::Expired { .. })));
            self.replies.truncate(mark.replies_count);
            self.has_changed = mark.has_changed;
        }
        if !self.has_changed {
            return Ok(limit);
        }
        self.state.count(|it| it.interrupted_count += 1);
        Ok(Refusal::Interrupted(Box::new(limit)))
    }

    pub(super) fn finish(self, reply: Reply<EntryRef>) -> Done {
        Done { reply, events: self.events }
    }
}
