//! The names of the demonstration's streams, and the counts that its tasks share.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::Instant;

/// The streams. The first has an entry for each commit, the second one for each changed file.
pub(super) const COMMITS: &str = "demo:commits";
pub(super) const FILES: &str = "demo:files";
/// The consumer group of the workers.
pub(super) const GROUP: &str = "counters";
pub(super) const WORKERS: [&str; 2] = ["ann", "bob"];

/// The counts so far, shared by producer and workers.
#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) appended: u64,
    pub(super) acknowledged: u64,
    pub(super) delivered: u64,
    pub(super) redelivered: u64,
    /// How often each entry was counted, by its number.
    pub(super) counted: BTreeMap<u64, u32>,
    pub(super) commits: u64,
    /// The changed lines counted for each directory.
    pub(super) lines: BTreeMap<String, u64>,
    pub(super) last_reply: Option<Instant>,
    /// The longest time without an acknowledged append.
    pub(super) longest_pause: Duration,
    pub(super) done: bool,
}

pub(super) type Shared = Rc<RefCell<Counts>>;
