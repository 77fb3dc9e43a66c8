//! The format of a cluster: which data may appear in the log, on disk and between peers.
//!
//! Nodes are upgraded one at a time, and may be downgraded, so a new feature stays unused until the
//! cluster's format has it. Code asks for a [`Feature`]; only [`Feature::since`] knows the numbers.

use std::fmt;

/// The number of a format. A cluster's format is never lowered, because log entries in the newer
/// format stay in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Format(u32);

/// A capability whose data older versions of Weir can't read, or would apply differently. A cluster uses
/// it only once the cluster's format number is high enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Everything that the first release has: streams, groups, expiry and transactions.
    Streams,
    /// A batch of commands may skip sequence numbers, so consumer group reads that find nothing need no
    /// log entry.
    SkippedNumbers,
    /// Delivery policies of consumer groups, retention limits of streams, and the option IFLAST.
    Policies,
    /// Keys that are strings.
    Strings,
    /// Deliveries that carry a token, paged listings of streams and consumer groups, and the redrive of
    /// a range of dead letters.
    Tokens,
    /// The meta group stores users.
    Users,
    /// Keys are restored from a backup.
    Restore,
    /// The number of nodes can change, and a node need not have every shard.
    Members,
    /// Nodes tell a leader their term to confirm its reads, and followers answer reads.
    ReadsByTerm,
    /// The store keeps consecutive blocks of a stream together.
    Bundles,
    /// A shard can be split in two. This adds the steps of a split to the logs, the shard's slots to
    /// checkpoints, and the field `splits` to requests.
    Splits,
    /// Shards switch to stricter rules for policies, dead letters and retention.
    RulesV10,
    /// A negative time is added to a lock only if some of its time to live is left.
    ShortenedLocks,
    /// Before a new node joins, nodes test on each other's behalf whether an address is reachable.
    Probes,
    /// A node whose disk is full is given no leadership.
    FullDiskYields,
    /// A new node may leave ids before its own unused.
    SkippedIds,
    /// The history of streams moves from the sled database to archive files, and shards switch to the
    /// version of their rules that has a paged index.
    Archive,
    /// For the web console, nodes ask each other for their statistics, and for what happens next to
    /// pending entries.
    Console,
    /// Scheduled entries: an entry waits outside its stream, and is appended when it is due.
    Schedules,
    /// A consumer group can deliver entries in order per key, limit its pending entries, spread its
    /// retries over time, and be paused.
    Controls,
    /// A consumer can get more time to process the pending entries that it still owns (XEXTEND).
    Extensions,
    /// Several entries are appended to a stream, all or none.
    AtomicAppends,
    /// Streams take their retention and their idle time from the prefix of their key.
    Defaults,
    /// Lua scripts are compiled to programs, which are replicated through the log.
    Scripts,
    /// Followers that have lost their leader elect another before its lease ends.
    QuickElections,
    /// The meta group stores the zone of each node.
    Zones,
    /// The addresses of a node can change.
    NewAddresses,
    /// A node has a name, and asks the cluster for its id.
    Enrolment,
    /// Shards switch to the version of their rules under which removing entries from a stream keeps
    /// those that a consumer group still waits for.
    RulesV12,
    /// A leader refuses commands that need lost blocks of a stream, and an operator can write such
    /// blocks off: give them up for good.
    WriteOffs,
    /// A request id is also looked up under the former name of its producer.
    FormerProducers,
    /// Keys that are hashes, sets or sorted sets.
    Collections,
    /// Lua scripts may use the second edition (version) of the script language and of its set of
    /// commands, and may publish messages.
    SecondEdition,
    /// A leader proposes the reads of blocked consumers, which have sessions of their own.
    StandingReads,
    /// Shards switch to the version of their rules under which no limit makes a request stop before it
    /// is complete.
    RulesV13,
    /// Nodes ask each other for the oldest entry that a group has not acknowledged.
    OldestEntries,
    /// A checkpoint records the last Raft terms of its log, and a follower asks its leader for those
    /// terms.
    TermHistories,
    /// The meta group keeps the time of the last good backup, and a record of the last restore.
    BackupRecords,
    /// Backups in a repository are compressed.
    CompressedBackups,
    /// The options FAIRBY, RATE and MAXBACKLOG in the policy of a consumer group.
    Quotas,
    /// Scheduled entries that repeat, with the option EVERY or CRON.
    Repeats,
    /// A consumer that releases a pending entry can state a reason, and gRPC's RELEASE can have a delay.
    Reasons,
    /// Lua scripts may use the quotas of consumer groups, repeating scheduled entries, and reasons for
    /// released entries.
    ThirdEdition,
    /// Nodes that have every shard and no vote, and a preferred zone for leaders.
    Standbys,
    /// Consecutive XADDs without options in a client's pipeline are joined into one command.
    JoinedAppends,
    /// A command can change some options of a consumer group's policy and keep the others. A policy may
    /// also have DEADLETTER without MAXDELIVER.
    PolicyPatches,
    /// Scripts that use what format 14 adds, or that name a command which Weir lacks.
    FourthEdition,
    /// A log entry switches a shard to the rules of format 14, and tells it of outages.
    RulesV14,
    /// A repeating scheduled entry may have the option NOOVERLAP, and the name of a scheduled entry may
    /// be a request id.
    ScheduleGuards,
    /// Nodes keep and exchange the list of clusters from which their cluster descends. The promotion of
    /// a node to a new cluster may fence the former cluster, which then accepts no writes.
    Fences,
    /// Keys that are lists.
    Lists,
    /// The command HINCRBYFLOAT, which adds a decimal number to a field of a hash.
    Decimals,
    /// XADDs that are joined into one command may have a trim or a request id.
    JoinedOptions,
    /// A log entry switches a shard to the rules of format 15.
    RulesV15,
    /// The limits of a shard's strings and collections are settings of the cluster.
    ValueLimits,
    /// Nodes report their memory, and a leader restricts commands while a voter is short of it.
    MemoryLimits,
    /// Nodes tell each other their health, and send beats on the lane of log entries.
    Health,
    /// A producer that numbers its request ids can state in an append the number up to which it has received
    /// all replies.
    NumberedAppends,
    /// The fifth edition of scripts, SDIFF, SINTER, SUNION and ZRANGESTORE.
    FifthEdition,
    /// A stream records the greatest id that trims have removed.
    TrimmedIds,
    /// A log entry switches a shard to the rules of format 16.
    RulesV16,
    /// The sixth edition of scripts, in which the log carries the permissions of a script's user.
    SixthEdition,
    /// A node that forwards queries tells the leader how much memory it has reserved for their replies.
    ReplyBounds,
    /// Nodes ask each other for their subscribers.
    SubscriberCounts,
    /// The figures that a node gives its peers have the subjects of its problems, and the memory of its shards.
    TypedFigures,
    /// A numbered append can name an earlier one that must be stored before it.
    FollowingAppends,
    /// One append to several streams.
    MultiAppends,
    /// The users include the key that signs access tokens.
    AccessTokens,
    /// A run of commands states the memory that its gateway has for the replies. A leader withholds a larger reply, and
    /// tells a gateway when a kept reply is lost.
    WithheldReplies,
    /// A group read can continue the reply of another shard, within what is left of MAXSIZE.
    ContinuedReads,
    /// The figures that a node gives its peers have each group's own dead letters, and the problems of lost entries and of
    /// refused clients.
    TroubleFigures,
    /// A log entry switches a shard to the rules of format 17.
    RulesV17,
    /// Groups keep the outcomes of jobs, cancel jobs, and deliver by priority.
    Jobs,
    /// A log entry switches a shard to the rules of format 18.
    RulesV18,
    /// Retention keeps the unfinished jobs of every group, except of one whose policy has NOPROTECT.
    NoProtect,
    /// An append with a request id can carry a hash of its fields, which a repeat must match.
    ComparedRequests,
    /// One command frees the keys that the cancelled jobs of a group still keep.
    FreedKeys,
    /// Commands erase entries with all that groups keep of them, and blocks can have blank entries.
    Erasure,
    /// A query tells what other limits would remove from a stream.
    Forecasts,
}

