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
    V16,
    V17,
    V18,
    V19,
}

/// Something that `apply` does differently from some version of the rules on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behaviour {
    /// A policy's delivery limit and delays apply to every command that delivers entries, except XCLAIM.
    PolicyOnEveryPath,
    /// If a redelivery is an entry's last allowed delivery, the reply contains no other entry.
    LastDeliveryAlone,
    /// An entry for which no retry follows is given up without a delay.
    GiveUpWithoutDelay,
    /// A dead letter has its metadata (the fields that record its origin and cause) only once. New metadata replaces any
    /// that the entry already has.
    ReplacedMetadata,
    /// A redrive deletes a dead letter only if its entry will be delivered.
    SafeRedrives,
    /// Groups count the entries that were removed before they handled them.
    CountedLosses,
    /// KEEP-MS removes individual entries instead of whole blocks, and only entries whose ids are timestamps.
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
    /// If a redrive appends an entry as a new one, it also appends the later redriven entries with the same
    /// ordering key, so that they keep their order.
    RedriveKeepsKeyOrder,
    /// A request that exceeds a limit is refused if its reply has no way to show that it was truncated.
    WholeReplies,
    /// A transaction or script stops at the first limit that it hits. If the transaction or script is large,
    /// its changes are then rolled back.
    WholeCompounds,
    /// Scripts have larger budgets, and a log entry runs only as many as fit into one budget.
    LargeScriptBudgets,
    /// An exact trim with ACKED or DELREF is refused if the read limit would end it early. The trim reads a
    /// block only if a group refers to some, but not all, of the block's entries.
    WholeTrims,
    /// A scan of a collection ends, however many elements are added meanwhile.
    FiniteScans,
    /// A stream is not idle while one of its dead letters exists.
    DeadLettersDelayIdleness,
    /// A pending entry stores the reason given in any kind of settlement. Under earlier rules, the reason for a
    /// rejection went only into the dead letter.
    KeptReasons,
    /// Expiries and restores allow for a shard clock that is, or was, far ahead.
    ClockAheadGuards,
    /// A restore may exceed the limits of strings and collections as far as a script may.
    RestoreMayOvershoot,
    /// A group tracks the open deliveries of each `Consume` call, and uses them to decide which call may get an
    /// entry's last allowed delivery. A retry needs a free place under MAXPENDING, and lets new entries go
    /// first.
    MarkedDeliveries,
    /// If a group's ACKWAIT is shortened, added or removed, deliveries in progress keep the timeout that their
    /// consumers were given.
    PromisedAckWait,
    /// After an outage, consumers get a grace period before their deliveries time out.
    GraceAfterOutage,
    /// With FAIRBY, a retry uses the turn of its key.
    RetriesTakeTurns,
    /// A pending entry that was removed from its stream no longer counts against the group's limits, such as
    /// MAXPENDING.
    RemovedEntriesFreeBounds,
    /// Extending a delivery resets the idle time of its consumer.
    ExtensionSeesConsumer,
    /// A stream is not idle while a policy holds back its entries.
    BoundsDelayIdleness,
    /// A command that MAXBACKLOG refuses moves the shard's clock, as other refused commands do.
    FullBacklogMovesClock,
    /// A collection with few elements is charged less.
    SmallCollections,
    /// Streams store request ids as fingerprints. They keep recent ids even beyond the limit on the number of
    /// ids. Upkeep removes expired ids.
    IdFingerprints,
    /// The state's hash uses the checksum of each long list of a group, instead of hashing all its items.
    SummedGroups,
    /// For each decision, a group examines only a bounded number of its `Consume` calls and of their
    /// deliveries.
    BoundedCallSearch,
    /// A trim with ACKED skips a block if all its entries are pending in one group, or all are blocked in one
    /// group.
    TrimSkipsUnfinished,
    /// The work of every command counts against the budget of its log entry.
    AllCommandsCount,
    /// An entry that is released without counting the delivery lets new entries go first, as a failing entry
    /// does. If such an entry must wait or was released this way before, it is snoozed: it takes no place under
    /// MAXPENDING.
    WaitingJobsYield,
    /// After a delivery that must be alone in its reply, the group delivers new entries, if it has any, before
    /// the next such delivery.
    RoundBetweenIsolated,
    /// Replicas publish the messages of scripts, in the order of the log. Replies no longer carry them.
    ReplicasPublish,
    /// A stream records the greatest id that trims and retention have removed.
    RecordedTrims,
    /// An entry that fills a block by itself is sealed at once, so that it leaves memory with the next
    /// checkpoint. Under earlier rules it stays in the open block until the next append.
    LargeEntriesSeal,
    /// The leader's restriction can refuse new request ids, and nothing else.
    IdRestrictions,
    /// Behind many blocked entries, only some appends carry out their trim with ACKED and `~`.
    SparseAckedTrims,
    /// A seek to the end, or beyond the last delivered id, skips the blocked entries of any group. Under
    /// earlier rules it does so only with FAIRBY.
    SeekSkipsBlocked,
    /// XADD and an XADDALL of one entry find each other's request ids.
    SharedSingleIds,
    /// The grace period after an outage aborts no transaction that watches the stream. Under earlier rules, that
    /// depends on the next command.
    OutageKeepsWatches,
    /// XADD with IFLAST has the same costs as without. Under earlier rules a script doesn't pay for its trim.
    UniformAppendCosts,
    /// The kept reply to a transaction that only reads a short range has the entries themselves, not their ids.
    LoneReadKeepsEntries,
    /// The leader's restriction can keep the outcomes of jobs from growing.
    OutcomeRestrictions,
    /// Retention and idle time keep the unfinished jobs of every group without NOPROTECT. Under earlier rules they
    /// keep only those of a group with PROTECT.
    EveryGroupProtects,
    /// If a redrive appends an entry anew, only the group of its dead letter gets it.
    RedriveForOneGroup,
    /// A request id that comes again with other entries is refused.
    ComparedRequests,
    /// A scheduled entry is refused if a different one waits under its name.
    ComparedSchedules,
    /// A transaction is refused as a whole if the condition of one of its appends fails.
    ConditionsAbort,
    /// A script that acknowledges or removes something gets a savepoint at its start.
    RemovingScriptsSave,
    /// COPY blanks the deleted entries of the copy, so that it can't bring back what a vacuum removes.
    BlankCopies,
    /// A cancelled job holds up no read and no NOOVERLAP, and a claim frees its key. Only a seek back to before the
    /// job reopens it. Cancelling a dead job deletes its dead letter.
    CancelledMeansEnded,
    /// A job that is reopened loses its outcome.
    ReopeningVoidsOutcome,
    /// The state of a job says that it is snoozed, or that no worker is connected.
    DetailedStates,
    /// The limit on a transaction's replies counts the result in the reply to a cancellation, and the full size of
    /// descriptions.
    MeasuredReplies,
    /// Rewritten pages of outcomes and scheduled entries count as work, and against the limit of a transaction.
    /// Outcomes are recorded in steps.
    PagesCount,
    /// A command copies a limited number of bytes into dead letters, or out of them.
    BoundedLetters,
    /// A command deletes entries in a limited number of pages of indexes.
    BoundedDeletions,
    /// The steps of a transaction or script walk through the same items a limited number of times.
    BoundedWalks,
    /// The leader's restriction can stop a group from reading the keys of its unfinished jobs.
    LookAheadRestrictions,
    /// Long results and reasons are parts of a kind that may be archived.
    ArchivedTexts,
    /// In a group without BACKOFF, a `RETRY` settlement without a delay gets a default one.
    DefaultBackoff,
    /// Groups mark the jobs that have begun before or have saved values. A dead letter carries such a value, and the
    /// state of a job has a version.
    MarkedJobs,
    /// A stream remembers its dead-letter streams, and those index their letters and follow its renamings. So a job is dead for as
    /// long as it has a letter.
    LinkedLetters,
    /// If a redrive appends a job again, the copy is marked, and the job's earlier ids still name it.
    MarkedCopies,
    /// A request id makes one job, whether by an append or by a schedule, and names all jobs of an atomic append for a cancellation.
    OneJobPerRequest,
    /// XGROUP COMPLETE without a consumer drops the result of a job that another worker may have had.
    DoubtfulResultsDropped,
    /// NEWESTWINS replaces no job whose value is empty or `null`.
    UnsetValuesStay,
    /// With FAIRBY, a read with NOACK goes past the retries that it can't take.
    NoAckPassesRetries,
    /// A failed condition that a script doesn't catch undoes the script, and a time too far ahead refuses a transaction at its start.
    RefusalsUndo,
    /// The items that a savepoint shares with its stream don't count against its limit.
    SharedSavepoints,
}

