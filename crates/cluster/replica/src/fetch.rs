//! Fetches values from the store for a data shard's state machine, on other threads and without the
//! replica's lock.
//!
//! ```text
//! attempt ── lacks something ──> forecast ──> fetch ──> attempt again, with what is held
//! ```
//! The forecast names all that a query will need, as far as that can be told. So a range of any
//! length takes one fetch for its pages and one for its blocks. A read of many entries starts with its forecast.

use std::time::Duration;

use futures::StreamExt;
use streams::Need;
use streams::query::Query;

use crate::cache::Reservation;
use crate::machine::Broken;
use crate::machine::data::{Data, FORECAST_BYTES, Held, Missing, Source};
use crate::state::Replica;

/// After this many fetches, an operation reads what it still lacks on the shard's thread. Otherwise
/// it might never end on a stream that is trimmed faster than it is fetched.
const FETCHES_MAX: usize = 12;

/// How many times, and how long each time, a reader waits for a peer's copy of a part that the archive has
/// lost. A repair takes less than a second, and other reads of the same client wait meanwhile.
const REPAIRING_WAITS_MAX: u32 = 6;
const REPAIRING_WAIT: Duration = Duration::from_millis(500);

/// The most threads that fetch for one reader, so that other readers get some, too.
const JOBS_MAX: usize = 8;

/// A thread fetches consecutive values until they have this size.
const JOB_BYTES: u64 = 512 << 10;

/// Blocks or pages count as consecutive if their numbers differ by this much at most. They are
/// mostly read from the disk together then.
const GAP_MAX: u64 = 16;

/// The values fetched for earlier operations are dropped once their total size exceeds this.
const KEPT_BYTES_MAX: u64 = 2 * FORECAST_BYTES;

/// Why an operation has no result.
#[derive(Debug)]
pub enum Unanswered {
    /// The replica was closed, and the store may have moved on without it.
    Closed,
    Broken(Broken),
}

/// Fetches values from the store for the operations of one reader, and holds them until it is dropped.
pub struct Fetcher<'a> {
    replica: &'a Replica<Data>,
    source: Source,
    held: Held,
    reservation: Reservation,
    /// How many more times this fetcher may wait for a peer's copy of a lost part.
    waits_left: u32,
    /// The limit for the next operations: see [`Data::reading_at_most`].
    pub read_bytes_max: Option<u64>,
}

impl<'a> Fetcher<'a> {
    pub fn new(replica: &'a Replica<Data>) -> Self {
        replica.with(|data| Self {
            replica,
            source: data.source(),
            held: Held::default(),
            reservation: data.reservation(),
            waits_left: REPAIRING_WAITS_MAX,
            read_bytes_max: None,
        })
    }

    /// Makes the fetcher fail at once on a part that the archive has lost, instead of waiting for a
    /// peer's copy.
    pub fn impatient(self) -> Self {
        Self { waits_left: 0, ..self }
    }

    /// Runs `operation`, fetches the values that it found missing, and repeats until none is missing.
    /// The operation must not change replicated state. `queries` tell what to fetch in addition to the
    /// one value that an attempt found missing. If there are queries, `operation` must answer the first.
    pub async fn run<T>(
        &mut self,
        queries: &[Query],
        mut operation: impl FnMut(&mut Data) -> Result<T, Broken>,
    ) -> Result<T, Unanswered> {
        for fetches in 0..FETCHES_MAX {
            let attempt = |data: &mut Data| data.without_store(queries.first(), &mut operation);
            let lacked = match self.with_held(attempt) {
                Ok(done) => return done.map_err(Unanswered::Broken),
                Err(lacked) => lacked,
            };
            if let Some(broken) = self.held.take_failure(lacked) {
                self.wait_for_repairing(broken).await?;
            }
            if fetches == 0 && self.held.bytes() as u64 > KEPT_BYTES_MAX {
                self.held.clear();
            }
            let mut missing = self.with_held(|data| data.missing_for(queries));
            missing.entry(lacked).or_default();
            self.fetch(missing).await?;
        }
        self.with_held(operation).map_err(Unanswered::Broken)
    }

