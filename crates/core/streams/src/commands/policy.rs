//! XGROUP SETPOLICY, and the leader's tick for a group with a policy.

use base::{EntryId, Feature};
use bytes::Bytes;

use crate::api::command::GroupStart;
use crate::api::controls::{ObstacleKind, Pause};
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::event::Event;
use crate::api::jobs::NewDeadline;
use crate::api::limits::{NAME_BYTES_MAX, ORDER_FIELD_BYTES_MAX, UPKEEP_ENTRIES_MAX};
use crate::api::policy::{Fate, Policy, PolicyPatch, ReleasedPatch, Value};
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::data::groups::ending::Effects;
use crate::data::groups::late_jobs::LateIds;
use crate::data::groups::losses::Losses;
use crate::data::reading::budget::BlockBudget;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};
use super::dead_letter::GivenUp;

impl ApplyContext<'_> {
    pub(super) fn set_policy(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        policy: Option<&Policy>,
    ) -> Outcome {
        let rules = self.state.rules;
        // If the policy is refused below, the stream only remembers a dead-letter stream that the group still names.
        self.remember_letter_streams(
            key,
            name,
            policy.and_then(|it| it.dead_letter_stream.as_ref()),
        )?;
        let stream = self.state.stream_mut(key)?.ok_or(Refusal::GroupNeedsKey)?;
        let group = stream.group_mut(name).ok_or_else(|| Refusal::no_group_for_key(key, name))?;
        if let Some(policy) = policy {
            policy.check(key)?;
        }
        let had_start_within_ms = group.start_within_ms();
        let had_bound = group.backlog_max().is_some();
        let ack_wait_ms = policy.and_then(|policy| policy.ack_wait_ms);
        let promised = if rules.has(Behaviour::PromisedAckWait) {
            group.keep_promises(ack_wait_ms)
        } else {
            0
        };
        let reorders = group.set_policy(policy.map(|policy| policy.compact().into()));
        let reordered =
            if reorders { group.pending.len() + group.blocked_count() as usize } else { 0 };
        stream.follow_keep_outcomes(name);
        if !had_bound {
            stream.recount_ahead(self.blocks, name)?;
        }
        if policy.and_then(|it| it.start_within_ms) != had_start_within_ms {
            self.note_new_deadline(key, name)?;
        }
        self.state.note_dirty_bytes(
            dirty::RECORD_BYTES
                + dirty::ORDERED_ENTRY_BYTES * reordered
                + dirty::PENDING_ENTRY_BYTES * promised,
        );
        self.state.update_upkeep(key);
        self.events.push(Event::PolicySet { key: key.clone(), group: name.clone() });
        Ok(Reply::Ok)
    }

    /// Counts the jobs that a group's new STARTWITHIN will end, for the log.
    fn note_new_deadline(&mut self, key: &Bytes, name: &Bytes) -> Result<(), Fault> {
        if let Some((stream, group)) = self.state.find_stream(key).zip(self.find_group(key, name))
            && let Some(late) = LateIds::at(self.now_ms, group.start_within_ms())
        {
            let late_count = stream.count_late(self.blocks, group, &late)?;
            let deadline = NewDeadline { key: key.clone(), group: name.clone(), late_count };
            self.state.count(|it| it.new_deadlines.push(deadline));
        }
        Ok(())
    }

    /// Ends the first late jobs of a group, and removes stale saved values. Returns how many jobs that concerns.
    fn tidy_jobs(&mut self, key: &Bytes, name: &Bytes) -> Result<usize, Stop> {
        let Some(group) = self.find_group(key, name) else { return Ok(0) };
        let stale = Vec::from_iter(group.stale_values().take(UPKEEP_ENTRIES_MAX));
        let late = group.late_ids(self.now_ms, self.state.clock_ahead_ms(self.stamp));
        self.remove_values(key, name, &stale)?;
        let now = (self.state.rules, self.now_ms);
        let mut examined_count = 0;
        if let Some(late) = late
            && let Some(stream) = self.state.find_stream_mut(key)
            && let Some(mut group) = stream.take_group(name)
        {
            let mut effects = Effects::default();
            examined_count =
                stream.end_late_jobs(self.blocks, &mut group, now, &late, &mut effects)?;
            stream.put_group(name, group);
            self.carry_out(key, name, effects)?;
        }
        Ok(stale.len() + examined_count)
    }

    pub(super) fn update_policy(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        patch: &PolicyPatch,
    ) -> Outcome {
        let present = self.group_of_key(key, name)?.meta.policy.clone().unwrap_or_default();
        let policy = patch.applied_to(&present);
        let removes =
            patch.as_released() == Some(ReleasedPatch::Basic) && policy == Policy::default();
        self.set_policy(key, name, (!removes).then_some(&policy))
    }

    pub(super) fn group_ensure(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        start: GroupStart,
        policy: &Policy,
    ) -> Outcome {
        policy.check(key)?;
        let group = self.state.stream(key)?.and_then(|stream| stream.groups.get(name));
        if group.and_then(|group| group.meta.policy.as_ref()).is_some_and(|own| own.meets(policy)) {
            return Ok(Reply::Count(0));
        }
        self.group_create(key, name, start, true, None)?;
        self.set_policy(key, name, Some(policy))?;
        Ok(Reply::Count(1))
    }

    /// Does what is due in a group, for up to [`UPKEEP_ENTRIES_MAX`] entries: gives back those of
    /// deleted consumers and, among `ids`, gives up those that were delivered too often and forgets
    /// those that the stream no longer has. Also reads unknown keys, frees the keys of cancelled jobs that have
    /// timed out, ends late jobs, and removes stale values and a pause whose time is over. Returns the number of changes.
    pub(super) fn group_due(&mut self, key: &Bytes, name: &Bytes, ids: &[EntryId]) -> Outcome {
        let Self { now_ms, blocks, .. } = *self;
        let rules = self.state.rules;
        let may_look_ahead = self.state.running.may_look_ahead();
        let Some(stream) = self.state.stream_mut(key)? else { return Ok(Reply::Count(0)) };
        let Some(mut group) = stream.take_group(name) else { return Ok(Reply::Count(0)) };
        let mut done = group.give_back(rules, now_ms, UPKEEP_ENTRIES_MAX);
        let timed_out = Vec::from_iter(group.timed_out_runs(rules, now_ms));
        done += timed_out.into_iter().filter(|id| group.end_cancelled_run(*id)).count();
        let mut budget = BlockBudget::default();
        let resumes = group.is_pause_over(now_ms);
        if resumes {
            group.set_pause(Pause::None, now_ms);
            done += 1;
        }
        let may_deliver_more = done > 0 || group.waits_for_pending();
        // The leader may have chosen the ids before the pause began.
        let is_paused = group.is_paused(now_ms);
        let mut given_up = Vec::new();
        for id in ids {
            let Some(pending) = group.pending.get(id).copied() else { continue };
            let position = pending.claim_position(*id).zip(group.deadlines(rules));
            let fate = position.and_then(|(at, deadlines)| deadlines.fate_at(at, now_ms));
            let is_parked = position.is_some_and(|(at, deadlines)| deadlines.is_parked(at, now_ms));
            if fate.is_none() && !is_parked || !stream.admits_entry(blocks, *id, &mut budget)? {
                continue;
            }
            if !stream.still_contains(blocks, *id)? {
                done += usize::from(group.lose_pending(*id, Losses::under(rules)));
            } else if fate == Some(Fate::GiveUp) && !is_paused {
                given_up.push(GivenUp::by_count(*id, pending.deliveries()));
            }
        }
        if may_look_ahead {
            done +=
                group.read_unknown_keys(stream, blocks, &mut budget, UPKEEP_ENTRIES_MAX as u64)?
                    as usize;
        } else if let Some(id) = group.first_unknown_key() {
            group.warn(ObstacleKind::LookAheadStopped, id, now_ms);
        }
        stream.put_group(name, group);
        if resumes {
            self.state.touch_resumed(key);
        }
        done += self.give_up(key, name, &given_up)? + self.tidy_jobs(key, name)?;
        self.state.note_dirty_bytes(dirty::PENDING_ENTRY_BYTES * done);
        self.state.update_upkeep(key);
        if may_deliver_more && done > 0 {
            self.wake_readers(key, name);
        }
        Ok(Reply::Count(done as u64))
    }
}

