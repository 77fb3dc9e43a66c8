//! Requests on collections and their replies as bytes. A cluster has them only from format 12 on, and
//! those on lists and decimal numbers from format 14 on.

use crate::api::collection::{
    Change, CollectionRefusal, CollectionType, Edge, ElementAttribute, End, FieldMode, Listing,
    MemberRange, Reading, Score, ScoreCondition, SetOperation, Shape, Shown, StoreRange, Updates,
    Value,
};
use crate::api::decimal::Decimal;
use crate::api::error::Fault;
use crate::api::list::{ListChange, MoveItem};

use super::encoded::{Encoded, numbered, records, tagged};
use super::primitives::{Decoder, Put};
use super::tags::{ChangeTag, ListChangeTag, ReadingTag};

tagged! {
    Change by ChangeTag {
        SetFields { fields, mode },
        IncrementField { field, by },
        IncrementDecimal { field, by },
        AddMembers { members },
        SetScores { members, condition, counts_changed },
        IncrementScore { member, by, condition },
        Remove { of_type, names },
        RemoveRange(range),
        Pop { end, count },
        PopAny { count },
        List(change),
    }
}

tagged! {
    ListChange by ListChangeTag {
        Push { end, items, creates_list },
        Pop { end, count },
        Set { index, item },
        Remove { item, count },
        Trim { first, last },
    }
}

tagged! {
    Reading by ReadingTag {
        Length,
        One { name, attribute },
        Many { names, attribute },
        All { shown },
        Range { range, from, skipped, count, shown },
        Count(range),
        Rank { member, from, with_score },
        Scan { position, count, pattern, shown },
        Sample { seed, count, shown },
        Item { index },
        Items { first, last },
    }
}

records! {
    MoveItem { source, source_end, target, target_end }
    ScoreCondition { adds, updates }
    StoreRange { source, target, range, from, skipped, count }
}

numbered! {
    CollectionRefusal, "unknown CollectionRefusal" {
        0 => NotInteger,
        1 => Overflow,
        2 => NotANumber,
        3 => TooLong,
        4 => Full,
        5 => ReplyTooLarge,
        6 => IndexOutOfRange,
        7 => NotDecimal,
        8 => DecimalTooLarge,
    }
    CollectionType, "unknown CollectionType" {
        0 => Hash,
        1 => Set,
        2 => SortedSet,
        3 => List,
    }
    Edge<T>, "unknown edge" {
        0 => Beyond(end),
        1 => Included(value),
        2 => Excluded(value),
    }
    ElementAttribute, "unknown ElementAttribute" {
        0 => Content,
        1 => Exists,
        2 => Length,
    }
    End, "unknown End" {
        0 => Lowest,
        1 => Highest,
    }
    FieldMode, "unknown FieldMode" {
        0 => Counted,
        1 => Confirmed,
        2 => OnlyNew,
    }
    MemberRange, "unknown range" {
        0 => Ranks { first, last },
        1 => Scores { min, max },
        2 => Names { min, max },
    }
    SetOperation, "unknown SetOperation" {
        0 => Difference,
        1 => Intersection,
        2 => Union,
    }
    Shape, "unknown shape" {
        0 => One,
        1 => List,
        2 => Set,
        3 => Map,
        4 => Pairs,
        5 => Step { next },
    }
    Shown, "unknown Shown" {
        0 => Names,
        1 => Contents,
        2 => Both,
    }
    Updates, "unknown Updates" {
        0 => Always,
        1 => Never,
        2 => IfGreater,
        3 => IfLess,
    }
    Value, "unknown value" {
        0 => Nil,
        1 => Count(count),
        2 => Text(text),
        3 => Score(score),
    }
}

impl Encoded for Listing {
    fn put(&self, to: &mut impl Put) {
        self.shape.put(to);
        self.values.put(to);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let shape = Shape::read(from)?;
        let values = Vec::<Value>::read(from)?;
        let fits = match shape {
            Shape::One => values.len() == 1,
            Shape::Map | Shape::Pairs => values.len().is_multiple_of(2),
            Shape::List | Shape::Set | Shape::Step { .. } => true,
        };
        if fits { Ok(Listing { shape, values }) } else { Err(from.damaged("count of values")) }
    }
}

impl Encoded for Score {
    fn put(&self, to: &mut impl Put) {
        to.put_u64_le(self.get().to_bits());
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let bits = from.u64_le()?;
        let score = Score::new(f64::from_bits(bits)).filter(|score| score.get().to_bits() == bits);
        score.ok_or_else(|| from.damaged("score"))
    }
}

impl Encoded for Decimal {
    fn put(&self, to: &mut impl Put) {
        to.put_bytes(&self.units.to_le_bytes());
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let units = from.bytes()?[..].try_into().map(i128::from_le_bytes);
        units.map(|units| Decimal { units }).map_err(|_| from.damaged("decimal number"))
    }
}
