//! Refusals as bytes: a tag, which is never reused, then the fields.

use crate::api::error::{Fault, Refusal, StringRefusal};

use super::primitives::{Put, Reader};

const OF_STRINGS: [StringRefusal; 5] = [
    StringRefusal::NotInteger,
    StringRefusal::Overflow,
    StringRefusal::TooLong,
    StringRefusal::Full,
    StringRefusal::ConditionOnStream,
];

pub(super) fn put_refusal(to: &mut impl Put, refusal: &Refusal) {
    let (tag, names) = match refusal {
        Refusal::IdNotAbove => (1, None),
        Refusal::IdsExhausted => (2, None),
        Refusal::NoKey => (3, None),
        Refusal::GroupNeedsKey => (4, None),
        Refusal::NoGroupForRead { key, group } => (5, Some((key, group))),
        Refusal::NoGroup { key, group } => (6, Some((key, group))),
        Refusal::NoGroupForKey { key, group } => (7, Some((key, group))),
        Refusal::GroupExists => (8, None),
        Refusal::SetIdBelowLast => (9, None),
        Refusal::SetIdBelowDeleted => (10, None),
        Refusal::SetIdBelowGivenDeleted => (11, None),
        Refusal::SetIdAddedBelowLength => (12, None),
        Refusal::Stale => (13, None),
        Refusal::TooManyKept => (14, None),
        Refusal::Misplaced => (15, None),
        Refusal::ShardSplit => (16, None),
        Refusal::NoFrequency => (60, None),
        Refusal::TooBigToCopy => (61, None),
        Refusal::TransactionReadsTooMuch => (62, None),
        Refusal::NameTooLong => (63, None),
        Refusal::AnswerTooLarge => (64, None),
        Refusal::LastIdDiffers(last_id) => {
            to.put_u8(100);
            return to.put_id(*last_id);
        }
        Refusal::DeadLetterIsSource => (101, None),
        Refusal::DeadLetterElsewhere => (102, None),
        Refusal::NoPolicy => (103, None),
        Refusal::IdsAreNoTimes => (104, None),
        Refusal::RedriveNeedsPolicy { key, group } => (105, Some((key, group))),
        Refusal::NotRestorable => (126, None),
        Refusal::WrongType => (80, None),
        Refusal::String(refusal) => {
            to.put_u8(81);
            return to.put_choice(&OF_STRINGS, refusal);
        }
    };
    to.put_u8(tag);
    if let Some((key, group)) = names {
        to.put_bytes(key);
        to.put_bytes(group);
    }
}

pub(super) fn read_refusal(from: &mut Reader) -> Result<Refusal, Fault> {
    Ok(match from.u8()? {
        1 => Refusal::IdNotAbove,
        2 => Refusal::IdsExhausted,
        3 => Refusal::NoKey,
        4 => Refusal::GroupNeedsKey,
        5 => Refusal::NoGroupForRead { key: from.bytes()?, group: from.bytes()? },
        6 => Refusal::NoGroup { key: from.bytes()?, group: from.bytes()? },
        7 => Refusal::NoGroupForKey { key: from.bytes()?, group: from.bytes()? },
        8 => Refusal::GroupExists,
        9 => Refusal::SetIdBelowLast,
        10 => Refusal::SetIdBelowDeleted,
        11 => Refusal::SetIdBelowGivenDeleted,
        12 => Refusal::SetIdAddedBelowLength,
        13 => Refusal::Stale,
        14 => Refusal::TooManyKept,
        15 => Refusal::Misplaced,
        16 => Refusal::ShardSplit,
        60 => Refusal::NoFrequency,
        61 => Refusal::TooBigToCopy,
        62 => Refusal::TransactionReadsTooMuch,
        63 => Refusal::NameTooLong,
        126 => Refusal::NotRestorable,
        64 => Refusal::AnswerTooLarge,
        80 => Refusal::WrongType,
        81 => Refusal::String(from.choice(&OF_STRINGS)?),
        100 => Refusal::LastIdDiffers(from.id()?),
        101 => Refusal::DeadLetterIsSource,
        102 => Refusal::DeadLetterElsewhere,
        103 => Refusal::NoPolicy,
        104 => Refusal::IdsAreNoTimes,
        105 => Refusal::RedriveNeedsPolicy { key: from.bytes()?, group: from.bytes()? },
        _ => return Err(from.damaged("unknown refusal")),
    })
}
