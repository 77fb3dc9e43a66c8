//! Defects that are planted on purpose, to show that the simulation finds them. They exist only
//! with the feature `planted`; without it [`is_planted`] is `false` at compile time. No release is
//! built with the feature.

macro_rules! bugs {
    ($($bug:ident $name:literal $what:literal)*) => {
        /// A defect that can be planted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Bug { $(#[doc = $what] $bug),* }

        impl Bug {
            /// Every defect.
            pub const ALL: &[Self] = &[$(Self::$bug),*];

            /// The name that selects this defect on the command line.
            pub fn name(self) -> &'static str {
                match self { $(Self::$bug => $name),* }
            }

            /// A one-line description of this defect.
            pub fn what(self) -> &'static str {
                match self { $(Self::$bug => $what),* }
            }
        }
    };
}

bugs! {
    AckBeforeSync "ack-before-sync" "a follower acknowledges entries that are not synced"
    VoteNotSynced "vote-not-synced" "a vote is answered before it is synced"
    RetryAppliedTwice "retry-applied-twice" "a repeated command is applied again"
    LeaseWithoutLease "lease-without-lease" "a leader reads without a round and without a lease"
    CheckpointWithoutPending "checkpoint-without-pending" "a checkpoint leaves out pending entries"
    IdFromLocalClock "id-from-local-clock" "every replica chooses ids by its own clock"
    TrimBeforeCommit "trim-before-commit" "entries are trimmed before the command is committed"
    TruncationForgotten "truncation-forgotten" "a truncation is not recorded: the next start has the truncated entries"
    NodeIdReused "node-id-reused" "a node that replaces a lost one gets the same id"
    RemovedVotes "removed-node-votes" "a node that was removed stays a voter of its shards"
    RetryWithoutNumber "retry-without-number" "a command that is forwarded again gets a new sequence number"
    LeaderCountsUnsynced "leader-counts-unsynced" "a leader counts itself before its own sync"
    ClaimDropped "claim-dropped" "a claim is answered but not applied"
    DamageServed "damage-served" "a part of the store with a wrong checksum is served"
    CheckpointAhead "checkpoint-ahead" "a checkpoint becomes current before the journal has synced its entries"
    UnsyncedBelieved "unsynced-believed" "a node that starts assumes that everything it can read is synced"
    QuietVote "quiet-vote" "a node that has just started votes before old leases expire"
    IncarnationReused "incarnation-reused" "a restarted process keeps its previous incarnation"
    ChunkEncodedLate "chunk-encoded-late" "a snapshot contains a later state than it claims"
    NeverGivenUp "never-given-up" "a group delivers entries more often than its policy allows"
    GivenUpTwice "given-up-twice" "an entry that became a dead letter stays pending"
    GivenUpLost "given-up-lost" "an entry that a group gives up is not in the dead-letter stream"
    FormerOwnerSettles "former-owner-settles" "the token of an earlier delivery settles an entry"
    DueEarly "due-early" "a group delivers an entry again before its time"
    ClaimIgnoresPolicy "claim-ignores-policy" "claims and reads of the history deliver whatever the policy says"
    LastNotAlone "last-not-alone" "the last delivery of an entry shares its reply with other entries"
    ProtectIgnored "protect-ignored" "retention removes entries that a group protects"
    StringNotSaved "string-not-saved" "a checkpoint lacks the new value of a string"
    SplitForgetsPending "split-forgets-pending" "the new shard of a split lacks the pending entries"
    ArchiveNotSynced "archive-not-synced" "a checkpoint lists a file of the archive that is not synced"
    FileDeletedEarly "file-deleted-early" "a file of the archive is deleted while a durable checkpoint or a pin needs it"
    ScheduledEarly "scheduled-early" "a scheduled entry is appended before it is due"
    ScheduledTwice "scheduled-twice" "a scheduled entry that was appended stays scheduled"
    KeyNotBlocked "key-not-blocked" "an entry that is given back no longer blocks its key"
    RateIgnoresRetries "rate-ignores-retries" "a group's rate counts only first deliveries"
    RepeatTwice "repeat-twice" "a repeat that was appended is due again at once"
    AppendTorn "append-torn" "an atomic append whose condition fails adds all entries but the first"
    LeasePassed "lease-passed" "followers elect at once although their leader reads under its lease"
    StandbyEndsSplit "standby-ends-split" "a standby deletes the departed keys of a split before it has the new shard"
    PromotedWithoutLog "promoted-without-log" "a promotion leaves out the log entries after the last checkpoint"
    FenceIgnored "fence-ignored" "a node that starts accepts writes before it has asked for a fence"
    SuspectBesideOthers "suspect-beside-others" "the last delivery of an entry that has timed out shares its call with other entries"
    StalledCallServed "stalled-call-served" "a call that has let a delivery time out gets as much as any other"
    NoGrace "no-grace" "deliveries time out while their shard is out of service"
    PromiseBroken "promise-broken" "a shorter ACKWAIT applies to deliveries that were made under the longer one"
    UnsentKept "unsent-kept" "a node stops without releasing what it has fetched and not sent"
    RetrySkipsLine "retry-skips-line" "with FAIRBY, a retry doesn't use the turn of its key"
    SnoozedGoesFirst "snoozed-goes-first" "a job that is snoozed again and again never lets a new one go first"
    RetryPassesBound "retry-passes-bound" "retries are delivered whatever MAXPENDING says"
    RemovedStillCounts "removed-still-counts" "a pending entry that has left its stream counts against bounds"
    SickLeaderStays "sick-leader-stays" "a leader keeps its shards although another voter is healthier"
    StallUnseen "stall-unseen" "a link counts as healthy while its heartbeats pass"
    BalancingUndoes "balancing-undoes" "balancing gives leaderships back to a sick node"
    ReaderStranded "reader-stranded" "a blocked reader stays at a node that cannot serve it"
    WriteOvertakesRead "write-overtakes-read" "a write starts while an earlier read of its connection is pending"
    MessageOvertakesWrite "message-overtakes-write" "a message is published while an earlier write of its connection is pending"
    RepeatReadsPresent "repeat-reads-present" "a repeated reply has its entries as they are now, not as they were"
    AppendOvertakesWrite "append-overtakes-write" "an append starts while an earlier write of its connection to another shard is pending"
    CancelledDelivered "cancelled-delivered" "a job that was cancelled before its group reached it is delivered"
    OutcomeMissing "outcome-missing" "a job that becomes a dead letter gets no outcome"
    StaleValueSaved "stale-value-saved" "a worker that has lost its job can still save a value"
    LateDelivered "late-delivered" "a job that waits for its key is delivered although its time to start is over"
    NewestReplaced "newest-replaced" "the newest waiting job of a key is replaced instead of an older one"
}

#[cfg(feature = "planted")]
mod chosen {
    use std::sync::OnceLock;

    use super::Bug;

    static CHOSEN: OnceLock<Bug> = OnceLock::new();

    /// Plants a defect for the rest of the process.
    ///
    /// # Panics
    /// If a defect is planted already.
    pub fn plant(bug: Bug) {
        CHOSEN.set(bug).expect("one defect at a time");
    }

    /// Whether the defect is planted.
    pub fn is_planted(bug: Bug) -> bool {
        CHOSEN.get() == Some(&bug)
    }
}

#[cfg(feature = "planted")]
pub use chosen::{is_planted, plant};

/// Whether the defect is planted: never in this build.
#[cfg(not(feature = "planted"))]
#[inline(always)]
pub const fn is_planted(_: Bug) -> bool {
    false
}

/// Whether this build supports planting defects.
pub const POSSIBLE: bool = cfg!(feature = "planted");
