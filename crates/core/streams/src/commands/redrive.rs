//! XGROUP REDRIVE: dead letters become pending again, with delivery count 0, for the groups that
//! gave them up, and leave the dead-letter stream. In a group with ORDERBY they become blocked
//! instead, and are delivered when their keys are free. No other group gets a redriven job again.

use std::collections::{BTreeMap, BTreeSet};

use base::EntryId;
use bytes::Bytes;

use crate::api::command::{Add, AddId};
use crate::api::copies;
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::limits::{LINK_STEP_MAX, REDRIVE_ENTRIES_MAX};
use crate::api::policy::{RedriveOptions, RedriveRange, Redriven};
use crate::api::reply::{Deleted, Reply};
use crate::api::rules::Behaviour;
use crate::data::by_key::order::{Key, Stage};
use crate::data::groups::cancelled::Exclusion;
use crate::data::groups::group::Group;
use crate::data::links::copies::reference;
use crate::data::reading::budget::{BlockBudget, ReadBudget};
use crate::data::reading::range::RangeRead;
use crate::shard::dirty;

use super::add::next_id;
use super::context::{ApplyContext, Outcome};
use super::job_finder::{JobFinder, Letter};
use super::letter_metadata::DeadLetterMetadata;

/// The stream and the group whose dead letters to redrive; `None` is all.
type Only<'a> = Option<&'a (Bytes, Bytes)>;

/// One redrive that is under way.
struct Redriving {
    options: RedriveOptions,
    /// The stream, the group and the ORDERBY key of each entry that the redrive has appended anew.
    appended: BTreeSet<(Bytes, Bytes, u64)>,
}

impl Redriving {
    fn new(options: RedriveOptions) -> Self {
        Self { options, appended: BTreeSet::new() }
    }
}

/// What a dead-letter stream has under an id.
enum Found {
    /// No entry, or the dead letter of a group that isn't to be redriven.
    Nothing,
    /// An entry that is not a dead letter: it has no valid metadata.
    Other,
    DeadLetter(Box<DeadLetterMetadata>),
}

/// The saved value with which a redriven job goes on.
#[derive(Clone, Copy)]
enum Resumed<'a> {
    With(Option<&'a Bytes>),
    /// A seek has reopened the job, and it has saved a newer value than that of its dead letter.
    WithOwnValue,
}

