//! Dead letters: entries that a group gave up move to another stream of the same shard, each with
//! its [`NewMetadata`].

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::command::Add;
use crate::api::error::{Fault, Stop};
use crate::api::limits::DELIVERIES_MAX;
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::api::texts::Texts;
use crate::data::blocks::block::Blocks;
use crate::data::groups::ending::{Effects, Ending};
use crate::data::groups::group::Group;
use crate::data::stream::Stream;

use super::context::ApplyContext;
use super::letter_index::NewLetter;
use super::letter_metadata::NewMetadata;

/// Why a group gave up an entry and made it a dead letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The entry was delivered as often as the policy allows.
    Deliveries,
    /// The entry's consumer rejected it.
    Rejected,
}

/// A pending entry that a group gives up.
#[derive(Clone, Debug)]
pub(super) struct GivenUp {
    pub(super) id: EntryId,
    pub(super) deliveries: u64,
    pub(super) cause: Cause,
    /// The reason that the command gives for the dead letter. If it is empty, the last reason recorded
    /// for the entry is used.
    pub(super) reason: Bytes,
}

impl GivenUp {
    /// An entry to give up, whose cause follows from its delivery count: the greatest possible count
    /// means rejected, and any other means delivered too often.
    pub(super) fn by_count(id: EntryId, deliveries: u64) -> Self {
        let cause = if deliveries == DELIVERIES_MAX { Cause::Rejected } else { Cause::Deliveries };
        Self { id, deliveries, cause, reason: Bytes::new() }
    }

    /// The value of `weir-reason`.
    fn explanation(&self, group: &Group) -> Vec<u8> {
        let cause = match self.cause {
            Cause::Deliveries => "max-deliveries",
            Cause::Rejected => "rejected",
        };
        match Some(&self.reason).filter(|it| !it.is_empty()).or(group.reason(self.id)) {
            Some(reason) => [cause.as_bytes(), b": ", reason].concat(),
            None => cause.into(),
        }
    }
}

impl ApplyContext<'_> {
    /// Whether the command has copied as much into dead letters, or out of them, as it may.
    pub(super) fn has_copied_enough_letters(&self) -> bool {
        self.state.running.letters_bytes >= self.state.budgets.letters_bytes
    }

    pub(super) fn count_copied_letter(&mut self, fields: &Texts) {
        if self.state.rules.has(Behaviour::BoundedLetters) {
            self.state.running.letters_bytes += fields.encoded_bytes() as u64;
        }
    }

    /// Moves pending entries of a group to its dead-letter stream. An entry that can't be added there, or not by this
    /// command, stays pending until the leader's upkeep moves it. Returns the number of entries moved.
    pub(super) fn give_up(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        given_up: &[GivenUp],
    ) -> Result<usize, Fault> {
        let Self { now_ms, .. } = *self;
        let rules = self.state.rules;
        let mut effects = Effects::default();
        let mut letters = Vec::new();
        let target = if given_up.is_empty() { None } else { self.prepare_letters(key, name)? };
        for entry in given_up {
            let Some(stream) = self.state.find_stream(key) else { break };
            let Some(group) = stream.groups.get(name) else { break };
            let Some(pending) = group.pending.get(&entry.id) else { continue };
            let Some(dead) = group.dead_letter_key() else { break };
            if self.state.at(self.now_ms).is_dead_letter_blocked(group)
                || self.has_copied_enough_letters()
            {
                break;
            }
            let Some(own) = stream.fields(self.blocks, entry.id)? else { continue };
            let reason = Bytes::from(entry.explanation(group));
            let saved = stream.saved_value(self.blocks, group, entry.id)?;
            let metadata = NewMetadata {
                stream: key,
                id: entry.id,
                group: name,
                consumer: &group.last_consumer_name(pending),
                deliveries: entry.deliveries,
                reason: &reason,
                saved: saved.as_deref(),
            };
            let fields = metadata.behind(&own, self.state.rules);
            let add = Add { key: dead.clone(), fields, ..Add::default() };
            self.count_copied_letter(&add.fields);
            self.expire_key(&add.key);
            let added = if is_planted(Bug::GivenUpLost) { Ok(Reply::Nil) } else { self.add(&add) };
            let letter = match added {
                Ok(_) if is_planted(Bug::GivenUpTwice) => continue,
                Ok(Reply::Added(id))
                    if self.state.rules.has(Behaviour::DeadLettersDelayIdleness) =>
                {
                    letters.push(NewLetter::new(id, key, name, entry.id));
                    Some(Box::new((add.key, id)))
                }
                Ok(_) => None,
                Err(Stop::Refused(_)) => break,
                Err(Stop::Fault(fault)) => return Err(fault),
            };
            let stream = self.state.find_stream_mut(key);
            if let Some(group) = stream.and_then(|stream| stream.group_mut(name)) {
                if letter.is_some() {
                    group.meta.change().last_dead_letter = letter;
                }
                group.end_job(rules, now_ms, entry.id, Ending::GivenUp { reason }, &mut effects);
            }
        }
        if is_planted(Bug::OutcomeMissing) {
            effects.outcomes.clear();
        }
        if let Some((dead_key, was_indexed)) = target {
            self.index_own_letters(&dead_key, &letters, was_indexed)?;
        }
        let moved = effects.ended_count;
        self.carry_out(key, name, effects)?;
        self.count(key, name, Activity::of_dead_letters(moved));
        Ok(moved)
    }

    /// The group's dead-letter stream, and whether all its entries are indexed. `None` under rules without indexes.
    fn prepare_letters(
        &mut self,
        key: &Bytes,
        name: &Bytes,
    ) -> Result<Option<(Bytes, bool)>, Fault> {
        let group =
            self.find_group(key, name).filter(|_| self.state.rules.has(Behaviour::LinkedLetters));
        let Some(dead_key) = group.and_then(Group::dead_letter_key).cloned() else {
            return Ok(None);
        };
        // Under earlier rules, only the group's newest letter tells of an earlier dead-letter stream.
        if let Err(Stop::Fault(fault)) = self.remember_letter_streams(key, name, Some(&dead_key)) {
            return Err(fault);
        }
        self.state.load_key(self.blocks, &dead_key)?;
        let dead = self.state.at(self.now_ms).find_stream(&dead_key);
        let was_indexed = dead.and_then(Stream::first_unindexed).is_none();
        Ok(Some((dead_key, was_indexed)))
    }
}

impl Group {
    /// Releases an entry that has had its last allowed delivery, and returns it for giving up. If the
    /// dead-letter stream doesn't take the entry now, the leader gives it up later.
    pub(super) fn exhaust(&mut self, id: EntryId, deliveries: u64, now_ms: u64) -> GivenUp {
        self.note_time_out(id);
        self.release_until(now_ms, id, deliveries);
        GivenUp::by_count(id, deliveries)
    }
}

impl Stream {
    /// The names and values of an entry; `None` if it doesn't exist.
    pub(super) fn fields(&self, blocks: &dyn Blocks, id: EntryId) -> Result<Option<Texts>, Fault> {
        self.find(blocks, id, |entry| entry.texts())
    }
}
