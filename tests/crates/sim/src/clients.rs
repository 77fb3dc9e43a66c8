//! The simulated clients. Each sends one request after another to any node and records requests and
//! replies for the checker. Each stream has its own workload.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use base::{Entropy, SeededEntropy};
use checker::history::{Group, Id, Op, OpKind, Outcome, Pending, ReadEntry, Stream};
use checker::replies::{count_of, group_of, id_of, judge, pending_of, text_of};
use parking_lot::Mutex;
use resp::Value;
use tokio::time::sleep;

use crate::connection::{self, Connection, entries_of, first_of};
use crate::machine::Process;
use crate::options::Options;
use crate::pipe::Delay;
use crate::trace::Trace;

macro_rules! request {
    ($($part:expr),* $(,)?) => { vec![$(String::from($part)),*] };
}

mod atomic;
mod collections;
pub(crate) mod contents;
mod counter;
mod groups;
mod jobs;
mod ordered;
mod pipelines;
mod repeats;
mod schedule;
mod scripts;
mod steps;
mod tenants;
mod workload;

use workload::Step;
pub(crate) use workload::Workload;

const GROUP: &str = "g";

/// How often a producer retries.
const RETRIES: u64 = 4;

/// Timeout of a blocked read in milliseconds.
const BLOCK_MS: &str = "1500";

/// Average number of requests that a client sends to the same node.
const REQUESTS_PER_NODE: u64 = 12;

/// Longest time between two requests of [`Client::work_on_events`].
const EVENTS_THINK_MS_MAX: u64 = 400;

/// State shared by all clients.
pub(crate) struct Shared {
    pub(crate) trace: Trace,
    pub(crate) delay: Delay,
    streams: usize,
    /// Longest time between two requests of a client in milliseconds.
    think_ms_max: AtomicU64,
    padding_max: u64,
    processes: Mutex<Vec<Process>>,
    values: AtomicU64,
    writing: AtomicBool,
    reading: AtomicBool,
    /// Entries delivered to any consumer of a group.
    delivered: Mutex<Vec<(Stream, Id)>>,
    /// Appends that were retried.
    pub(crate) retried: AtomicU64,
    /// The histories of the features that have a checker of their own.
    jobs: Mutex<Vec<checker::queue::Op>>,
    counters: Mutex<BTreeMap<counter::Counter, Vec<checker::counter::Op>>>,
    collections: Mutex<BTreeMap<collections::Collection, Vec<checker::collection::Op>>>,
    scheduled: Mutex<Vec<checker::schedule::Op>>,
    ordered: Mutex<Vec<checker::ordered::Op>>,
    atomic: Mutex<Vec<checker::atomic::Op>>,
    tenants: Mutex<Vec<checker::quotas::Read>>,
    repeats: Mutex<Vec<checker::repeats::Sighting>>,
    contents: Mutex<Vec<checker::contents::Op>>,
    steps: Mutex<Vec<Step>>,
}

impl Shared {
    pub(crate) fn new(options: &Options, trace: Trace, delay: Delay) -> Arc<Self> {
        Arc::new(Self {
            trace,
            delay,
            streams: options.streams,
            think_ms_max: AtomicU64::new(options.think_max.as_millis() as u64),
            padding_max: options.padding_max,
            processes: Mutex::default(),
            values: AtomicU64::new(1),
            writing: AtomicBool::new(true),
            reading: AtomicBool::new(true),
            delivered: Mutex::default(),
            retried: AtomicU64::new(0),
            jobs: Mutex::default(),
            counters: Mutex::default(),
            collections: Mutex::default(),
            scheduled: Mutex::default(),
            ordered: Mutex::default(),
            atomic: Mutex::default(),
            tenants: Mutex::default(),
            repeats: Mutex::default(),
            contents: Mutex::default(),
            steps: Mutex::default(),
        })
    }

    /// Sets the processes that clients can connect to.
    pub(crate) fn publish(&self, processes: Vec<Process>) {
        *self.processes.lock() = processes;
    }

    /// Reduces the clients' request rate to a quarter. While lost nodes are replaced, full load
    /// finds nothing more and takes most of the simulation's time.
    pub(crate) fn slow_down(&self) {
        let most = self.think_ms_max.load(Ordering::Relaxed);
        self.think_ms_max.store(4 * most, Ordering::Relaxed);
    }

    pub(crate) fn stop_writing(&self) {
        self.writing.store(false, Ordering::SeqCst);
    }