impl Behaviour {
    /// The first rules that have the behaviour.
    #[deny(clippy::wildcard_enum_match_arm)]
    #[expect(clippy::too_many_lines, reason = "a table that names each behaviour")]
    const fn since(self) -> Rules {
        match self {
            Self::PolicyOnEveryPath
            | Self::LastDeliveryAlone
            | Self::GiveUpWithoutDelay
            | Self::ReplacedMetadata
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
            Self::LargeEntriesSeal
            | Self::IdRestrictions
            | Self::SparseAckedTrims
            | Self::SeekSkipsBlocked
            | Self::SharedSingleIds
            | Self::OutageKeepsWatches
            | Self::LoneReadKeepsEntries
            | Self::UniformAppendCosts => Rules::V16,
            Self::OutcomeRestrictions => Rules::V17,
            Self::EveryGroupProtects
            | Self::RedriveForOneGroup
            | Self::ComparedRequests
            | Self::ComparedSchedules
            | Self::ConditionsAbort
            | Self::RemovingScriptsSave
            | Self::CancelledMeansEnded
            | Self::ReopeningVoidsOutcome
            | Self::DetailedStates
            | Self::MeasuredReplies
            | Self::PagesCount
            | Self::BoundedLetters
            | Self::BoundedDeletions
            | Self::BoundedWalks
            | Self::LookAheadRestrictions
            | Self::ArchivedTexts
            | Self::BlankCopies
            | Self::DefaultBackoff
            | Self::MarkedJobs => Rules::V18,
            Self::LinkedLetters
            | Self::MarkedCopies
            | Self::OneJobPerRequest
            | Self::DoubtfulResultsDropped
            | Self::UnsetValuesStay
            | Self::NoAckPassesRetries
            | Self::RefusalsUndo
            | Self::SharedSavepoints => Rules::V19,
        }
    }
}

