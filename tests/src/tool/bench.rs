//! `trials bench`: Weir beside other systems on this machine, measured in turns within one run.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use clap::ValueEnum;
use tests::cluster::{Cluster, Options};
use tests::compared::redis::Redis;
use tests::speed::history::{self, History, Kind};
use tests::speed::side::Wait;
use tests::speed::{
    Plan, Side, Table, backlog, brokers, chart, commands, comparison, conditions, cycle, features,
    groups, job_options, libraries, long_stream, production, queue, range, scale, shared, tell,
    volume, wake,
};

/// Compare Weir with Redis: appends, queue cycles, wake-ups, ranges, many groups, and every stream command
///
/// Redis runs as one primary and two replicas with `appendfsync always`. Its clients send one `WAIT 1`
/// behind each batch of appends, and none behind other commands. Weir runs as three nodes.
/// Redis with `WAITAOF` takes part in the comparison of appends. Progress goes to stderr, tables to stdout.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// What to measure, separated by commas [default: all but backlog, jobs, history, volume, scale, shared, libraries, features and brokers]
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<What>,
    /// Measure only commands with these prefixes, such as XINFO, separated by commas
    #[arg(long, value_name = "PREFIX", value_delimiter = ',')]
    command: Vec<String>,
    /// Compare only loads whose names contain this, such as "x 16", for scale "8 shards", or for features an interface such as HTTP; may be repeated
    #[arg(long, value_name = "TEXT")]
    load: Vec<String>,
    /// Rounds; each measures every system, and the tables show medians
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
    /// Jobs of the backlog and of the cases of jobs, or entries of the long stream, where 100,000,000 take ten minutes and 15 GB of disk
    #[arg(long, default_value_t = 1_000_000)]
    entries: usize,
    /// Size of the history or the volume, in units of 1,000,000,000 bytes [default: 4 and 1]
    #[arg(long)]
    gigabytes: Option<f64>,
    /// Entries of the history
    #[arg(long, value_enum, default_value_t = Kind::Random)]
    kind: Kind,
    /// Nodes that keep the history: 1 or 3
    #[arg(long, default_value_t = 1)]
    nodes: u64,
    /// Shards of the Weir cluster
    #[arg(long, default_value_t = 1)]
    shards: u16,
    /// Send single commands to Weir's leader only, not to the three nodes in turn
    #[arg(long)]
    at_leader: bool,
    /// Run Weir with `reads = "lease"`
    #[arg(long)]
    lease: bool,
    /// Measure Weir alone
    #[arg(long)]
    alone: bool,
    /// The program rabbitmq-server, 4.0 or later, for `--only brokers`. Its `erl` must be on the path
    #[arg(long, value_name = "PATH")]
    rabbitmq: Option<PathBuf>,
    /// The program nats-server, 2.10 or later, for `--only brokers`
    #[arg(long, value_name = "PATH")]
    nats: Option<PathBuf>,
    /// Print one line of JSON per table
    #[arg(long)]
    json: bool,
    /// Draw the comparison into this directory, as SVG files
    #[arg(long, value_name = "DIR")]
    charts: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum What {
    /// Appends, a cycle and a range beside Redis.
    #[value(alias = "appends")]
    Comparison,
    /// Appends at a fixed rate, with clients that leave, a slow follower, a busy machine.
    Conditions,
    /// Whether the rate of appends lasts for twelve times --seconds.
    Steady,
    /// XADD, XREADGROUP COUNT 10, XACK.
    Cycle,
    /// Four consumers that take and settle batches of 100, over RESP and gRPC, with and without a policy.
    Queue,
    /// One ioredis connection on which 64 callers send mixed commands.
    Shared,
    /// The libraries for Python and Node.js beside Redis clients and BullMQ, with 100 jobs for each of --turns. Also on eight shards.
    Libraries,
    /// Single features through RESP, the libraries, HTTP, the command line and the console, each beside a peer.
    Features,
    /// The library for Node.js beside those of --rabbitmq and --nats.
    Brokers,
    /// Time until a blocked reader has a new entry.
    Wake,
    /// Ranges of 100 entries.
    Range,
    /// A long stream beside one with a hundredth of its entries.
    LongStream,
    /// One stream of many gigabytes: appends, disk, replay, ranges, a producer beside them, a restart.
    History,
    /// The first gigabyte of a cluster at full speed, by XADD, XADDALL and gRPC.
    Volume,
    /// What more shards, nodes and threads gain, and what idle shards cost.
    Scale,
    /// Jobs back up under each policy, which is then changed: the longest pause of another stream.
    Backlog,
    /// What outcomes and priorities cost.
    Jobs,
    /// Many groups on one stream.
    Groups,
    /// Every stream command.
    Commands,
    /// Appends with TLS and with a user, beside those without.
    Tls,
    /// Backing up and restoring.
    Backup,
}

