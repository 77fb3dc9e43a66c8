//! Four consumers work off one stream in batches of 100: over RESP and over gRPC, with and without a policy. Each consumer
//! waits until its batch is settled. Every measurement has a new group on the same entries.

use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, ensure};
use futures::StreamExt;

use resp::Value;
use weir_client::{ConsumerOptions, Settled};

use super::commands::read;
use super::table::{rate, ratio};
use super::{Measured, Plan, Side, Table, events, prepare, tell};
use crate::client::Client;
use crate::cluster::Cluster;
use crate::{grpc, wait};

const STREAM: &str = "weir-queue";
const POLICY: &str =
    "ACKWAIT 30000 BACKOFF 0,1000 MAXDELIVER 5 DEADLETTER {weir-queue}:dead PROTECT";
const CONSUMERS: usize = 4;
const BATCH: usize = 100;
const PAYLOAD_BYTES: usize = 100;

struct Case<'a> {
    side: &'a Side,
    /// The cluster, if the consumers use gRPC.
    grpc: Option<&'a Cluster>,
    has_policy: bool,
    found: Vec<Measured>,
}

/// Measures queues.
///
/// # Errors
/// A connection broke, or a reply was unexpected.
pub fn run(plan: &Plan<'_>, cluster: &Cluster) -> anyhow::Result<Table> {
    let entries = plan.turns * CONSUMERS * BATCH;
    let mut cases = Vec::new();
    for side in plan.sides {
        let add = format!("XADD {STREAM} * data {}", events::one(PAYLOAD_BYTES));
        prepare(side, 0, std::iter::repeat_n(add, entries))?;
        let all = [(None, false), (None, true), (Some(cluster), false), (Some(cluster), true)];
        let supported = all.into_iter().take(if side.is_weir() { all.len() } else { 1 });
        cases.extend(supported.map(|(grpc, has_policy)| Case {
            side,
            grpc,
            has_policy,
            found: Vec::new(),
        }));
    }
    for round in 1..=plan.rounds {
        tell(&format!("queue, round {round} of {}", plan.rounds));
        // Each round begins with another case, so that periodic work such as checkpoints hits all alike.
        let start = round % cases.len();
        let (later, first) = cases.split_at_mut(start);
        first.iter_mut().chain(later).try_for_each(|case| case.measure(entries))?;
    }
    plan.sides.iter().try_for_each(|side| prepare(side, 0, [format!("DEL {STREAM}")]))?;
    let title = format!(
        "Entries delivered and settled: {CONSUMERS} consumers, batches of {BATCH}, {PAYLOAD_BYTES} B, medians of {} rounds",
        plan.rounds
    );
    let columns = ["system", "protocol", "policy", "entries/s", "CPU us", "ratio to no policy"];
    let mut table = Table::new(title, &columns);
    let mut before = None;
    for case in &cases {
        let Measured { per_second, cpu_us, .. } =
            Measured::median(&case.found).context("no rounds")?;
        let protocol = if case.grpc.is_some() { "gRPC" } else { "RESP" };
        let names = [case.side.name, protocol, if case.has_policy { "yes" } else { "no" }];
        // A case with a policy follows the same case without one.
        let without = if case.has_policy { before } else { None };
        before = Some(per_second);
        let figures =
            [rate(Some(per_second)), format!("{cpu_us:.1}"), ratio(Some(per_second), without)];
        table.rows.push([names.map(str::to_owned), figures].concat());
    }
    Ok(table)
}

impl Case<'_> {
    fn measure(&mut self, entries: usize) -> anyhow::Result<()> {
        let side = self.side;
        let policy = self.has_policy.then(|| format!("XGROUP SETPOLICY {STREAM} g {POLICY}"));
        prepare(side, 0, [format!("XGROUP CREATE {STREAM} g 0")].into_iter().chain(policy))?;
        let began = wait::now();
        let cpu_before = side.cpu_seconds();
        let settled = match self.grpc {
            Some(cluster) => grpc::block_on(over_grpc(cluster, entries))?,
            None => std::thread::scope(|scope| {
                let consumers: Vec<_> =
                    (0..CONSUMERS).map(|at| scope.spawn(move || over_resp(side, at))).collect();
                consumers
                    .into_iter()
                    .map(|it| it.join().expect("it doesn't panic"))
                    .sum::<anyhow::Result<usize>>()
            })?,
        };
        ensure!(settled == entries, "{settled} of {entries} entries were settled");
        let per_second = entries as f64 / (wait::now() - began).as_secs_f64();
        let cpu_us = (side.cpu_seconds() - cpu_before) * 1e6 / entries as f64;
        self.found.push(Measured { per_second, cpu_us, ..Measured::default() });
        prepare(side, 0, [format!("XGROUP DESTROY {STREAM} g")])
    }
}

/// One consumer. It sends each XACK together with the next read, as `Consume` does with its credit. Returns the number of
/// entries that it settled.
fn over_resp(side: &Side, consumer: usize) -> anyhow::Result<usize> {
    let mut client = Client::open(&side.addresses[consumer % side.addresses.len()])?;
    let next = format!("XREADGROUP GROUP g c{consumer} COUNT {BATCH} STREAMS {STREAM} >");
    let mut reply = client.ask(&next);
    let mut settled = 0;
    while let Some(entries) = read(&reply).and_then(Value::as_items) {
        let ids = entries.iter().filter_map(|entry| entry.as_items()?.first()?.as_text());
        let mut requests = bytes::BytesMut::new();
        resp::write_request(
            &mut requests,
            &["XACK", STREAM, "g"].into_iter().chain(ids).collect::<Vec<_>>(),
        );
        resp::write_request(&mut requests, &next.split(' ').collect::<Vec<_>>());
        client.send(&requests)?;
        settled += usize::try_from(client.reply()?.as_integer().context("XACK failed")?)?;
        reply = client.reply()?;
    }
    Ok(settled)
}

/// All consumers. Returns the number of entries that they settled.
async fn over_grpc(cluster: &Cluster, entries: usize) -> anyhow::Result<usize> {
    let settled = &AtomicUsize::new(0);
    let consume = |consumer: usize| {
        Box::pin(async move {
            let group = grpc::client(cluster, consumer % cluster.nodes.len()).group(STREAM, "g");
            let options = ConsumerOptions::default()
                .name(format!("c{consumer}"))
                .credit(u32::try_from(BATCH)?);
            let mut batches = group.consume(options).ready_chunks(BATCH);
            while settled.load(Ordering::Relaxed) < entries {
                let batch = batches.next().await.context("the consumer ended")?;
                let acks: Result<Vec<_>, _> =
                    batch.into_iter().map(|it| it.map(|it| it.ack())).collect();
                for ack in acks? {
                    let result = ack.await?;
                    ensure!(result == Settled::Done, "{result:?}");
                    settled.fetch_add(1, Ordering::Relaxed);
                }
            }
            Ok(settled.load(Ordering::Relaxed))
        })
    };
    // The consumer that settles the last entry ends first.
    futures::future::select_all((0..CONSUMERS).map(consume)).await.0
}