impl Feature {
    /// `other` if it needs a newer format than this feature, and otherwise this feature.
    #[must_use]
    pub fn later(self, other: Self) -> Self {
        if other.since() > self.since() { other } else { self }
    }

    /// The first format that has the feature. No release had a format between these numbers.
    #[deny(clippy::wildcard_enum_match_arm)]
    #[expect(clippy::too_many_lines, reason = "a single match")]
    pub const fn since(self) -> Format {
        match self {
            Self::Streams => const { Format::supported(1) },
            Self::SkippedNumbers
            | Self::Policies
            | Self::Strings
            | Self::Tokens
            | Self::Users
            | Self::Restore
            | Self::Members
            | Self::ReadsByTerm
            | Self::Bundles
            | Self::Splits => const { Format::supported(7) },
            Self::SkippedIds
            | Self::Probes
            | Self::FullDiskYields
            | Self::RulesV10
            | Self::ShortenedLocks
            | Self::Archive
            | Self::Console
            | Self::Schedules
            | Self::Controls
            | Self::Extensions
            | Self::AtomicAppends
            | Self::Defaults
            | Self::Scripts => const { Format::supported(11) },
            Self::QuickElections
            | Self::Zones
            | Self::NewAddresses
            | Self::Enrolment
            | Self::RulesV12
            | Self::WriteOffs
            | Self::FormerProducers
            | Self::Collections
            | Self::SecondEdition
            | Self::StandingReads => const { Format::supported(12) },
            Self::RulesV13
            | Self::OldestEntries
            | Self::TermHistories
            | Self::BackupRecords
            | Self::CompressedBackups
            | Self::Quotas
            | Self::Repeats
            | Self::Reasons
            | Self::ThirdEdition
            | Self::Standbys
            | Self::JoinedAppends => const { Format::supported(13) },
            Self::PolicyPatches
            | Self::FourthEdition
            | Self::RulesV14
            | Self::ScheduleGuards
            | Self::Fences
            | Self::Lists
            | Self::Decimals
            | Self::JoinedOptions => const { Format::supported(14) },
            Self::RulesV15
            | Self::ValueLimits
            | Self::MemoryLimits
            | Self::Health
            | Self::NumberedAppends
            | Self::FifthEdition
            | Self::TrimmedIds => const { Format::supported(15) },
            Self::RulesV16
            | Self::SixthEdition
            | Self::ReplyBounds
            | Self::SubscriberCounts
            | Self::MultiAppends
            | Self::AccessTokens
            | Self::FollowingAppends
            | Self::TypedFigures => const { Format::supported(16) },
            Self::WithheldReplies
            | Self::ContinuedReads
            | Self::TroubleFigures
            | Self::RulesV17
            | Self::Jobs => const { Format::supported(17) },
            Self::RulesV18
            | Self::NoProtect
            | Self::ComparedRequests
            | Self::FreedKeys
            | Self::Erasure
            | Self::Forecasts => const { Format::supported(18) },
        }
    }
}

