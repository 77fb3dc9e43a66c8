//! XGROUP SETPOLICY, and the leader's tick for a group with a policy.

use base::EntryId;
use bytes::Bytes;

use crate::api::command::GroupStart;
use crate::api::error::Refusal;
use crate::api::event::Event;
use crate::api::limits::{NAME_BYTES_MAX, UPKEEP_ENTRIES_MAX};
use crate::api::policy::Fate;
use crate::api::policy::{DeadLetter, Policy};
use crate::api::reply::Reply;
use crate::data::budget::BlockBudget;
use crate::data::losses::Losses;
use crate::shard::dirty;

use super::claim::admits_entry;
use super::context::{ApplyContext, Outcome};
use super::dead_letter::{GivenUp, Reason};

impl ApplyContext<'_> {
    pub(super) fn set_policy(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        policy: Option<&Policy>,
    ) -> Outcome {
        let stream = self.state.stream_mut(key).ok_or(Refusal::GroupNeedsKey)?;
        let group = stream.group_mut(name).ok_or_else(|| Refusal::no_group_for_key(key, name))?;
        if let Some(policy) = policy {
            policy.check(key)?;
        }
        group.policy = policy.map(|policy| policy.compact().into());
        group.changed = true;
        self.state.dirty.bytes += dirty::RECORD_BYTES;
        self.state.update_upkeep(key);
        self.events.push(Event::PolicySet { key: key.clone(), group: name.clone() });
        Ok(Reply::Ok)
    }

    pub(super) fn group_ensure(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        start: GroupStart,
        policy: &Policy,
    ) -> Outcome {
        policy.check(key)?;
        let group = self.state.stream(key).and_then(|stream| stream.groups.get(name));
        if group.is_some_and(|group| group.policy.as_deref() == Some(policy)) {
            return Ok(Reply::Count(0));
        }
        self.group_create(key, name, start, true, None)?;
        self.set_policy(key, name, Some(policy))?;
        Ok(Reply::Count(1))
    }

    /// Does what is due in a group, for up to [`UPKEEP_ENTRIES_MAX`] entries: gives back those of
    /// deleted consumers and, among `ids`, gives up those that were delivered too often and forgets
    /// those that the stream no longer has. Returns the number of entries changed.
    pub(super) fn group_due(&mut self, key: &Bytes, name: &Bytes, ids: &[EntryId]) -> Outcome {
        let Self { now_ms, blocks, .. } = *self;
        let rules = self.state.rules;
        let Some(stream) = self.state.stream_mut(key) else { return Ok(Reply::Count(0)) };
        let Some(mut group) = stream.take_group(name) else { return Ok(Reply::Count(0)) };
        let mut done = group.give_back(now_ms, UPKEEP_ENTRIES_MAX);
        let given_back = done > 0;
        let mut given_up = Vec::new();
        let mut budget = BlockBudget::default();
        for id in ids {
            let Some(pending) = group.pending.get(id).copied() else { continue };
            let position = pending.claim_position(*id).zip(group.deadlines(rules));
            let fate = position.and_then(|(at, deadlines)| deadlines.fate_at(at, now_ms));
            if fate.is_none() || !admits_entry(stream, blocks, *id, &mut budget)? {
                continue;
            }
            if !stream.still_contains(blocks, *id)? {
                done += usize::from(group.lose_pending(*id, Losses::under(rules)));
            } else if fate == Some(Fate::GiveUp) {
                let reason = Reason::of(pending.deliveries);
                given_up.push(GivenUp { id: *id, deliveries: pending.deliveries, reason });
            }
        }
        stream.put_group(name, group);
        done += self.give_up(key, name, &given_up)?;
        self.state.dirty.bytes += dirty::PENDING_ENTRY_BYTES * done;
        self.state.update_upkeep(key);
        if given_back {
            self.events.push(Event::Released { key: key.clone(), group: name.clone() });
        }
        Ok(Reply::Count(done as u64))
    }
}

impl Policy {
    /// Checks the dead-letter stream for a group of the stream `key`.
    pub(super) fn check(&self, key: &Bytes) -> Result<(), Refusal> {
        match self.dead_letter.as_ref().map(|dead| &dead.key) {
            Some(dead) if dead.len() > NAME_BYTES_MAX => Err(Refusal::NameTooLong),
            Some(dead) if dead == key => Err(Refusal::DeadLetterIsSource),
            Some(dead) if base::slot_of(dead) != base::slot_of(key) => {
                Err(Refusal::DeadLetterElsewhere)
            }
            _ => Ok(()),
        }
    }

    /// A copy that doesn't share the memory of a whole batch.
    fn compact(&self) -> Self {
        let compact = |dead: &DeadLetter| DeadLetter {
            deliveries_max: dead.deliveries_max,
            key: Bytes::copy_from_slice(&dead.key),
        };
        Self { dead_letter: self.dead_letter.as_ref().map(compact), ..self.clone() }
    }
}
