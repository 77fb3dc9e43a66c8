//! Every measurement of `scripts/bench` in its shortest form: each load runs to its end on both servers, and gets the
//! replies that it expects. How fast it is doesn't matter here.

use std::rc::Rc;
use std::time::Duration;

use resp_load::{Load, Step, Turn};
use tests::cluster::{self, Cluster, Options};
use tests::compared::redis::Redis;
use tests::speed::history::{self, History, Kind};
use tests::speed::side::Wait;
use tests::speed::{self, Plan, Requests, Side, Table, prepare};
use tests::speed::{
    backlog, commands, comparison, conditions, cycle, groups, job_options, long_stream, production,
    range, wake,
};

/// The length of a measurement, in which some replies must arrive.
const LIMIT: Duration = Duration::from_secs(1);

/// The values of a table's column.
fn measured(table: &Table, column: &str) -> Vec<String> {
    let at = table.columns.iter().position(|name| *name == column).unwrap();
    table.rows.iter().map(|row| row[at].clone()).collect()
}

fn assert_figures(table: &Table, column: &str) {
    assert!(!table.rows.is_empty(), "{}: no rows", table.title);
    for figure in measured(table, column) {
        assert!(figure.parse::<f64>().is_ok_and(|it| it > 0.0), "{}", table.text());
    }
}

/// All stream commands that a node knows.
fn stream_commands(cluster: &Cluster) -> Vec<String> {
    let list = cluster.client(0).ask("COMMAND LIST FILTERBY PATTERN x*");
    let names = list.as_items().unwrap().iter();
    names.map(|name| name.as_text().unwrap().to_uppercase()).collect()
}

#[test]
fn every_load_runs_on_both_servers_and_every_stream_command_is_measured() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let redis = Redis::start().unwrap();
    let sides = [Side::redis(&redis, Wait::Received), Side::weir(&cluster)];
    let plan = Plan {
        sides: &sides,
        rounds: 1,
        turns: 10,
        limit: LIMIT,
        connections: 2,
        groups: 12,
        streams: 2,
    };

    let table = commands::run(&plan, &[]).unwrap();
    assert_figures(&table, "weir/s");
    let known = stream_commands(&cluster);
    assert!(known.iter().any(|name| name == "XAUTOCLAIM"), "{known:?}");
    for name in known {
        let has = |form: &String| form.split(' ').next() == Some(&name);
        assert!(measured(&table, "command").iter().any(has), "{name} is not measured");
    }
    assert_figures(&cycle::run(&plan).unwrap(), "entries/s");
    assert_figures(&wake::run(&plan).unwrap(), "has it p50 ms");
    assert_figures(&range::run(&plan).unwrap(), "answers/s");
    assert_figures(&groups::run(&plan).unwrap(), "entries/s delivered");
}

#[test]
fn a_backlog_is_built_changed_and_worked_off_under_each_policy() {
    let (table, elections_count) = backlog::run(2000, &[]).unwrap();
    assert!(!table.rows.is_empty() && elections_count == 0, "{}", table.text());
}

#[test]
fn outcomes_and_priorities_are_measured() {
    assert_figures(&job_options::run(2000).unwrap(), "jobs/s");
}

#[test]
fn clusters_of_two_sizes_an_idle_node_and_each_thread_are_measured() {
    let plan = Plan {
        sides: &[],
        rounds: 1,
        turns: 10,
        limit: LIMIT,
        connections: 24,
        groups: 1,
        streams: 2,
    };
    let table = speed::scale::clusters(&plan, &["3 nodes, 3 shards".to_owned()]).unwrap();
    assert_eq!(measured(&table, "shards"), ["1", "3", "1", "3"]);
    assert_figures(&table, "capacity");
    assert_figures(&speed::scale::idle(3 * LIMIT).unwrap(), "% of a core");
    let threads = measured(&speed::scale::threads(&plan).unwrap(), "thread");
    for name in ["worker-8", "link-4"] {
        assert!(threads.iter().any(|thread| thread == name), "{threads:?}");
    }
}

#[test]
fn the_volume_is_measured_for_each_kind_of_request() {
    let table = speed::volume::run(5_000_000).unwrap();
    assert_eq!(measured(&table, "request"), ["XADD", "XADDALL", "AppendMany"]);
    assert_figures(&table, "CPU us");
}

