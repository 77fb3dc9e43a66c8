//! The costs of a long history: one stream of many gigabytes, on a cluster of its own with the default settings. It uses only
//! what every released program has, so that `WEIR_TEST_BINARY` can name any of them.

mod entries;
mod restart;

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use base::{Entropy, SeededEntropy};
use resp::Value;
use resp_load::{Connection, Load, Report, Step, Turn};

pub use entries::Kind;

use super::table::{ms, rate, ratio};
use super::{Measured, Plan, Side, Table, measure, prepare, tell};
use crate::client::Client;
use crate::cluster::{Cluster, Options};
use crate::figures::disk_bytes;
use crate::grpc::block_on;
use entries::Batch;

const STREAM: &str = "weir-history";

/// The stream is filled in this many steps, each with a line of progress.
const FILL_STEPS: u64 = 20;
/// The batches that a filling connection keeps unanswered.
const FILL_PIPELINE: usize = 8;
const FILL_TIMEOUT: Duration = Duration::from_secs(3600);

/// The entries of a range.
const RANGE_ENTRIES: u64 = 10;
/// The cached ranges lie within this many bytes of entries.
const CACHED_BYTES: u64 = 2 << 20;
/// The bytes of entries that a replay asks for at once.
const REPLAY_PAGE_BYTES: u64 = 1 << 20;
/// Under retention, the history divided by this is appended once more.
const RETAINED_PART: u64 = 4;

const MB: f64 = 1e6;

/// The history to build.
#[derive(Clone, Copy, Debug)]
pub struct History {
    pub nodes: u64,
    /// The size of the entries' values.
    pub bytes: u64,
    pub kind: Kind,
}

/// The stream, and what was appended to it in batches.
struct Stream {
    /// All connections go to the leader.
    side: Side,
    batches: Vec<Batch>,
    batches_sent: usize,
    entries: u64,
    bytes: u64,
}

/// Fills a stream and measures it.
///
/// # Errors
/// The cluster failed, or a reply was unexpected.
pub fn run(plan: &Plan<'_>, history: History) -> Result<Table> {
    let History { nodes, bytes, kind } = history;
    ensure!(bytes >= 2 * CACHED_BYTES, "the history must have {} bytes", 2 * CACHED_BYTES);
    let mut cluster = Cluster::start(&Options { nodes, forming: nodes, ..Options::one_shard() })?;
    let side = Side::weir(&cluster).at_leader();
    let batches = entries::batches(kind, STREAM);
    let mut stream = Stream { side, batches, batches_sent: 0, entries: 0, bytes: 0 };

    let title = format!("{:.0} MB of history, {kind:?} entries, nodes: {nodes}", bytes as f64 / MB);
    let mut table = Table::new(title, &["what", "value"]);
    let mut add = |what: &str, value: String| {
        tell(&format!("{what}: {value}"));
        table.rows.push(vec![what.to_owned(), value]);
    };

    let [first_half, second_half] = stream.fill(bytes)?;
    add("appends, first half, MB/s", megabytes(first_half));
    add("appends, second half, MB/s", megabytes(second_half));

    Plan { sides: std::slice::from_ref(&stream.side), ..*plan }.settle();
    let dir = cluster.data_dir(0);
    let stored = disk_bytes(&dir.join("store")) + disk_bytes(&dir.join("archive"));
    add("store and archive for each byte", format!("{:.3}", stored as f64 / stream.bytes as f64));

    add("replay, MB/s", megabytes(stream.replay(plan)?));
    measure_ranges(plan, &stream, kind, &mut add)?;

    let restart = restart::measure(&mut cluster)?;
    add("ready after kill -9, s", format!("{:.2}", restart.time.as_secs_f64()));
    add("read until then, MB", megabytes(restart.read_bytes as f64));
    add("read from the disk until then, MB", megabytes(restart.disk_bytes as f64));
    add("resident after the restart, MB", megabytes(restart.resident_bytes as f64));

    stream.side = Side::weir(&cluster).at_leader();
    let (per_second, length_ratio) = stream.append_retained(bytes / RETAINED_PART)?;
    add("appends under retention, MB/s", megabytes(per_second));
    add("length against its limit at their end", format!("{length_ratio:.3}"));

    cluster.stop()?;
    Ok(table)
}

fn megabytes(bytes: f64) -> String {
    format!("{:.1}", bytes / MB)
}

/// Measures ranges from the cache and from anywhere, and a producer alone and beside the latter.
fn measure_ranges(
    plan: &Plan<'_>,
    stream: &Stream,
    kind: Kind,
    add: &mut dyn FnMut(&str, String),
) -> Result<()> {
    let Stream { side, entries, .. } = stream;
    let cached = ranges(plan, side, stream.entries_in(CACHED_BYTES), 1)?;
    let anywhere = ranges(plan, side, *entries, 2)?;
    add("cached ranges a second", rate(Some(cached.per_second)));
    add("ranges from anywhere a second", rate(Some(anywhere.per_second)));
    add("the same against cached ones", ratio(Some(anywhere.per_second), Some(cached.per_second)));

    let alone = produce(plan, side, kind)?;
    let beside = std::thread::scope(|scope| {
        let reading = scope.spawn(|| ranges(plan, side, *entries, 3));
        let beside = produce(plan, side, kind);
        reading.join().map_err(|_| anyhow!("the readers panicked"))??;
        beside
    })?;
    add("a producer alone, p50 ms", ms(alone.p50_ms));
    add("a producer alone, p99 ms", ms(alone.p99_ms));
    add("beside ranges from anywhere, p50 ms", ms(beside.p50_ms));
    add("beside ranges from anywhere, p99 ms", ms(beside.p99_ms));
    Ok(())
}

