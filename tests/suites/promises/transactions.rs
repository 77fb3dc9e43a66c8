//! MULTI, EXEC and WATCH while nodes are killed: a transaction happens as a whole or not at all.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use anyhow::{Context, anyhow, ensure};
use resp::Value;
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

const JOBS: usize = 60;

/// The ids of the entries in a reply to XRANGE.
fn ids(entries: &Value) -> Vec<String> {
    let id = |entry: &Value| entry.as_items().unwrap()[0].as_text().unwrap().to_owned();
    entries.as_items().unwrap().iter().map(id).collect()
}

/// A consumer that reads one job at a time, then acknowledges and forwards it in one transaction. After a lost reply it
/// reads its pending jobs again: a job that was forwarded is acknowledged as well, so it is not among them. Returns the
/// errors it met.
fn consumer(address: String, name: &'static str, stop: Arc<AtomicBool>) -> JoinHandle<Vec<String>> {
    std::thread::spawn(move || {
        let mut errors = Vec::new();
        let mut client = connect(&address);
        let mut from = "0";
        while !stop.load(Ordering::SeqCst) {
            let read = format!("XREADGROUP GROUP g {name} COUNT 1 STREAMS {{q}}jobs {from}");
            match turn(&mut client, &read) {
                Ok(true) => {}
                // No job of its own is pending: continue with new ones.
                Ok(false) => from = ">",
                Err(error) => {
                    errors.push(format!("{error:#}"));
                    client = connect(&address);
                    from = "0";
                }
            }
        }
        errors
    })
}

fn connect(address: &str) -> Client {
    let opened = wait::until("a connection", HANG_LIMIT, || Ok(Client::open(address)?));
    opened.unwrap()
}

/// Reads and forwards a job. Returns false if there was none.
fn turn(client: &mut Client, read: &str) -> anyhow::Result<bool> {
    let mut call = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let reply = client.call(&words)?;
        reply.as_error().map_or(Ok(()), |error| Err(anyhow!("{error}")))?;
        anyhow::Ok(reply)
    };
    let reply = call(read)?;
    let Some([stream]) = reply.as_items() else { return Ok(false) };
    let found = ids(&stream.as_items().unwrap()[1]);
    let [id] = found.as_slice() else { return Ok(false) };
    call("MULTI")?;
    call(&format!("XADD {{q}}done * job {id}"))?;
    call(&format!("XACK {{q}}jobs g {id}"))?;
    let replies = call("EXEC")?;
    // No other consumer can have acknowledged it.
    match replies.as_items().map(|replies| &replies[1]) {
        Some(Value::Integer(1)) => Ok(true),
        other => panic!("{id}: {other:?}"),
    }
}

#[test]
fn a_job_is_acknowledged_and_forwarded_in_one_step_while_leaders_are_killed() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    for number in 0..JOBS {
        client.ask(&format!("XADD {{q}}jobs {}-1 n {number}", number + 1));
    }
    client.ask("XGROUP CREATE {q}jobs g 0");
    let stop = Arc::new(AtomicBool::new(false));
    let consumers: Vec<_> = ["alice", "bob", "eve"]
        .into_iter()
        .enumerate()
        .map(|(at, name)| consumer(cluster.nodes[at].resp(), name, stop.clone()))
        .collect();
    for round in 0..2 {
        let done = (round + 1) * JOBS / 4;
        let leader = cluster.leader_of_most().unwrap();
        let mut observer = cluster.client((leader + 1) % 3);
        wait_done(&mut observer, done);
        cluster.nodes[leader].kill();
        wait_done(&mut observer, done + 10);
        cluster.start_all().unwrap();
    }
    let mut client = cluster.client(0);
    wait_done(&mut client, JOBS);
    stop.store(true, Ordering::SeqCst);
    let errors: Vec<String> = consumers.into_iter().flat_map(|one| one.join().unwrap()).collect();

    let done = client.ask("XRANGE {q}done - +");
    let job = |entry: &Value| {
        let fields = entry.as_items().unwrap()[1].as_items().unwrap();
        fields[1].as_text().unwrap().to_owned()
    };
    let jobs: Vec<String> = done.as_items().unwrap().iter().map(job).collect();
    assert_eq!(jobs.len(), JOBS, "each job once: {errors:?}");
    assert_eq!(jobs.into_iter().collect::<BTreeSet<_>>().len(), JOBS);
    let pending = client.text("XPENDING {q}jobs g");
    assert!(pending.starts_with("*4[:0,"), "{pending}");
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

fn wait_done(client: &mut Client, count: usize) {
    let done = wait::until("jobs to be done", HANG_LIMIT, || {
        // An error is a reply as well: the leader may just have died.
        let length = client.text("XLEN {q}done");
        let done = length.strip_prefix(':').and_then(|length| length.parse().ok());
        ensure!(done >= Some(count), length);
        Ok(())
    });
    done.unwrap();
}