    /// Handles a failed fetch of a value that the state still needs, which indicates damage. If the damage is
    /// in the archive and waits are left, pauses for a repair and returns `Ok`. The caller then fetches the
    /// value again.
    async fn wait_for_repairing(&mut self, broken: Broken) -> Result<(), Unanswered> {
        let is_repairable = matches!(broken, Broken::Store(store::Error::ArchiveDamaged { .. }));
        if !is_repairable || self.waits_left == 0 {
            return Err(Unanswered::Broken(broken));
        }
        self.waits_left -= 1;
        // The other failures that it holds are out of date after the wait, too.
        self.held.clear();
        self.reservation.renew(0).await;
        tokio::time::sleep(REPAIRING_WAIT).await;
        Ok(())
    }

    /// Calls `run` on the replica's state machine, which can then use the values that this fetcher has
    /// read from the store.
    pub(crate) fn with_held<T>(&mut self, run: impl FnOnce(&mut Data) -> T) -> T {
        let limited = |data: &mut Data| data.reading_at_most(self.read_bytes_max, run);
        self.replica.with(|data| data.holding(&mut self.held, limited))
    }

    /// Fetches values, and holds the results. If the node is short of memory for fetched values, the
    /// fetcher first drops the values that it holds, and waits for memory.
    pub async fn fetch(&mut self, missing: Missing) -> Result<(), Unanswered> {
        let missing_bytes = usize::try_from(missing.values().sum::<u64>()).unwrap_or(usize::MAX);
        let bytes = self.held.bytes().saturating_add(missing_bytes);
        if !self.reservation.try_grow_to(bytes) {
            self.held.clear();
            self.reservation.renew(bytes).await;
        }
        let offload = &self.replica.offload;
        let mut runs = Vec::new();
        for needs in jobs(&missing) {
            let source = self.source.clone();
            runs.push(offload.run(move || {
                needs.into_iter().map(|need| (need, source.fetch(need))).collect::<Vec<_>>()
            }));
        }
        let mut results = futures::stream::iter(runs).buffer_unordered(JOBS_MAX);
        while let Some(fetched) = results.next().await {
            fetched.into_iter().for_each(|(need, result)| self.held.add(need, result));
        }
        if self.replica.is_closed() { Err(Unanswered::Closed) } else { Ok(()) }
    }
}

/// Divides values among threads.
fn jobs(missing: &Missing) -> Vec<Vec<Need>> {
    let mut jobs: Vec<Vec<Need>> = Vec::new();
    let mut job_bytes = 0;
    for (need, bytes) in missing {
        let is_continued = |job: &Vec<Need>| job.last().is_some_and(|last| follows(*last, *need));
        match jobs.last_mut().filter(|job| job_bytes < JOB_BYTES && is_continued(job)) {
            Some(job) => job.push(*need),
            None => {
                jobs.push(vec![*need]);
                job_bytes = 0;
            }
        }
        job_bytes += bytes;
    }
    jobs
}

/// Whether `next` is close enough after `last` to count as consecutive. `last` must have the lower key.
fn follows(last: Need, next: Need) -> bool {
    match (last, next) {
        (Need::Block(last), Need::Block(next)) => {
            last.stream == next.stream && next.block.0 - last.block.0 <= GAP_MAX
        }
        (Need::Page(last), Need::Page(next)) => {
            last.stream == next.stream && next.page.0 - last.page.0 <= GAP_MAX
        }
        // The numbers of such parts say nothing of their places on the disk.
        (Need::Timetable(last), Need::Timetable(next)) => last.stream == next.stream,
        (Need::Block(_) | Need::Page(_) | Need::Timetable(_) | Need::Stream(_), _) => false,
    }
}

#[cfg(test)]
mod tests;
