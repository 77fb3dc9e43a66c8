//! Reads of hashes, sets, sorted sets and lists.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::api::collection::{
    CollectionRefusal, CollectionType, ElementAttribute, End, Reading, SetOperation, Shape, Shown,
    Value,
};
use crate::api::reply::{EntryRef, Reply};
use crate::api::rules::Rules;
use crate::commands::context::Outcome;
use crate::data::values::collection::{Collection, Content, Element, size};
use crate::data::values::listing::{listing, one};
use crate::shard::view::View;

use super::element_scan::{Scanned, scan};

type Answer = Result<Reply<EntryRef>, CollectionRefusal>;

pub(super) fn read(
    view: View<'_>,
    key: &Bytes,
    of_type: CollectionType,
    reading: &Reading,
) -> Outcome {
    let empty = Collection::new(of_type);
    answer(view.collection(key, of_type)?.unwrap_or(&empty), view.rules(), reading)
}

/// Answers a union, intersection or difference of sets, with the members sorted by name. The time is
/// proportional to the number of members in the distinct sets.
pub(super) fn combine(view: View<'_>, keys: &[Bytes], operation: SetOperation) -> Outcome {
    fn names_of(set: &Collection) -> impl Iterator<Item = &Bytes> {
        set.in_order(0..set.len()).map(|(name, _)| name)
    }
    let empty = Collection::new(CollectionType::Set);
    let mut sets = Vec::new();
    for key in keys.first().into_iter().chain(BTreeSet::from_iter(keys.iter().skip(1))) {
        sets.push(view.collection(key, CollectionType::Set)?.unwrap_or(&empty));
    }
    if operation == SetOperation::Intersection {
        sets.sort_by_key(|set| set.len());
    }
    let mut sets = sets.into_iter();
    let mut members = BTreeSet::from_iter(names_of(sets.next().unwrap_or(&empty)));
    for set in sets {
        match operation {
            SetOperation::Union => members.extend(names_of(set)),
            SetOperation::Intersection => members.retain(|name| set.get(name).is_some()),
            SetOperation::Difference if members.len() < set.len() => {
                members.retain(|name| set.get(name).is_none())
            }
            SetOperation::Difference => names_of(set).for_each(|name| _ = members.remove(name)),
        }
    }
    Ok(listing(Shape::Set, members.into_iter().cloned().map(Value::Text))?)
}

fn answer(collection: &Collection, rules: Rules, reading: &Reading) -> Outcome {
    let answer = match reading {
        Reading::Length => Ok(Reply::Count(collection.len() as u64)),
        Reading::One { name, attribute } => Ok(one(look_up(collection, name, *attribute))),
        Reading::Many { names, attribute } => {
            listing(Shape::List, names.iter().map(|name| look_up(collection, name, *attribute)))
        }
        Reading::All { shown } => {
            let shape = match (collection.of_type, shown) {
                (_, Shown::Both) => Shape::Map,
                (CollectionType::Set, _) => Shape::Set,
                (CollectionType::Hash | CollectionType::SortedSet | CollectionType::List, _) => {
                    Shape::List
                }
            };
            list(shape, *shown, collection.in_order(0..collection.len()))
        }
        Reading::Range { range, from, skipped, count, shown } => {
            let members =
                collection.ranked(*from, collection.page_of(*from, range, *skipped, *count));
            let values = members.flat_map(|(score, name)| shown.of(name, Value::Score(*score)));
            listing(shown.shape(), values)
        }
        Reading::Count(range) => {
            Ok(Reply::Count(collection.ranks_of(End::Lowest, range).len() as u64))
        }
        Reading::Rank { member, from, with_score } => {
            match (collection.rank_of(*from, member), with_score) {
                (None, false) => Ok(Reply::NoKey),
                (None, true) => Ok(Reply::Nil),
                (Some((rank, _)), false) => Ok(one(Value::Count(rank as u64))),
                (Some((rank, score)), true) => {
                    listing(Shape::List, [Value::Count(rank as u64), Value::Score(score)])
                }
            }
        }
        Reading::Scan { position, count, pattern, shown } => {
            let Scanned { found, next } =
                scan(collection, rules, *position, *count, pattern.as_deref())?;
            list(Shape::Step { next }, *shown, found.into_iter())
        }
        Reading::Sample { seed, count, shown } => sample(collection, *seed, *count, *shown),
        Reading::Item { index } => {
            let item = collection.item_at(*index);
            Ok(one(item.map_or(Value::Nil, |item| Value::Text(item.value.clone()))))
        }
        Reading::Items { first, last } => {
            let items = collection.items(collection.ranks_between(*first, *last));
            listing(Shape::List, items.map(|item| Value::Text(item.value.clone())))
        }
    };
    Ok(answer?)
}

fn look_up(collection: &Collection, name: &[u8], attribute: ElementAttribute) -> Value {
    let content = collection.get(name);
    match attribute {
        ElementAttribute::Content => content.map_or(Value::Nil, Content::to_value),
        ElementAttribute::Exists => Value::Count(content.is_some().into()),
        ElementAttribute::Length => {
            Value::Count(content.and_then(Content::text).map_or(0, Bytes::len) as u64)
        }
    }
}

fn sample(collection: &Collection, seed: u64, count: Option<i64>, shown: Shown) -> Answer {
    let Some(count) = count else {
        let drawn = collection.draws(seed).next();
        return Ok(one(drawn.map_or(Value::Nil, |(name, _)| Value::Text(name.clone()))));
    };
    let wanted = size(count.unsigned_abs());
    if count < 0 {
        list(shown.shape(), shown, collection.draws(seed).take(wanted))
    } else {
        list(shown.shape(), shown, collection.sample(seed, wanted))
    }
}

fn list<'a>(
    shape: Shape,
    shown: Shown,
    elements: impl Iterator<Item = (&'a Bytes, &'a Element)>,
) -> Answer {
    listing(shape, elements.flat_map(|(name, it)| shown.of(name, it.content.to_value())))
}
