//! A cluster of real processes under more load than it can serve: four times its own rate, entries of the largest size, one
//! stream that all clients write to, and clients that never read replies; then a slow follower. The result is a table of
//! requirements. Lost entries are the subject of `chaos`.

mod flood;
mod readers;
mod slow;
mod table;
mod watch;

use std::cell::Cell;
use std::time::Duration;

use anyhow::Context;
use futures::future::join;
use resp_load::Report;

pub use table::{Row, Table};

use crate::cluster::{Cluster, Options};
use crate::grpc::block_on;
use crate::timeouts::HANG_LIMIT;
use flood::{busy, flood, median, samples, slowest_texts};

/// Memory that a node may use beside its `memory` setting, as documented: threads, buffers of sockets, HTTP/2, sled, and the
/// allocator.
const FIXED_BYTES: u64 = 384 << 20;
/// The nodes' default request timeout.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Time beyond the request timeout, for bytes that wait in sockets.
const DEADLINE_ROOM: Duration = Duration::from_secs(1);
/// Time after the overload until the p99 must be back.
pub const RECOVERED_AFTER: Duration = Duration::from_secs(10);
/// Tolerance for the p99 on a busy machine.
const P99_FACTOR: f64 = 2.0;
const P99_ROOM_MS: f64 = 20.0;
/// Share of its former rate that a cluster must reach afterwards. With libc's allocator it reached a quarter.
const LEFT_LEAST: f64 = 0.4;
/// Share of the planned load that must be offered, and requests per append that succeeded, since the others are refused.
const OFFERED_LEAST: f64 = 0.95;
const ASKED_LEAST: f64 = 1.5;
const CONNECTIONS: usize = 200;
/// Appends of almost the largest entries.
const HUGE_CONNECTIONS: usize = 4;
const HUGE_RATE: f64 = 40.0;
const HUGE_BYTES: usize = (1 << 20) - 64;
const SETTLE: Duration = Duration::from_secs(2);

/// Size of the test.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Length of the overload.
    pub length: Duration,
    /// Offered load as a multiple of what the cluster can serve.
    pub times: f64,
    /// Length of a load before the first measurement, since some disks are faster at first.
    pub warm: Duration,
    /// Length of each measurement before and after the overload.
    pub measure: Duration,
    /// Pause between the overload and the next measurement.
    pub recovery: Duration,
    pub readers: usize,
    /// The nodes' `memory` setting.
    pub memory_bytes: u64,
    pub request_timeout: Duration,
    /// Rounds with and without a slow follower.
    pub rounds: usize,
}

/// Runs the test.
///
/// # Errors
/// The cluster did not start, or a node ended.
pub fn run(plan: &Plan, progress: &dyn Fn(&str)) -> anyhow::Result<Table> {
    let extra = format!(
        "[limits]\nmemory = {}\nconnections_max = {}\nrequest_timeout_ms = {}\n",
        plan.memory_bytes,
        plan.readers + 1_000,
        plan.request_timeout.as_millis()
    );
    let mut cluster = Cluster::start(&Options { shards: 1, extra, ..Options::default() })?;
    let mut table = Table::default();
    block_on(overload(&cluster, plan, progress, &mut table))?;
    if plan.rounds > 0 {
        slow::measure(&mut cluster, plan, progress, &mut table)?;
    }
    cluster.wait_equal(HANG_LIMIT).context("after the overload")?;
    table.add("replicas equal at the end", "yes", "yes".to_owned(), true);
    cluster.stop()?;
    Ok(table)
}

async fn overload(
    cluster: &Cluster,
    plan: &Plan,
    progress: &dyn Fn(&str),
    table: &mut Table,
) -> anyhow::Result<()> {
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.resp()).collect();
    let small = |rate, length| flood(&addresses, CONNECTIONS, rate, length, 100);
    let thrice = async |rate| {
        let run = || small(Some(rate), plan.measure);
        median([run().await, run().await, run().await])
    };
    progress("full load until the disk has its steady speed");
    let warm = small(None, plan.warm).await;
    progress("measuring the full load");
    let most = small(None, plan.measure).await;
    let rate = most.per_second();
    table.note("appends a second at first", format!("{:.0}", warm.per_second()));
    table.note("appends a second that it can take", format!("{rate:.0}"));
    tokio::time::sleep(SETTLE).await;
    progress("a quarter of the full load");
    let calm = thrice(rate / 4.0).await;

    let peaks = watch::peaks(cluster)?;
    progress(&format!(
        "{} times the full load, and {} clients that never read",
        plan.times, plan.readers
    ));
    let huge = flood(&addresses, HUGE_CONNECTIONS, Some(HUGE_RATE), plan.length, HUGE_BYTES);
    let over = small(Some(rate * plan.times), plan.length);
    let closed = Cell::new(0);
    let (huge, over) = tokio::select! {
        loads = join(huge, over) => loads,
        never = readers::run(&addresses, plan.readers, &closed) => match never {},
    };
    progress("a quarter of the full load again");
    tokio::time::sleep(plan.recovery).await;
    let after = thrice(rate / 4.0).await;
    let peaks = peaks.finish()?.concat();
    progress("the full load again");
    let again = small(None, plan.measure).await;
    let all = [&warm, &most, &calm, &over, &huge, &after, &again];
    table.answers += all.iter().map(|report| report.ended).sum::<u64>();
    offered(table, plan, rate, &over);
    fill(table, plan, &[&calm, &over, &huge, &after], &peaks, closed.get());
    let left = again.per_second() / rate;
    let required = format!("at least {:.0} %", LEFT_LEAST * 100.0);
    table.add(
        "all that it can take, after",
        &required,
        format!("{:.0} %", left * 100.0),
        left >= LEFT_LEAST,
    );
    Ok(())
}