    pub(crate) fn stop_reading(&self) {
        self.reading.store(false, Ordering::SeqCst);
    }

    fn writes(&self) -> bool {
        self.writing.load(Ordering::SeqCst)
    }
}

fn key(stream: Stream) -> String {
    format!("life:{stream}")
}

/// For each stream: its entries and, if it has a group, its pending entries and the group's
/// description.
type FinalState = (Vec<Vec<ReadEntry>>, Vec<Option<Vec<Pending>>>, Vec<Option<Group>>);

/// An idempotent append: stream, value, and the producer with its sequence number.
type IdempotentAppend = (Stream, u64, (u64, u64));

/// One client.
pub(crate) struct Client {
    index: usize,
    entropy: SeededEntropy,
    shared: Arc<Shared>,
    at: Option<(Process, Connection)>,
    ops: Vec<Op>,
    produced: u64,
    acknowledged: Vec<IdempotentAppend>,
    /// The last known entries of streams that lose entries.
    known: Vec<(Stream, Id)>,
    /// Entries delivered to this client and not acknowledged.
    unacknowledged: Vec<(Stream, Id)>,
}

impl Client {
    pub(crate) fn new(index: usize, seed: u64, shared: Arc<Shared>) -> Self {
        Self {
            index,
            entropy: SeededEntropy::new(seed),
            shared,
            at: None,
            ops: Vec::new(),
            produced: 0,
            acknowledged: Vec::new(),
            known: Vec::new(),
            unacknowledged: Vec::new(),
        }
    }

    /// A client of one particular node.
    pub(crate) fn at(index: usize, process: &Process, shared: &Arc<Shared>) -> Self {
        let mut client = Self::new(index, 0, shared.clone());
        client.at = Some((process.clone(), Connection::open(process, &shared.delay)));
        client
    }

    /// Sends requests until writing is stopped. Never blocks on a stream.
    pub(crate) async fn work(mut self) -> Vec<Op> {
        while self.shared.writes() {
            let most = self.shared.think_ms_max.load(Ordering::Relaxed);
            sleep(Duration::from_millis(1 + self.entropy.below(most))).await;
            if !self.connect() {
                continue;
            }
            let stream = self.entropy.below(self.shared.streams as u64) as Stream;
            match Workload::of(stream) {
                Workload::Plain | Workload::Followed if self.entropy.below(6) == 0 => {
                    self.append_by_script(stream).await;
                }
                Workload::Plain | Workload::Followed => self.append_and_read(stream).await,
                Workload::Idempotent => self.produce(stream).await,
                Workload::Deleting => self.delete(stream).await,
                Workload::Grouped => self.consume(stream).await,
                Workload::GroupedTrimmed if self.entropy.below(16) == 0 => self.trim(stream).await,
                Workload::GroupedTrimmed => self.consume(stream).await,
                Workload::Grpc => self.use_grpc(stream).await,
            }
        }
        self.ops
    }

    /// Schedules entries, appends atomically, works by keys and with quotas, and uses collections, until
    /// writing is stopped.
    pub(crate) async fn work_on_events(mut self) {
        while self.shared.writes() {
            sleep(Duration::from_millis(1 + self.entropy.below(EVENTS_THINK_MS_MAX))).await;
            if !self.connect() {
                continue;
            }
            match self.entropy.below(8) {
                0 => self.append_atomically().await,
                1..3 => self.schedule_entry().await,
                3..5 => self.add_ordered().await,
                _ => self.work_in_order().await,
            }
            if self.connect() {
                self.use_collection().await;
            }
            if self.connect() {
                match self.entropy.below(8) {
                    0 => self.declare_repeats().await,
                    1..3 => self.add_for_tenant().await,
                    3..6 => self.work_for_tenants().await,
                    _ => {}
                }
            }
        }
    }

    /// Checks the histories of [`Client::work_on_events`] when there are no faults.
    pub(crate) async fn finish_events(mut self) {
        self.finish_ordered().await;
        self.finish_tenants().await;
        self.finish_repeats().await;
        self.check_schedule().await;
        self.check_atomic_appends().await;
        self.check_collections().await;
    }

