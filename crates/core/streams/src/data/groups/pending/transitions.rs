//! Every way in which a pending entry begins or changes. Each function returns the entry as it is
//! afterwards, and the group then updates its indexes. `docs/internals/design/failures.md` has them in one table.

use std::num::NonZeroU64;

use super::{ConsumerNumber, History, Ownership, Pending, PendingState, Queueing, Release};
use crate::api::limits::DELIVERIES_MAX;
use crate::api::read::CallId;
use crate::data::groups::claim_order::{PromisedAckWait, RetryTurn};

impl Ownership {
    pub(crate) fn new(consumer: ConsumerNumber, since_ms: u64, deliveries: u64) -> Self {
        Self {
            consumer,
            since_ms,
            deliveries: deliveries.min(DELIVERIES_MAX),
            token: None,
            call: None,
            promise: PromisedAckWait::NONE,
            is_shared_last: false,
            is_excused: false,
        }
    }
}

impl PendingState {
    /// The state after a release. In Redis's commands, the greatest delivery count stands for a rejection.
    pub(crate) fn after(release: Release, deliveries: u64) -> Self {
        match deliveries {
            DELIVERIES_MAX => Self::Rejected(release),
            _ => Self::Released { release, deliveries },
        }
    }
}

/// The changes of state.
impl Pending {
    /// An entry is delivered, and nothing is remembered of earlier deliveries.
    pub(crate) fn delivered(ownership: Ownership) -> Self {
        Self::entering(PendingState::Delivered(ownership), History::default())
    }

    /// An entry is left without an owner, and nothing is remembered of earlier deliveries.
    pub(crate) fn released(due_ms: u64, deliveries: u64) -> Self {
        let release = Release { due_ms, last_consumer: None };
        Self::entering(PendingState::after(release, deliveries), History::default())
    }

    /// A group with a policy delivers the entry again.
    pub(crate) fn redelivered(self, ownership: Ownership) -> Self {
        let history = History {
            has_timed_out: self.is_suspect(),
            uncounted_deliveries: self.history.uncounted_deliveries,
            is_under_start_within: self.is_unsent(),
            ..History::default()
        };
        Self::entering(PendingState::Delivered(ownership), history)
    }

    /// The entry is given back to a group with a policy.
    pub(crate) fn given_back(self, due_ms: u64, deliveries: u64) -> Self {
        let release = Release { due_ms, last_consumer: self.last_consumer() };
        let history =
            History { is_unclaimable: false, is_under_start_within: false, ..self.history };
        Self::entering(PendingState::after(release, deliveries), history)
    }

    /// Releases the entry without counting its delivery. The entry is snoozed if `must_wait` is set or it was
    /// released this way before. Without snoozing, it could keep its MAXPENDING place forever, because it never
    /// reaches MAXDELIVER.
    pub(crate) fn given_back_uncounted(
        mut self,
        due_ms: u64,
        deliveries: u64,
        must_wait: bool,
    ) -> Self {
        self.history.uncounted_deliveries =
            self.history.uncounted_deliveries.saturating_add(self.is_owned().into());
        let released = self.given_back(due_ms, deliveries);
        if must_wait || self.history.uncounted_deliveries > 1 {
            released.snoozed()
        } else {
            released
        }
    }

    pub(crate) fn snoozed(mut self) -> Self {
        if let PendingState::Released { release, deliveries } = self.state {
            self.state = PendingState::Snoozed { release, deliveries };
        }
        self
    }

    /// The entry's owner was deleted. `suspects` says whether that counts as a timeout.
    pub(crate) fn abandoned(mut self, now_ms: u64, suspects: bool) -> Self {
        self.history.has_timed_out |= suspects;
        self.given_back(now_ms, self.counted_deliveries())
    }

    fn entering(state: PendingState, history: History) -> Self {
        Self { state, queueing: Queueing::default(), history }
    }
}

/// The changes within a delivery.
impl Pending {
    /// The delivery is sent with a token, and perhaps through a `Consume` call.
    pub(crate) fn with_token(self, token: Option<NonZeroU64>, call: Option<CallId>) -> Self {
        self.with_ownership(|it| Ownership { token, call, ..it })
    }

    /// The owner asks for more time. If the entry was already in line for a retry, it leaves the line.
    pub(crate) fn extended(self, now_ms: u64) -> Self {
        self.with_turn(RetryTurn::None).with_ownership(|it| Ownership {
            since_ms: now_ms,
            is_excused: false,
            ..it
        })
    }

    /// Marks a timed-out delivery as excused: its call has since settled or extended a delivery, so this
    /// timeout no longer makes the call count as stalled.
    pub(crate) fn excused(self) -> Self {
        self.with_ownership(|it| Ownership { is_excused: true, ..it })
    }

    /// Lets the current delivery keep `ack_wait_ms`, the ACKWAIT that the group is about to replace.
    pub(crate) fn promised(self, ack_wait_ms: Option<u64>) -> Self {
        let promise = match ack_wait_ms {
            Some(wait_ms) => self.promise().max(PromisedAckWait::of(wait_ms)),
            // Only the reply to a fetch says how long the owner may be silent.
            None if self.token().is_some() && self.promise() == PromisedAckWait::NONE => {
                PromisedAckWait::UNLIMITED
            }
            None => self.promise(),
        };
        self.with_ownership(|it| Ownership { promise, ..it })
    }

    fn with_ownership(mut self, change: impl FnOnce(Ownership) -> Ownership) -> Self {
        if let PendingState::Delivered(ownership) = &mut self.state {
            *ownership = change(*ownership);
        }
        self
    }
}

/// The changes that can happen in any state.
impl Pending {
    /// The entry joins the queue of its FAIRBY key, is passed over in it, or leaves it.
    pub(crate) fn with_turn(mut self, turn: RetryTurn) -> Self {
        self.queueing.turn = turn;
        self
    }

    /// A job under STARTWITHIN is delivered for the first time, or its node gives that delivery back unsent.
    pub(crate) fn put_under_start_within(mut self) -> Self {
        self.history.is_under_start_within = true;
        self
    }

    /// The entry is due, and lets a new one go first.
    pub(crate) fn yielded(mut self) -> Self {
        self.queueing.has_yielded = true;
        self
    }

    /// A trim or a deletion removes the entry from its stream.
    pub(crate) fn removed(mut self) -> Self {
        self.history.is_removed = true;
        self.with_turn(RetryTurn::None)
    }

    /// A read with CLAIM finds that the stream no longer has the entry.
    pub(crate) fn unclaimable(mut self) -> Self {
        self.history.is_unclaimable = true;
        self
    }

    /// XSETID lets the stream use the entry's id again.
    pub(crate) fn claimable(mut self) -> Self {
        self.history.is_unclaimable = false;
        self
    }

    /// The shard's clock was lowered, and the entry's time lies far ahead of it.
    pub(crate) fn clamped(mut self, now_ms: u64) -> Self {
        match &mut self.state {
            PendingState::Delivered(ownership) => ownership.since_ms = now_ms,
            PendingState::Released { release, .. }
            | PendingState::Snoozed { release, .. }
            | PendingState::Rejected(release) => release.due_ms = now_ms,
        }
        self
    }
}
