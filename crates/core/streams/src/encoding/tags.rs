//! The first byte of each command, query, reply and refusal. A number is never reused.

use crate::api::error::Fault;

use super::primitives::Decoder;

/// Defines an enum of tags. Decoders match on it, so a tag without a decoder doesn't compile, and
/// neither does a number that is given twice.
macro_rules! tags {
    ($(#[$doc:meta])* $name:ident, $unknown:literal { $($tag:ident = $number:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub(super) enum $name {
            $($tag = $number,)*
        }

        impl $name {
            #[cfg(test)]
            const ALL: &[Self] = &[$(Self::$tag,)*];

            pub(super) fn read(from: &mut Decoder) -> Result<Self, Fault> {
                match from.u8()? {
                    $($number => Ok(Self::$tag),)*
                    _ => Err(from.damaged($unknown)),
                }
            }
        }

        impl From<$name> for u8 {
            fn from(tag: $name) -> Self {
                tag as Self
            }
        }
    };
}

tags! {
    CommandTag, "unknown command" {
        Add = 1,
        Trim = 2,
        DeleteEntries = 3,
        SetId = 4,
        GroupCreate = 5,
        GroupSetId = 6,
        GroupDestroy = 7,
        ConsumerCreate = 8,
        ConsumerDelete = 9,
        ReadGroup = 10,
        Ack = 11,
        Claim = 12,
        AutoClaim = 13,
        DeleteKeys = 14,
        Void = 15,
        Misplaced = 16,
        Split = 17,
        ReadGroupLimited = 40,
        DeleteEntriesWith = 41,
        AckDelete = 42,
        Nack = 43,
        ConfigureProducers = 44,
        Expire = 60,
        Persist = 61,
        ExpireDue = 62,
        Rename = 63,
        Copy = 64,
        Flush = 65,
        Watch = 66,
        Transaction = 67,
        SetSettings = 68,
        String = 80,
        AddIfLast = 100,
        SetRetention = 101,
        NackFor = 102,
        SetPolicy = 103,
        Redrive = 104,
        GroupDue = 105,
        Retain = 106,
        Fetch = 120,
        Settle = 121,
        RedriveRange = 122,
        GroupEnsure = 123,
        Restore = 126,
        ReadGroupDeferring = 127,
        FetchDeferring = 128,
        AddAll = 140,
        Schedule = 141,
        Unschedule = 142,
        ScheduleDue = 143,
        UpdatePolicy = 144,
        Pause = 145,
        Extend = 146,
        SetDefaults = 147,
        DeleteIdle = 160,
        Script = 170,
        ScriptSecondEdition = 171,
        ScriptThirdEdition = 172,
        ScriptFourthEdition = 173,
        WriteOff = 180,
        Damaged = 181,
        Collection = 190,
        LowerClock = 200,
        ClampTimes = 201,
        UpdatePolicyWithControls = 202,
        UpdatePolicyWithQuotas = 203,
        NackWithReason = 204,
        CronsDue = 205,
        AddEach = 206,
        PatchPolicy = 210,
        ReadGroupInCall = 211,
        FetchInCall = 212,
        MoveItem = 213,
        AddEachWithOptions = 214,
        SetSettingsWithLimits = 220,
        ExpireIds = 221,
        ScriptFifthEdition = 222,
        StoreRange = 223,
        ScriptSixthEdition = 230,
        AddMulti = 231,
        ReadGroupContinued = 240,
        Complete = 241,
        Cancel = 242,
        ExpireOutcomes = 243,
        FreeKeys = 244,
        Erase = 245,
        BlankOpenBlocks = 246,
        ForgetReplies = 247,
        Save = 248,
        CancelRequest = 249,
        CancelMany = 250,
        CancelScheduled = 251,
        CompleteOwn = 252,
        TidyLinks = 253,
    }
}

tags! {
    QueryTag, "unknown query" {
        Length = 1,
        Range = 2,
        Read = 3,
        PendingSummary = 4,
        PendingRange = 5,
        Stream = 6,
        StreamFull = 7,
        Groups = 8,
        Consumers = 9,
        Exists = 10,
        Type = 11,
        KeysCount = 12,
        WouldDeliver = 13,
        ReadLimited = 40,
        WouldDeliverLimited = 41,
        WouldDeliverDeferring = 42,
        Scan = 60,
        Keys = 61,
        KeyAt = 62,
        Object = 63,
        Lifetime = 64,
        ScanStreams = 65,
        ScanStrings = 66,
        LastIds = 80,
        String = 81,
        Strings = 82,
        StreamPage = 83,
        GroupPage = 84,
        PendingPage = 85,
        Policy = 100,
        Holds = 140,
        Scheduled = 141,
        Collection = 190,
        ScanCollections = 191,
        RangeRest = 200,
        OldestUnacknowledged = 201,
        KeysAhead = 202,
        Reasons = 203,
        Blocker = 204,
        WouldDeliverInCall = 210,
        HoldsWithLargest = 211,
        CombinedSets = 220,
        RangeUnlessTrimmed = 221,
        WouldDeliverContinued = 240,
        Jobs = 241,
        Tokens = 242,
        Erasure = 243,
        OrphanedResults = 244,
        Forecast = 245,
        Job = 246,
        Whereabouts = 247,
    }
}

