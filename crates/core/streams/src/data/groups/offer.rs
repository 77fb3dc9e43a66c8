//! What a group offers each reader, so that no entry becomes a dead letter for what another one did.
//!
//! A worker that dies takes all its deliveries with it. So the last delivery of a *suspect*, an entry
//! that has timed out before, must be the only one that its worker holds. A reply shows that by itself.
//! For a `Consume` call, the group keeps track of the deliveries that are open.
//!
//! | state of the call | what it gets |
//! |---|---|
//! | nothing open | anything, and the last delivery of a suspect first |
//! | holds the last delivery of a suspect | nothing |
//! | holds others | anything else; nothing while it is chosen to drain for a suspect |
//! | *stalled*: has let a delivery time out, and settled none since | one at a time, and a last one only if nobody else works |

use std::collections::BTreeSet;

use base::EntryId;
use base::planted::{Bug, is_planted};

use crate::api::policy::Fate;
use crate::api::read::{CallId, Receiver};
use crate::api::rules::{Behaviour, Rules};

use super::calls::{Calls, STALLED_MAX};
use super::claim_order::ClaimPosition;
use super::deadlines::Deadlines;
use super::group::Group;
use super::pending::{CallDelivery, Pending};

/// Takes the place of ACKWAIT in a group without one.
const OFFER_TIMEOUT_MS: u64 = 30_000;

/// The most calls, or deliveries of one call, that are examined for an offer.
const EXAMINED_MAX: usize = 64;

/// The most timed-out deliveries of a call that one settlement excuses. The call stays stalled until all of
/// them are excused.
const EXCUSED_MAX: usize = 1000;

/// Which deliveries a reader may get at one moment. The group's bounds apply in addition. A *last
/// delivery* is the last that MAXDELIVER allows; a *suspect* is an entry that has timed out before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offer {
    pub entries_max: u64,
    /// Whether the reader gets last deliveries of entries that were released but never timed out.
    pub takes_last: bool,
    /// Whether the last delivery of an entry that is no suspect may be made together with other
    /// deliveries.
    pub shares_last: bool,
    /// Whether the reader gets the last delivery of a suspect, which is never made together with others.
    pub takes_suspect: bool,
}

impl Offer {
    pub(super) const ALL: Self =
        Self { entries_max: u64::MAX, takes_last: true, shares_last: false, takes_suspect: true };
    const NO_LAST: Self = Self { takes_last: false, takes_suspect: false, ..Self::ALL };
    const NOTHING: Self = Self { entries_max: 0, ..Self::NO_LAST };

    /// The offer to a reader when the group tracks no `Consume` calls.
    pub(crate) fn without_calls(receiver: Receiver) -> Self {
        if receiver.shares_reply() { Self::NO_LAST } else { Self::ALL }
    }

    /// This offer without the deliveries that must be alone.
    pub(crate) fn without_isolated(self) -> Self {
        Self { takes_suspect: false, takes_last: self.takes_last && self.shares_last, ..self }
    }

    /// Whether the reader may handle a due entry with this fate, by receiving it or by giving it up.
    pub(crate) fn takes(self, fate: Fate, is_suspect: bool) -> bool {
        match fate {
            Fate::DeliverLast if is_suspect => self.takes_suspect,
            Fate::DeliverLast => self.takes_last,
            Fate::DeliverAgain | Fate::GiveUp => self.entries_max > 0,
        }
    }

    /// Whether a due entry must be alone in the reply.
    pub(crate) fn isolates(self, fate: Fate, is_suspect: bool) -> bool {
        fate == Fate::DeliverLast && (is_suspect || !self.shares_last)
    }
}

/// The kind of deliveries that a `Consume` call currently holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Holding {
    Nothing,
    /// The last delivery of a suspect.
    Suspect,
    Others,
}

/// The calls of a group at one moment.
#[derive(Clone, Copy)]
struct Moment<'a> {
    group: &'a Group,
    calls: &'a Calls,
    deadlines: Deadlines<'a>,
    now_ms: u64,
}