/// Reads ranges at random places among the first `entries`. Another `seed` gives other places.
fn ranges(plan: &Plan<'_>, side: &Side, entries: u64, seed: u64) -> Result<Measured> {
    let entropy = SeededEntropy::new(seed);
    let turn = |_, _| Some(range(entropy.below(entries - RANGE_ENTRIES), RANGE_ENTRIES));
    Ok(read(side, &side.load(plan.connections, plan.limit), &turn)?.0)
}

/// Asks for `count` entries from the one with the number `first` on. All must exist.
fn range(first: u64, count: u64) -> Turn {
    let check = move |reply: &Value| match reply.as_items() {
        Some(items) if items.len() as u64 == count => Ok(()),
        Some(_) | None => Err(format!("XRANGE from {first}: {:.200}", reply.to_string())),
    };
    let start = format!("1-{first}");
    let count = count.to_string();
    Rc::new([Step::default().ask(&["XRANGE", STREAM, &start, "+", "COUNT", &count], check)])
}

/// Runs a load whose connections only count the entries of a reply.
fn read(
    side: &Side,
    load: &Load,
    turn: &dyn Fn(usize, usize) -> Option<Turn>,
) -> Result<(Measured, Report)> {
    let open = async |index| load.open(index).await.map(Connection::shallow);
    Measured::of_load(side, || block_on(load.run_over(open, turn)))
}

/// Appends one entry after the other.
fn produce(plan: &Plan<'_>, side: &Side, kind: Kind) -> Result<Measured> {
    let value = kind.value(0, &SeededEntropy::new(1));
    let turn: Turn = Rc::new([entries::append(Step::default(), STREAM, &value)]);
    measure(side, &side.load(1, plan.limit), &|_, _| Some(Rc::clone(&turn)))
}

impl Stream {
    /// Appends `bytes`. Returns the bytes a second of the first half and of the second.
    fn fill(&mut self, bytes: u64) -> Result<[f64; 2]> {
        let mut halves = [(0, Duration::ZERO); 2];
        for step in 1..=FILL_STEPS {
            let before = self.bytes;
            let took = self.append((bytes * step / FILL_STEPS).saturating_sub(before))?;
            let added = self.bytes - before;
            let half = &mut halves[usize::from(step > FILL_STEPS / 2)];
            *half = (half.0 + added, half.1 + took);
            let done = megabytes(self.bytes as f64);
            let per_second = megabytes(added as f64 / took.as_secs_f64());
            tell(&format!("filling, step {step} of {FILL_STEPS}: {done} MB, at {per_second} MB/s"));
        }
        Ok(halves.map(|(bytes, took)| bytes as f64 / took.as_secs_f64()))
    }

    /// Appends whole batches until they have `bytes`. Returns the time that this took.
    fn append(&mut self, bytes: u64) -> Result<Duration> {
        let added_bytes = Cell::new(0);
        let added_entries = Cell::new(0);
        let turn = |_, at: usize| {
            if added_bytes.get() >= bytes {
                return None;
            }
            let batch = &self.batches[(self.batches_sent + at) % self.batches.len()];
            added_bytes.set(added_bytes.get() + batch.bytes as u64);
            added_entries.set(added_entries.get() + batch.entries as u64);
            Some(Rc::clone(&batch.turn))
        };
        let load = Load { pipeline: FILL_PIPELINE, whole: true, ..self.side.load(1, FILL_TIMEOUT) };
        let (_, report) = Measured::of_load(&self.side, || block_on(load.run(&turn)))?;
        self.batches_sent += usize::try_from(report.ended)?;
        self.bytes += added_bytes.get();
        self.entries += added_entries.get();
        Ok(report.duration)
    }

    /// Appends `bytes` while the retention keeps the present length. Returns the bytes a second,
    /// and the length at the end divided by that limit: above 1, trimming has fallen behind.
    fn append_retained(&mut self, bytes: u64) -> Result<(f64, f64)> {
        let limit = self.length()?;
        prepare(&self.side, 0, [format!("XCFGSET {STREAM} KEEP-LEN {limit}")])?;
        let before = self.bytes;
        let took = self.append(bytes)?;
        let per_second = (self.bytes - before) as f64 / took.as_secs_f64();
        Ok((per_second, self.length()? as f64 / limit as f64))
    }

    fn length(&self) -> Result<i64> {
        let reply = Client::open(&self.side.leader)?.call(&["XLEN", STREAM])?;
        reply.as_integer().with_context(|| format!("XLEN: {reply}"))
    }

    /// The number of entries that have about this size together.
    fn entries_in(&self, bytes: u64) -> u64 {
        bytes / (self.bytes / self.entries)
    }

    /// Reads the stream from its beginning on one connection, one page after the other. Returns
    /// the bytes a second.
    fn replay(&self, plan: &Plan<'_>) -> Result<f64> {
        let count = self.entries_in(REPLAY_PAGE_BYTES);
        let turn = |_, page: usize| {
            let first = page as u64 * count;
            (first + count <= self.entries).then(|| range(first, count))
        };
        let load = Load { whole: true, ..self.side.load(1, plan.limit) };
        let (pages, _) = read(&self.side, &load, &turn)?;
        Ok(pages.per_second * count as f64 * self.bytes as f64 / self.entries as f64)
    }
}