#[test]
fn every_system_takes_part_in_the_comparison() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let redis = Redis::start().unwrap();
    let sides = [Side::redis(&redis, Wait::Synced), Side::weir(&cluster)];
    let plan = Plan {
        sides: &sides,
        rounds: 1,
        turns: 10,
        // Redis may take a second for each of the three `WAITAOF` of a cycle.
        limit: LIMIT + Duration::from_secs(3),
        connections: 2,
        groups: 0,
        streams: 2,
    };
    let table =
        comparison::run(&plan, &["x 16, 100 B".to_owned(), "2 x 1, cycle".to_owned()]).unwrap();
    assert_eq!(measured(&table, "system"), ["redis WAITAOF", "weir", "redis WAITAOF", "weir"]);
    assert_figures(&table, "per second");
    assert_figures(&conditions::run(&Plan { sides: &sides[1..], ..plan }).unwrap(), "appends/s");
}

#[test]
fn an_unexpected_reply_ends_the_load() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let side = Side::weir(&cluster);
    prepare(&side, 0, ["DEL one".to_owned(), "XADD one 1-0 f v".to_owned()]).unwrap();
    let load = |words: &'static str| {
        let turn = |_, turn| -> Option<Turn> {
            let step = || Step::default().request(words, |reply| reply.as_integer() == Some(1));
            (turn < 2).then(|| Rc::new([step()]) as Turn)
        };
        let load = side.load(2, Duration::from_secs(10));
        speed::measure(&side, &Load { whole: true, ..load }, &turn)
    };
    assert!(load("XLEN one").unwrap().per_second > 0.0);
    let error = load("XLEN none").unwrap_err().to_string();
    assert!(error.contains("XLEN none") && error.contains('0'), "{error}");
    let error = load("XLEN").unwrap_err().to_string();
    assert!(error.contains("wrong number of arguments"), "{error}");
}

#[test]
fn weir_bench_keeps_a_fixed_rate_over_both_protocols() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let node = &cluster.nodes[0];
    for (protocol, address) in [("resp", node.resp()), ("grpc", node.grpc())] {
        let load = ["--rate", "200", "--connections", "3", "--pipeline", "100", "--seconds", "3"];
        let args = [&["bench", "--json", "--protocol", protocol, "--address", &address], &load[..]];
        let output = cluster::run(&args.concat()).unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let found: serde_json::Value = serde_json::from_str(&text).unwrap();
        // A busy machine may delay the last appends.
        let per_second = found["per_second"].as_f64().unwrap();
        assert!((100.0..=220.0).contains(&per_second), "{protocol}: {text}");
    }
}

#[test]
fn the_backup_that_is_measured_holds_entries() {
    let plan = Plan {
        sides: &[],
        rounds: 1,
        turns: 10,
        limit: LIMIT,
        connections: 8,
        groups: 0,
        streams: 2,
    };
    let table = production::backup(&plan).unwrap();
    // The first requests of all connections alone are 128 KiB.
    assert!(measured(&table, "MiB")[0].parse::<f64>().unwrap() > 0.1, "{}", table.text());
}

#[test]
fn a_long_stream_is_measured_beside_a_short_one() {
    let plan = Plan {
        sides: &[],
        rounds: 1,
        turns: 10,
        limit: LIMIT,
        connections: 2,
        groups: 0,
        streams: 1,
    };
    let table = long_stream::run(&plan, 100_000).unwrap();
    assert_eq!(measured(&table, "stream"), ["short", "long"].repeat(5));
    assert_figures(&table, "p50 ms");
}

#[test]
fn a_history_is_filled_read_restarted_and_trimmed() {
    let plan = Plan {
        sides: &[],
        rounds: 1,
        turns: 10,
        limit: LIMIT,
        connections: 2,
        groups: 0,
        streams: 1,
    };
    let history = History { nodes: 1, bytes: 6_000_000, kind: Kind::Random };
    let table = history::run(&plan, history).unwrap();
    // A file system in memory reads nothing from a disk.
    for row in table.rows.iter().filter(|row| !row[0].contains("from the disk")) {
        assert!(row[1].parse::<f64>().is_ok_and(|value| value > 0.0), "{}", table.text());
    }
}