impl Format {
    /// The format of Weir's first release, which does not announce a format number.
    pub const FIRST: Self = Self(1);

    /// The newest format that this program supports.
    pub const NEWEST: Self = Self(18);

    /// A format up to [`Format::NEWEST`]. In a `const` block, a higher number fails the build: no
    /// cluster would ever reach its features.
    const fn supported(number: u32) -> Self {
        assert!(
            number <= Self::NEWEST.0,
            "raise `Format::NEWEST` to the format of the new feature"
        );
        Self(number)
    }

    /// Converts a format number, received from a peer or read from the meta group's settings. 0 becomes
    /// [`Format::FIRST`].
    pub fn of(number: impl Into<u64>) -> Self {
        Self(u32::try_from(number.into()).unwrap_or(u32::MAX)).max(Self::FIRST)
    }

    /// The format as a plain number, as it appears in messages between peers, in settings and in
    /// backups.
    pub fn number(self) -> u32 {
        self.0
    }

    /// Whether a cluster with this format may use the feature.
    pub fn has(self, feature: Feature) -> bool {
        self >= feature.since()
    }
}

impl Default for Format {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_format_has_its_own_features_and_all_earlier_ones() {
        let released = Format::of(7u32);
        assert!(released.has(Feature::Streams));
        assert!(released.has(Feature::Splits));
        assert!(!released.has(Feature::RulesV10));
        assert!(Format::NEWEST.has(Feature::RulesV10));
    }

    #[test]
    fn a_number_out_of_range_is_never_taken_for_a_format_in_between() {
        assert_eq!(Format::of(0u32), Format::FIRST);
        assert!(Format::of((1u64 << 32) + 2) > Format::NEWEST);
    }
}
