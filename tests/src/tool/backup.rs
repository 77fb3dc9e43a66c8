//! `trials backup`: the cost of a first and a second backup to a bucket.

use std::io::Write;

use anyhow::{Context, ensure};
use tests::bucket::cost::{Cost, append, measure};
use tests::bucket::{Bucket, URL};
use tests::cluster::Deployment;

const MB: u64 = 1_000_000;

/// Back up a node to SeaweedFS, append a little, and count what the second backup costs
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Megabytes before the first backup. The disk needs room for three times as much
    #[arg(long, default_value_t = 10_000)]
    megabytes: u64,
    /// Megabytes that are appended before the second
    #[arg(long, default_value_t = 10)]
    appended: u64,
    /// Streams that share the entries
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    streams: u64,
    /// Restore the second backup into a new node, too
    #[arg(long)]
    restore: bool,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let Arguments { megabytes, appended, streams, restore } = *arguments;
    let bucket = Bucket::start()?.context("SeaweedFS is needed")?;
    let deployment = Deployment::start(1, "")?;
    for (name, megabytes) in [("first backup", megabytes), ("second backup", appended)] {
        say(&format!("appending {megabytes} MB"));
        append(&deployment, streams, megabytes * MB)?;
        report(name, &measure(&deployment, &bucket, &format!("backup {URL}"))?);
    }
    if restore {
        let length = |it: &Deployment| anyhow::Ok(it.client(&it.nodes[0].resp())?.text("XLEN s0"));
        let expected = length(&deployment)?;
        drop(deployment);
        let other = Deployment::start(1, "")?;
        report("restore", &measure(&other, &bucket, &format!("restore {URL}"))?);
        ensure!(length(&other)? == expected, "the restored stream has another length");
    }
    Ok(())
}

fn report(name: &str, cost: &Cost) {
    let [read, from_node, to_node, to_bucket, from_bucket] =
        [cost.node_read, cost.from_node, cost.to_node, cost.to_bucket, cost.from_bucket]
            .map(|bytes| format!("{:.1} MB", bytes as f64 / MB as f64));
    say(cost.printed.trim_end());
    say(&format!(
        "{name}: {:.1} s; the node read {read} from files, sent {from_node} and received {to_node}; \
         the bucket received {to_bucket} and sent {from_bucket}",
        cost.time.as_secs_f64()
    ));
}

fn say(text: &str) {
    drop(writeln!(std::io::stdout(), "{text}"));
}