    /// Makes sure that the client has a connection; false if no node runs.
    fn connect(&mut self) -> bool {
        if self.at.is_some() && self.entropy.below(REQUESTS_PER_NODE) > 0 {
            return true;
        }
        let some = {
            let processes = self.shared.processes.lock();
            let at = self.entropy.below(processes.len() as u64) as usize;
            processes.get(at).cloned()
        };
        self.at = some.map(|process| {
            let connection = Connection::open(&process, &self.shared.delay);
            (process, connection)
        });
        self.at.is_some()
    }

    async fn send_all(&mut self, requests: Vec<Vec<String>>) -> Vec<Value> {
        let Some((_, connection)) = &mut self.at else { return Vec::new() };
        let replies = connection.send(&requests).await;
        if replies.len() < requests.len() {
            self.at = None;
        }
        replies
    }

    async fn send(&mut self, request: Vec<String>) -> Option<Value> {
        self.send_all(vec![request]).await.pop()
    }

    /// The replies to the steps of a transaction, if it is known to have run.
    async fn transact(&mut self, steps: Vec<Vec<String>>) -> Option<Vec<Value>> {
        let requests = [vec![request!["MULTI"]], steps, vec![request!["EXEC"]]].concat();
        Some(self.send_all(requests).await.pop()?.as_items()?.to_vec())
    }

    fn note(&mut self, stream: Stream, call: Duration, what: OpKind) {
        let ret = self.now();
        self.shared.trace.note(Operation { client: self.index, stream, what: &what });
        self.ops.push(Op { client: self.index, stream, call, ret, what });
    }

    fn now(&self) -> Duration {
        self.shared.trace.now()
    }

    fn value(&self) -> u64 {
        self.shared.values.fetch_add(1, Ordering::SeqCst)
    }

    fn padding(&self) -> String {
        // Occasionally large enough to almost fill a journal segment.
        let most = match self.entropy.below(200) {
            0 => 48 << 10,
            _ => self.shared.padding_max,
        };
        "x".repeat(self.entropy.below(most + 1) as usize)
    }

    fn add(&self, stream: Stream, value: u64, once: Option<(u64, u64)>) -> Vec<String> {
        let mut request = request!["XADD", key(stream)];
        if let Some((producer, id)) = once {
            request.extend(request!["IDMP", producer.to_string(), id.to_string()]);
        }
        request.push("*".to_owned());
        request.extend(self.fields(value));
        request
    }

    /// The names and values of the entry with this value.
    fn fields(&self, value: u64) -> Vec<String> {
        let padding = self.padding();
        request!["v", connection::value_text(value, &padding), "p", padding]
    }

    /// Appends one entry, or a few in a pipeline or transaction.
    async fn append(&mut self, stream: Stream) {
        let count = if self.entropy.below(4) == 0 { 1 + self.entropy.below(5) } else { 1 };
        let values: Vec<u64> = (0..count).map(|_| self.value()).collect();
        let mut requests: Vec<Vec<String>> =
            values.iter().map(|value| self.add(stream, *value, None)).collect();
        let atomic = count > 1 && self.entropy.below(2) == 0;
        if atomic {
            requests.insert(0, request!["MULTI"]);
            requests.push(request!["EXEC"]);
        }
        let call = self.now();
        let mut replies = self.send_all(requests).await;
        if atomic {
            // The replies to the queued commands say nothing; EXEC's reply has all results.
            let executed = (replies.len() as u64 == count + 2).then(|| replies.pop()).flatten();
            replies = match executed {
                Some(Value::Array(items)) => items,
                Some(error) => vec![error; values.len()],
                None => Vec::new(),
            };
        }
        for (at, value) in values.into_iter().enumerate() {
            let outcome = judge(replies.get(at), id_of);
            self.note(stream, call, OpKind::Add { value, once: None, outcome });
        }
    }

    async fn read(&mut self, stream: Stream) {
        let call = self.now();
        let reply = self.send(request!["XRANGE", key(stream), "-", "+"]).await;
        if let Some(entries) = reply.as_ref().and_then(entries_of) {
            self.note_range(stream, call, entries);
        }
    }

    fn note_range(&mut self, stream: Stream, call: Duration, entries: Vec<ReadEntry>) {
        if Workload::of(stream).loses_entries() {
            self.known.retain(|(of, _)| *of != stream);
            self.known.extend(entries.iter().map(|(id, _)| (stream, *id)));
        }
        self.note(stream, call, OpKind::Range { start: (0, 0), entries, whole: true });
    }

    async fn append_and_read(&mut self, stream: Stream) {
        match self.entropy.below(5) {
            0 => self.read_or_count(stream).await,
            _ => self.append(stream).await,
        }
    }

