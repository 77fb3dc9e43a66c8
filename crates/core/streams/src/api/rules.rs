//! The rules by which a shard applies commands and hashes its state. A log entry switches them, so
//! every replica replays each command by the same ones.
//!
//! Code asks for a [`Behaviour`]. Only this file and the modules named `legacy` know the versions.

use base::{Feature, Format};

/// A version of the rules for applying commands, named after its cluster format. Each version adds to
/// the previous one, and a shard never returns to an older version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rules {
    /// Up to format 7. Every log begins with these rules.
    #[default]
    V1,
    /// No released format stops at these rules: they come with those of format 11.
    V10,
    V11,
    V12,
    V13,
    V14,
    V15,
}

/// Something that `apply` does differently from some version of the rules on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behaviour {
    /// A policy's limit and delays hold on every path that delivers, except XCLAIM.
    PolicyOnEveryPath,
    /// A redelivery that is an entry's last comes alone in its reply.
    LastDeliveryAlone,
    /// An entry for which no retry follows is given up without a delay.
    GiveUpWithoutDelay,
    /// A dead letter has one story, which replaces any earlier one.
    SingleStory,
    /// A redrive deletes a dead letter only if its entry will be delivered.
    SafeRedrives,
    /// Groups count the entries that were removed before they handled them.
    CountedLosses,
    /// KEEP-MS removes single entries, and only those whose ids are times.
    AgeOfSingleEntries,
    /// The cost of a COPY does not count for later commands.
    CopyChargedOnce,
    /// Nothing needs the whole index of a stream, so checkpoints may fold it into pages.
    PagedIndex,
    /// MINID keeps the blocked entries of a group that has read up to that id.
    TrimKeepsBlocked,
    /// A stream is not idle while a paused group has unread entries, nor right after the pause.
    PauseDelaysIdleness,
    /// A rejected entry leaves the pending list once its stream no longer has it.
    RemovedRejectsLeave,
    /// A redrive that appends an entry anew appends the later ones of its key, too.
    RedriveKeepsKeyOrder,
    /// A limit refuses a request, instead of shortening a reply that can't say so.
    WholeReplies,
    /// A transaction or script ends at the first limit that it meets, and a large one is undone.
    WholeCompounds,
    /// Scripts have larger budgets, and a log entry runs only as many as fit into one budget.
    LargeScriptBudgets,
    /// An exact trim with ACKED or DELREF is refused if it would have to end early. It reads only
    /// the blocks of which a group refers to some entries, but not to all.
    WholeTrims,
    /// A scan of a collection ends, however many elements are added meanwhile.
    FiniteScans,
    /// A stream is not idle while one of its dead letters exists.
    DeadLettersDelayIdleness,
    /// A pending entry keeps the reason of any settlement.
    KeptReasons,
    /// Expiries and restores allow for a shard clock that is, or was, far ahead.
    ClockAheadGuards,
    /// A restore may exceed the limits of strings and collections as far as a script may.
    RestoreMayOvershoot,
    /// A group tracks the open deliveries of each call, and gives out last deliveries by them. A retry
    /// needs a free place under MAXPENDING, and yields to new entries.
    MarkedDeliveries,
    /// Owners keep the ACKWAIT of their delivery.
    PromisedAckWait,
    /// Owners get a grace period after an outage.
    GraceAfterOutage,
    /// With FAIRBY, a retry uses the turn of its key.
    RetriesTakeTurns,
    /// A pending entry that has left its stream counts against no bound.
    RemovedEntriesFreeBounds,
    /// Extending a delivery resets the idle time of its consumer.
    ExtensionSeesConsumer,
    /// A stream is not idle while a policy holds back its entries.
    BoundsDelayIdleness,
    /// A command that MAXBACKLOG refuses moves the shard's clock, as other refused commands do.
    FullBacklogMovesClock,
    /// A collection with few elements is charged less.
    SmallCollections,
    /// Streams keep request ids as fingerprints, keep young ones beyond their number, and lose expired
    /// ones in upkeep.
    IdFingerprints,
    /// The state's hash uses the checksum of each long list of a group, instead of hashing all its items.
    SummedGroups,
    /// A group examines a bounded number of its calls and of their deliveries for each decision.
    BoundedCallSearch,
    /// A trim with ACKED passes over the blocks whose entries are all unfinished in one group.
    TrimSkipsUnfinished,
    /// The work of every command counts against the budget of its log entry.
    AllCommandsCount,
    /// An entry whose deliveries are given back uncounted lets new entries go first, as a failing entry does.
    /// A snoozed entry takes no place under MAXPENDING.
    WaitingJobsYield,
    /// Between two deliveries that must be alone, a reader gets new entries.
    RoundBetweenIsolated,
    /// Replicas publish the messages of scripts, in the order of the log. Replies no longer carry them.
    ReplicasPublish,
    /// A stream records the greatest id that trims and retention have removed.
    RecordedTrims,
}