#[test]
fn a_new_leader_knows_which_watched_keys_have_changed() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let leader = cluster.leader_of_most().unwrap();
    let mut one = cluster.client((leader + 1) % 3);
    let mut other = cluster.client((leader + 2) % 3);
    one.ask("XADD {k}same 1-1 f v");
    one.ask("XADD {k}changed 1-1 f v");
    assert_eq!(one.text("WATCH {k}same"), "+OK");
    assert_eq!(other.text("WATCH {k}changed"), "+OK");
    cluster.nodes[leader].kill();
    one.ask("XADD {k}changed * f v");
    for (client, expected) in [(&mut one, "*1[:1]"), (&mut other, "nil-array")] {
        assert_eq!(client.text("MULTI"), "+OK");
        assert_eq!(client.text("XLEN {k}same"), "+QUEUED");
        assert_eq!(client.text("EXEC"), expected);
    }
}

/// As redis-py's `pipeline()` sends it, without hash tags.
#[test]
fn with_one_shard_a_transaction_may_have_any_keys() {
    let mut cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut client = cluster.client(0);
    assert_eq!(client.text("WATCH orders done"), "+OK");
    assert_eq!(client.text("MULTI"), "+OK");
    for line in [
        "XADD orders 1-1 f v",
        "XADD done 1-1 f v",
        "DBSIZE",
        "FLUSHALL",
        "XADD done 2-1 f v",
        "KEYS *",
    ] {
        assert_eq!(client.text(line), "+QUEUED", "{line}");
    }
    let expected = "*6['1-1', '1-1', :2, +OK, '2-1', *1['done']]";
    assert_eq!(client.text("EXEC"), expected);
    // Applying the log again after a crash has the same result.
    cluster.nodes[0].kill();
    cluster.start_all().unwrap();
    let mut client = cluster.client(0);
    assert_eq!(client.text("KEYS *"), "*1['done']");
    assert_eq!(client.text("XRANGE done - +"), "*1[*2['2-1', *2['f', 'v']]]");
}

/// The smallest value of a position, such as `applied`, among the replicas of the only shard.
fn least(cluster: &Cluster, what: &str) -> anyhow::Result<u64> {
    let status = cluster.status()?;
    let shards = status["shards"].as_array().context("no shards")?;
    let shard = shards.iter().find(|it| it["shard"] != "meta").context("no shard")?;
    let replicas = shard["replicas"].as_array().context("no replicas")?;
    let all = replicas.iter().map(|it| it[what].as_u64().context("a node is gone"));
    let all: Vec<u64> = all.collect::<Result<_, _>>()?;
    if all.len() < cluster.nodes.len() {
        return Err(anyhow!("{} replicas answer", all.len()));
    }
    all.into_iter().min().context("nobody answers")
}

/// The reply is kept for a retry of the client, and goes into the next checkpoint, whose parts have a limited size.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_transaction_with_a_large_reply_does_not_end_any_node() {
    // As many as one read may return.
    const ENTRIES: usize = 68;
    // The reply takes about a second of processor time, which a busy machine stretches.
    let extra = "[checkpoint]\ndirty_bytes = \"1MiB\"\n[limits]\nrequest_timeout_ms = 120000\n";
    let mut cluster = Cluster::start(&Options::one_shard().with(extra)).unwrap();
    let mut client = cluster.client(0);
    let mut other = cluster.client(1);
    let value = "x".repeat(1_000_000);
    for _ in 0..ENTRIES {
        other.ask(&format!("XADD q * f {value}"));
    }
    for (line, said) in [("MULTI", "OK"), ("XRANGE q - +", "QUEUED"), ("DEL q", "QUEUED")] {
        assert_eq!(client.ask(line).as_text(), Some(said));
    }
    let executed = client.ask("EXEC");
    let replies = executed.as_items().unwrap_or_else(|| panic!("{executed}"));
    assert_eq!(ids(&replies[0]).len(), ENTRIES);
    // The reply came from one node: the others may still be applying the transaction.
    cluster.wait_level(HANG_LIMIT).unwrap();
    let applied = wait::until("all nodes", HANG_LIMIT, || least(&cluster, "applied")).unwrap();
    // Through another node, since the next request of the same client would release its kept reply.
    for _ in 0..4 {
        other.ask(&format!("XADD after * f {value}"));
    }
    wait::until("checkpoints after it", HANG_LIMIT, || match least(&cluster, "checkpoint")? {
        now if now > applied => Ok(()),
        now => Err(anyhow!("at {now} of {applied}")),
    })
    .unwrap();
    assert!(cluster.nodes.iter_mut().all(|node| node.is_running()), "a node ended");
    cluster.wait_ready(HANG_LIMIT).unwrap();
    assert_eq!(other.text("XLEN after"), ":4");
}
