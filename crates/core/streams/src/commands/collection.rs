//! Commands on collections. Each first finds the elements to put or to remove, and touches the key only
//! if there are any and all limits hold. `list` makes the plans for lists.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::api::collection::{
    Change, CollectionEvent, CollectionRefusal, CollectionType, End, FieldMode, MemberRange, Score,
    ScoreCondition, Shape, Shown, StoreRange, Updates, Value,
};
use crate::api::decimal::{BadDecimal, Decimal};
use crate::api::error::{Refusal, Stop};
use crate::api::event::Event;
use crate::api::limits::{ELEMENT_BYTES_MAX, NAME_BYTES_MAX};
use crate::api::reply::{EntryRef, Reply};
use crate::data::values::charges::Charges;
use crate::data::values::collection::{Collection, Content, size};
use crate::data::values::listing::{listing, one};
use crate::data::values::string::integer;

use super::context::{ApplyContext, Outcome};
use super::list;

/// A planned change of a collection: the edit to make, and the event and the reply that result.
pub(super) struct Plan {
    pub(super) edit: Edit,
    pub(super) event: CollectionEvent,
    pub(super) reply: Reply<EntryRef>,
}

pub(super) enum Edit {
    Put(Puts),
    /// Removes the elements with these names, which must exist.
    Remove(Vec<Bytes>),
}

/// The elements that a command inserts or overwrites. If the command names an element twice, the last content
/// wins.
#[derive(Default)]
pub(super) struct Puts {
    /// In the order in which they were first named.
    names: Vec<Bytes>,
    contents: BTreeMap<Bytes, Content>,
}

impl Puts {
    pub(super) fn of(name: &Bytes, content: Content) -> Self {
        let mut puts = Self::default();
        puts.add(name, content);
        puts
    }

    pub(super) fn add(&mut self, name: &Bytes, content: Content) {
        if self.contents.insert(name.clone(), content).is_none() {
            self.names.push(name.clone());
        }
    }

    /// The content of an element after the puts so far.
    fn content_in<'s>(&'s self, collection: &'s Collection, name: &Bytes) -> Option<&'s Content> {
        self.contents.get(name).or_else(|| collection.get(name))
    }
}

impl ApplyContext<'_> {
    pub(super) fn change_collection(&mut self, key: &Bytes, change: &Change) -> Outcome {
        let of_type = change.of_type();
        let empty = Collection::new(of_type);
        let collection = self.state.at(self.now_ms).collection(key, of_type)?.unwrap_or(&empty);
        let Plan { edit, event, reply } = plan(collection, change, self.now_ms)?;
        let event = Event::Collection { key: key.clone(), event };
        match edit {
            Edit::Put(puts) if !puts.names.is_empty() => {
                self.check_puts(key, collection, &puts)?;
                self.put_elements(key, of_type, puts);
                self.events.push(event);
            }
            Edit::Remove(names) if names.len() == collection.len() && !names.is_empty() => {
                self.events.push(event);
                self.delete_keys(std::slice::from_ref(key))?;
            }
            Edit::Remove(names) if !names.is_empty() => {
                self.state.change_collection(key, of_type, names.iter(), |collection, name| {
                    collection.remove(name)
                });
                self.events.push(event);
            }
            Edit::Put(_) | Edit::Remove(_) => {}
        }
        Ok(reply)
    }

    pub(super) fn store_range(&mut self, request: &StoreRange) -> Outcome {
        let StoreRange { source, target, range, from, skipped, count } = request;
        let of_type = CollectionType::SortedSet;
        let empty = Collection::new(of_type);
        let view = self.state.at(self.now_ms);
        let set = view.collection(source, of_type)?.unwrap_or(&empty);
        view.collection(target, of_type)?;
        // The copies of one transaction or script share a limit, as with COPY.
        if self.state.running.copied_bytes >= self.state.budgets.copy_bytes {
            return Err(Refusal::TooBigToCopy.into());
        }
        let mut puts = Puts::default();
        for (score, name) in set.ranked(*from, set.page_of(*from, range, *skipped, *count)) {
            puts.add(name, Content::Score(*score));
        }
        let stored_count = puts.names.len() as u64;
        if stored_count == 0 {
            return self.delete_keys(std::slice::from_ref(target)).map(|_| Reply::Count(0));
        }
        self.check_puts(target, &empty, &puts)?;
        self.state.drop_key(target);
        self.put_elements(target, of_type, puts);
        self.state.running.copied_bytes += self.charges_of(target).total() as u64;
        self.events
            .push(Event::Collection { key: target.clone(), event: CollectionEvent::RangeStored });
        Ok(Reply::Count(stored_count))
    }

    fn check_puts(&self, key: &Bytes, collection: &Collection, puts: &Puts) -> Result<(), Stop> {
        if key.len() > NAME_BYTES_MAX {
            return Err(Refusal::NameTooLong.into());
        }
        let mut size = collection.size();
        for (name, content) in &puts.contents {
            if content.bytes_with(name) > ELEMENT_BYTES_MAX {
                return Err(CollectionRefusal::TooLong.into());
            }
            size = size.with(name, content);
            if let Some(old) = collection.get(name) {
                size = size.without(name, old);
            }
        }
        self.check_room(Charges::of_collection(key, size, self.state.rules), self.charges_of(key))
    }

    fn put_elements(&mut self, key: &Bytes, of_type: CollectionType, puts: Puts) {
        let Puts { names, contents } = puts;
        self.state.change_collection(key, of_type, names.iter(), |collection, name| {
            collection.put(name, &contents[name]);
        });
        let sizes = contents.iter().map(|(name, content)| content.bytes_with(name));
        self.state.note_dirty_bytes(sizes.sum::<usize>());
    }
}