impl Arguments {
    fn wants(&self, what: What) -> bool {
        match self.only.as_slice() {
            // They take gigabytes of disk, start clusters of their own, or need Python and Node.js.
            [] => !matches!(
                what,
                What::Backlog
                    | What::Jobs
                    | What::History
                    | What::Volume
                    | What::Scale
                    | What::Shared
                    | What::Libraries
                    | What::Features
                    | What::Brokers
            ),
            only => only.contains(&what),
        }
    }

    fn brokers(&self) -> Vec<(&'static str, &Path)> {
        let all = [("rabbitmq", &self.rabbitmq), ("nats", &self.nats)];
        all.into_iter().filter_map(|(name, program)| Some((name, program.as_deref()?))).collect()
    }

    fn bytes_or(&self, gigabytes: f64) -> u64 {
        (self.gigabytes.unwrap_or(gigabytes) * 1e9) as u64
    }

    fn plan<'a>(&self, sides: &'a [Side]) -> Plan<'a> {
        Plan {
            sides,
            rounds: self.rounds.max(1),
            turns: self.turns.max(1),
            limit: Duration::from_secs(self.seconds.max(1)),
            connections: self.connections.max(1),
            groups: self.groups.max(1),
            streams: self.streams.max(1),
        }
    }
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    // These have clusters of their own, and idle servers beside them would take processor time.
    match arguments.only[..] {
        [What::History] => return Ok(show(&measure_history(arguments)?, arguments.json)?),
        [What::Volume] => return Ok(show(&volume::run(arguments.bytes_or(1.0))?, arguments.json)?),
        [What::Backlog] => return measure_backlog(arguments),
        [What::Jobs] => return Ok(show(&job_options::run(arguments.entries)?, arguments.json)?),
        [What::Scale] => return measure_scale(arguments),
        _ => {}
    }
    let redis = if arguments.alone { None } else { Some(Redis::start()?) };
    let options = Options { shards: arguments.shards, ..Options::default() };
    let reads = if arguments.lease { "[read]\nreads = \"lease\"\n" } else { "" };
    let web = if arguments.wants(What::Features) { "[web]\nenabled = true\n" } else { "" };
    let mut cluster = Cluster::start(&options.with([reads, web].concat()))?;
    let mut sides = Vec::new();
    if let Some(redis) = &redis {
        tell(&format!("comparing with Redis {}", redis.version()?));
        sides.push(Side::redis(redis, Wait::Received));
    }
    sides.push(Side::weir(&cluster));
    let plan = arguments.plan(&sides);
    for what in What::value_variants().iter().filter(|what| arguments.wants(**what)) {
        let table = match what {
            What::Comparison => {
                let table = compare(&plan, redis.as_ref(), arguments)?;
                if let Some(directory) = &arguments.charts {
                    draw(&table, directory)?;
                }
                table
            }
            What::Conditions => conditions::run(&plan)?,
            What::Steady => conditions::steady(&plan)?,
            What::Cycle => cycle::run(&plan)?,
            What::Queue => queue::run(&plan, &cluster)?,
            What::Shared => shared::run(&plan, &cluster, redis.as_ref())?,
            What::Libraries => libraries::run(&plan, &cluster, redis.as_ref())?,
            What::Features => features::run(&plan, &cluster, redis.as_ref(), &arguments.load)?,
            What::Brokers => brokers::run(&plan, &cluster, &arguments.brokers())?,
            What::Tls => production::tls(&plan)?,
            What::Backup => production::backup(&plan)?,
            What::Wake => wake::run(&plan)?,
            What::Range => range::run(&plan)?,
            What::LongStream => long_stream::run(&plan, arguments.entries)?,
            What::History => measure_history(arguments)?,
            What::Volume => volume::run(arguments.bytes_or(1.0))?,
            What::Scale => {
                measure_scale(arguments)?;
                continue;
            }
            What::Backlog => {
                measure_backlog(arguments)?;
                continue;
            }
            What::Jobs => job_options::run(arguments.entries)?,
            What::Groups => groups::run(&plan)?,
            What::Commands if arguments.at_leader => {
                let sides: Vec<Side> = sides.iter().map(Side::at_leader).collect();
                commands::run(&Plan { sides: &sides, ..plan }, &arguments.command)?
            }
            What::Commands => commands::run(&plan, &arguments.command)?,
        };
        show(&table, arguments.json)?;
    }
    // The nodes of `scripts/pgo` write their counts only when they end in good order.
    cluster.stop()?;
    Ok(())
}