impl Policy {
    /// Checks the options against each other, and the dead-letter stream against the group's stream `key`.
    pub(super) fn check(&self, key: &Bytes) -> Result<(), Refusal> {
        if let Some(option) = self.incomplete() {
            return Err(Refusal::PolicyIncomplete(option));
        }
        if self.order_by.is_some() && self.fair_by.is_some() {
            return Err(Refusal::FairBesideOrder);
        }
        if self.order_by.is_some() && self.priority_by.is_some() {
            return Err(Refusal::PriorityBesideOrder);
        }
        if self.start_within_ms.is_some() && self.newest_wins {
            return Err(Refusal::DeadlineBesideNewest);
        }
        if self.protect && self.no_protect {
            return Err(Refusal::ProtectBesideNoProtect);
        }
        if self.key_field().is_some_and(|field| field.len() > ORDER_FIELD_BYTES_MAX) {
            return Err(Refusal::NameTooLong);
        }
        match &self.dead_letter_stream {
            Some(dead) if dead.len() > NAME_BYTES_MAX => Err(Refusal::NameTooLong),
            Some(dead) if dead == key => Err(Refusal::DeadLetterIsSource),
            Some(dead) if base::slot_of(dead) != base::slot_of(key) => {
                Err(Refusal::DeadLetterElsewhere)
            }
            _ => Ok(()),
        }
    }

    /// Whether this policy matches the policy that a worker has `stated`. The options of a later feature are
    /// ignored if the worker states none of them, because it may not know of that feature.
    fn meets(&self, stated: &Self) -> bool {
        let is_known = |feature| feature == Feature::Policies || stated.uses(feature);
        PolicyPatch::of(stated, |option| is_known(option.row().feature)).applied_to(self) == *self
    }

    /// A copy whose names have their own allocations, so that it does not keep the buffer of a whole batch
    /// alive.
    fn compact(&self) -> Self {
        let mut copy = self.clone();
        for (option, value) in self.options() {
            if let Value::Name(name) = value {
                copy.set(option, Some(Value::Name(Bytes::copy_from_slice(&name))));
            }
        }
        copy
    }
}
