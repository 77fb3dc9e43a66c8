//! Scheduled entries: each is stored outside its stream, and is appended to the stream when it is due.

use std::ops::Range;

use base::{EntryId, Feature};
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::error::Refusal;
use super::id::StreamNumber;
use super::jobs::JobRequest;
use super::limits::SCHEDULED_AHEAD_MS_MAX;
use super::texts::Texts;

/// XSCHEDULE. The reply is the entry's name, as a text. A missing stream is created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    pub key: Bytes,
    pub when: When,
    pub naming: Naming,
    /// NOOVERLAP: a repeating entry skips its due times while a group has yet to finish the entry that
    /// was appended last time.
    pub no_overlap: bool,
    /// Non-empty and of even length: name, value, name, value.
    pub fields: Texts,
}

/// When an entry is due. A delay counts from the shard's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum When {
    /// IN: after this many milliseconds.
    InMs(u64),
    /// AT: at this Unix time in milliseconds.
    AtMs(u64),
    /// EVERY: after this many milliseconds, again and again. The entry needs a name.
    EveryMs(u64),
    /// CRON. The entry needs a name.
    Cron(Box<CronTime>),
}

/// The rule by which an entry is scheduled again when it is appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repeat {
    /// The interval in milliseconds; at least 1.
    EveryMs(u64),
    Cron(Cron),
}

/// A cron expression and the name of its time zone. The state machine only compares them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cron {
    pub expression: String,
    pub zone: String,
}

/// When a cron expression matches next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CronTime {
    pub cron: Cron,
    /// The first matching time after the stamp of the log entry. `None` until the leader has filled it
    /// in, and also if the leader found no matching time.
    pub next_ms: Option<u64>,
}

impl From<Cron> for CronTime {
    fn from(cron: Cron) -> Self {
        Self { cron, next_ms: None }
    }
}

impl From<Repeat> for When {
    fn from(repeat: Repeat) -> Self {
        match repeat {
            Repeat::EveryMs(ms) => Self::EveryMs(ms),
            Repeat::Cron(cron) => Self::Cron(Box::new(cron.into())),
        }
    }
}

impl Cron {
    pub fn bytes(&self) -> usize {
        self.expression.len() + self.zone.len()
    }
}

impl Repeat {
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::EveryMs(_) => 0,
            Self::Cron(cron) => cron.bytes(),
        }
    }
}

/// The AT values that look like Unix times in seconds, for dates from 2001 on. Read as milliseconds they lie
/// before 1974, so the entry would be appended at once.
const UNIX_SECONDS: Range<u64> = 1_000_000_000..100_000_000_000;

/// Error: the due time of XSCHEDULE AT looks like seconds, not milliseconds. The client must correct
/// its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the due time looks like seconds; it must be a Unix time in milliseconds")]
pub struct DueTimeInSeconds;

impl When {
    /// When an entry that is scheduled at `now_ms` is first due.
    pub(crate) fn due_ms(&self, now_ms: u64) -> Result<u64, Refusal> {
        let due_ms = match self {
            Self::InMs(ms) | Self::EveryMs(ms) => now_ms.saturating_add(*ms),
            Self::AtMs(ms) => *ms,
            Self::Cron(time) => time.next_ms.ok_or(Refusal::CronWithoutTime)?,
        };
        if due_ms.saturating_sub(now_ms) <= SCHEDULED_AHEAD_MS_MAX {
            Ok(due_ms)
        } else {
            Err(Refusal::ScheduledTooFarAhead)
        }
    }

    /// Rejects an AT time that looks like Unix seconds. Every client protocol makes this check; the
    /// shard checks how far ahead the entry is due.
    pub fn check(&self) -> Result<(), DueTimeInSeconds> {
        match self {
            Self::AtMs(ms) if UNIX_SECONDS.contains(ms) => Err(DueTimeInSeconds),
            Self::InMs(_) | Self::AtMs(_) | Self::EveryMs(_) | Self::Cron(_) => Ok(()),
        }
    }

    /// The rule by which the entry repeats; `None` if the entry is appended only once.
    pub fn repeat(&self) -> Option<Repeat> {
        match self {
            Self::InMs(_) | Self::AtMs(_) => None,
            Self::EveryMs(ms) => Some(Repeat::EveryMs(*ms)),
            Self::Cron(time) => Some(Repeat::Cron(time.cron.clone())),
        }
    }
}

