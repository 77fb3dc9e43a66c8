//! Requests on collections and their replies as bytes: a tag, then the fields in the order of the
//! type. A cluster has them only from format 12 on.

use bytes::Bytes;

use crate::api::collection::{
    Change, CollectionRefusal, CollectionType, Edge, ElementAttribute, End, FieldMode, Listing,
    MemberRange, Reading, Score, ScoreCondition, Shape, Shown, Updates, Value,
};
use crate::api::decimal::Decimal;
use crate::api::error::Fault;

use super::lists::{put_list_change, read_list_change};
use super::primitives::{Decoder, Put};
use super::tags::{ChangeTag, ReadingTag};

pub(crate) const COLLECTION_TYPES: [CollectionType; 4] =
    [CollectionType::Hash, CollectionType::Set, CollectionType::SortedSet, CollectionType::List];
pub(super) const REFUSALS: [CollectionRefusal; 9] = [
    CollectionRefusal::NotInteger,
    CollectionRefusal::Overflow,
    CollectionRefusal::NotANumber,
    CollectionRefusal::TooLong,
    CollectionRefusal::Full,
    CollectionRefusal::ReplyTooLarge,
    CollectionRefusal::IndexOutOfRange,
    CollectionRefusal::NotDecimal,
    CollectionRefusal::DecimalTooLarge,
];
const FIELD_MODES: [FieldMode; 3] = [FieldMode::Counted, FieldMode::Confirmed, FieldMode::OnlyNew];
const UPDATES: [Updates; 4] =
    [Updates::Always, Updates::Never, Updates::IfGreater, Updates::IfLess];
pub(super) const ENDS: [End; 2] = [End::Lowest, End::Highest];
const ATTRIBUTES: [ElementAttribute; 3] =
    [ElementAttribute::Content, ElementAttribute::Exists, ElementAttribute::Length];
const SHOWN: [Shown; 3] = [Shown::Names, Shown::Contents, Shown::Both];

pub(super) fn put_change(to: &mut Vec<u8>, change: &Change) {
    match change {
        Change::SetFields { fields, mode } => {
            to.put_tag(ChangeTag::SetFields);
            to.put_list(fields, |to, (field, value)| {
                to.put_bytes(field);
                to.put_bytes(value);
            });
            to.put_choice(&FIELD_MODES, mode);
        }
        Change::IncrementField { field, by } => {
            to.put_tagged(ChangeTag::IncrementField, &[field]);
            to.put_signed(*by);
        }
        Change::AddMembers { members } => {
            to.put_tag(ChangeTag::AddMembers);
            put_names(to, members);
        }
        Change::SetScores { members, condition, counts_changed } => {
            to.put_tag(ChangeTag::SetScores);
            to.put_list(members, |to, (member, score)| {
                to.put_bytes(member);
                put_score(to, *score);
            });
            put_condition(to, *condition);
            to.put_bool(*counts_changed);
        }
        Change::IncrementScore { member, by, condition } => {
            to.put_tagged(ChangeTag::IncrementScore, &[member]);
            put_score(to, *by);
            put_condition(to, *condition);
        }
        Change::Remove { of_type, names } => {
            to.put_tag(ChangeTag::Remove);
            to.put_choice(&COLLECTION_TYPES, of_type);
            put_names(to, names);
        }
        Change::RemoveRange(range) => {
            to.put_tag(ChangeTag::RemoveRange);
            put_range(to, range);
        }
        Change::Pop { end, count } => {
            to.put_tag(ChangeTag::Pop);
            to.put_choice(&ENDS, end);
            to.put_option(*count, Put::put_number);
        }
        Change::PopAny { count } => {
            to.put_tag(ChangeTag::PopAny);
            to.put_option(*count, Put::put_number);
        }
        Change::IncrementDecimal { field, by } => {
            to.put_tagged(ChangeTag::IncrementDecimal, &[field]);
            to.put_bytes(&by.units.to_le_bytes());
        }
        Change::List(change) => {
            to.put_tag(ChangeTag::List);
            put_list_change(to, change);
        }
    }
}

