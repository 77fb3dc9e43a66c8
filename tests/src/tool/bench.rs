//! `trials bench`: Weir beside Redis on this machine, measured in turns within one run.

use std::io::Write;
use std::time::Duration;

use clap::ValueEnum;
use tests::cluster::{Cluster, Options};
use tests::redis::Redis;
use tests::speed::{
    Plan, Side, Table, appends, commands, cycle, groups, production, queue, range, wake,
};

/// Compare Weir with Redis: appends, queue cycles, wake-ups, ranges, many groups, and every stream command
///
/// Redis runs as one primary and two replicas with `appendfsync always`, and each write is followed by its own
/// `WAIT 1`, sent together with it. Weir runs as three nodes. Progress goes to stderr, tables to stdout. The exit code
/// is 1 if appends or queues are slower than required.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// What to measure, separated by commas [default: all]
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<What>,
    /// Measure only commands with these prefixes, such as XINFO, separated by commas
    #[arg(long, value_name = "PREFIX", value_delimiter = ',')]
    command: Vec<String>,
    /// Rounds; each measures both servers, and the tables show medians
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Seconds of each measurement, at most
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Connections of the loads with many connections
    #[arg(long, default_value_t = 50)]
    connections: usize,
    /// Requests per connection for commands that consume entries, and wake-ups per round
    #[arg(long, default_value_t = 500)]
    turns: usize,
    /// Groups of the stream with many groups
    #[arg(long, default_value_t = 1_000)]
    groups: usize,
    /// Streams that appends are spread over
    #[arg(long, default_value_t = 8)]
    streams: usize,
    /// Shards of the Weir cluster
    #[arg(long, default_value_t = 1)]
    shards: u16,
    /// Measure Weir alone
    #[arg(long)]
    alone: bool,
    /// Print one line of JSON per table
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum What {
    /// XADD with one and with many requests in flight.
    Appends,
    /// XADD, XREADGROUP COUNT 10, XACK.
    Cycle,
    /// Four consumers that take and settle batches of 100, over RESP and gRPC, with and without a policy.
    Queue,
    /// Time until a blocked reader has a new entry.
    Wake,
    /// Ranges of 100 entries.
    Range,
    /// Many groups on one stream.
    Groups,
    /// Every stream command; those below 10,000 per second are marked.
    Commands,
    /// Appends with TLS and with a user, beside those without.
    Tls,
    /// Backing up and restoring.
    Backup,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let redis = if arguments.alone { None } else { Some(Redis::start()?) };
    let cluster = Cluster::start(&Options { shards: arguments.shards, ..Options::default() })?;
    let mut sides: Vec<Side> = redis.iter().map(Side::redis).collect();
    sides.push(Side::weir(&cluster));
    let plan = Plan {
        sides: &sides,
        rounds: arguments.rounds.max(1),
        turns: arguments.turns.max(1),
        limit: Duration::from_secs(arguments.seconds.max(1)),
        connections: arguments.connections.max(1),
        groups: arguments.groups.max(1),
    };
    let mut missed = Vec::new();
    for what in What::value_variants() {
        if !arguments.only.is_empty() && !arguments.only.contains(what) {
            continue;
        }
        let table = match what {
            What::Appends => {
                let (table, below) = appends::run(&plan, arguments.streams)?;
                missed.extend(below);
                table
            }
            What::Cycle => cycle::run(&plan)?,
            What::Queue => {
                let (table, below) = queue::run(&plan, &cluster)?;
                missed.extend(below);
                table
            }
            What::Tls => production::tls(&plan)?,
            What::Backup => production::backup(&plan)?,
            What::Wake => wake::run(&plan)?,
            What::Range => range::run(&plan)?,
            What::Groups => groups::run(&plan)?,
            What::Commands => commands::run(&plan, &arguments.command)?,
        };
        show(&table, arguments.json)?;
    }
    anyhow::ensure!(missed.is_empty(), "slower than required: {}", missed.join("; "));
    Ok(())
}

fn show(table: &Table, json: bool) -> std::io::Result<()> {
    let mut out = std::io::stdout();
    match json {
        true => writeln!(out, "{}", table.json()),
        false => writeln!(out, "\n{}", table.text()),
    }
}
