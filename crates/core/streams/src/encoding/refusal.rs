//! Refusals as bytes: a tag, then the listed fields.

use crate::api::error::{Fault, Refusal, StringRefusal};

use super::encoded::{Encoded, tagged};
use super::primitives::{Decoder, Put};
use super::tags::{RefusalTag as Tag, StringRefusalTag};

tagged! {
    Refusal by Tag {
        AnswerTooLarge,
        ArchiveDamaged,
        BacklogFull { key, group },
        CollectionsFull { bytes_max },
        OutOfMemory(node),
        TooManyIds(node),
        ReplyNeedsMemory(bytes),
        OutOfTurn,
        Overtaken,
        StringsFull { bytes_max },
        ClockAhead,
        Collection(refusal),
        CronWithoutTime,
        DeadLetterElsewhere,
        DeadLetterIsSource,
        FairBesideOrder,
        GroupExists,
        GroupNeedsKey,
        IdNotAbove,
        IdsAreNoTimes,
        IdsExhausted,
        LastIdDiffers(last_id),
        LastIdDiffersIn { key, last_id },
        PartlyRepeated,
        Misplaced,
        NameTooLong,
        NoFrequency,
        NoGroup { key, group },
        NoGroupForKey { key, group },
        NoGroupForRead { key, group },
        NoKey,
        NoPolicy,
        NotRestorable,
        PatternTooSlow,
        PolicyIncomplete(option),
        PriorityBesideOrder,
        ProtectBesideNoProtect,
        DeadlineBesideNewest,
        StillScheduled { name },
        LettersUnindexed,
        TooManyLinks,
        RequestIdOfOtherKind,
        RequestRepeats,
        ReadTooLarge,
        RequestIdReused { first_id, entries_count },
        ScheduledDiffers,
        RedriveTooLarge,
        DeletionTooWide,
        TooMuchWork,
        RedriveNeedsPolicy { key, group },
        ScheduledNameInvalid,
        ScheduledTooFarAhead,
        Script(refusal),
        SetIdAddedBelowLength,
        SetIdBelowDeleted,
        SetIdBelowGivenDeleted,
        SetIdBelowLast,
        ShardSplit,
        Stale,
        String(refusal),
        TooBigToCopy,
        TooManyCancelled,
        TooManyKept,
        TransactionReadsTooMuch,
        TrimReadsTooMuch,
        WrongType,
    }
    put(to) {
        Self::Interrupted(limit) => {
            to.put_tag(Tag::Interrupted);
            limit.put(to);
        },
    }
    read(from) {
        Tag::Interrupted => {
            // The input must not decide how deep the recursion goes.
            if from.peek() == Some(Tag::Interrupted.into()) {
                return Err(from.damaged("interruption in an interruption"));
            }
            Self::Interrupted(Encoded::read(from)?)
        },
    }
}

tagged! {
    StringRefusal by StringRefusalTag {
        NotInteger,
        Overflow,
        TooLong,
        Full,
        ConditionOnStream,
    }
}
