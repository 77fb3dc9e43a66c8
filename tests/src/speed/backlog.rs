//! The day on which the service behind a queue is down: jobs back up under each policy, an operator changes
//! the policy, and workers drain the queue. All the while a client appends to another stream of the same shard.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base::{Clock, SystemClock};
use resp::Value;

use super::{Table, tell};
use crate::client::Client;
use crate::cluster::{Cluster, Options};

const READ: &str = "XREADGROUP GROUP g worker COUNT 1000 STREAMS jobs >";

/// The number of different keys or tenants.
const KEYS: usize = 1000;

/// The pause between two appends to the other stream.
const PROBE_EVERY: Duration = Duration::from_millis(2);

/// How long the worker may find nothing. It is far more than the delay of any job.
const DRAIN_IDLE_MAX: Duration = Duration::from_secs(120);

struct Case {
    name: &'static str,
    policy: &'static str,
    /// How the worker gives each job back while the service is down. `{}` stands for the ids.
    nack: Option<&'static str>,
    /// What the operator does then. The jobs that the worker holds must come again afterwards.
    changes: &'static [&'static str],
}

const DELETE_WORKER: &str = "XGROUP DELCONSUMER jobs g worker";

const CASES: &[Case] = &[
    Case {
        name: "no policy, then ACKWAIT",
        policy: "",
        nack: None,
        changes: &["XGROUP SETPOLICY jobs g ACKWAIT 1000"],
    },
    Case {
        name: "ACKWAIT is lowered",
        policy: " ACKWAIT 3600000",
        nack: None,
        changes: &["XGROUP SETPOLICY jobs g ACKWAIT 1000", DELETE_WORKER],
    },
    Case {
        name: "BACKOFF, then ORDERBY",
        policy: " BACKOFF 15000 JITTER 20",
        nack: Some("FAIL {}"),
        changes: &["XGROUP SETPOLICY jobs g ORDERBY key"],
    },
    Case {
        name: "snoozed, then RATE",
        policy: " MAXDELIVER 5 DEADLETTER {jobs}:dead",
        nack: Some("SILENT {} DELAY 15000"),
        changes: &["XGROUP SETPOLICY jobs g RATE 10000 10 MAXBACKLOG 1000"],
    },
    Case {
        name: "ORDERBY, then FAIRBY",
        policy: " ORDERBY key",
        nack: None,
        changes: &["XGROUP SETPOLICY jobs g FAIRBY key PERKEY 10", DELETE_WORKER],
    },
    Case {
        name: "FAIRBY, then MAXPENDING",
        policy: " FAIRBY key",
        nack: None,
        changes: &["XGROUP SETPOLICY jobs g FAIRBY key ACKWAIT 1000 MAXPENDING 1000"],
    },
    Case {
        name: "FAIRBY, then a trim",
        policy: " FAIRBY key PERKEY 500",
        nack: None,
        changes: &["XTRIM jobs MAXLEN 1000", "XGROUP SETPOLICY jobs g ACKWAIT 1000"],
    },
    Case {
        name: "PRIORITYBY, then FAIRBY",
        policy: " PRIORITYBY key MAXPENDING 1000",
        nack: None,
        changes: &[
            "XGROUP SETPOLICY jobs g PRIORITYBY key FAIRBY key KEEPOUTCOMES 3600000",
            DELETE_WORKER,
        ],
    },
];

/// Runs the cases whose names contain one of `names`, or all. Also returns the number of elections.
///
/// # Errors
/// A cluster failed, a request was refused, or jobs were left.
pub fn run(jobs_count: usize, names: &[String]) -> Result<(Table, u64)> {
    let title = format!("{jobs_count} jobs back up: the longest append to another stream, in ms");
    let mut table =
        Table::new(title, &["case", "backing up", "status", "change", "draining", "elections"]);
    let mut elections_count = 0;
    for case in CASES
        .iter()
        .filter(|case| names.is_empty() || names.iter().any(|it| case.name.contains(it)))
    {
        tell(&format!("backlog: {}", case.name));
        let mut cluster = Cluster::start(&Options::one_shard().with_configured_elections())?;
        cluster.wait_for_first_transfer()?;
        let first_term = cluster.leader_and_term()?.1;
        let pauses = measure(case, &cluster, jobs_count).context(case.name)?;
        let elections = cluster.leader_and_term()?.1 - first_term;
        cluster.wait_equal(DRAIN_IDLE_MAX)?;
        cluster.stop()?;

        let mut row = vec![case.name.to_owned()];
        row.extend(pauses.map(|it| it.as_millis().to_string()));
        row.push(elections.to_string());
        tell(&format!("backlog: {}", row.join(" | ")));
        table.rows.push(row);
        elections_count += elections;
    }
    Ok((table, elections_count))
}

