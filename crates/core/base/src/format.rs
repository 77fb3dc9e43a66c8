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
    /// Whatever the previous release can do, and so every cluster that this program serves.
    Released,

    // No request waits for these any more. They tell how to read stored data, and how to replay old logs.
    /// Everything that the first release has: streams, groups, expiry and transactions.
    Streams,
    /// Delivery policies of consumer groups.
    Policies,
    /// Keys are restored from a backup.
    Restore,
    /// The number of nodes can change, and a node need not have every shard.
    Members,
    RulesV10,
    RulesV11,
    /// Scheduled entries: an entry waits outside its stream, and is appended when it is due.
    Schedules,
    /// A consumer group can deliver entries in order per key, limit its pending entries, spread its
    /// retries over time, and be paused.
    Controls,
    /// The first edition of scripts.
    Scripts,
    RulesV12,
    SecondEdition,
    RulesV13,
    /// Backups in a repository are compressed.
    CompressedBackups,
    /// The options FAIRBY, RATE and MAXBACKLOG in the policy of a consumer group.
    Quotas,
    /// Scheduled entries that repeat, with the option EVERY or CRON.
    Repeats,
    ThirdEdition,
    /// A command can change any options of a consumer group's policy and keep the others. A policy may
    /// also have DEADLETTER without MAXDELIVER.
    PolicyPatches,
    FourthEdition,
    RulesV14,
    /// A repeating scheduled entry may have the option NOOVERLAP, and the name of a scheduled entry may
    /// be a request id.
    ScheduleGuards,
    /// The promotion of a node to a new cluster may fence the former cluster, which then accepts no writes.
    Fences,
    RulesV15,
    FifthEdition,
    RulesV16,
    SixthEdition,
    RulesV17,
    /// Groups keep the outcomes of jobs, cancel jobs, and deliver by priority.
    Jobs,
    RulesV18,
    /// The option NOPROTECT in the policy of a consumer group.
    NoProtect,
    /// Blocks can have blank entries.
    Erasure,
    /// A job can have a saved value.
    SavedValues,
    /// A policy can have STARTWITHIN or NEWESTWINS.
    SelfEndingJobs,
    /// A scheduled entry that is replaced again and again can have a longest wait.
    LongestWaits,

    // These wait until the upgrade from the previous release is finished.
    /// A log entry switches a shard to the rules of format 19.
    RulesV19,
}

impl Feature {
    /// `other` if it needs a newer format than this feature, and otherwise this feature.
    #[must_use]
    pub fn later(self, other: Self) -> Self {
        if other.since() > self.since() { other } else { self }
    }

    /// The first format that has the feature. No release had a format between these numbers.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub const fn since(self) -> Format {
        match self {
            Self::Released => Format::OLDEST,
            Self::Streams => const { Format::supported(1) },
            Self::Policies | Self::Restore | Self::Members => const { Format::supported(7) },
            Self::RulesV10 | Self::RulesV11 | Self::Schedules | Self::Controls | Self::Scripts => {
                const { Format::supported(11) }
            }
            Self::RulesV12 | Self::SecondEdition => const { Format::supported(12) },
            Self::RulesV13
            | Self::CompressedBackups
            | Self::Quotas
            | Self::Repeats
            | Self::ThirdEdition => const { Format::supported(13) },
            Self::PolicyPatches
            | Self::FourthEdition
            | Self::RulesV14
            | Self::ScheduleGuards
            | Self::Fences => const { Format::supported(14) },
            Self::RulesV15 | Self::FifthEdition => const { Format::supported(15) },
            Self::RulesV16 | Self::SixthEdition => const { Format::supported(16) },
            Self::RulesV17 | Self::Jobs => const { Format::supported(17) },
            Self::RulesV18
            | Self::NoProtect
            | Self::Erasure
            | Self::SavedValues
            | Self::SelfEndingJobs
            | Self::LongestWaits => const { Format::supported(18) },
            Self::RulesV19 => const { Format::supported(19) },
        }
    }
}

impl Format {
    /// The format of Weir's first release, which does not announce a format number.
    pub const FIRST: Self = Self(1);

    /// The format of the previous release. A node acts under no older one: it only reads older data, and replays
    /// older logs.
    pub const OLDEST: Self = Self(18);

    /// The release whose format is [`Format::OLDEST`]. No earlier program forms a cluster with this one.
    pub const OLDEST_RELEASE: &str = "0.9.0";

    /// The newest format that this program supports.
    pub const NEWEST: Self = Self(19);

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
        Self::OLDEST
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
        assert!(released.has(Feature::Members));
        assert!(!released.has(Feature::RulesV10));
        assert!(Format::NEWEST.has(Feature::RulesV10));
    }

    #[test]
    fn a_number_out_of_range_is_never_taken_for_a_format_in_between() {
        assert_eq!(Format::of(0u32), Format::FIRST);
        assert!(Format::of((1u64 << 32) + 2) > Format::NEWEST);
    }
}
