//! A client of the load. It appends in pipelines and with producer ids, reads, removes entries, and is a consumer of the
//! groups. It records every request with its reply. Only appends with a producer id are ever repeated.

mod consumer;
mod follower;
mod trimmer;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use base::{Entropy, SeededEntropy};
use bytes::BytesMut;
pub(super) use consumer::ids_of;
pub(super) use follower::Follower;
use resp::{Value, write_request};

use super::STREAMS;
use super::coverage::Coverage;
use crate::client::Client;
use crate::workers::Work;
use crate::{wait, writers};
use checker::history::{Op, OpKind, ReadEntry, RequestId, Stream};
use checker::replies::{self, id_of, judge};

/// The group that every client is a consumer of.
pub(super) const GROUP: &str = "chaos";
/// Appends in one pipeline.
const PIPELINE_MAX: u64 = 8;
/// Attempts for an append with a producer id.
const PRODUCE_TRIES: u32 = 20;
/// Pause between two of these attempts after a refusal.
const PRODUCE_PAUSE: Duration = Duration::from_millis(20);

/// The stream whose entries are trimmed and deleted; all others have a group.
pub(super) const THINNED: Stream = STREAMS - 1;
pub(super) const GROUPED: std::ops::Range<Stream> = 0..THINNED;

/// The key of a stream.
pub(super) fn key(stream: Stream) -> String {
    format!("chaos:{stream}")
}

/// Deletes all streams, for a cluster that exists before and after the run.
pub(super) fn remove(address: &str) -> anyhow::Result<()> {
    let mut client = Client::open(address)?;
    for stream in 0..STREAMS {
        let reply = client.call(&["DEL", &key(stream)])?;
        anyhow::ensure!(reply.as_error().is_none(), "{reply}");
    }
    Ok(())
}

pub(super) fn make_groups(address: &str) -> anyhow::Result<()> {
    let mut client = Client::open(address)?;
    for stream in GROUPED {
        let reply = client.call(&["XGROUP", "CREATE", &key(stream), GROUP, "0", "MKSTREAM"])?;
        let there = reply.as_error().is_none_or(|error| error.starts_with("BUSYGROUP"));
        anyhow::ensure!(there, "{reply}");
    }
    Ok(())
}

/// A client.
pub(super) struct Load {
    index: usize,
    /// Most appends per second.
    rate: u32,
    entropy: SeededEntropy,
    counter: u64,
    produced: u64,
    /// The append with a producer id that must be settled before any other append.
    open: Option<IdempotentAppend>,
    ops: Vec<Op>,
    coverage: Arc<Coverage>,
}

/// An append with a producer id, which may be repeated.
struct IdempotentAppend {
    stream: Stream,
    value: u64,
    once: RequestId,
    /// Whether the id is computed from the entry's content (IDMPAUTO).
    auto: bool,
    asked: u32,
}

impl Work for Load {
    /// Every living node has load, since clients return.
    const HOME_AFTER: Option<Duration> = Some(Duration::from_secs(1));

    fn turn(&mut self, client: &mut Client) -> io::Result<Duration> {
        self.settle(client)?;
        let stream = self.below(STREAMS as u64);
        let thinned = stream == THINNED;
        let appended = match self.entropy.below(20) {
            0..=9 => self.append(client, stream)?,
            10 | 11 => self.produce(client, stream)?,
            19 if thinned => self.thin(client, stream).map(|()| 0)?,
            12 | 13 => self.read_tail(client, stream).map(|()| 0)?,
            14.. if thinned => self.read_tail(client, stream).map(|()| 0)?,
            14 => self.look_at_group(client, stream).map(|()| 0)?,
            15 => self.claim(client, stream).map(|()| 0)?,
            _ => self.consume(client, stream).map(|()| 0)?,
        };
        Ok(Duration::from_secs(1) * appended / self.rate)
    }
}

impl Load {
    pub(super) fn new(index: usize, seed: u64, rate: u32, coverage: Arc<Coverage>) -> Self {
        let entropy = SeededEntropy::new((seed << 8) + index as u64);
        Self {
            index,
            rate,
            entropy,
            counter: 0,
            produced: 0,
            open: None,
            ops: Vec::new(),
            coverage,
        }
    }