pub(super) fn read_change(from: &mut Decoder) -> Result<Change, Fault> {
    Ok(match ChangeTag::read(from)? {
        ChangeTag::SetFields => Change::SetFields {
            fields: from.list(|from| Ok((from.bytes()?, from.bytes()?)))?,
            mode: from.choice(&FIELD_MODES)?,
        },
        ChangeTag::IncrementField => {
            Change::IncrementField { field: from.bytes()?, by: from.signed()? }
        }
        ChangeTag::AddMembers => Change::AddMembers { members: from.list(Decoder::bytes)? },
        ChangeTag::SetScores => Change::SetScores {
            members: from.list(|from| Ok((from.bytes()?, read_score(from)?)))?,
            condition: read_condition(from)?,
            counts_changed: from.bool()?,
        },
        ChangeTag::IncrementScore => Change::IncrementScore {
            member: from.bytes()?,
            by: read_score(from)?,
            condition: read_condition(from)?,
        },
        ChangeTag::Remove => Change::Remove {
            of_type: from.choice(&COLLECTION_TYPES)?,
            names: from.list(Decoder::bytes)?,
        },
        ChangeTag::RemoveRange => Change::RemoveRange(read_range(from)?),
        ChangeTag::Pop => {
            Change::Pop { end: from.choice(&ENDS)?, count: from.option(Decoder::number)? }
        }
        ChangeTag::PopAny => Change::PopAny { count: from.option(Decoder::number)? },
        ChangeTag::IncrementDecimal => {
            Change::IncrementDecimal { field: from.bytes()?, by: read_decimal(from)? }
        }
        ChangeTag::List => Change::List(read_list_change(from)?),
    })
}

pub(super) fn put_reading(to: &mut Vec<u8>, reading: &Reading) {
    match reading {
        Reading::Length => to.put_tag(ReadingTag::Length),
        Reading::One { name, attribute } => {
            to.put_tagged(ReadingTag::One, &[name]);
            to.put_choice(&ATTRIBUTES, attribute);
        }
        Reading::Many { names, attribute } => {
            to.put_tag(ReadingTag::Many);
            put_names(to, names);
            to.put_choice(&ATTRIBUTES, attribute);
        }
        Reading::All { shown } => {
            to.put_tag(ReadingTag::All);
            to.put_choice(&SHOWN, shown);
        }
        Reading::Range { range, from, skipped, count, shown } => {
            to.put_tag(ReadingTag::Range);
            put_range(to, range);
            to.put_choice(&ENDS, from);
            to.put_number(*skipped);
            to.put_number(*count);
            to.put_choice(&SHOWN, shown);
        }
        Reading::Count(range) => {
            to.put_tag(ReadingTag::Count);
            put_range(to, range);
        }
        Reading::Rank { member, from, with_score } => {
            to.put_tagged(ReadingTag::Rank, &[member]);
            to.put_choice(&ENDS, from);
            to.put_bool(*with_score);
        }
        Reading::Scan { position, count, pattern, shown } => {
            to.put_tag(ReadingTag::Scan);
            to.put_number(*position);
            to.put_number(*count);
            to.put_option(pattern.as_deref(), Put::put_bytes);
            to.put_choice(&SHOWN, shown);
        }
        Reading::Sample { seed, count, shown } => {
            to.put_tag(ReadingTag::Sample);
            to.put_number(*seed);
            to.put_option(*count, Put::put_signed);
            to.put_choice(&SHOWN, shown);
        }
        Reading::Item { index } => {
            to.put_tag(ReadingTag::Item);
            to.put_signed(*index);
        }
        Reading::Items { first, last } => {
            to.put_tag(ReadingTag::Items);
            to.put_signed(*first);
            to.put_signed(*last);
        }
    }
}

pub(super) fn read_reading(from: &mut Decoder) -> Result<Reading, Fault> {
    Ok(match ReadingTag::read(from)? {
        ReadingTag::Length => Reading::Length,
        ReadingTag::One => {
            Reading::One { name: from.bytes()?, attribute: from.choice(&ATTRIBUTES)? }
        }
        ReadingTag::Many => Reading::Many {
            names: from.list(Decoder::bytes)?,
            attribute: from.choice(&ATTRIBUTES)?,
        },
        ReadingTag::All => Reading::All { shown: from.choice(&SHOWN)? },
        ReadingTag::Range => Reading::Range {
            range: read_range(from)?,
            from: from.choice(&ENDS)?,
            skipped: from.number()?,
            count: from.number()?,
            shown: from.choice(&SHOWN)?,
        },
        ReadingTag::Count => Reading::Count(read_range(from)?),
        ReadingTag::Rank => Reading::Rank {
            member: from.bytes()?,
            from: from.choice(&ENDS)?,
            with_score: from.bool()?,
        },
        ReadingTag::Scan => Reading::Scan {
            position: from.number()?,
            count: from.number()?,
            pattern: from.option(Decoder::bytes)?,
            shown: from.choice(&SHOWN)?,
        },
        ReadingTag::Sample => Reading::Sample {
            seed: from.number()?,
            count: from.option(Decoder::signed)?,
            shown: from.choice(&SHOWN)?,
        },
        ReadingTag::Item => Reading::Item { index: from.signed()? },
        ReadingTag::Items => Reading::Items { first: from.signed()?, last: from.signed()? },
    })
}