impl Rules {
    /// All versions, in the order of the numbers by which they are encoded.
    pub const ALL: [Self; 11] = [
        Self::V1,
        Self::V10,
        Self::V11,
        Self::V12,
        Self::V13,
        Self::V14,
        Self::V15,
        Self::V16,
        Self::V17,
        Self::V18,
        Self::V19,
    ];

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
            Self::V11 => Feature::RulesV11,
            Self::V12 => Feature::RulesV12,
            Self::V13 => Feature::RulesV13,
            Self::V14 => Feature::RulesV14,
            Self::V15 => Feature::RulesV15,
            Self::V16 => Feature::RulesV16,
            Self::V17 => Feature::RulesV17,
            Self::V18 => Feature::RulesV18,
            Self::V19 => Feature::RulesV19,
        }
    }

    /// The words that are added to a state's hash, so that states under different rules have different hashes.
    /// There is one arbitrary word for each version up to this one.
    pub(crate) fn hash_words(self) -> impl Iterator<Item = &'static str> {
        Self::ALL.into_iter().filter(move |rules| *rules <= self).map(|rules| match rules {
            Self::V1 => "",
            Self::V10 => "strict",
            Self::V11 => "paged",
            Self::V12 => "careful",
            Self::V13 => "whole",
            Self::V14 => "just",
            Self::V15 => "lean",
            Self::V16 => "bounded",
            Self::V17 => "accountable",
            Self::V18 => "protective",
            Self::V19 => "exact",
        })
    }
}