    /// Reads a whole stream, or its length.
    async fn read_or_count(&mut self, stream: Stream) {
        if self.entropy.below(2) == 0 {
            return self.read(stream).await;
        }
        let call = self.now();
        let reply = self.send(request!["XLEN", key(stream)]).await;
        if let Some(count) = reply.as_ref().and_then(count_of) {
            self.note(stream, call, OpKind::Length { count });
        }
    }

    /// Sends half of its requests over gRPC.
    async fn use_grpc(&mut self, stream: Stream) {
        if self.entropy.below(2) == 0 {
            return self.append_and_read(stream).await;
        }
        let Some((process, _)) = &self.at else { return };
        let process = process.clone();
        let delay = self.shared.delay.clone();
        let call = self.now();
        if self.entropy.below(8) == 0 {
            match connection::range(&process, &delay, &key(stream)).await {
                Some(entries) => self.note_range(stream, call, entries),
                None => self.at = None,
            }
            return;
        }
        let value = self.value();
        let padding = self.padding();
        let text = connection::value_text(value, &padding);
        let fields = [("v", text.as_str()), ("p", padding.as_str())];
        let outcome = connection::append(&process, &delay, &key(stream), &fields).await;
        if outcome == Outcome::Unknown {
            self.at = None;
        }
        self.note(stream, call, OpKind::Add { value, once: None, outcome });
    }

    /// Appends with a producer id and retries whenever no reply comes. Occasionally repeats an
    /// append that succeeded long ago: a stream remembers more than each producer's newest one.
    async fn produce(&mut self, stream: Stream) {
        match self.entropy.below(16) {
            0 | 1 => return self.read_or_count(stream).await,
            2 if !self.acknowledged.is_empty() => {
                let at = self.entropy.below(self.acknowledged.len() as u64) as usize;
                self.shared.retried.fetch_add(1, Ordering::SeqCst);
                self.produce_one(self.acknowledged[at]).await;
                return;
            }
            _ => self.produced += 1,
        }
        let one = (stream, self.value(), (self.index as u64, self.produced));
        for attempt in 0..=RETRIES {
            if attempt > 0 {
                self.shared.retried.fetch_add(1, Ordering::SeqCst);
                self.at = self.at.take().filter(|_| self.entropy.below(2) == 0);
            }
            let Some(outcome) = self.produce_one(one).await else { return };
            // Half of the appends are retried although they succeeded.
            if outcome.is_done() && self.entropy.below(2) > 0 {
                self.acknowledged.push(one);
                return;
            }
        }
    }

    /// Sends an append once; `None` if no node runs.
    async fn produce_one(
        &mut self,
        (stream, value, once): IdempotentAppend,
    ) -> Option<Outcome<Id>> {
        if !self.connect() {
            return None;
        }
        let call = self.now();
        let request = self.add(stream, value, Some(once));
        let outcome = judge(self.send(request).await.as_ref(), id_of);
        self.note(stream, call, OpKind::Add { value, once: Some(once), outcome });
        Some(outcome)
    }

    /// A random entry among the first `percent` percent of those that this client last saw in a
    /// stream.
    fn some_known(&self, stream: Stream, percent: usize) -> Option<Id> {
        let known: Vec<Id> =
            self.known.iter().filter(|(of, _)| *of == stream).map(|(_, id)| *id).collect();
        let below = known.len() * percent / 100;
        known.get(self.entropy.below(below as u64) as usize).copied()
    }

    async fn trim(&mut self, stream: Stream) {
        let Some(before) = self.some_known(stream, 25) else { return };
        let call = self.now();
        let reply = self.send(request!["XTRIM", key(stream), "MINID", text_of(before)]).await;
        let outcome = judge(reply.as_ref(), count_of);
        self.note(stream, call, OpKind::Trim { before, outcome });
    }

    async fn delete(&mut self, stream: Stream) {
        match self.entropy.below(12) {
            0 => {
                let Some(id) = self.some_known(stream, 100) else { return };
                let call = self.now();
                let reply = self.send(request!["XDEL", key(stream), text_of(id)]).await;
                let outcome = judge(reply.as_ref(), count_of);
                self.note(stream, call, OpKind::Delete { ids: vec![id], outcome });
            }
            1 => self.trim(stream).await,
            2..=4 => self.read(stream).await,
            _ => self.append(stream).await,
        }
    }