    /// Sends a pipeline of appends.
    fn append(&mut self, client: &mut Client, stream: Stream) -> io::Result<u32> {
        let mut request = BytesMut::new();
        let mut values = Vec::new();
        for _ in 0..=self.entropy.below(PIPELINE_MAX) {
            let value = self.value();
            write_request(&mut request, &["XADD", &key(stream), "*", "v", &value.to_string()]);
            values.push(value);
        }
        writers::append(client, &request, &values, (self.index, stream), &mut self.ops)?;
        Ok(u32::try_from(values.len()).expect("a few"))
    }

    /// Sends an append with a producer id.
    fn produce(&mut self, client: &mut Client, stream: Stream) -> io::Result<u32> {
        self.produced += 1;
        let value = self.value();
        let once = (self.index as u64, self.produced);
        let auto = self.entropy.below(2) == 0;
        self.open = Some(IdempotentAppend { stream, value, once, auto, asked: 0 });
        self.settle(client).map(|()| 1)
    }

    /// Sends the open append until it has a reply, and half of the time once more. If the connection breaks, the append stays
    /// open for the next connection, at any node, so that a client's appends keep their order.
    fn settle(&mut self, client: &mut Client) -> io::Result<()> {
        while let Some(open) = self.open.as_mut().filter(|open| open.asked < PRODUCE_TRIES) {
            open.asked += 1;
            if open.asked > 1 {
                self.coverage.note_repetition();
            }
            let stream = open.stream;
            let value = open.value;
            let once = open.once;
            let key = key(stream);
            let producer = format!("p{}", once.0);
            let id = once.1.to_string();
            let mut args = vec!["XADD", &key];
            args.extend(if open.auto { ["IDMPAUTO", &producer] } else { ["IDMP", &producer] });
            args.extend((!open.auto).then_some(id.as_str()));
            let text = value.to_string();
            args.extend(["*", "v", &text]);
            let call = wait::now();
            let answered = client.call(&args);
            let outcome = judge(answered.as_ref().ok(), id_of);
            self.note(stream, call, OpKind::Add { value, once: Some(once), outcome });
            answered?;
            if !outcome.is_done() {
                wait::pause(PRODUCE_PAUSE);
            } else if self.entropy.below(2) == 0 {
                break;
            }
        }
        self.open = None;
        Ok(())
    }

    /// A unique value.
    fn value(&mut self) -> u64 {
        self.counter += 1;
        ((self.index as u64 + 1) << 40) | self.counter
    }

    /// Reads the range from one of the newest entries to the end.
    fn read_tail(&mut self, client: &mut Client, stream: Stream) -> io::Result<()> {
        let args = ["XREVRANGE", &key(stream), "+", "-", "COUNT", "20"];
        let newest = client.call(&args)?;
        let Some((start, _)) = entries_of(&newest).last().copied() else { return Ok(()) };
        let call = wait::now();
        let reply = client.call(&["XRANGE", &key(stream), &replies::text_of(start), "+"])?;
        if reply.as_error().is_none() {
            let entries = entries_of(&reply);
            self.note(stream, call, OpKind::Range { start, entries, whole: true });
        }
        Ok(())
    }

    /// Its history.
    pub(super) fn into_ops(self) -> Vec<Op> {
        self.ops
    }

    fn below(&self, bound: u64) -> usize {
        usize::try_from(self.entropy.below(bound)).expect("small bounds")
    }

    fn note(&mut self, stream: Stream, call: Duration, what: OpKind) {
        self.coverage.note(&what);
        self.ops.push(Op { client: self.index, stream, call, ret: wait::now(), what });
    }
}

/// An entry's value.
fn value_in(fields: &[Value]) -> Option<u64> {
    fields.get(1)?.as_text()?.parse().ok()
}

/// The entries of a reply; none if it is an error. Panics at entries that no client appended.
pub(super) fn entries_of(reply: &Value) -> Vec<ReadEntry> {
    entries_in(reply, reply)
}

/// The entries in a part of a reply.
fn entries_in(reply: &Value, part: &Value) -> Vec<ReadEntry> {
    if reply.as_error().is_some() {
        return Vec::new();
    }
    let entries = replies::entries_of(part, value_in);
    entries.unwrap_or_else(|| panic!("bytes that nobody wrote are served: {reply}"))
}