impl Moment<'_> {
    fn offer(self, call: CallId) -> Offer {
        let shared = Offer { shares_last: true, ..Offer::ALL };
        match (self.is_stalled(call), self.holding(call)) {
            (false, Holding::Nothing) => shared,
            (false, _) if is_planted(Bug::SuspectBesideOthers) => shared,
            (false, Holding::Others) if self.draining() != Some(call) => {
                Offer { takes_suspect: false, ..shared }
            }
            (true, Holding::Nothing) if self.is_deserted() => Offer { entries_max: 1, ..shared },
            (true, Holding::Nothing) => Offer { entries_max: 1, ..Offer::NO_LAST },
            (_, Holding::Suspect | Holding::Others) => Offer::NOTHING,
        }
    }

    /// The most items that a search examines: `count` if the rules have `Behaviour::BoundedCallSearch`, and
    /// otherwise no limit.
    fn bound(self, count: usize) -> usize {
        if self.deadlines.rules.has(Behaviour::BoundedCallSearch) { count } else { usize::MAX }
    }

    fn is_open(self, id: EntryId) -> bool {
        let pending = self.group.pending.get(&id);
        pending.is_some_and(|pending| self.deadlines.is_held(pending.position(id), self.now_ms))
    }

    fn timed_out(self, call: CallId) -> impl Iterator<Item = EntryId> {
        self.calls
            .entries_of(call)
            .take_while(move |id| !self.is_open(*id))
            .take(self.bound(EXCUSED_MAX))
    }

    fn is_stalled(self, call: CallId) -> bool {
        let is_stalled =
            self.calls.stalled.contains(&call) || self.timed_out(call).next().is_some();
        is_stalled && !is_planted(Bug::StalledCallServed)
    }

    fn holding(self, call: CallId) -> Holding {
        // The last delivery of a suspect is alone, so it is the newest.
        let mut newest_first = self.calls.entries_of(call).rev().take(self.bound(EXAMINED_MAX));
        let Some(newest) = newest_first.find(|id| self.is_open(*id)) else {
            return Holding::Nothing;
        };
        let is_last_of_suspect = self.group.pending.get(&newest).is_some_and(|pending| {
            pending.history.has_timed_out
                && self.deadlines.fate(pending.position(newest).count) == Some(Fate::GiveUp)
        });
        if is_last_of_suspect { Holding::Suspect } else { Holding::Others }
    }

    fn timeout_ms(self) -> u64 {
        self.group.ack_wait_ms().unwrap_or(OFFER_TIMEOUT_MS).max(1)
    }

    /// Whether a last delivery has been waiting for one ACKWAIT in which no worker settled anything.
    fn is_deserted(self) -> bool {
        let due_ms = self.deadlines.next_ms(|fate, _| fate == Fate::DeliverLast);
        let since_ms = due_ms.map(|due_ms| due_ms.max(self.calls.worked_ms));
        since_ms.is_some_and(|since_ms| since_ms.saturating_add(self.timeout_ms()) <= self.now_ms)
    }

    /// The call that gets no entries until it holds none, because the last delivery of a suspect is due and
    /// busy calls would never take it. The calls are drained in turn, with a pause after each, so that a call
    /// with one very long job neither stands still nor keeps the suspect waiting. Each round, whether a turn
    /// or a pause, is twice as long as the one before.
    fn draining(self) -> Option<CallId> {
        let is_suspect = |fate, position: ClaimPosition| {
            fate == Fate::DeliverLast && position.is_suspect && !self.group.awaits_turn(position)
        };
        let waited_ms = self.now_ms.checked_sub(self.deadlines.next_ms(is_suspect)?)?;
        let round = (waited_ms / self.timeout_ms()).saturating_add(1).ilog2() as usize;
        if !round.is_multiple_of(2) {
            return None;
        }
        let can_drain = |it: &CallId| !self.is_stalled(*it) && self.holding(*it) == Holding::Others;
        // The oldest calls may all have ended. Those of open deliveries have probably not.
        let open = self.deadlines.held(self.now_ms).take(EXAMINED_MAX);
        let of_open = open.filter_map(|id| self.group.pending.get(&id)?.call());
        let examined =
            BTreeSet::from_iter(self.calls.busy().take(self.bound(EXAMINED_MAX)).chain(of_open));
        let calls = Vec::from_iter(examined.into_iter().filter(can_drain).take(round / 2 + 1));
        calls.get((round / 2).checked_rem(calls.len())?).copied()
    }
}

impl Group {
    fn moment(&self, rules: Rules, now_ms: u64) -> Option<Moment<'_>> {
        let deadlines = self.marked_deadlines(rules)?;
        Some(Moment { group: self, calls: self.meta.calls.as_deref()?, deadlines, now_ms })
    }

    pub(crate) fn offer(&self, rules: Rules, receiver: Receiver, now_ms: u64) -> Offer {
        match receiver {
            Receiver::Call(call) if self.keeps_marks(rules) => {
                match call.zip(self.moment(rules, now_ms)) {
                    Some((call, moment)) => moment.offer(call),
                    None => Offer { shares_last: true, ..Offer::ALL },
                }
            }
            Receiver::Call(_)
            | Receiver::OwnReply
            | Receiver::SharedReply
            | Receiver::ContinuedReply => Offer::without_calls(receiver),
        }
    }

    /// Marks the `Consume` call that holds this entry as stalled. Called before the entry is taken from
    /// an owner that did not answer.
    pub(crate) fn note_time_out(&mut self, id: EntryId) {
        let delivery = self.pending.get(&id).and_then(|pending| pending.in_call(id));
        if let Some(CallDelivery { call, .. }) = delivery
            && let Some(calls) = &mut self.meta.change().calls
            && !calls.stalled.contains(&call)
        {
            if calls.stalled.len() >= STALLED_MAX {
                calls.stalled.remove(0);
            }
            calls.stalled.push(call);
        }
    }

    /// Notes that the owner of an entry is about to settle or extend it. Returns whether the owner's `Consume`
    /// call may then be offered more deliveries: the call was stalled, or holds no other entry.
    pub(crate) fn note_settlement(&mut self, rules: Rules, id: EntryId, now_ms: u64) -> bool {
        let Some(moment) = self.moment(rules, now_ms) else { return false };
        let Some(pending) = self.pending.get(&id) else { return false };
        if moment.calls.deliveries.is_empty() && moment.calls.stalled.is_empty() {
            return false;
        }
        let call = pending.call();
        let timed_out = Vec::from_iter(call.into_iter().flat_map(|call| moment.timed_out(call)));
        let is_freed = call.is_some_and(|call| {
            moment.is_stalled(call) || moment.calls.entries_of(call).all(|other| other == id)
        });
        for id in timed_out {
            self.change_pending(id, Pending::excused);
        }
        let calls = self.meta.change().calls.get_or_insert_default();
        calls.stalled.retain(|stalled| Some(*stalled) != call);
        calls.worked_ms = now_ms;
        is_freed
    }
}
