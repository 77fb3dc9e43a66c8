//! The format of a cluster: which data may appear in the log, on disk and between peers.
//!
//! Nodes are upgraded one at a time, and may be downgraded, so a new feature stays unused until the
//! cluster's format has it. Code asks for a [`Feature`]; only [`Feature::since`] knows the numbers.

use std::fmt;

/// The number of a format. A cluster's format is never lowered, because log entries in the newer
/// format stay in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Format(u32);

/// Something that programs before a certain format can't read, or would apply differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Everything that the first release has: streams, groups, expiry and transactions.
    Streams,
    /// A batch may skip sequence numbers, so group reads that find nothing need no log entry.
    SkippedNumbers,
    /// Policies of groups, retention of streams, and IFLAST.
    Policies,
    /// Keys that are strings.
    Strings,
    /// Deliveries with tokens, pages of streams and groups, and the redrive of a range.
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
    /// Shards are split: the steps in the logs, the slots in checkpoints, `splits` in requests.
    Splits,
    /// Shards switch to stricter rules for policies, dead letters and retention.
    RulesV10,
    /// A negative time is added to a lock only if some of its time to live is left.
    ShortenedLocks,
    /// Nodes try addresses for each other before a new node joins.
    Probes,
    /// A node whose disk is full is given no leadership.
    FullDiskYields,
    /// A new node may leave ids before its own unused.
    SkippedIds,
    /// History leaves sled for the archive, and shards switch to the rules with a paged index.
    Archive,
    /// Nodes ask each other for their figures, and for what happens next to pending entries.
    Console,
    /// Entries wait beside their stream until they are due.
    Schedules,
    /// Groups deliver in the order of a key, limit their pending entries, spread retries and pause.
    Controls,
    /// A consumer extends its time for the entries that it still owns.
    Extensions,
    /// Several entries are appended to a stream, all or none.
    AtomicAppends,
    /// Streams take their retention and their idle time from the prefix of their key.
    Defaults,
    /// Scripts are programs in the log.
    Scripts,
    /// Followers that have lost their leader elect another before its lease ends.
    QuickElections,
    /// The meta group stores the zone of each node.
    Zones,
    /// The addresses of a node can change.
    NewAddresses,
    /// A node has a name, and asks the cluster for its id.
    Enrolment,
    /// Shards switch to the rules under which a removal keeps what a group waits for.
    RulesV12,
    /// A leader refuses commands that need lost blocks, and an operator writes such blocks off.
    WriteOffs,
    /// A request id is also looked up under the former name of its producer.
    FormerProducers,
    /// Keys that are hashes, sets or sorted sets.
    Collections,
    /// Scripts have the second edition of their language and their dialect, and may publish.
    SecondEdition,
    /// A leader proposes the reads of blocked consumers, which have sessions of their own.
    StandingReads,
    /// Shards switch to the rules under which no limit cuts a request short.
    RulesV13,
    /// Nodes ask each other for the oldest entry that a group has not acknowledged.
    OldestEntries,
    /// Checkpoints have the last terms of their logs, and followers ask their leaders for them.
    Lineages,
    /// The meta group keeps the time of the last good backup, and a record of the last restore.
    BackupRecords,
    /// Backups in a repository are compressed.
    CompressedBackups,
    /// FAIRBY, RATE and MAXBACKLOG of a policy.
    Quotas,
    /// Scheduled entries with EVERY or CRON.
    Repeats,
    /// A reason for an entry that is given back, and a delay for gRPC's RELEASE.
    Reasons,
    /// Scripts that use quotas, repeats and reasons.
    ThirdEdition,
    /// Nodes that have every shard and no vote, and a preferred zone for leaders.
    Standbys,
    /// Consecutive plain appends of a pipeline are one command.
    JoinedAppends,
    /// A command changes any options of a policy and keeps the others; DEADLETTER without MAXDELIVER.
    PolicyPatches,
    /// Scripts that use what format 14 adds, or that name a command which Weir lacks.
    FourthEdition,
    /// A log entry switches a shard to the rules of format 14, and tells it of outages.
    RulesV14,
    /// A repeat with NOOVERLAP, and a scheduled entry whose name is a request id.
    ScheduleGuards,
    /// Nodes keep and exchange their cluster's lineage, and a promotion may fence the former cluster.
    Fences,
    /// Keys that are lists.
    Lists,
    /// HINCRBYFLOAT.
    Decimals,
}

impl Feature {
    /// The first format that has the feature. No release had a format between these numbers.
    #[deny(clippy::wildcard_enum_match_arm)]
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
            | Self::Lineages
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
            | Self::Decimals => const { Format::supported(14) },
        }
    }
}

impl Format {
    /// The format of the first release, which announces none.
    pub const FIRST: Self = Self(1);

    /// The newest format that this program supports.
    pub const NEWEST: Self = Self(14);

    /// A format up to [`Format::NEWEST`]. In a `const` block, a higher number fails the build: no
    /// cluster would ever reach its features.
    const fn supported(number: u32) -> Self {
        assert!(
            number <= Self::NEWEST.0,
            "raise `Format::NEWEST` to the format of the new feature"
        );
        Self(number)
    }

    /// The format with a number from a peer or from the meta group's settings. 0 is
    /// [`Format::FIRST`].
    pub fn of(number: impl Into<u64>) -> Self {
        Self(u32::try_from(number.into()).unwrap_or(u32::MAX)).max(Self::FIRST)
    }

    /// The number that peers, settings and backups carry.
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