impl ApplyContext<'_> {
    /// Redrives dead letters of the stream `key`. An entry that its stream no longer has is added
    /// anew if `add_missing` says so; it stays a dead letter otherwise.
    pub(super) fn redrive(
        &mut self,
        key: &Bytes,
        ids: &[EntryId],
        options: RedriveOptions,
    ) -> Outcome {
        if options.add_missing {
            self.check_letters_size(key, ids)?;
        }
        self.check_policies(key, ids, None)?;
        let mut redriving = Redriving::new(options);
        let mut done = Vec::with_capacity(ids.len());
        for id in ids {
            done.push(match self.redrive_one(key, *id, None, &mut redriving) {
                // A refusal of the whole command would hide that earlier ids were redriven.
                Err(Stop::Refused(_)) if self.state.rules.has(Behaviour::SafeRedrives) => {
                    Deleted::Kept
                }
                outcome => outcome?,
            });
        }
        Ok(Reply::Deleted(done))
    }

    pub(super) fn redrive_range(&mut self, range: &RedriveRange) -> Outcome {
        let mut redriven = Redriven::default();
        let Some(dead) = self.state.stream(&range.key)? else {
            return Ok(Reply::Redriven(redriven));
        };
        let end = range.end.min(dead.last_live_id());
        let read = RangeRead::range(range.start, end, false, REDRIVE_ENTRIES_MAX);
        let ids = read.ids(dead, self.blocks, &mut ReadBudget::unbounded())?;
        self.check_policies(&range.key, &ids, range.origin.as_ref())?;
        let mut redriving = Redriving::new(range.options);
        for id in ids {
            match self.redrive_one(&range.key, id, range.origin.as_ref(), &mut redriving) {
                Ok(Deleted::Done) => redriven.done += 1,
                Ok(Deleted::Missing) => {}
                Ok(Deleted::Kept) | Err(Stop::Refused(_)) => redriven.kept += 1,
                Err(fault) => return Err(fault),
            }
            redriven.rest = id.next().filter(|next| *next <= end).map(|next| (next, end));
            if self.has_copied_enough_letters() {
                break;
            }
        }
        Ok(Reply::Redriven(redriven))
    }

    /// Refuses a redrive that might append more than one command may. Its reply has no way to name the rest.
    fn check_letters_size(&self, key: &Bytes, ids: &[EntryId]) -> Result<(), Stop> {
        let is_bounded = self.state.rules.has(Behaviour::BoundedLetters);
        let Some(dead) = self.state.find_stream(key).filter(|_| is_bounded) else { return Ok(()) };
        let left_bytes =
            self.state.budgets.letters_bytes.saturating_sub(self.state.running.letters_bytes);
        let mut budget = BlockBudget::of_bytes(left_bytes);
        // In the order of the blocks, so that each is charged once.
        for id in BTreeSet::from_iter(ids) {
            if !dead.admits_entry(self.blocks, *id, &mut budget)? {
                return Err(Refusal::RedriveTooLarge.into());
            }
        }
        Ok(())
    }

    /// Refuses the redrive if the group of a dead letter has no policy: only a policy delivers an
    /// entry that is pending for nobody.
    fn check_policies(&mut self, key: &Bytes, ids: &[EntryId], only: Only<'_>) -> Result<(), Stop> {
        if !self.state.rules.has(Behaviour::SafeRedrives) {
            return Ok(());
        }
        for id in ids {
            let Found::DeadLetter(origin) = self.find_dead_letter(key, *id, only)? else {
                continue;
            };
            if self.group_of(&origin).is_some_and(|group| group.meta.policy.is_none()) {
                let DeadLetterMetadata { stream: key, group, .. } = *origin;
                return Err(Refusal::RedriveNeedsPolicy { key, group }.into());
            }
        }
        Ok(())
    }

    /// Reads a dead letter, and loads the stream that it came from.
    fn find_dead_letter(
        &mut self,
        key: &Bytes,
        id: EntryId,
        only: Only<'_>,
    ) -> Result<Found, Fault> {
        let Some(dead) = self.state.find_stream(key) else { return Ok(Found::Nothing) };
        let Some(fields) = dead.fields(self.blocks, id)? else { return Ok(Found::Nothing) };
        let Some(mut origin) = DeadLetterMetadata::read(&fields, self.state.rules) else {
            return Ok(Found::Other);
        };
        origin.stream = dead.renamings().present_name(id, origin.stream);
        if only.is_some_and(|(stream, group)| *stream != origin.stream || *group != origin.group) {
            return Ok(Found::Nothing);
        }
        self.expire_key(&origin.stream);
        self.state.load_key(self.blocks, &origin.stream)?;
        Ok(Found::DeadLetter(origin.into()))
    }

    fn group_of(&self, origin: &DeadLetterMetadata) -> Option<&Group> {
        self.find_group(&origin.stream, &origin.group)
    }

    fn redrive_one(
        &mut self,
        key: &Bytes,
        id: EntryId,
        only: Only<'_>,
        redriving: &mut Redriving,
    ) -> Result<Deleted, Stop> {
        let origin = match self.find_dead_letter(key, id, only)? {
            Found::Nothing => return Ok(Deleted::Missing),
            Found::Other => return Ok(Deleted::Kept),
            Found::DeadLetter(origin) => origin,
        };
        let Some(group) = self.group_of(&origin).filter(|group| group.may_block()) else {
            return Ok(Deleted::Kept);
        };
        if self.is_cancelled(&origin, group)? {
            // The cancellation has not found this letter.
            self.delete_entries(key, &[id])?;
            return Ok(Deleted::Missing);
        }
        let last_delivered = group.meta.last_id;
        let queue = queue_of(&origin, group)
            .filter(|_| self.state.rules.has(Behaviour::RedriveKeepsKeyOrder));
        // A key's entries are delivered by id, so in its old place this one would overtake.
        let follows_appended = queue.as_ref().is_some_and(|it| redriving.appended.contains(it))
            && !group.is_unfinished(origin.id)
            && origin.id <= last_delivered;
        let has_entry = self.has_entry(&origin, key, id)?;
        let saved = match origin.saved.as_ref() {
            _ if redriving.options.afresh => Resumed::With(None),
            _ if has_entry && !follows_appended && group.last_save(origin.id).is_some() => {
                Resumed::WithOwnValue
            }
            value => Resumed::With(value),
        };
        if has_entry && !follows_appended {
            self.make_due(&origin, origin.id)?;
            self.resume(&origin, origin.id, saved)?;
        } else if redriving.options.add_missing
            && origin.fields.count() > 0
            && let Some(others) = self.other_groups(&origin)
        {
            // Another entry may have the job's id by now.
            let keeps_id = has_entry || !self.has_id(&origin)?;
            let added = self.append_copy(&origin, keeps_id)?;
            redriving.appended.extend(queue);
            // The job goes on under its new id, so the old one is no longer dead.
            if keeps_id {
                self.remove_outcomes(&origin.stream, &origin.group, &[origin.id])?;
                self.delete_letters_of(&origin)?;
            }
            if let Reply::Added(new) = added {
                self.exclude_from(&origin.stream, &others, new);
                // A group that was moved beyond the end of its stream would pass over the new entry.
                if new <= last_delivered && self.state.rules.has(Behaviour::SafeRedrives) {
                    self.make_due(&origin, new)?;
                }
                self.resume(&origin, new, saved)?;
            }
        } else {
            return Ok(Deleted::Kept);
        }
        self.delete_entries(key, &[id])?;
        Ok(Deleted::Done)
    }

    /// Appends the job of a dead letter to its stream again. If it `keeps_id`, its earlier ids lead to the copy.
    fn append_copy(&mut self, origin: &DeadLetterMetadata, keeps_id: bool) -> Outcome {
        let key = origin.stream.clone();
        let mut fields = origin.fields.clone();
        let mut references = BTreeMap::new();
        if let Some(group) =
            self.group_of(origin).filter(|_| self.state.rules.has(Behaviour::MarkedCopies))
        {
            let id = next_id(self.last_id(&key), self.now_ms, AddId::Auto)?;
            let first = if keeps_id {
                copies::original_of(origin.id, &fields).unwrap_or(origin.id)
            } else {
                id
            };
            fields = copies::marked(&copies::unmarked(origin.id, fields), first, id);
            // For a job's first copy, the second reference replaces the first.
            let both = [reference(group, origin.id, first), reference(group, first, id)];
            references.extend(both.into_iter().filter(|_| keeps_id));
        }
        self.count_copied_letter(&fields);
        let added =
            self.add(&Add { key: key.clone(), fields, must_exist: true, ..Add::default() })?;
        if let Some(stream) = self.state.find_stream_mut(&key).filter(|_| !references.is_empty()) {
            let list = stream.list_for_copies(self.now_ms);
            self.add_references(&key, list, &references)?;
        }
        Ok(added)
    }

    /// Deletes the letters of a job that goes on in a copy. One that a seek has reopened may have several, and each would make a copy.
    fn delete_letters_of(&mut self, origin: &DeadLetterMetadata) -> Result<(), Stop> {
        self.state.load_letter_streams(self.blocks, &origin.stream, Some(&origin.group))?;
        let mut finder =
            JobFinder::new(self.state.at(self.now_ms), self.blocks, &origin.stream, &origin.group)?;
        // A search of the letters without references, for each copy, would take too long.
        finder.letter_streams.retain(|it| it.first_unindexed().is_none());
        for Letter { place, .. } in finder.letters(origin.id, LINK_STEP_MAX)? {
            self.delete_entries(&place.key, &[place.id])?;
        }
        Ok(())
    }

    /// Lets a redriven job go on where it was: it counts as begun, and gets its saved value.
    fn resume(
        &mut self,
        origin: &DeadLetterMetadata,
        id: EntryId,
        saved: Resumed<'_>,
    ) -> Result<(), Stop> {
        let rules = self.state.rules;
        if !rules.has(Behaviour::MarkedJobs) {
            return Ok(());
        }
        let group = self.group_of_key(&origin.stream, &origin.group)?;
        if !group.has_begun(id) {
            group.mark_begun(rules, id);
        }
        match saved {
            Resumed::With(value) => self.restore_value(&origin.stream, &origin.group, id, value),
            Resumed::WithOwnValue => Ok(()),
        }
    }

    fn is_cancelled(&self, origin: &DeadLetterMetadata, group: &Group) -> Result<bool, Fault> {
        let rules = self.state.rules;
        let stream = self
            .state
            .find_stream(&origin.stream)
            .filter(|_| rules.has(Behaviour::CancelledMeansEnded));
        let state = stream
            .map(|it| it.job_state(self.blocks, group, rules, self.now_ms, origin.id))
            .transpose()?;
        Ok(state.is_some_and(|it| it.is_cancelled()))
    }

    /// The groups that must skip an entry which is appended anew for the group of a dead letter. `None` if one of them
    /// can't remember a further entry to skip.
    fn other_groups(&self, origin: &DeadLetterMetadata) -> Option<Vec<Bytes>> {
        let stream = self.state.find_stream(&origin.stream);
        let stream = stream.filter(|_| self.state.rules.has(Behaviour::RedriveForOneGroup));
        let others = stream
            .iter()
            .flat_map(|it| it.groups.iter())
            .filter(|(name, _)| **name != origin.group);
        others.map(|(name, group)| group.may_exclude().then(|| name.clone())).collect()
    }

    fn exclude_from(&mut self, key: &Bytes, names: &[Bytes], id: EntryId) {
        let Some(stream) = self.state.find_stream_mut(key) else { return };
        for name in names {
            if let Some(group) = stream.group_mut(name).filter(|it| it.meta.last_id < id) {
                group.exclude(id, Exclusion::Foreign);
            }
        }
        self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES * names.len());
        self.state.running.handled_items += names.len() as u64;
    }

    /// Whether the entry that became the dead letter `id` of `key` is still in its stream.
    fn has_entry(
        &self,
        origin: &DeadLetterMetadata,
        key: &Bytes,
        id: EntryId,
    ) -> Result<bool, Fault> {
        let Some(stream) = self.state.find_stream(&origin.stream) else { return Ok(false) };
        if !self.state.rules.has(Behaviour::SafeRedrives) {
            return stream.contains(self.blocks, origin.id);
        }
        // After a RENAME, a dead letter can name itself.
        if origin.stream == *key && origin.id == id {
            return Ok(false);
        }
        let fields = stream.fields(self.blocks, origin.id)?;
        Ok(fields.is_some_and(|fields| origin.has_content_of(&fields, self.state.rules)))
    }

    /// Whether the stream of a dead letter has any entry with its id.
    fn has_id(&self, origin: &DeadLetterMetadata) -> Result<bool, Fault> {
        let stream = self.state.find_stream(&origin.stream);
        stream.map_or(Ok(false), |it| it.contains(self.blocks, origin.id))
    }

    fn make_due(&mut self, origin: &DeadLetterMetadata, id: EntryId) -> Result<(), Fault> {
        let stream = self.state.find_stream_mut(&origin.stream);
        if let Some(group) = stream.and_then(|stream| stream.group_mut(&origin.group)) {
            let is_passed = id <= group.meta.last_id;
            group.reopen(id);
            if !group.has_keys() || !is_passed || group.pending.get(&id).is_some() {
                group.release_until(self.now_ms, id, 0);
            } else if !group.is_unfinished(id) {
                group.order_mut().insert(id, Key::Unknown, Stage::Blocked);
            }
        }
        self.state.note_dirty_bytes(dirty::PENDING_ENTRY_BYTES);
        self.wake_readers(&origin.stream, &origin.group);
        self.remove_outcomes(&origin.stream, &origin.group, &[id])
    }
}

/// The source stream, the group and the hash of the ORDERBY key of a dead letter; `None` if it has no such key.
fn queue_of(origin: &DeadLetterMetadata, group: &Group) -> Option<(Bytes, Bytes, u64)> {
    let field = group.meta.policy.as_ref().filter(|policy| policy.keeps_order())?.key_field()?;
    let Key::Hash(hash) = group.key_for(origin.fields.value(field)) else { return None };
    Some((origin.stream.clone(), origin.group.clone(), hash))
}