    /// Reads the entries of a stream with blocking reads until reading is stopped.
    pub(crate) async fn follow(mut self, stream: Stream) -> Vec<Op> {
        let mut after = (0, 0);
        // Half of the clients block without a timeout: a retry would hide a lost wake-up.
        let is_patient = self.entropy.below(2) == 0;
        loop {
            let last_round = !self.shared.reading.load(Ordering::SeqCst);
            let block_ms = if is_patient && !last_round { "0" } else { BLOCK_MS };
            sleep(Duration::from_millis(1 + self.entropy.below(20))).await;
            if !self.connect() {
                continue;
            }
            let request =
                request!["XREAD", "BLOCK", block_ms, "STREAMS", key(stream), text_of(after)];
            let call = self.now();
            let reply = self.send(request).await;
            let reply = reply.as_ref().filter(|it| it.as_error().is_none());
            let Some(entries) = reply.and_then(first_of) else { continue };
            if let Some((last, _)) = entries.last().copied() {
                self.note(stream, call, OpKind::Follow { after, entries });
                after = last;
            } else if last_round {
                return self.ops;
            }
        }
    }

    /// Appends once when there are no faults. True if it succeeded.
    pub(crate) async fn append_once(mut self, stream: Stream) -> (bool, Vec<Op>) {
        let value = self.value();
        let call = self.now();
        let request = self.add(stream, value, None);
        let outcome = judge(self.send(request).await.as_ref(), id_of);
        self.note(stream, call, OpKind::Add { value, once: None, outcome });
        (outcome.is_done(), self.ops)
    }

    /// Blocks without a timeout for the next entry when there are no faults. True if it came.
    pub(crate) async fn wait_for_next(mut self, stream: Stream) -> bool {
        let newest = self.send(request!["XREVRANGE", key(stream), "+", "-", "COUNT", "1"]).await;
        let newest = newest.as_ref().and_then(entries_of).unwrap_or_default();
        let after = text_of(newest.first().map_or((0, 0), |(id, _)| *id));
        let reply = self.send(request!["XREAD", "BLOCK", "0", "STREAMS", key(stream), after]).await;
        reply.as_ref().and_then(first_of).is_some_and(|entries| !entries.is_empty())
    }

    /// Creates the groups that clients use.
    pub(crate) async fn make_groups(mut self) {
        for stream in (0..self.shared.streams).filter(|stream| Workload::of(*stream).has_group()) {
            let request = request!["XGROUP", "CREATE", key(stream), GROUP, "0", "MKSTREAM"];
            let reply = self.send(request).await;
            assert!(reply.as_ref().is_some_and(|it| it.as_error().is_none()), "{reply:?}");
        }
        self.make_jobs().await;
        self.make_ordered().await;
        self.make_tenants().await;
    }

    /// Reads from this client's node every stream, its pending entries and its group.
    pub(crate) async fn read_all(mut self) -> FinalState {
        let mut all = Vec::new();
        let mut pending = Vec::new();
        let mut groups = Vec::new();
        for stream in 0..self.shared.streams {
            let reply = self.send(request!["XRANGE", key(stream), "-", "+"]).await;
            let entries = reply.as_ref().and_then(entries_of);
            all.push(entries.unwrap_or_else(|| panic!("XRANGE without faults returned {reply:?}")));
            if Workload::of(stream).has_group() {
                pending.push(Some(self.pending(stream).await));
                let reply = self.send(request!["XINFO", "GROUPS", key(stream)]).await;
                groups.push(reply.as_ref().and_then(group_of));
            } else {
                pending.push(None);
                groups.push(None);
            }
        }
        (all, pending, groups)
    }

    async fn pending(&mut self, stream: Stream) -> Vec<Pending> {
        let request = request!["XPENDING", key(stream), GROUP, "-", "+", "1000000"];
        let reply = self.send(request).await;
        reply.as_ref().and_then(pending_of).expect("XPENDING succeeds without faults")
    }
}

/// An operation as a line of the trace.
struct Operation<'a> {
    client: usize,
    stream: Stream,
    what: &'a OpKind,
}

impl std::fmt::Display for Operation<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { client, stream, what } = self;
        write!(f, "client {client} stream {stream}: ")?;
        match what {
            OpKind::Range { entries, .. } => {
                write!(f, "range: {} entries to {:?}", entries.len(), entries.last())
            }
            what => write!(f, "{what:?}"),
        }
    }
}