fn measure_history(arguments: &Arguments) -> anyhow::Result<Table> {
    let Arguments { nodes, kind, .. } = *arguments;
    anyhow::ensure!(matches!(nodes, 1 | 3), "--nodes must be 1 or 3");
    let bytes = arguments.bytes_or(4.0);
    history::run(&arguments.plan(&[]), History { nodes, bytes, kind })
}

fn measure_backlog(arguments: &Arguments) -> anyhow::Result<()> {
    let (table, elections_count) = backlog::run(arguments.entries, &arguments.load)?;
    show(&table, arguments.json)?;
    anyhow::ensure!(elections_count == 0, "the backlogs have caused {elections_count} elections");
    Ok(())
}

fn measure_scale(arguments: &Arguments) -> anyhow::Result<()> {
    let plan = arguments.plan(&[]);
    show(&scale::clusters(&plan, &arguments.load)?, arguments.json)?;
    if arguments.load.is_empty() {
        show(&scale::idle(plan.limit)?, arguments.json)?;
        show(&scale::threads(&plan)?, arguments.json)?;
    }
    Ok(())
}

/// Runs the comparison, in which Redis also takes part with `WAITAOF`.
fn compare(plan: &Plan<'_>, redis: Option<&Redis>, arguments: &Arguments) -> anyhow::Result<Table> {
    let Some(redis) = redis else { return comparison::run(plan, &arguments.load) };
    let mut sides = plan.sides.to_vec();
    sides.insert(1, Side::redis(redis, Wait::Synced));
    comparison::run(&Plan { sides: &sides, ..*plan }, &arguments.load)
}

fn draw(comparison: &Table, directory: &Path) -> anyhow::Result<()> {
    let charts = [
        ("rate.svg", "per second", "Requests per second (more is better)"),
        ("latency.svg", "p99 ms", "99th percentile of the latency, in ms (less is better)"),
    ];
    std::fs::create_dir_all(directory)
        .with_context(|| format!("cannot create {}", directory.display()))?;
    for (name, column, title) in charts {
        let path = directory.join(name);
        std::fs::write(&path, chart::svg(comparison, column, title)?)
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

fn show(table: &Table, json: bool) -> std::io::Result<()> {
    let mut out = std::io::stdout();
    if json { writeln!(out, "{}", table.json()) } else { writeln!(out, "\n{}", table.text()) }
}