pub(super) fn put_listing(to: &mut impl Put, listing: &Listing) {
    match listing.shape {
        Shape::One => to.put_u8(0),
        Shape::List => to.put_u8(1),
        Shape::Set => to.put_u8(2),
        Shape::Map => to.put_u8(3),
        Shape::Pairs => to.put_u8(4),
        Shape::Step { next } => {
            to.put_u8(5);
            to.put_number(next);
        }
    }
    to.put_list(&listing.values, |to, value| match value {
        Value::Nil => to.put_u8(0),
        Value::Count(count) => {
            to.put_u8(1);
            to.put_number(*count);
        }
        Value::Text(text) => to.put_tagged(2, &[text]),
        Value::Score(score) => {
            to.put_u8(3);
            put_score(to, *score);
        }
    });
}

pub(super) fn read_listing(from: &mut Decoder) -> Result<Listing, Fault> {
    let shape = match from.u8()? {
        0 => Shape::One,
        1 => Shape::List,
        2 => Shape::Set,
        3 => Shape::Map,
        4 => Shape::Pairs,
        5 => Shape::Step { next: from.number()? },
        _ => return Err(from.damaged("unknown shape")),
    };
    let values = from.list(|from| match from.u8()? {
        0 => Ok(Value::Nil),
        1 => from.number().map(Value::Count),
        2 => from.bytes().map(Value::Text),
        3 => read_score(from).map(Value::Score),
        _ => Err(from.damaged("unknown value")),
    })?;
    let fits = match shape {
        Shape::One => values.len() == 1,
        Shape::Map | Shape::Pairs => values.len().is_multiple_of(2),
        Shape::List | Shape::Set | Shape::Step { .. } => true,
    };
    if fits { Ok(Listing { shape, values }) } else { Err(from.damaged("count of values")) }
}

pub(crate) fn put_score(to: &mut impl Put, score: Score) {
    to.put_u64_le(score.get().to_bits());
}

pub(crate) fn read_score(from: &mut Decoder) -> Result<Score, Fault> {
    let bits = from.u64_le()?;
    let score = Score::new(f64::from_bits(bits)).filter(|score| score.get().to_bits() == bits);
    score.ok_or_else(|| from.damaged("score"))
}

fn read_decimal(from: &mut Decoder) -> Result<Decimal, Fault> {
    let units = from.bytes()?[..].try_into().map(i128::from_le_bytes);
    units.map(|units| Decimal { units }).map_err(|_| from.damaged("decimal number"))
}

pub(super) fn put_names(to: &mut Vec<u8>, names: &[Bytes]) {
    to.put_list(names, |to, name| to.put_bytes(name));
}

fn put_condition(to: &mut Vec<u8>, condition: ScoreCondition) {
    to.put_bool(condition.adds);
    to.put_choice(&UPDATES, &condition.updates);
}

fn read_condition(from: &mut Decoder) -> Result<ScoreCondition, Fault> {
    Ok(ScoreCondition { adds: from.bool()?, updates: from.choice(&UPDATES)? })
}

fn put_range(to: &mut Vec<u8>, range: &MemberRange) {
    match range {
        MemberRange::Ranks { first, last } => {
            to.put_u8(0);
            to.put_signed(*first);
            to.put_signed(*last);
        }
        MemberRange::Scores { min, max } => {
            to.put_u8(1);
            for edge in [min, max] {
                put_edge(to, edge, |to, score| put_score(to, *score));
            }
        }
        MemberRange::Names { min, max } => {
            to.put_u8(2);
            for edge in [min, max] {
                put_edge(to, edge, |to, name| to.put_bytes(name));
            }
        }
    }
}

fn read_range(from: &mut Decoder) -> Result<MemberRange, Fault> {
    Ok(match from.u8()? {
        0 => MemberRange::Ranks { first: from.signed()?, last: from.signed()? },
        1 => MemberRange::Scores {
            min: read_edge(from, read_score)?,
            max: read_edge(from, read_score)?,
        },
        2 => MemberRange::Names {
            min: read_edge(from, Decoder::bytes)?,
            max: read_edge(from, Decoder::bytes)?,
        },
        _ => return Err(from.damaged("unknown range")),
    })
}

fn put_edge<T>(to: &mut Vec<u8>, edge: &Edge<T>, put: impl FnOnce(&mut Vec<u8>, &T)) {
    match edge {
        Edge::Beyond(end) => {
            to.put_u8(0);
            to.put_choice(&ENDS, end);
        }
        Edge::Included(value) => {
            to.put_u8(1);
            put(to, value);
        }
        Edge::Excluded(value) => {
            to.put_u8(2);
            put(to, value);
        }
    }
}

fn read_edge<T>(
    from: &mut Decoder,
    read: impl FnOnce(&mut Decoder) -> Result<T, Fault>,
) -> Result<Edge<T>, Fault> {
    match from.u8()? {
        0 => from.choice(&ENDS).map(Edge::Beyond),
        1 => read(from).map(Edge::Included),
        2 => read(from).map(Edge::Excluded),
        _ => Err(from.damaged("unknown edge")),
    }
}
