//! Keeps retries from crowding out other entries.
//!
//! With FAIRBY, a retry that is due joins the queue of its key, and uses one of that key's turns. In any
//! group, an entry that keeps coming back lets a new one go first before each further retry.

use base::EntryId;
use base::planted::{Bug, is_planted};

use crate::api::policy::Fate;
use crate::api::rules::{Behaviour, Rules};

use super::claim_order::{ClaimPosition, RetryTurn};
use super::group::Group;
use super::pending::Pending;
use crate::data::by_key::order::Key;

/// After this many deliveries, counted or not, each retry of an entry yields to a new one.
const YIELDS_AFTER: u64 = 2;

impl Group {
    /// Whether a due retry must wait for its key's turn, as it does with FAIRBY from rules V14 on.
    pub(crate) fn lines_up_retries(&self, rules: Rules) -> bool {
        rules.has(Behaviour::RetriesTakeTurns) && self.is_fair() && !is_planted(Bug::RetrySkipsLine)
    }

    /// Whether an entry in this position has yet to get its key's turn. A retry that was set aside doesn't
    /// count: what it lacks is a reader that can take it. Only for a group that
    /// [keeps marks](Group::keeps_marks).
    pub(super) fn awaits_turn(&self, position: ClaimPosition) -> bool {
        match position.turn {
            RetryTurn::None | RetryTurn::Awaited => self.lines_up_retries(Rules::NEWEST),
            RetryTurn::Granted | RetryTurn::SetAside => false,
        }
    }

    /// Whether a due entry can only be delivered in its key's turn. An entry without a key needs no
    /// turn: it has left the stream, or lies after the group's position.
    pub(crate) fn needs_turn(&self, rules: Rules, id: EntryId) -> bool {
        self.lines_up_retries(rules)
            && self.key_in_order(id).is_some()
            && self
                .pending
                .get(&id)
                .is_some_and(|pending| pending.queueing.turn != RetryTurn::Granted)
    }

    /// Puts a due entry into the queue of its key to wait for a turn. Does nothing if the key is not
    /// known.
    pub(crate) fn line_up(&mut self, id: EntryId) {
        if let Some(Key::Hash(_)) = self.key_in_order(id) {
            self.set_turn(id, RetryTurn::Awaited);
        }
    }

    /// Takes a retry out of the queue of its key, because its turn has come and the reader can't take it.
    /// Only one retry of a key keeps its turn: a key that saved up turns could make all others wait.
    pub(crate) fn pass_over(&mut self, id: EntryId) {
        let has_saved_turn = self.order_mut().first_passed_over(id, RetryTurn::Granted).is_some();
        self.set_turn(id, if has_saved_turn { RetryTurn::SetAside } else { RetryTurn::Granted });
    }

    /// After a retry was delivered, lines up the next one of its key that was set aside.
    pub(crate) fn line_up_next(&mut self, delivered: EntryId) {
        let next =
            self.order.as_ref().and_then(|it| it.first_passed_over(delivered, RetryTurn::SetAside));
        if let Some(next) = next {
            self.line_up(next);
        }
    }

    pub(crate) fn set_turn(&mut self, id: EntryId, turn: RetryTurn) {
        if self.pending.get(&id).is_some_and(|pending| pending.queueing.turn != turn) {
            self.change_pending(id, |pending| pending.with_turn(turn));
        }
    }

    /// Whether a due retry lets a new entry be delivered first. If so, marks the entry, so that it
    /// yields only once for each retry.
    pub(crate) fn yield_once(&mut self, rules: Rules, id: EntryId) -> bool {
        let deadlines = self.marked_deadlines(rules);
        let yields = self.pending.get(&id).zip(deadlines).is_some_and(|(pending, deadlines)| {
            let uncounted = u64::from(pending.history.uncounted_deliveries);
            let may_repeat = match deadlines.fate(pending.position(id).count) {
                Some(Fate::DeliverAgain) => true,
                // A last delivery comes again each time that it is given back uncounted.
                Some(Fate::DeliverLast) => uncounted > 0,
                Some(Fate::GiveUp) | None => false,
            };
            may_repeat
                && pending.deliveries().saturating_add(uncounted) >= YIELDS_AFTER
                && !pending.queueing.has_yielded
        });
        if yields {
            self.change_pending(id, Pending::yielded);
        }
        yields
    }

    pub(super) fn key_in_order(&self, id: EntryId) -> Option<Key> {
        self.order.as_ref()?.keys.get(&id).copied()
    }
}
