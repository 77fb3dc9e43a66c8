//! `trials waiters`: the cost of blocked readers.

use std::io::Write;

use anyhow::{Context, ensure};
use tests::blocked::until_blocked;
use tests::cluster::{Cluster, Options};
use tests::machine::descriptors;
use tests::speed::wake::{Pair, READS};
use tests::wait;

/// Measure how long a blocked reader takes to wake up, and what thousands of them cost
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Connections that wait on one stream at one node
    #[arg(long, default_value_t = 10_000)]
    readers: usize,
    /// Wake-ups of a single reader
    #[arg(long, default_value_t = 1_000)]
    rounds: usize,
}

/// Descriptors beside those of the readers.
const DESCRIPTORS_ROOM: u64 = 1_000;

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    descriptors::allow(arguments.readers as u64 + DESCRIPTORS_ROOM)?;
    let extra = format!("[limits]\nconnections_max = {}\n", arguments.readers + 100);
    let cluster = Cluster::start(&Options { shards: 1, extra, ..Options::default() })?;
    let leader = cluster.leader_of_most().context("no shard has a leader")?;
    let places = [(leader, "the leader"), ((leader + 1) % 3, "a follower")];
    for (index, place) in places {
        one_reader(&cluster, index, place, arguments.rounds)?;
    }
    for (index, place) in places {
        many_readers(&cluster, index, place, arguments.readers)?;
    }
    Ok(())
}

fn say(text: &str) {
    drop(writeln!(std::io::stdout(), "{text}"));
}

/// Measures the time from sending an XADD to the leader until a reader at a node has the entry.
fn one_reader(cluster: &Cluster, index: usize, place: &str, times: usize) -> anyhow::Result<()> {
    let leader = cluster.leader_of_most().context("no shard has a leader")?;
    let reader = cluster.nodes[index].resp();
    let writer = cluster.nodes[leader].resp();
    let pair = Pair { reader: &reader, writer: &writer, wait: None, times };
    for (name, read) in READS {
        let took = pair.measure(read)?.reader;
        let at = |quantile| took.value_at_quantile(quantile) as f64 / 1000.0;
        let p50 = at(0.5);
        let p99 = at(0.99);
        say(&format!(
            "{name} at {place}: woken after {p50:.2} ms (p50), {p99:.2} ms (p99), {times} times"
        ));
    }
    Ok(())
}

/// Measures many connections of one node that wait for the same entry.
fn many_readers(cluster: &Cluster, index: usize, place: &str, count: usize) -> anyhow::Result<()> {
    let node = &cluster.nodes[index];
    let mut observer = node.client()?;
    let resident = || node.resident_bytes().context("resident memory is unknown");
    let before = resident()?;
    let mut readers = Vec::with_capacity(count);
    for _ in 0..count {
        let mut reader = node.client()?;
        reader.send_line("XREAD BLOCK 0 STREAMS many $")?;
        readers.push(reader);
    }
    until_blocked(&mut observer, count)?;
    let each = resident()?.saturating_sub(before) as f64 / count as f64;
    let began = wait::now();
    observer.ask("XADD many * f v");
    for reader in &mut readers {
        let reply = reader.reply()?.to_string();
        ensure!(reply.contains("'many'"), "a reader was woken with {reply}");
    }
    let took = wait::now() - began;
    say(&format!(
        "{count} readers at {place}: {:.1} KiB each, all have the entry after {:.0} ms",
        each / 1024.0,
        took.as_secs_f64() * 1000.0
    ));
    until_blocked(&mut observer, 0)
}
