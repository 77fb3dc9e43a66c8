//! Clients that append unique values to a few streams, and the comparison with what is stored afterwards. The rest of an entry
//! is a function of its value, so that every byte is compared. No append is sent twice.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use base::{Entropy, SeededEntropy};
use bytes::BytesMut;
use checker::history::{Final, Op, OpKind, ReadEntry, Stream};
use checker::replies::{id_of, judge};
use resp::{Value, write_request};

use crate::client::Client;
use crate::cluster::{Cluster, Node};
use crate::timeouts::HANG_LIMIT;
use crate::workers::{Work, Workers};
use crate::{timeouts, wait};

/// Streams of a round, on different shards.
pub const STREAMS: usize = 4;
/// One of this many entries may have the maximum size; the others are small.
const LARGE_EVERY: u64 = 40;
const SMALL_BYTES_MAX: u64 = 2_000;
/// Number of entries after which a writer sends only small ones, so that a slow recovery does not fill the disk.
const LARGE_UPTO: u64 = 2_000;
/// Lowest bits of a value: the number of the entry of its writer.
const COUNTER_BITS: u32 = 24;
/// Entries per read.
const PAGE: usize = 200;
/// Pause before another read of a shard without a leader.
const READ_PAUSE: Duration = Duration::from_millis(20);

/// Sizes of the entries' payloads.
#[derive(Clone, Copy, Debug)]
pub enum Sizes {
    /// Small ones, and some of up to this many bytes.
    UpTo(u64),
    /// All of this many bytes.
    Exactly(u64),
}

impl From<u64> for Sizes {
    fn from(bytes_max: u64) -> Self {
        Self::UpTo(bytes_max)
    }
}

/// Parameters of the writers.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Addresses of the nodes.
    pub addresses: Vec<String>,
    /// Number that is part of the keys and of every value.
    pub round: u64,
    pub writers: usize,
    pub sizes: Sizes,
    /// Most appends in a pipeline.
    pub pipeline_max: u64,
    /// Pause between two pipelines of a client.
    pub pause: Duration,
}

impl Default for Plan {
    fn default() -> Self {
        Self {
            addresses: Vec::new(),
            round: 1,
            writers: 4,
            sizes: Sizes::UpTo(SMALL_BYTES_MAX),
            pipeline_max: 4,
            pause: Duration::from_millis(if timeouts::is_strict() { 5 } else { 20 }),
        }
    }
}

/// Running clients.
pub struct Writers {
    plan: Plan,
    acknowledged: Arc<AtomicU64>,
    workers: Workers<Writer>,
}

impl Writers {
    /// Starts the clients. The nodes need not run yet.
    pub fn start(plan: &Plan) -> Self {
        let acknowledged = Arc::new(AtomicU64::new(0));
        let writer = |index| {
            let plan = plan.clone();
            let acknowledged = Arc::clone(&acknowledged);
            let entropy = SeededEntropy::new((plan.round << 8) + index as u64);
            Writer { plan, index, acknowledged, entropy, counter: 0, ops: Vec::new() }
        };
        let workers = Workers::start(&plan.addresses, (0..plan.writers).map(writer));
        Self { plan: plan.clone(), acknowledged, workers }
    }

    /// Number of acknowledged appends so far.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::SeqCst)
    }

    /// Waits for this many more acknowledged appends.
    ///
    /// # Errors
    /// There are fewer after `limit`.
    pub fn wait_more(&self, count: u64, limit: Duration) -> Result<()> {
        let goal = self.acknowledged() + count;
        wait::until("appends to be acknowledged", limit, || match self.acknowledged() {
            now if now >= goal => Ok(()),
            now => Err(anyhow!("{} are missing", goal - now)),
        })
    }

    /// Stops the clients. Returns their history.
    ///
    /// # Errors
    /// A client panicked.
    pub fn finish(self) -> Result<Vec<Op>> {
        let writers = self.workers.finish()?;
        let mut ops: Vec<Op> = writers.into_iter().flat_map(|writer| writer.ops).collect();
        ops.sort_by_key(|op| op.call);
        Ok(ops)
    }

    /// Stops the clients, waits until all nodes are equal, and checks every node: it must have everything acknowledged, once and
    /// in order. Returns the history.
    ///
    /// # Errors
    /// The nodes don't become equal in time, or entries are missing, duplicated, reordered or made up.
    pub fn finish_and_check(self, cluster: &mut Cluster, limit: Duration) -> Result<Vec<Op>> {
        let round = self.plan.round;
        let sizes = self.plan.sizes;
        let ops = self.finish()?;
        cluster.wait_ready(limit)?;
        cluster.wait_equal(limit)?;
        let read = |node: &Node| read_all(&node.resp(), round, sizes, HANG_LIMIT);
        let entries = cluster.nodes.iter().map(read).collect::<Result<_>>()?;
        check(&ops, entries, cluster.wait_level(limit)?)?;
        Ok(ops)
    }
}

