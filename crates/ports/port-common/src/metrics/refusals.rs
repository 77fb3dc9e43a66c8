//! Counts what clients are refused. Each port counts every error that it sends, by its reason. Refusals that lie with
//! the cluster, and not with the request, are also counted by a cause that is the same for all ports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, const_mutex};
use shard_api::{Outcome, ProposeError};
use streams::collection::CollectionRefusal;
use streams::error::{Refusal, StringRefusal};
use streams::reply::Reply;
use streams::scripting::ScriptRefusal;

use super::subjects::{Name, Port};

/// The most reasons of one port, and the longest one. Scripts choose their own codes of errors.
const REASONS_MAX: usize = 256;
const REASON_BYTES_MAX: usize = 40;

/// Stands for the reasons beyond those limits.
const OTHER: &str = "OTHER";

/// The most groups with a full backlog that a node remembers.
pub(super) const FULL_GROUPS_MAX: usize = 100;

/// The codes of RESP which say that the node lacks room. A full backlog is left out, since it is reported with its group.
const SHORTAGES_OF_RESP: [&str; 3] = ["BUSY", "OOM", "DISKFULL"];

pub(super) static WRITES_REFUSED: AtomicU64 = AtomicU64::new(0);
pub(super) static WRITES_UNKNOWN: AtomicU64 = AtomicU64::new(0);
pub(super) static CONNECTIONS_REFUSED: AtomicU64 = AtomicU64::new(0);
pub(super) static EVENTS_DROPPED: AtomicU64 = AtomicU64::new(0);

/// Indexed by [`Cause`].
static REFUSALS: [AtomicU64; Cause::ALL.len()] = [const { AtomicU64::new(0) }; _];
/// Indexed by [`Port`].
static ERRORS: [Mutex<BTreeMap<String, Errors>>; Port::ALL.len()] =
    [const { const_mutex(BTreeMap::new()) }; _];
/// The groups that have refused an append since [`take_full_groups`].
static FULL_GROUPS: Mutex<BTreeSet<Name>> = const_mutex(BTreeSet::new());

/// Why the cluster has refused a write or a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    NoLeader,
    Overloaded,
    DiskFull,
    Memory,
    Format,
    Stopping,
    Fenced,
    BacklogFull,
    ShardFull,
    Damaged,
    ClockAhead,
    Connections,
}

impl Cause {
    /// In the order of the variants.
    pub(super) const ALL: [(Self, &str); 12] = [
        (Self::NoLeader, "no_leader"),
        (Self::Overloaded, "overloaded"),
        (Self::DiskFull, "disk_full"),
        (Self::Memory, "memory"),
        (Self::Format, "format"),
        (Self::Stopping, "stopping"),
        (Self::Fenced, "fenced"),
        (Self::BacklogFull, "backlog_full"),
        (Self::ShardFull, "shard_full"),
        (Self::Damaged, "damaged"),
        (Self::ClockAhead, "clock_ahead"),
        (Self::Connections, "connections"),
    ];

    pub(super) fn count(self) -> u64 {
        REFUSALS[self as usize].load(Ordering::Relaxed)
    }

    /// `None` if the write may have happened.
    fn of_error(error: &ProposeError) -> Option<Self> {
        Some(match error {
            ProposeError::Unknown => return None,
            ProposeError::NotLeader { .. } | ProposeError::Expired => Self::NoLeader,
            ProposeError::Overloaded(_) => Self::Overloaded,
            ProposeError::DiskFull(_) => Self::DiskFull,
            ProposeError::NeedsFormat { .. } => Self::Format,
            ProposeError::Fenced(_) => Self::Fenced,
            ProposeError::Stopped => Self::Stopping,
        })
    }

    /// `None` if the request is at fault, such as one for a missing group.
    fn of_refusal(refusal: &Refusal) -> Option<Self> {
        Some(match refusal {
            Refusal::OutOfMemory(_) | Refusal::TooManyIds(_) => Self::Memory,
            Refusal::BacklogFull { .. } => Self::BacklogFull,
            Refusal::StringsFull { .. }
            | Refusal::CollectionsFull { .. }
            | Refusal::String(StringRefusal::Full)
            | Refusal::Collection(CollectionRefusal::Full) => Self::ShardFull,
            Refusal::TooManyKept
            | Refusal::ReplyNeedsMemory(_)
            | Refusal::OutOfTurn
            | Refusal::LettersUnindexed => Self::Overloaded,
            Refusal::Misplaced | Refusal::ShardSplit => Self::NoLeader,
            Refusal::Script(ScriptRefusal::DiskFull) => Self::DiskFull,
            Refusal::ArchiveDamaged => Self::Damaged,
            Refusal::ClockAhead => Self::ClockAhead,
            _ => return None,
        })
    }
}

