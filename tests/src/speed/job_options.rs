//! What outcomes and priorities cost: one worker drains a queue under each policy, a thousand jobs at a time.

use anyhow::{Context, Result, ensure};
use base::{Clock, SystemClock};

use super::backlog::read;
use super::{Table, tell};
use crate::client::Client;
use crate::cluster::{Cluster, Options};

/// How a worker ends its jobs.
#[derive(Clone, Copy)]
enum Ending {
    /// One XACK for all.
    Ack,
    /// A pipeline with an XGROUP COMPLETE for each, whose result has this many bytes.
    Complete(usize),
}

const CASES: [(&str, &str, Ending); 7] = [
    ("neither", "", Ending::Ack),
    ("PRIORITYBY", " PRIORITYBY level", Ending::Ack),
    ("PRIORITYBY and FAIRBY", " PRIORITYBY level FAIRBY tenant", Ending::Ack),
    ("KEEPOUTCOMES", " KEEPOUTCOMES 3600000", Ending::Ack),
    ("results that are ignored", "", Ending::Complete(32)),
    ("results of 32 B", " KEEPOUTCOMES 3600000", Ending::Complete(32)),
    ("results of 1 KiB", " KEEPOUTCOMES 3600000", Ending::Complete(1024)),
];

/// # Errors
/// A cluster failed, a request was refused, or jobs were left.
pub fn run(jobs_count: usize) -> Result<Table> {
    let title = format!("One worker drains {jobs_count} jobs, 1,000 at a time");
    let mut table = Table::new(title, &["case", "jobs/s", "memory of groups, B per job"]);
    for (name, policy, ending) in CASES {
        tell(&format!("jobs: {name}"));
        let mut cluster = Cluster::start(&Options::one_shard().with_configured_elections())?;
        cluster.wait_for_first_transfer()?;
        let mut client = cluster.client(0);
        client.ask_all([
            "XGROUP CREATE jobs g 0 MKSTREAM".into(),
            format!("XGROUP SETPOLICY jobs g ACKWAIT 3600000{policy}"),
        ])?;
        client.ask_all(
            (0..jobs_count).map(|n| format!("XADD jobs * level {} tenant {}", 1 + n % 5, n % 999)),
        )?;
        let began = SystemClock.monotonic();
        drain(&mut client, jobs_count, ending).context(name)?;
        let rate = jobs_count as f64 / (SystemClock.monotonic() - began).as_secs_f64();
        let bytes = memory_of_groups(&mut client)? / jobs_count as f64;
        table.rows.push(vec![name.to_owned(), format!("{rate:.0}"), format!("{bytes:.1}")]);
        cluster.stop()?;
    }
    Ok(table)
}

fn drain(client: &mut Client, jobs_count: usize, ending: Ending) -> Result<()> {
    let mut left = jobs_count;
    while left > 0 {
        let ids = read(client)?;
        ensure!(!ids.is_empty(), "{left} jobs are left");
        left -= ids.len();
        match ending {
            Ending::Ack => client.ask_all([format!("XACK jobs g {}", ids.join(" "))])?,
            Ending::Complete(bytes) => {
                client.ask_all(
                    ids.iter().map(|id| format!("XGROUP COMPLETE jobs g {id} {id:x<bytes$}")),
                )?;
            }
        }
    }
    Ok(())
}

fn memory_of_groups(client: &mut Client) -> Result<f64> {
    let info = client.ask("INFO memory");
    let mut lines = info.as_text().context("INFO has no text")?.lines();
    Ok(lines
        .find_map(|it| it.strip_prefix("state_memory_groups:"))
        .context("INFO lacks the figure")?
        .parse()?)
}