/// One client.
struct Writer {
    plan: Plan,
    index: usize,
    acknowledged: Arc<AtomicU64>,
    entropy: SeededEntropy,
    counter: u64,
    ops: Vec<Op>,
}

impl Work for Writer {
    /// Sends a pipeline of appends.
    fn turn(&mut self, client: &mut Client) -> io::Result<Duration> {
        let stream = usize::try_from(self.entropy.below(STREAMS as u64)).expect("few streams");
        let key = key(self.plan.round, stream);
        let began = wait::now();
        let mut request = BytesMut::new();
        let mut values = Vec::new();
        for _ in 0..=self.entropy.below(self.plan.pipeline_max) {
            self.counter += 1;
            let value =
                (self.plan.round << 32) | ((self.index as u64) << COUNTER_BITS) | self.counter;
            let text = value.to_string();
            let payload = payload(value, self.plan.sizes);
            let args = [&b"XADD"[..], key.as_bytes(), b"*", b"v", text.as_bytes(), b"w", &payload];
            write_request(&mut request, &args);
            values.push(value);
        }
        let before = self.ops.len();
        let sent = append(client, &request, &values, (self.index, stream), &mut self.ops);
        self.acknowledged.fetch_add(acknowledged(&self.ops[before..]), Ordering::SeqCst);
        // The pause follows the replies, so that a busy machine gets fewer appends.
        sent.map(|()| wait::now() - began + self.plan.pause)
    }
}

/// Sends appends of these values together, and records each with its reply. Without a reply its outcome is unknown.
///
/// # Errors
/// The connection broke.
pub fn append(
    client: &mut Client,
    requests: &[u8],
    values: &[u64],
    (writer, stream): (usize, Stream),
    ops: &mut Vec<Op>,
) -> io::Result<()> {
    let call = wait::now();
    let mut sent = client.send(requests);
    for value in values.iter().copied() {
        let reply = match sent {
            Ok(()) => client.reply().map_err(|error| sent = Err(error)).ok(),
            Err(_) => None,
        };
        let what = OpKind::Add { value, once: None, outcome: judge(reply.as_ref(), id_of) };
        ops.push(Op { client: writer, stream, call, ret: wait::now(), what });
    }
    sent
}

/// The key of a stream of a round.
pub fn key(round: u64, stream: Stream) -> String {
    format!("round-{round}:{stream}")
}

/// Reads every stream of a round through a node.
///
/// # Errors
/// The node does not reply, or returns bytes that no client wrote.
pub fn read_all(
    address: &str,
    round: u64,
    sizes: impl Into<Sizes>,
    timeout: Duration,
) -> Result<Vec<Vec<ReadEntry>>> {
    let end = wait::now() + timeout;
    let sizes = sizes.into();
    let mut client = Client::open(address)?;
    let mut read = |stream| loop {
        match read(&mut client, &key(round, stream), sizes) {
            Err(error) if format!("{error:#}").contains(NOTHING_DONE) && wait::now() < end => {
                wait::pause(READ_PAUSE);
            }
            result => return result,
        }
    };
    (0..STREAMS).map(&mut read).collect()
}

/// Reads a stream of a round through a node, without retries.
///
/// # Errors
/// As [`read_all`].
pub fn read_stream(
    address: &str,
    round: u64,
    stream: Stream,
    sizes: impl Into<Sizes>,
) -> Result<Vec<ReadEntry>> {
    read(&mut Client::open(address)?, &key(round, stream), sizes.into())
}

/// Part of the error reply of a shard without a leader.
const NOTHING_DONE: &str = "nothing was done";

fn read(client: &mut Client, key: &str, sizes: Sizes) -> Result<Vec<ReadEntry>> {
    let mut all: Vec<ReadEntry> = Vec::new();
    client.read_pages(key, PAGE, |page| {
        for entry in page.as_items().unwrap_or_default() {
            let after = all.last().map(|(id, _)| *id);
            let seen = seen(entry, sizes);
            all.push(seen.ok_or_else(|| WrongBytes { key: key.to_owned(), after })?);
        }
        Ok(())
    })?;
    Ok(all)
}

/// A node returned an entry that no client wrote.
#[derive(Debug, thiserror::Error)]
#[error("wrong bytes: {key} after {after:?}")]
pub struct WrongBytes {
    key: String,
    after: Option<checker::history::Id>,
}