fn plan(collection: &Collection, change: &Change, now_ms: u64) -> Result<Plan, Stop> {
    Ok(match change {
        Change::SetFields { fields, mode } => set_fields(collection, fields, *mode),
        Change::IncrementField { field, by } => increment_field(collection, field, *by)?,
        Change::IncrementDecimal { field, by } => increment_decimal(collection, field, *by)?,
        Change::AddMembers { members } => add_members(collection, members),
        Change::SetScores { members, condition, counts_changed } => {
            set_scores(collection, members, *condition, *counts_changed)
        }
        Change::IncrementScore { member, by, condition } => {
            increment_score(collection, member, *by, *condition)?
        }
        Change::Remove { of_type, names } => {
            let existing = names.iter().filter(|name| collection.get(name).is_some());
            let mut names: Vec<Bytes> = existing.cloned().collect();
            names.sort_unstable();
            names.dedup();
            removal(names, CollectionEvent::Removed(*of_type))
        }
        Change::RemoveRange(range) => remove_range(collection, range),
        Change::Pop { end, count } => pop(collection, *end, *count)?,
        // The seed is the same on every replica, and changes with each pop.
        Change::PopAny { count } => pop_any(collection, collection.hash() ^ now_ms, *count)?,
        Change::List(change) => list::plan(collection, change)?,
    })
}

fn set_fields(hash: &Collection, fields: &[(Bytes, Bytes)], mode: FieldMode) -> Plan {
    let mut puts = Puts::default();
    let mut new_count = 0;
    for (field, value) in fields {
        let is_new = puts.content_in(hash, field).is_none();
        new_count += u64::from(is_new);
        if is_new || mode != FieldMode::OnlyNew {
            puts.add(field, Content::Text(value.clone()));
        }
    }
    let reply = match mode {
        FieldMode::Counted | FieldMode::OnlyNew => Reply::Count(new_count),
        FieldMode::Confirmed => Reply::Ok,
    };
    Plan { edit: Edit::Put(puts), event: CollectionEvent::Put(CollectionType::Hash), reply }
}

fn increment_field(hash: &Collection, field: &Bytes, by: i64) -> Result<Plan, CollectionRefusal> {
    let before = hash.get(field).and_then(Content::text).map_or(Some(0), |value| integer(value));
    let before = before.ok_or(CollectionRefusal::NotInteger)?;
    let sum = before.checked_add(by).ok_or(CollectionRefusal::Overflow)?;
    let edit = Edit::Put(Puts::of(field, Content::Text(sum.to_string().into())));
    Ok(Plan { edit, event: CollectionEvent::FieldIncremented, reply: Reply::Signed(sum) })
}