impl Behaviour {
    /// The first rules that have the behaviour.
    #[deny(clippy::wildcard_enum_match_arm)]
    const fn since(self) -> Rules {
        match self {
            Self::PolicyOnEveryPath
            | Self::LastDeliveryAlone
            | Self::GiveUpWithoutDelay
            | Self::SingleStory
            | Self::SafeRedrives
            | Self::CountedLosses
            | Self::AgeOfSingleEntries
            | Self::CopyChargedOnce => Rules::V10,
            Self::PagedIndex => Rules::V11,
            Self::TrimKeepsBlocked
            | Self::PauseDelaysIdleness
            | Self::RemovedRejectsLeave
            | Self::RedriveKeepsKeyOrder => Rules::V12,
            Self::WholeReplies
            | Self::WholeCompounds
            | Self::LargeScriptBudgets
            | Self::WholeTrims
            | Self::FiniteScans
            | Self::DeadLettersDelayIdleness
            | Self::KeptReasons
            | Self::ClockAheadGuards
            | Self::RestoreMayOvershoot => Rules::V13,
            Self::MarkedDeliveries
            | Self::PromisedAckWait
            | Self::GraceAfterOutage
            | Self::RetriesTakeTurns
            | Self::RemovedEntriesFreeBounds
            | Self::ExtensionSeesConsumer
            | Self::BoundsDelayIdleness
            | Self::FullBacklogMovesClock => Rules::V14,
            Self::SmallCollections
            | Self::IdFingerprints
            | Self::SummedGroups
            | Self::BoundedCallSearch
            | Self::TrimSkipsUnfinished
            | Self::AllCommandsCount
            | Self::WaitingJobsYield
            | Self::RoundBetweenIsolated
            | Self::ReplicasPublish
            | Self::RecordedTrims => Rules::V15,
        }
    }
}

impl Rules {
    /// All versions, in the order of the numbers by which they are encoded.
    pub const ALL: [Self; 7] =
        [Self::V1, Self::V10, Self::V11, Self::V12, Self::V13, Self::V14, Self::V15];

    /// The rules of [`Format::NEWEST`].
    pub const NEWEST: Self = Self::ALL[Self::ALL.len() - 1];

    /// The newest rules that a cluster with this format allows.
    pub fn of(format: Format) -> Self {
        Self::ALL.into_iter().rfind(|rules| format.has(rules.feature())).unwrap_or_default()
    }

    /// Whether a shard under these rules shows a behaviour.
    pub fn has(self, behaviour: Behaviour) -> bool {
        self >= behaviour.since()
    }

    /// The feature that a cluster needs before its shards may switch to these rules.
    fn feature(self) -> Feature {
        match self {
            Self::V1 => Feature::Streams,
            Self::V10 => Feature::RulesV10,
            Self::V11 => Feature::Archive,
            Self::V12 => Feature::RulesV12,
            Self::V13 => Feature::RulesV13,
            Self::V14 => Feature::RulesV14,
            Self::V15 => Feature::RulesV15,
        }
    }

    /// What the rules add to the hash of a state, so that states under different rules differ: an
    /// arbitrary word for each version up to this one.
    pub(crate) fn hash_words(self) -> impl Iterator<Item = &'static str> {
        Self::ALL.into_iter().filter(move |rules| *rules <= self).map(|rules| match rules {
            Self::V1 => "",
            Self::V10 => "strict",
            Self::V11 => "paged",
            Self::V12 => "careful",
            Self::V13 => "whole",
            Self::V14 => "just",
            Self::V15 => "lean",
        })
    }
}
