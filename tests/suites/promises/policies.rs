//! Groups with a policy: workers that only read and acknowledge, while workers and the leader die.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::anyhow;
use resp::Value;
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::grpc::{self, block_on};
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::{test_size, timeouts, wait};

const ENTRIES: usize = 200;
/// Each of these entries makes its worker fail.
const POISON_EVERY: usize = 50;

/// The entries of a read from one stream: id and value.
fn entries(reply: &Value) -> Vec<(String, usize)> {
    let Some([stream]) = reply.as_items() else { return Vec::new() };
    let entry = |entry: &Value| {
        let entry = entry.as_items().unwrap();
        let value = entry[1].as_items().unwrap()[1].as_text().unwrap();
        (entry[0].as_text().unwrap().to_owned(), value.parse().unwrap())
    };
    stream.as_items().unwrap()[1].as_items().unwrap().iter().map(entry).collect()
}

/// A worker without any retries of its own. It dies at poison and after `lives` entries, without a
/// word. Returns the values that it handled.
fn worker(
    address: String,
    name: String,
    lives: usize,
    over: Arc<AtomicBool>,
) -> JoinHandle<Vec<usize>> {
    std::thread::spawn(move || {
        let mut client = Client::open(&address).unwrap();
        let mut handled = Vec::new();
        while !over.load(Ordering::SeqCst) {
            let read = format!("XREADGROUP GROUP g {name} COUNT 3 BLOCK 200 STREAMS jobs >");
            for (id, value) in entries(&client.ask(&read)) {
                if handled.len() >= lives {
                    return handled;
                }
                if value % POISON_EVERY == 0 {
                    continue;
                }
                client.ask(&format!("XACK jobs g {id}"));
                handled.push(value);
            }
        }
        handled
    })
}

#[test]
fn every_entry_is_handled_and_poison_ends_in_the_dead_letter_stream() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let victim = cluster.leader_of_most().unwrap();
    let others: Vec<usize> = (0..3).filter(|index| *index != victim).collect();
    let mut client = cluster.client(others[0]);
    client.ask("XGROUP CREATE jobs g 0 MKSTREAM");
    client.ask(
        "XGROUP SETPOLICY jobs g ACKWAIT 500 BACKOFF 0,100 MAXDELIVER 3 DEADLETTER {jobs}:dead",
    );
    let over = Arc::new(AtomicBool::new(false));
    // Two workers die after a few entries; what they had read and not acknowledged goes to others.
    let workers: Vec<JoinHandle<Vec<usize>>> = [20, 40, usize::MAX, usize::MAX]
        .into_iter()
        .enumerate()
        .map(|(number, lives)| {
            let address = cluster.nodes[others[number % 2]].resp();
            worker(address, format!("w{number}"), lives, Arc::clone(&over))
        })
        .collect();
    for value in 0..ENTRIES {
        client.ask(&format!("XADD jobs * v {value}"));
        if value == ENTRIES / 2 {
            cluster.nodes[victim].kill();
        }
    }
    wait::until("nothing to be pending", HANG_LIMIT, || {
        let pending = client.ask("XPENDING jobs g");
        let lag = client.text("XINFO GROUPS jobs");
        match pending.as_items().unwrap()[0].as_integer() {
            Some(0) if lag.contains("'lag', :0") => Ok(()),
            _ => Err(anyhow!("{pending}, {lag}")),
        }
    })
    .unwrap();
    over.store(true, Ordering::SeqCst);
    let handled: BTreeSet<usize> =
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect();
    let dead = client.ask("XRANGE {jobs}:dead - +");
    let mut reasons = BTreeMap::new();
    for entry in dead.as_items().unwrap() {
        let fields = entry.as_items().unwrap()[1].as_items().unwrap();
        let fields: Vec<&str> = fields.iter().map(|text| text.as_text().unwrap()).collect();
        assert_eq!(fields[2..4], ["weir-stream", "jobs"]);
        assert_eq!(fields[10..], ["weir-deliveries", "3", "weir-reason", "max-deliveries"]);
        let value: usize = fields[1].parse().unwrap();
        assert!(reasons.insert(value, fields[9].to_owned()).is_none(), "{value} is there twice");
    }
    for value in 0..ENTRIES {
        let fate = (handled.contains(&value), reasons.contains_key(&value));
        match (value % POISON_EVERY == 0, timeouts::is_strict()) {
            (true, _) => assert_eq!(fate, (false, true), "{value}: {dead}"),
            (false, true) => assert_eq!(fate, (true, false), "{value}: {dead}"),
            // Three pauses of the machine make a dead letter of a good entry.
            (false, false) => assert_ne!(fate, (false, false), "{value} is lost"),
        }
    }
    cluster.start_all().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