fn increment_decimal(
    hash: &Collection,
    field: &Bytes,
    by: Decimal,
) -> Result<Plan, CollectionRefusal> {
    let stored = hash.get(field).and_then(Content::text);
    let before = match stored.map_or(Ok(Decimal::default()), |value| Decimal::parse(value)) {
        Ok(before) => before,
        Err(BadDecimal::Malformed) => return Err(CollectionRefusal::NotDecimal),
        Err(BadDecimal::TooLarge) => return Err(CollectionRefusal::DecimalTooLarge),
    };
    let sum = before.checked_add(by).ok_or(CollectionRefusal::DecimalTooLarge)?;
    let text = Bytes::from(sum.to_string());
    let edit = Edit::Put(Puts::of(field, Content::Text(text.clone())));
    Ok(Plan { edit, event: CollectionEvent::DecimalIncremented, reply: one(Value::Text(text)) })
}

fn add_members(set: &Collection, members: &[Bytes]) -> Plan {
    let mut puts = Puts::default();
    for member in members.iter().filter(|member| set.get(member).is_none()) {
        puts.add(member, Content::Nothing);
    }
    let reply = Reply::Count(puts.names.len() as u64);
    Plan { edit: Edit::Put(puts), event: CollectionEvent::Put(CollectionType::Set), reply }
}

fn set_scores(
    set: &Collection,
    members: &[(Bytes, Score)],
    condition: ScoreCondition,
    counts_changed: bool,
) -> Plan {
    let mut puts = Puts::default();
    let mut count = 0;
    for (member, score) in members {
        let old = puts.content_in(set, member).and_then(Content::score);
        if old != Some(*score) && condition.is_met_by(old, *score) {
            count += u64::from(old.is_none() || counts_changed);
            puts.add(member, Content::Score(*score));
        }
    }
    let event = CollectionEvent::Put(CollectionType::SortedSet);
    Plan { edit: Edit::Put(puts), event, reply: Reply::Count(count) }
}

fn increment_score(
    set: &Collection,
    member: &Bytes,
    by: Score,
    condition: ScoreCondition,
) -> Result<Plan, CollectionRefusal> {
    let old = set.get(member).and_then(Content::score);
    let sum = match old {
        Some(old) if condition.updates != Updates::Never => {
            Score::new(old.get() + by.get()).ok_or(CollectionRefusal::NotANumber)?
        }
        Some(_) | None => by,
    };
    let is_met = condition.is_met_by(old, sum);
    let mut puts = Puts::default();
    if is_met && old != Some(sum) {
        puts.add(member, Content::Score(sum));
    }
    let reply = one(if is_met { Value::Score(sum) } else { Value::Nil });
    Ok(Plan { edit: Edit::Put(puts), event: CollectionEvent::ScoreIncremented, reply })
}

fn remove_range(set: &Collection, range: &MemberRange) -> Plan {
    let members = set.ranked(End::Lowest, set.ranks_of(End::Lowest, range));
    let event = match range {
        MemberRange::Ranks { .. } => CollectionEvent::RemovedByRank,
        MemberRange::Scores { .. } => CollectionEvent::RemovedByScore,
        MemberRange::Names { .. } => CollectionEvent::RemovedByName,
    };
    removal(members.map(|(_, name)| name.clone()).collect(), event)
}

pub(super) fn removal(names: Vec<Bytes>, event: CollectionEvent) -> Plan {
    Plan { reply: Reply::Count(names.len() as u64), edit: Edit::Remove(names), event }
}

fn pop(set: &Collection, end: End, count: Option<u64>) -> Result<Plan, CollectionRefusal> {
    let members = || set.ranked(end, 0..size(count.unwrap_or(1)));
    let values = members().flat_map(|(score, name)| Shown::Both.of(name, Value::Score(*score)));
    let reply = listing(if count.is_some() { Shape::Pairs } else { Shape::List }, values)?;
    let edit = Edit::Remove(members().map(|(_, name)| name.clone()).collect());
    Ok(Plan { edit, event: CollectionEvent::Popped(end), reply })
}

fn pop_any(set: &Collection, seed: u64, count: Option<u64>) -> Result<Plan, CollectionRefusal> {
    let members = set.sample(seed, size(count.unwrap_or(1)));
    let names: Vec<Bytes> = members.map(|(name, _)| name.clone()).collect();
    let mut values = names.iter().cloned().map(Value::Text);
    let reply = match count {
        Some(_) => listing(Shape::Set, values)?,
        None => one(values.next().unwrap_or(Value::Nil)),
    };
    Ok(Plan { edit: Edit::Remove(names), event: CollectionEvent::PoppedAny, reply })
}