/// Checks that the load was an overload: clients that are too slow, or wait for every reply, offer less.
fn offered(table: &mut Table, plan: &Plan, rate: f64, over: &Report) {
    let wanted = (over.begun + over.held_back) as f64 / plan.length.as_secs_f64() / rate;
    let least = plan.times * OFFERED_LEAST;
    table.add(
        "load, of all that it can take",
        &format!("at least {least:.1} times"),
        format!("{wanted:.1} times"),
        wanted >= least,
    );
    let asked = (over.begun + over.held_back) as f64 / over.done_count().max(1) as f64;
    table.add(
        "offered, of what was done",
        &format!("at least {ASKED_LEAST:.1} times"),
        format!("{asked:.1} times"),
        asked >= ASKED_LEAST,
    );
}

fn fill(table: &mut Table, plan: &Plan, reports: &[&Report; 4], peaks: &[u64], closed: u64) {
    let [calm, over, huge, after] = reports;
    let mib = |bytes: u64| format!("{} MiB", bytes >> 20);
    let most = plan.memory_bytes + FIXED_BYTES;
    for (index, peak) in peaks.iter().enumerate() {
        let what = format!("node {}: resident memory", index + 1);
        table.add(&what, &format!("at most {}", mib(most)), mib(*peak), *peak <= most);
    }
    table.note("appends a second under overload", format!("{:.0}", over.per_second()));
    table.note("of them asked, held back", format!("{} {}", over.begun, over.held_back));
    let refused = busy(over) + busy(huge);
    table.note("refused with -BUSY", refused.to_string());
    let excess = refused + over.held_back;
    table.add("held back or refused", "more than none", excess.to_string(), excess > 0);
    table.note("deaf readers closed", closed.to_string());
    table.note("appends of 1 MiB done", huge.done_count().to_string());
    let slowest = [over.slowest, huge.slowest].concat().into_iter().map(|it| it.latency);
    let late = slowest.max().unwrap_or_default();
    for (of, report) in [("100 B", over), ("1 MiB", huge)] {
        for (how, text) in slowest_texts(report) {
            table.note(&format!("  {of}, {how}"), text);
        }
    }
    // The timeout begins when a node reads the request. Until then, all others may be served before it.
    let turn_seconds = (CONNECTIONS * flood::PENDING_MAX) as f64 / over.per_second().max(1.0);
    let allowed = plan.request_timeout + DEADLINE_ROOM + Duration::from_secs_f64(turn_seconds);
    table.add(
        "longest answer, -BUSY included",
        &format!("at most {:.0} s", allowed.as_secs_f64()),
        format!("{:.2} s", late.as_secs_f64()),
        late <= allowed,
    );
    let others: u64 = reports.iter().map(|report| report.errors_count() - busy(report)).sum();
    table.add("other refusals, broken connections", "0", others.to_string(), others == 0);
    for (of, report) in [("calm", calm), ("overload", over), ("1 MiB", huge), ("after", after)] {
        samples(report).for_each(|line| table.note(&format!("  such as, {of}"), line));
    }
    table.note("p99 at a quarter of the rate", format!("{:.1} ms", calm.percentile_ms(0.99)));
    let allowed =
        (calm.percentile_ms(0.99) * P99_FACTOR).max(calm.percentile_ms(0.99) + P99_ROOM_MS);
    let p99 = after.percentile_ms(0.99);
    table.add(
        "the same 10 s after",
        &format!("at most {allowed:.1} ms"),
        format!("{p99:.1} ms"),
        p99 <= allowed,
    );
    let rate = after.per_second() / calm.per_second();
    table.add("and its rate", "at least 95 %", format!("{:.0} %", rate * 100.0), rate >= 0.95);
}