/// Parses an entry; `None` if any byte differs from what a writer sends.
fn seen(entry: &Value, sizes: Sizes) -> Option<ReadEntry> {
    let [id, fields] = entry.as_items()? else { return None };
    let [v, text, w, found] = fields.as_items()? else { return None };
    let value: u64 = text.as_text()?.parse().ok()?;
    let whole = v.as_text() == Some("v")
        && w.as_text() == Some("w")
        && found.as_bytes()?.as_ref() == payload(value, sizes);
    whole.then_some((id_of(id)?, value))
}

/// The payload that belongs to a value.
fn payload(value: u64, sizes: Sizes) -> Vec<u8> {
    let entropy = SeededEntropy::new(value);
    let bytes_max = match sizes {
        Sizes::UpTo(bytes_max) => bytes_max,
        Sizes::Exactly(bytes) => {
            return filled(value, usize::try_from(bytes).expect("fits in memory"));
        }
    };
    let is_early = value & ((1 << COUNTER_BITS) - 1) <= LARGE_UPTO;
    let large = entropy.below(LARGE_EVERY) == 0 && is_early;
    let most = if large { bytes_max } else { bytes_max.min(SMALL_BYTES_MAX) };
    let bytes = usize::try_from(entropy.below(most + 1)).expect("fits in memory");
    filled(entropy.next_u64(), bytes)
}

/// Bytes computed from a seed: a page of numbers that repeats, each time with a different first word. They are fast to compute,
/// and no two pages are equal.
pub fn filled(seed: u64, bytes: usize) -> Vec<u8> {
    let word = |at: u64| seed.wrapping_add(at.wrapping_mul(0xa076_1d64_78bd_642f)).to_le_bytes();
    let page: Vec<u8> = (1..512).flat_map(word).collect();
    let mut filled = Vec::with_capacity(bytes + 4096);
    while filled.len() < bytes {
        filled.extend_from_slice(&(seed ^ filled.len() as u64).to_le_bytes());
        filled.extend_from_slice(&page);
    }
    filled.truncate(bytes);
    filled
}

/// Deletes the streams of a round.
///
/// # Errors
/// The node does not do so.
pub fn remove(address: &str, round: u64) -> Result<()> {
    let mut client = Client::open(address)?;
    for stream in 0..STREAMS {
        wait::until("a stream to be removed", HANG_LIMIT, || {
            let reply = client.call(&["DEL", &key(round, stream)]);
            let reply = reply?;
            reply.as_error().map_or(Ok(()), |error| Err(anyhow!("{error}")))
        })?;
    }
    Ok(())
}

/// Checks a round's history against its streams as read through some nodes.
///
/// # Errors
/// Names the violations.
pub fn check(
    ops: &[Op],
    entries: Vec<Vec<Vec<ReadEntry>>>,
    hashes: Vec<(String, Vec<String>)>,
) -> Result<()> {
    let end = Final { entries, hashes, pending: vec![None; STREAMS], ..Final::default() };
    let violations = checker::check(ops, &end).violations;
    let lines = violations.iter().map(|found| format!("check {}: {}", found.check, found.text));
    let text = lines.collect::<Vec<_>>().join("; ");
    ensure!(text.is_empty(), "{text}");
    Ok(())
}

/// In a strict run, checks that every append was acknowledged. On a slow machine one may time out.
///
/// # Errors
/// Names the first that was not.
pub fn check_no_errors(ops: &[Op]) -> Result<()> {
    let has_failed =
        |op: &&Op| matches!(&op.what, OpKind::Add { outcome, .. } if !outcome.is_done());
    let failed: Vec<&Op> = ops.iter().filter(has_failed).collect();
    let count = failed.len();
    ensure!(count == 0 || !timeouts::is_strict(), "{count} appends failed: {:?}", failed[0]);
    Ok(())
}

/// Number of acknowledged appends in a history.
pub fn acknowledged(ops: &[Op]) -> u64 {
    let done = |op: &&Op| matches!(&op.what, OpKind::Add { outcome, .. } if outcome.is_done());
    ops.iter().filter(done).count() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_filled_has_its_length_and_no_two_pages_alike() {
        for bytes in [0, 1, 4095, 4096, 4097, 20_000] {
            assert_eq!(filled(7, bytes).len(), bytes);
        }
        let first_words = |seed| {
            let filled = filled(seed, 20_000);
            filled.chunks_exact(4096).map(|page| page[..8].to_vec()).collect::<Vec<_>>()
        };
        let mut pages = [first_words(7), first_words(8)].concat();
        let count = pages.len();
        pages.sort();
        pages.dedup();
        assert_eq!(pages.len(), count, "a page that is another's");
    }
}