fn measure(case: &Case, cluster: &Cluster, jobs_count: usize) -> Result<[Duration; 4]> {
    let mut client = cluster.client(0);
    let probe = &mut cluster.client(1);
    client.ask_all([
        "XGROUP CREATE jobs g 0 MKSTREAM".into(),
        format!("XGROUP SETPOLICY jobs g{}", case.policy),
    ])?;
    Ok([
        longest_append(probe, || back_up(&mut client, case, jobs_count))?,
        longest_append(probe, || cluster.status().map(drop))?,
        longest_append(probe, || {
            case.changes.iter().try_for_each(|line| client.ask_all([(*line).to_owned()]))
        })?,
        longest_append(probe, || drain(&mut client))?,
    ])
}

/// Appends to another stream until `work` is done, and returns the longest time that an append took.
fn longest_append(probe: &mut Client, work: impl FnOnce() -> Result<()>) -> Result<Duration> {
    let (working, done) = channel::<()>();
    thread::scope(|scope| {
        let appending = scope.spawn(move || {
            let mut longest = Duration::ZERO;
            loop {
                let began = SystemClock.monotonic();
                probe.ask_all(["XADD other * f v".to_owned()])?;
                longest = longest.max(SystemClock.monotonic() - began);
                if done.recv_timeout(PROBE_EVERY) == Err(RecvTimeoutError::Disconnected) {
                    return Ok(longest);
                }
            }
        });
        let worked = work();
        drop(working);
        worked.and(appending.join().expect("the probe doesn't panic"))
    })
}

fn back_up(client: &mut Client, case: &Case, jobs_count: usize) -> Result<()> {
    for first in (0..jobs_count).step_by(KEYS) {
        client.ask_all(
            (0..KEYS.min(jobs_count - first)).map(|key| format!("XADD jobs * key {key}")),
        )?;
        let ids = read(client)?;
        if let Some(nack) = case.nack.filter(|_| !ids.is_empty()) {
            let named = format!("IDS {} {}", ids.len(), ids.join(" "));
            client.ask_all([format!("XNACK jobs g {}", nack.replace("{}", &named))])?;
        }
    }
    Ok(())
}

fn drain(client: &mut Client) -> Result<()> {
    let mut worked = SystemClock.monotonic();
    loop {
        let ids = read(client)?;
        if !ids.is_empty() {
            client.ask_all([format!("XACK jobs g {}", ids.join(" "))])?;
            worked = SystemClock.monotonic();
            continue;
        }
        let groups = client.ask("XINFO GROUPS jobs");
        let fields = items(items(&groups).first().context("the group is gone")?);
        let is_zero = |name| {
            fields.chunks(2).any(|it| it[0].as_text() == Some(name) && it[1] == Value::Integer(0))
        };
        if is_zero("pending") && is_zero("lag") {
            return Ok(());
        }
        ensure!(SystemClock.monotonic() - worked < DRAIN_IDLE_MAX, "jobs are left: {groups}");
    }
}

/// Returns the ids of the next jobs.
pub(super) fn read(client: &mut Client) -> Result<Vec<String>> {
    let reply = client.ask(READ);
    ensure!(reply.as_error().is_none(), "{READ}: {reply}");
    let entries = items(&reply).iter().flat_map(|stream| items(&items(stream)[1]));
    Ok(entries.filter_map(|entry| Some(items(entry)[0].as_text()?.to_owned())).collect())
}

fn items(reply: &Value) -> &[Value] {
    reply.as_items().unwrap_or_default()
}