fn a_blocked_reader_wakes_up_when_an_entry_falls_due() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    let mut reader = cluster.client(1);
    client.ask("XGROUP CREATE jobs g 0 MKSTREAM");
    client.ask("XGROUP SETPOLICY jobs g ACKWAIT 1000");
    client.ask("XADD jobs * v 7");
    let began = wait::now();
    assert_eq!(entries(&client.ask("XREADGROUP GROUP g a STREAMS jobs >")).len(), 1);
    let found = entries(&reader.ask("XREADGROUP GROUP g b BLOCK 0 STREAMS jobs >"));
    let took = wait::now() - began;
    assert_eq!(found.len(), 1);
    let expected = Duration::from_millis(500)..timeouts::bound(Duration::from_secs(15));
    assert!(expected.contains(&took), "{took:?}");
}

#[test]
fn old_entries_are_removed_without_a_command() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut client = cluster.client(0);
    client.ask_all((0..500).map(|value| format!("XADD jobs * v {value}"))).unwrap();
    client.ask("XCFGSET jobs KEEP-LEN 150");
    wait::until("old entries to be removed", HANG_LIMIT, || {
        match client.ask("XLEN jobs").as_integer() {
            Some(150..250) => Ok(()),
            length => Err(anyhow!("{length:?}")),
        }
    })
    .unwrap();
}

/// The log entries that the shards have applied on the first node.
fn applied(cluster: &Cluster) -> u64 {
    let status = block_on(async { grpc::client(cluster, 0).status().await }).unwrap();
    status.shards.iter().map(|shard| shard.applied_index).sum()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn one_log_entry_serves_many_streams() {
    let count = test_size::of(1_000, 20_000);
    let cluster = Cluster::start(&Options::default()).unwrap();
    let mut client = cluster.client(0);
    let prepare = |number| {
        [
            format!("XGROUP CREATE due:{number} g 0 MKSTREAM"),
            format!("XADD due:{number} * f v"),
            format!("XREADGROUP GROUP g ann STREAMS due:{number} >"),
            format!("XADD old:{number} * f v"),
        ]
    };
    client.ask_all((0..count).flat_map(prepare)).unwrap();
    let limit = |number| {
        let dead_letter = format!("MAXDELIVER 1 DEADLETTER {{due:{number}}}:dead");
        [
            format!("XGROUP SETPOLICY due:{number} g ACKWAIT 1 {dead_letter}"),
            format!("XCFGSET old:{number} KEEP-MS 1"),
        ]
    };
    let before = applied(&cluster);
    client.ask_all((0..count).flat_map(limit)).unwrap();
    wait::until("every stream to be served", HANG_LIMIT, || {
        let streams = printed(&cluster, &["stream", "ls", "--json"], "");
        let has_entry = |stream: &&str| stream.contains(r#""length":1,"#);
        // The old streams are empty, the others and their dead-letter streams have an entry.
        let dead = streams.lines().filter(has_entry).filter(|it| it.contains(":dead")).count();
        match streams.lines().filter(has_entry).count() {
            all if all == 2 * count && dead == count => Ok(()),
            all => Err(anyhow!("{all} streams with an entry, {dead} of them with a dead letter")),
        }
    })
    .unwrap();
    let entries = applied(&cluster) - before;
    assert!(entries < count as u64 / 2, "{entries} log entries for {count} streams of each kind");
    let groups = printed(&cluster, &["group", "ls", "--json"], "");
    assert_eq!(groups.matches(r#""dead_letters_count":1,"#).count(), count);
}