/// The name by which a scheduled entry is cancelled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Naming {
    /// The shard generates a name.
    Made,
    /// NAME: an entry that is scheduled under this name stays. The new one is dropped if it is the same, and
    /// refused otherwise.
    Given(Bytes),
    /// NAME with REPLACE: the new entry takes the place of one with this name.
    Replacing(Bytes),
    /// MAXWAIT: as [`Naming::Replacing`], but the entry is due at most `wait_ms_max` after the first of the entries that
    /// have replaced each other in this way was scheduled.
    Debouncing { name: Bytes, wait_ms_max: u64 },
    /// As [`Naming::Given`], and the name is a request id: the stream remembers the name once the entry
    /// is appended, and drops new entries with this name for as long as it remembers the name.
    Request(Bytes),
    /// As `Request`, but it is also refused if an append has used the request id.
    SharedRequest(Box<JobRequest>),
}

/// An entry that is not due yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scheduled {
    /// Orders the scheduled entries of a stream: `ms` is the due time, `seq` orders equal times.
    pub position: EntryId,
    pub name: Bytes,
    pub fields: Texts,
    pub repeat: Option<Repeat>,
    /// How many due times a repeating entry has skipped; `None` without NOOVERLAP.
    pub skipped_count: Option<u64>,
}

/// A part of the scheduled entries of a stream, in the order in which they are due.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScheduledPage {
    pub entries: Vec<Scheduled>,
    /// The position after which the list goes on; `None` at its end.
    pub next: Option<EntryId>,
    /// The number of all scheduled entries of the stream.
    pub total: u64,
}

impl Schedule {
    /// The size of the command's key, and of the scheduled entry's name and fields.
    pub fn bytes(&self) -> usize {
        let of_request = if let Naming::SharedRequest(it) = &self.naming {
            it.producer.len() + it.id.len()
        } else {
            0
        };
        self.key.len()
            + self.naming.name().map_or(0, Bytes::len)
            + of_request
            + self.fields.encoded_bytes()
    }
}

impl Naming {
    /// The name that the client has chosen.
    pub fn name(&self) -> Option<&Bytes> {
        match self {
            Self::Made => None,
            Self::Given(name)
            | Self::Replacing(name)
            | Self::Debouncing { name, .. }
            | Self::Request(name) => Some(name),
            Self::SharedRequest(request) => Some(&request.scheduled_name),
        }
    }

    /// The name, if it stands for a request id.
    pub fn request_name(&self) -> Option<&Bytes> {
        self.name().filter(|_| matches!(self, Self::Request(_) | Self::SharedRequest(_)))
    }

    /// The name, if an entry that waits under it stays.
    pub(crate) fn kept_name(&self) -> Option<&Bytes> {
        if let Self::Given(name) = self { Some(name) } else { self.request_name() }
    }

    pub(crate) fn feature(&self) -> Feature {
        if let Self::SharedRequest(_) = self { Feature::RulesV19 } else { Feature::Released }
    }
}

impl ScheduledPage {
    /// The total bytes of the scheduled entries' names, fields and rules of repetition.
    pub(crate) fn text_bytes(&self) -> usize {
        let rule_bytes = |it: &Scheduled| it.repeat.as_ref().map_or(0, Repeat::bytes);
        self.entries
            .iter()
            .map(|it| it.name.len() + it.fields.encoded_bytes() + rule_bytes(it))
            .sum()
    }
}

/// The name under which the state fetches a part of a stream's scheduled entries. Such a part never
/// changes, and its number is never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TimetableKey {
    pub stream: StreamNumber,
    pub number: u64,
    pub checksum: u64,
}

impl TimetableKey {
    /// Whether `value` is the part that this key names, judged by its checksum.
    pub fn names(&self, value: &[u8]) -> bool {
        xxh3_64(value) == self.checksum
    }
}

/// The scheduled entries that were dropped before they were due, because their keys expired.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpiredScheduled {
    pub count: u64,
    /// The key whose expiry dropped scheduled entries most recently.
    pub last_key: Bytes,
}
