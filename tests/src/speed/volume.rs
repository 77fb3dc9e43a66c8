//! Many bytes in a short time: JSON events, in deep pipelines, to one stream of a new cluster.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::{Stream, StreamExt};
use resp::Value;
use resp_load::{Link, Load, Report, Step, Turn};
use weir_client::{Append, EntryId};

use super::side::{io_counter, page_faults};
use super::table::rate;
use super::{Measured, Side, Table, events, tell};
use crate::cluster::{Cluster, Options};
use crate::grpc::{self, block_on};

const STREAM: &str = "weir-volume";
const CONNECTIONS: usize = 6;
/// The entries that are sent together, and how many such turns a connection keeps unanswered.
const TURN_ENTRIES: usize = 64;
const PIPELINE: usize = 4;
/// The number of different turns. They repeat too seldom for a compressor to notice.
const TURNS: usize = 64;
const TIMEOUT: Duration = Duration::from_secs(3600);

/// The request that appends the entries.
#[derive(Clone, Copy)]
enum Request {
    Add,
    AddAll,
    Grpc,
}

impl Request {
    fn name(self) -> &'static str {
        match self {
            Self::Add => "XADD",
            Self::AddAll => "XADDALL",
            Self::Grpc => "AppendMany",
        }
    }

    fn turn(self, values: &[Bytes]) -> Turn {
        let check = |reply: &Value| reply.as_error().map_or(Ok(()), |it| Err(it.to_owned()));
        let step = match self {
            // Over gRPC, only the checks are used.
            Self::Add | Self::Grpc => values.iter().fold(Step::default(), |step, value| {
                step.ask(&[b"XADD", STREAM.as_bytes(), b"*", b"d", value], check)
            }),
            Self::AddAll => {
                let mut words: Vec<&[u8]> = vec![b"XADDALL", STREAM.as_bytes()];
                words.extend(values.iter().flat_map(|it| [&b"FIELDS"[..], b"1", b"d", it]));
                Step::default().ask(&words, check)
            }
        };
        Rc::new([step])
    }
}

/// Appends `bytes` by each kind of request.
///
/// # Errors
/// A cluster failed, or an append was refused.
pub fn run(bytes: u64) -> Result<Table> {
    let title = format!(
        "The first {} MB of a cluster: {CONNECTIONS} connections x {} JSON events of 1 KiB",
        bytes / 1_000_000,
        TURN_ENTRIES * PIPELINE
    );
    let columns =
        ["request", "MB/s", "CPU us", "p99 ms", "worst ms", "page faults", "written for each byte"];
    let mut table = Table::new(title, &columns);
    for request in [Request::Add, Request::AddAll, Request::Grpc] {
        tell(&format!("volume: {}", request.name()));
        table.rows.push(measure(request, bytes)?);
    }
    Ok(table)
}

fn measure(request: Request, bytes: u64) -> Result<Vec<String>> {
    let values: Rc<[Bytes]> =
        events::of_size(1024).map(Bytes::from).take(TURNS * TURN_ENTRIES).collect();
    let turn_bytes = (values[0].len() * TURN_ENTRIES) as u64;

    let mut cluster = Cluster::start(&Options::one_shard())?;
    let side = Side::weir(&cluster);
    let before = Counters::of(&side)?;
    let turns = bytes.div_ceil(turn_bytes);
    let append = || block_on(append(request, &cluster, &side, &values, turns));
    let (measured, report) = Measured::of_load(&side, append)?;
    let after = Counters::of(&side)?;
    cluster.stop()?;

    let entries = turns as f64 * TURN_ENTRIES as f64;
    let bytes = (turns * turn_bytes) as f64;
    let written = (after.written_bytes - before.written_bytes) as f64 / side.pids.len() as f64;
    Ok(vec![
        request.name().to_owned(),
        rate(Some(bytes / report.duration.as_secs_f64() / 1e6)),
        format!("{:.1}", measured.cpu_us / TURN_ENTRIES as f64),
        rate(Some(measured.p99_ms)),
        rate(Some(report.latencies_us.max() as f64 / 1000.0)),
        format!("{:.2}", (after.page_faults - before.page_faults) as f64 / entries),
        format!("{:.2}", written / bytes),
    ])
}

async fn append(
    request: Request,
    cluster: &Cluster,
    side: &Side,
    values: &Rc<[Bytes]>,
    count: u64,
) -> Report {
    let turns: Vec<Turn> = values.chunks(TURN_ENTRIES).map(|it| request.turn(it)).collect();
    let begun = Cell::new(0);
    let turn = |_, _| {
        let number = begun.replace(begun.get() + 1);
        (number < count).then(|| Rc::clone(&turns[number as usize % TURNS]))
    };
    let load = Load { pipeline: PIPELINE, whole: true, ..side.load(CONNECTIONS, TIMEOUT) };
    let open_call = async |index: usize| {
        let (appends, requests) = unbounded();
        let results = grpc::client(cluster, index % cluster.nodes.len()).append_many(requests);
        let next = index * values.len() / CONNECTIONS;
        Ok(Call { values: values.clone(), next, appends, results, result: None })
    };
    match request {
        Request::Add | Request::AddAll => load.run(&turn).await,
        Request::Grpc => load.run_over(open_call, &turn).await,
    }
}

/// An `AppendMany` call, which sends the next values in the place of each step.
struct Call<S> {
    values: Rc<[Bytes]>,
    next: usize,
    appends: UnboundedSender<Append>,
    results: S,
    result: Option<Value>,
}

impl<S: Stream<Item = Result<EntryId, weir_client::Error>> + Unpin> Link for Call<S> {
    fn queue(&mut self, _: &Step) {
        for _ in 0..TURN_ENTRIES {
            self.next = (self.next + 1) % self.values.len();
            let append = Append::to(STREAM).field("d", self.values[self.next].clone());
            // If the call has ended, so have its results.
            drop(self.appends.unbounded_send(append));
        }
    }

    async fn exchange(&mut self) -> io::Result<()> {
        let result = self.results.next().await.ok_or(io::ErrorKind::UnexpectedEof)?;
        self.result = Some(result.map(|_| Value::Null).map_err(io::Error::other)?);
        Ok(())
    }

    fn buffered_reply(&mut self) -> io::Result<Option<Value>> {
        Ok(self.result.take())
    }
}

/// What the kernel has counted for all processes of a side.
#[derive(Default)]
struct Counters {
    /// The bytes for disks, without those for sockets.
    written_bytes: u64,
    page_faults: u64,
}

impl Counters {
    fn of(side: &Side) -> Result<Self> {
        let mut sum = Self::default();
        for pid in &side.pids {
            sum.written_bytes += io_counter(*pid, "write_bytes")?;
            sum.page_faults += page_faults(*pid).context("a node has ended")?;
        }
        Ok(sum)
    }
}
