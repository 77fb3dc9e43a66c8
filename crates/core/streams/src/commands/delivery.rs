//! Fetching entries with tokens, and settling them.

use std::num::NonZeroU64;

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::delivery::{Action, Fetch, Fetched, Settled, Token, cut_reason};
use crate::api::error::{Refusal, Stop};
use crate::api::jobs::Save;
use crate::api::limits::{DELIVERIES_MAX, SAVED_BYTES_MAX};
use crate::api::read::{CallId, ReadFrom, Receiver};
use crate::api::reply::{EntryRef, Reply};
use crate::api::rules::{Behaviour, Rules};
use crate::data::groups::ending::{Effects, Ending};
use crate::data::groups::group::Group;
use crate::data::groups::pending::Pending;
use crate::data::reading::budget::ReadBudget;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};
use super::dead_letter::{Cause, GivenUp};
use super::read_group::Portion;

impl ApplyContext<'_> {
    pub(super) fn fetch(&mut self, fetch: &Fetch) -> Outcome {
        let Fetch { key, group: name, .. } = fetch;
        let stream = self.state.stream(key)?.ok_or(Refusal::GroupNeedsKey)?.number;
        let read =
            leaving_room(fetch, self.find_group(key, name).map_or(0, Group::saved_count)).as_read();
        let Portion { entries: delivered, is_last } =
            self.read_one(&read, key, ReadFrom::New, &mut ReadBudget::new(read.limits))?;
        let first_number = self.state.stream_next;
        self.state.stream_next += delivered.len() as u64;
        self.state.note_dirty_bytes(dirty::PENDING_ENTRY_BYTES * delivered.len());
        let rules = self.state.rules;
        let group = self.group_of_key(key, name)?;
        let call = match fetch.receiver {
            Receiver::Call(id) if group.keeps_marks(rules) => id.or(CallId::of(first_number)),
            Receiver::Call(_)
            | Receiver::OwnReply
            | Receiver::SharedReply
            | Receiver::ContinuedReply => None,
        };
        let with_token = |((id, _), number)| {
            // Never 0: the stream took an earlier number from the same counter.
            let deliveries = group.issue_token(id, NonZeroU64::new(number), call)?;
            Some(Fetched { entry: EntryRef { stream, id }, number, deliveries, saved: None })
        };
        let mut entries: Vec<_> =
            delivered.into_iter().zip(first_number..).filter_map(with_token).collect();
        let ack_wait_ms = group.ack_wait_ms();
        if group.saved_count() > 0
            && let Some((stream, group)) =
                self.state.find_stream(key).zip(self.find_group(key, name))
        {
            for fetched in &mut entries {
                fetched.saved = stream.saved_value(self.blocks, group, fetched.entry.id)?;
            }
        }
        Ok(if entries.is_empty() {
            Reply::Nil
        } else {
            Reply::Fetched { entries, ack_wait_ms, is_last }
        })
    }

    pub(super) fn settle(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        settlements: &[(Token, Action)],
    ) -> Outcome {
        let now_ms = self.now_ms;
        let rules = self.state.rules;
        let mut saves = self.begin_saves();
        let mut group = self.group_of_key(key, name)?;
        let mut results = Vec::with_capacity(settlements.len());
        let mut effects = Effects::default();
        let mut reasons_bytes = 0;
        for (token, action) in settlements {
            let Some(pending) = group.delivery(*token) else {
                effects.wakes_readers |= group.settle_cancelled(*token, action, now_ms);
                if let Action::Save(save) = action
                    && is_planted(Bug::StaleValueSaved)
                    && group.pending.get(&token.id).is_some()
                {
                    saves.add(group, token.id, &save.value, None);
                }
                results.push(Settled::NotYours);
                continue;
            };
            let mut result = group.settle(rules, now_ms, token.id, pending, action, &mut effects);
            if let Action::Save(Save { value, number }) = action {
                result = saves.add(group, token.id, value, number.map(|it| (token.number, it)));
            }
            let deliveries = pending.deliveries();
            let reason = action.reason().cloned().unwrap_or_default();
            // Before rules V13, the reason of a rejection was only for its dead letter.
            if action.is_extended() || rules.has(Behaviour::KeptReasons) {
                group.set_reason(token.id, &cut_reason(&reason));
                reasons_bytes += reason.len();
            }
            let cause = match action {
                Action::DeadLetter { .. } => Some(Cause::Rejected),
                Action::Retry { .. } => {
                    group.is_exhausted(rules, deliveries).then_some(Cause::Deliveries)
                }
                Action::Ack
                | Action::Complete(_)
                | Action::Release { .. }
                | Action::Unsent
                | Action::Extend
                | Action::Save(_) => None,
            };
            if let Some(cause) = cause {
                // The dead letter takes the job's value from the list.
                self.store_saves(key, name, &mut saves)?;
                result =
                    self.reject(key, name, GivenUp { id: token.id, deliveries, cause, reason })?;
                group = self.group_of_key(key, name)?;
            }
            results.push(result);
        }
        self.store_saves(key, name, &mut saves)?;
        let given_back = settlements.iter().filter(|(_, action)| action.gives_back());
        self.note_changed(key, name, given_back.map(|(token, _)| token.id));
        let acked = effects.ended_count;
        self.carry_out(key, name, effects)?;
        self.count(key, name, Activity::of_acknowledgements(acked));
        self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES * settlements.len() + reasons_bytes);
        Ok(Reply::Settled(results))
    }

    fn reject(&mut self, key: &Bytes, name: &Bytes, entry: GivenUp) -> Result<Settled, Stop> {
        // The leader's upkeep will make the dead letters for which this command has no room.
        let is_deferred = self.has_copied_enough_letters();
        Ok(if is_deferred || self.give_up(key, name, &[entry])? > 0 {
            Settled::Done
        } else {
            Settled::Parked
        })
    }
}