tags! {
    ChangeTag, "unknown change of a collection" {
        SetFields = 1,
        IncrementField = 2,
        AddMembers = 3,
        SetScores = 4,
        IncrementScore = 5,
        Remove = 6,
        RemoveRange = 7,
        Pop = 8,
        PopAny = 9,
        IncrementDecimal = 10,
        List = 11,
    }
}

tags! {
    ListChangeTag, "unknown change of a list" {
        Push = 1,
        Pop = 2,
        Set = 3,
        Remove = 4,
        Trim = 5,
    }
}

tags! {
    ReadingTag, "unknown read of a collection" {
        Length = 1,
        One = 2,
        Many = 3,
        All = 4,
        Range = 5,
        Count = 6,
        Rank = 7,
        Scan = 8,
        Sample = 9,
        Item = 10,
        Items = 11,
    }
}

tags! {
    /// The `Extended` tags have fields that the first released version doesn't know.
    ReplyTag, "unknown reply" {
        Ok = 1,
        Nil = 2,
        Count = 3,
        Added = 4,
        Entries = 5,
        Ids = 6,
        Streams = 7,
        AutoClaimedEntries = 8,
        AutoClaimedIds = 9,
        PendingSummary = 10,
        Pending = 11,
        Stream = 12,
        StreamFull = 13,
        Groups = 14,
        Consumers = 15,
        Type = 16,
        Refused = 17,
        Deliveries = 40,
        Deleted = 41,
        PendingReleased = 42,
        StreamExtended = 43,
        StreamFullExtended = 44,
        GroupsExtended = 45,
        NoKey = 60,
        Text = 61,
        Keys = 62,
        Scanned = 63,
        Signed = 64,
        Watched = 65,
        Transaction = 66,
        Resolved = 67,
        Strings = 68,
        Policy = 100,
        Fetched = 120,
        Settled = 121,
        Redriven = 122,
        StreamPage = 124,
        GroupPage = 125,
        FetchedLast = 126,
        GroupPageWithLosses = 127,
        PendingPage = 128,
        Holds = 140,
        Scheduled = 141,
        Script = 170,
        Publishing = 171,
        Listing = 190,
        LongRange = 200,
        KeysAhead = 201,
        HoldsWithQuotas = 202,
        ScheduledWithRepeats = 203,
        Crons = 204,
        Reasons = 205,
        ScheduledWithSkips = 210,
        HoldsWithLargest = 211,
        Jobs = 240,
        HoldsWithLevels = 241,
        Erased = 242,
        Forecast = 243,
        Job = 244,
        JobsWithProgress = 245,
        FetchedWithSaved = 246,
        JobsWithCopies = 247,
        Whereabouts = 248,
    }
}

tags! {
    RefusalTag, "unknown refusal" {
        IdNotAbove = 1,
        IdsExhausted = 2,
        NoKey = 3,
        GroupNeedsKey = 4,
        NoGroupForRead = 5,
        NoGroup = 6,
        NoGroupForKey = 7,
        GroupExists = 8,
        SetIdBelowLast = 9,
        SetIdBelowDeleted = 10,
        SetIdBelowGivenDeleted = 11,
        SetIdAddedBelowLength = 12,
        Stale = 13,
        TooManyKept = 14,
        Misplaced = 15,
        ShardSplit = 16,
        NoFrequency = 60,
        TooBigToCopy = 61,
        TransactionReadsTooMuch = 62,
        NameTooLong = 63,
        AnswerTooLarge = 64,
        ArchiveDamaged = 65,
        WrongType = 80,
        String = 81,
        LastIdDiffers = 100,
        DeadLetterIsSource = 101,
        DeadLetterElsewhere = 102,
        NoPolicy = 103,
        IdsAreNoTimes = 104,
        RedriveNeedsPolicy = 105,
        NotRestorable = 126,
        ScheduledNameInvalid = 140,
        ScheduledTooFarAhead = 141,
        Script = 170,
        Collection = 190,
        ReadTooLarge = 200,
        PatternTooSlow = 201,
        Interrupted = 202,
        TrimReadsTooMuch = 203,
        ClockAhead = 204,
        BacklogFull = 205,
        FairBesideOrder = 206,
        CronWithoutTime = 207,
        PolicyIncomplete = 210,
        StringsFull = 220,
        CollectionsFull = 221,
        OutOfMemory = 222,
        Overtaken = 223,
        TooManyIds = 230,
        ReplyNeedsMemory = 231,
        OutOfTurn = 232,
        LastIdDiffersIn = 233,
        PartlyRepeated = 234,
        PriorityBesideOrder = 240,
        TooManyCancelled = 241,
        ProtectBesideNoProtect = 242,
        RequestIdReused = 243,
        ScheduledDiffers = 244,
        RedriveTooLarge = 245,
        DeletionTooWide = 246,
        TooMuchWork = 247,
        DeadlineBesideNewest = 248,
        StillScheduled = 249,
        LettersUnindexed = 250,
        TooManyLinks = 251,
        RequestIdOfOtherKind = 252,
        RequestRepeats = 253,
    }
}

tags! {
    StringRefusalTag, "unknown refusal of a command on strings" {
        NotInteger = 0,
        Overflow = 1,
        TooLong = 2,
        Full = 3,
        ConditionOnStream = 4,
    }
}

#[cfg(test)]
mod tests;
