//! Refusals as bytes: a tag, then the fields.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use crate::api::error::{Fault, Refusal, StringRefusal};
use crate::api::policy::PolicyOption;

use super::collections;
use super::primitives::{Decoder, Put};
use super::scripting::{put_script_refusal, read_script_refusal};
use super::tags::{RefusalTag as Tag, StringRefusalTag};

pub(super) fn put_refusal(to: &mut impl Put, refusal: &Refusal) {
    let (tag, names) = match refusal {
        Refusal::IdNotAbove => (Tag::IdNotAbove, None),
        Refusal::IdsExhausted => (Tag::IdsExhausted, None),
        Refusal::NoKey => (Tag::NoKey, None),
        Refusal::GroupNeedsKey => (Tag::GroupNeedsKey, None),
        Refusal::NoGroupForRead { key, group } => (Tag::NoGroupForRead, Some((key, group))),
        Refusal::NoGroup { key, group } => (Tag::NoGroup, Some((key, group))),
        Refusal::NoGroupForKey { key, group } => (Tag::NoGroupForKey, Some((key, group))),
        Refusal::GroupExists => (Tag::GroupExists, None),
        Refusal::SetIdBelowLast => (Tag::SetIdBelowLast, None),
        Refusal::SetIdBelowDeleted => (Tag::SetIdBelowDeleted, None),
        Refusal::SetIdBelowGivenDeleted => (Tag::SetIdBelowGivenDeleted, None),
        Refusal::SetIdAddedBelowLength => (Tag::SetIdAddedBelowLength, None),
        Refusal::Stale => (Tag::Stale, None),
        Refusal::TooManyKept => (Tag::TooManyKept, None),
        Refusal::Misplaced => (Tag::Misplaced, None),
        Refusal::ShardSplit => (Tag::ShardSplit, None),
        Refusal::NoFrequency => (Tag::NoFrequency, None),
        Refusal::TooBigToCopy => (Tag::TooBigToCopy, None),
        Refusal::TransactionReadsTooMuch => (Tag::TransactionReadsTooMuch, None),
        Refusal::ReadTooLarge => (Tag::ReadTooLarge, None),
        Refusal::ClockAhead => (Tag::ClockAhead, None),
        Refusal::BacklogFull { key, group } => (Tag::BacklogFull, Some((key, group))),
        Refusal::FairBesideOrder => (Tag::FairBesideOrder, None),
        Refusal::PolicyIncomplete(option) => {
            return put_one_of(to, Tag::PolicyIncomplete, PolicyOption::ALL, option);
        }
        Refusal::CronWithoutTime => (Tag::CronWithoutTime, None),
        Refusal::TrimReadsTooMuch => (Tag::TrimReadsTooMuch, None),
        Refusal::PatternTooSlow => (Tag::PatternTooSlow, None),
        Refusal::Interrupted(limit) => {
            to.put_tag(Tag::Interrupted);
            return put_refusal(to, limit);
        }
        Refusal::NameTooLong => (Tag::NameTooLong, None),
        Refusal::AnswerTooLarge => (Tag::AnswerTooLarge, None),
        Refusal::ArchiveDamaged => (Tag::ArchiveDamaged, None),
        Refusal::LastIdDiffers(last_id) => {
            to.put_tag(Tag::LastIdDiffers);
            return to.put_id(*last_id);
        }
        Refusal::DeadLetterIsSource => (Tag::DeadLetterIsSource, None),
        Refusal::DeadLetterElsewhere => (Tag::DeadLetterElsewhere, None),
        Refusal::NoPolicy => (Tag::NoPolicy, None),
        Refusal::IdsAreNoTimes => (Tag::IdsAreNoTimes, None),
        Refusal::ScheduledNameInvalid => (Tag::ScheduledNameInvalid, None),
        Refusal::ScheduledTooFarAhead => (Tag::ScheduledTooFarAhead, None),
        Refusal::RedriveNeedsPolicy { key, group } => (Tag::RedriveNeedsPolicy, Some((key, group))),
        Refusal::NotRestorable => (Tag::NotRestorable, None),
        Refusal::WrongType => (Tag::WrongType, None),
        Refusal::Script(refusal) => {
            to.put_tag(Tag::Script);
            return put_script_refusal(to, refusal);
        }
        Refusal::Collection(it) => {
            return put_one_of(to, Tag::Collection, &collections::REFUSALS, it);
        }
        Refusal::String(refusal) => {
            to.put_tag(Tag::String);
            return to.put_tag(string_tag(*refusal));
        }
    };
    to.put_tag(tag);
    if let Some((key, group)) = names {
        to.put_bytes(key);
        to.put_bytes(group);
    }
}

fn put_one_of<T: PartialEq>(to: &mut impl Put, tag: Tag, choices: &[T], choice: &T) {
    to.put_tag(tag);
    to.put_choice(choices, choice);
}