/// Lowers a fetch's limits so that the saved values fit the reply. They get at most half of it.
fn leaving_room(fetch: &Fetch, saved_count: u64) -> Fetch {
    let values_max = (fetch.bytes_max / 2 / SAVED_BYTES_MAX as u64).max(1);
    let entries_max = if saved_count > values_max {
        fetch.entries_max.min(values_max)
    } else {
        fetch.entries_max
    };
    let values_bytes = saved_count.min(entries_max) * SAVED_BYTES_MAX as u64;
    Fetch {
        entries_max,
        bytes_max: fetch.bytes_max - values_bytes.min(fetch.bytes_max / 2),
        ..fetch.clone()
    }
}

impl Group {
    /// The pending entry of a token that is still valid.
    pub(crate) fn delivery(&self, token: Token) -> Option<Pending> {
        let pending = self.pending.get(&token.id)?;
        (pending.token()?.get() == token.number || is_planted(Bug::FormerOwnerSettles))
            .then_some(*pending)
    }

    /// Notes what the worker of a cancelled job says. Returns whether that has freed the job's key.
    fn settle_cancelled(&mut self, token: Token, action: &Action, now_ms: u64) -> bool {
        if self
            .cancelled_run(token.id)
            .and_then(Pending::token)
            .is_none_or(|it| it.get() != token.number)
        {
            return false;
        }
        if action.keeps_delivery() {
            self.extend_cancelled_run(token.id, now_ms);
            return false;
        }
        self.end_cancelled_run(token.id)
    }

    /// Notes that the owner of a pending entry is at work, and applies its `action`.
    fn settle(
        &mut self,
        rules: Rules,
        now_ms: u64,
        id: EntryId,
        pending: Pending,
        action: &Action,
        effects: &mut Effects,
    ) -> Settled {
        if action.result().is_none() {
            effects.wakes_readers |=
                self.note_settlement(rules, id, now_ms) | action.asks_for_redelivery();
        }
        self.apply_action(rules, now_ms, id, pending, action, effects)
    }

    /// Applies `action` to a pending entry. If the entry becomes a dead letter, the caller moves it afterwards.
    fn apply_action(
        &mut self,
        rules: Rules,
        now_ms: u64,
        id: EntryId,
        pending: Pending,
        action: &Action,
        effects: &mut Effects,
    ) -> Settled {
        let (deliveries, delay_ms) = match action {
            Action::Ack | Action::Complete(_) => {
                self.end_job(
                    rules,
                    now_ms,
                    id,
                    Ending::Acknowledged(action.result().unwrap_or_default()),
                    effects,
                );
                return Settled::Done;
            }
            Action::Extend | Action::Save(_) => {
                if let Some(owner) =
                    pending.owner().filter(|_| rules.has(Behaviour::ExtensionSeesConsumer))
                {
                    self.see(owner, now_ms);
                }
                self.set_pending(id, pending.extended(now_ms));
                return Settled::Done;
            }
            Action::Retry { delay_ms, .. } => (pending.deliveries(), *delay_ms),
            Action::Release { delay_ms, .. } => {
                (pending.deliveries().saturating_sub(1), Some(*delay_ms))
            }
            Action::Unsent => {
                let settled =
                    self.apply_action(rules, now_ms, id, pending, &Action::RELEASE, effects);
                if pending.history.is_under_start_within {
                    self.change_pending(id, Pending::put_under_start_within);
                }
                return settled;
            }
            Action::DeadLetter { .. } => (DELIVERIES_MAX, Some(0)),
        };
        let Some(policy) = &self.meta.policy else {
            self.release(id, deliveries);
            return Settled::Parked;
        };
        let delay_ms = delay_ms.unwrap_or_else(|| policy.retry_delay_ms(rules, id, deliveries));
        let due_ms = now_ms.saturating_add(delay_ms);
        if let Action::Release { .. } = action {
            self.release_uncounted(rules, now_ms, due_ms, id, deliveries);
        } else {
            self.release_until(due_ms, id, deliveries);
        }
        Settled::Done
    }
}
