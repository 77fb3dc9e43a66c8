//! What a change of limits would remove from a stream, so that a person can be asked before it is made.

use bytes::Bytes;

use super::defaults::PrefixDefaults;
use super::policy::Retention;

/// The change that a forecast assumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Assumption {
    Unchanged,
    /// The stream's own retention is this. Without any limit, that of its prefix applies.
    Retention(Retention),
    Defaults(PrefixDefaults),
    /// This prefix has no defaults.
    NoDefaults(Bytes),
    /// A group's policy has this KEEPOUTCOMES and this STARTWITHIN, and keeps its unfinished jobs from retention or not.
    Policy {
        group: Bytes,
        keep_outcomes_ms: Option<u64>,
        start_within_ms: Option<u64>,
        protects: bool,
    },
}

/// The limits of a stream under an [`Assumption`], and what they would remove now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Forecast {
    pub own_retention: Retention,
    /// The defaults of the stream's longest prefix. They have no retention if the stream is exempt from it.
    pub defaults: Option<PrefixDefaults>,
    /// The entries that retention removes.
    pub entries_count: u64,
    /// Whether retention may remove more entries than one query counts.
    pub has_more_entries: bool,
    /// The outcomes that the group of [`Assumption::Policy`] no longer keeps.
    pub outcomes_count: u64,
    /// The waiting jobs of that group that are late.
    pub late_count: u64,
    pub idleness: Idleness,
}

/// What IDLE-MS does to a stream that gets no further entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Idleness {
    #[default]
    Unlimited,
    /// It is deleted in so many milliseconds.
    DeletedIn(u64),
    /// It stays for as long as it has unfinished jobs, scheduled entries or dead letters.
    Needed,
}

impl Assumption {
    /// The prefix or the group that it names.
    pub(crate) fn name(&self) -> &Bytes {
        static NONE: Bytes = Bytes::new();
        match self {
            Self::Unchanged | Self::Retention(_) => &NONE,
            Self::Defaults(PrefixDefaults { prefix: name, .. })
            | Self::NoDefaults(name)
            | Self::Policy { group: name, .. } => name,
        }
    }
}

impl Forecast {
    /// The retention in effect: the stream's own, or else that of its prefix.
    pub fn retention(&self) -> Retention {
        match &self.defaults {
            Some(defaults) if !self.own_retention.is_set() => defaults.retention,
            Some(_) | None => self.own_retention,
        }
    }
}