pub(super) fn read_refusal(from: &mut Decoder) -> Result<Refusal, Fault> {
    Ok(match Tag::read(from)? {
        Tag::IdNotAbove => Refusal::IdNotAbove,
        Tag::IdsExhausted => Refusal::IdsExhausted,
        Tag::NoKey => Refusal::NoKey,
        Tag::GroupNeedsKey => Refusal::GroupNeedsKey,
        Tag::NoGroupForRead => Refusal::NoGroupForRead { key: from.bytes()?, group: from.bytes()? },
        Tag::NoGroup => Refusal::NoGroup { key: from.bytes()?, group: from.bytes()? },
        Tag::NoGroupForKey => Refusal::NoGroupForKey { key: from.bytes()?, group: from.bytes()? },
        Tag::GroupExists => Refusal::GroupExists,
        Tag::SetIdBelowLast => Refusal::SetIdBelowLast,
        Tag::SetIdBelowDeleted => Refusal::SetIdBelowDeleted,
        Tag::SetIdBelowGivenDeleted => Refusal::SetIdBelowGivenDeleted,
        Tag::SetIdAddedBelowLength => Refusal::SetIdAddedBelowLength,
        Tag::Stale => Refusal::Stale,
        Tag::TooManyKept => Refusal::TooManyKept,
        Tag::Misplaced => Refusal::Misplaced,
        Tag::ShardSplit => Refusal::ShardSplit,
        Tag::NoFrequency => Refusal::NoFrequency,
        Tag::TooBigToCopy => Refusal::TooBigToCopy,
        Tag::TransactionReadsTooMuch => Refusal::TransactionReadsTooMuch,
        Tag::ReadTooLarge => Refusal::ReadTooLarge,
        Tag::ClockAhead => Refusal::ClockAhead,
        Tag::TrimReadsTooMuch => Refusal::TrimReadsTooMuch,
        Tag::PatternTooSlow => Refusal::PatternTooSlow,
        Tag::Interrupted if from.peek() == Some(Tag::Interrupted.into()) => {
            return Err(from.damaged("interruption in an interruption"));
        }
        Tag::Interrupted => Refusal::Interrupted(Box::new(read_refusal(from)?)),
        Tag::NameTooLong => Refusal::NameTooLong,
        Tag::NotRestorable => Refusal::NotRestorable,
        Tag::AnswerTooLarge => Refusal::AnswerTooLarge,
        Tag::ArchiveDamaged => Refusal::ArchiveDamaged,
        Tag::WrongType => Refusal::WrongType,
        Tag::String => Refusal::String(read_string_refusal(from)?),
        Tag::Collection => Refusal::Collection(from.choice(&collections::REFUSALS)?),
        Tag::Script => Refusal::Script(read_script_refusal(from)?),
        Tag::LastIdDiffers => Refusal::LastIdDiffers(from.id()?),
        Tag::DeadLetterIsSource => Refusal::DeadLetterIsSource,
        Tag::DeadLetterElsewhere => Refusal::DeadLetterElsewhere,
        Tag::NoPolicy => Refusal::NoPolicy,
        Tag::BacklogFull => Refusal::BacklogFull { key: from.bytes()?, group: from.bytes()? },
        Tag::FairBesideOrder => Refusal::FairBesideOrder,
        Tag::PolicyIncomplete => Refusal::PolicyIncomplete(from.choice(PolicyOption::ALL)?),
        Tag::CronWithoutTime => Refusal::CronWithoutTime,
        Tag::IdsAreNoTimes => Refusal::IdsAreNoTimes,
        Tag::ScheduledNameInvalid => Refusal::ScheduledNameInvalid,
        Tag::ScheduledTooFarAhead => Refusal::ScheduledTooFarAhead,
        Tag::RedriveNeedsPolicy => {
            Refusal::RedriveNeedsPolicy { key: from.bytes()?, group: from.bytes()? }
        }
    })
}

fn string_tag(refusal: StringRefusal) -> StringRefusalTag {
    match refusal {
        StringRefusal::NotInteger => StringRefusalTag::NotInteger,
        StringRefusal::Overflow => StringRefusalTag::Overflow,
        StringRefusal::TooLong => StringRefusalTag::TooLong,
        StringRefusal::Full => StringRefusalTag::Full,
        StringRefusal::ConditionOnStream => StringRefusalTag::ConditionOnStream,
    }
}

fn read_string_refusal(from: &mut Decoder) -> Result<StringRefusal, Fault> {
    Ok(match StringRefusalTag::read(from)? {
        StringRefusalTag::NotInteger => StringRefusal::NotInteger,
        StringRefusalTag::Overflow => StringRefusal::Overflow,
        StringRefusalTag::TooLong => StringRefusal::TooLong,
        StringRefusalTag::Full => StringRefusal::Full,
        StringRefusalTag::ConditionOnStream => StringRefusal::ConditionOnStream,
    })
}