/// The errors with one reason.
#[derive(Clone, Copy, Debug)]
struct Errors {
    count: u64,
    is_shortage: bool,
}

/// Counts the writes of a command that were refused, or whose outcome is unknown.
pub(super) fn observe_outcome(requests_count: u64, outcome: &Outcome) {
    match outcome {
        Ok(Reply::Refused(refusal)) => observe_refusal(requests_count, refusal),
        // The steps of a transaction, or the appends of a batch.
        Ok(Reply::Transaction(replies)) => {
            for reply in replies {
                if let Reply::Refused(refusal) = reply {
                    observe_refusal(1, refusal);
                }
            }
        }
        Ok(_) => {}
        Err(error) => match Cause::of_error(error) {
            Some(cause) => count_writes(requests_count, cause),
            None => drop(WRITES_UNKNOWN.fetch_add(requests_count, Ordering::Relaxed)),
        },
    }
}

fn observe_refusal(requests_count: u64, refusal: &Refusal) {
    match refusal {
        Refusal::Interrupted(limit) => return observe_refusal(requests_count, limit),
        Refusal::BacklogFull { key, group } => note_full_group(key, group),
        _ => {}
    }
    if let Some(cause) = Cause::of_refusal(refusal) {
        count_writes(requests_count, cause);
    }
}

fn count_writes(count: u64, cause: Cause) {
    REFUSALS[cause as usize].fetch_add(count, Ordering::Relaxed);
    WRITES_REFUSED.fetch_add(count, Ordering::Relaxed);
}

fn note_full_group(key: &Bytes, group: &Bytes) {
    let mut groups = FULL_GROUPS.lock();
    if groups.len() < FULL_GROUPS_MAX && !groups.contains(&(key.clone(), group.clone())) {
        // Copies, since slices would keep the whole reply in memory.
        groups.insert((Bytes::copy_from_slice(key), Bytes::copy_from_slice(group)));
    }
}

pub(super) fn take_full_groups() -> BTreeSet<Name> {
    std::mem::take(&mut FULL_GROUPS.lock())
}

/// A client's connection was refused at `connections_max`, or at the limit of open files.
pub fn observe_connection_refused(port: Port) {
    if matches!(port, Port::Resp) {
        CONNECTIONS_REFUSED.fetch_add(1, Ordering::Relaxed);
    }
    REFUSALS[Cause::Connections as usize].fetch_add(1, Ordering::Relaxed);
}

/// Debezium's sink has got an error that it takes for a success. Returns how often that has happened.
pub fn observe_dropped_event() -> u64 {
    EVENTS_DROPPED.fetch_add(1, Ordering::Relaxed) + 1
}

/// Counts an error reply of RESP by its code, which is its first word.
pub fn observe_error_reply(text: &str) {
    let code = text.split(' ').next().unwrap_or_default();
    count_error(Port::Resp, code, SHORTAGES_OF_RESP.contains(&code));
}

pub(super) fn count_error(port: Port, reason: &str, is_shortage: bool) {
    let mut all = ERRORS[port as usize].lock();
    if let Some(errors) = all.get_mut(reason) {
        errors.count += 1;
        return;
    }
    let is_code = (1..=REASON_BYTES_MAX).contains(&reason.len())
        && reason.bytes().all(|it| it.is_ascii_uppercase() || it == b'_');
    let reason = if is_shortage || is_code && all.len() < REASONS_MAX { reason } else { OTHER };
    all.entry(reason.to_owned()).or_insert(Errors { count: 0, is_shortage }).count += 1;
}

/// The count of each reason that has occurred at a port.
pub(super) fn errors_of(port: Port) -> Vec<(String, u64)> {
    ERRORS[port as usize].lock().iter().map(|(reason, it)| (reason.clone(), it.count)).collect()
}

/// The counts of the errors that only an operator can end, by reason. Other problems explain why a node is unavailable.
pub(super) fn shortages() -> BTreeMap<String, u64> {
    // Over RESP, this one has no code of its own.
    let mut counts = BTreeMap::from([("FORMAT_TOO_OLD".to_owned(), Cause::Format.count())]);
    for of_port in &ERRORS {
        for (reason, errors) in of_port.lock().iter().filter(|(_, it)| it.is_shortage) {
            *counts.entry(reason.clone()).or_default() += errors.count;
        }
    }
    counts
}
