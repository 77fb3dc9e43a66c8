//! Reads that wait for entries: which reader is woken, and what a reader notices when the leader changes.

use std::collections::BTreeMap;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Context;
use bytes::BytesMut;
use resp::write_request;
use tests::blocked::check_blocked;
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;
use tests::{timeouts, wait};

fn send(client: &mut Client, line: &str) {
    let mut bytes = BytesMut::new();
    write_request(&mut bytes, &line.split(' ').collect::<Vec<_>>());
    client.send(&bytes).unwrap();
}

/// Waits until nodes have these numbers of blocked clients, given as pairs of index and number.
fn until_blocked(cluster: &Cluster, counts: &[(usize, usize)]) {
    for (index, count) in counts {
        let mut client = cluster.client(*index);
        wait::until("clients to be blocked", HANG_LIMIT, || {
            check_blocked(&mut client, *count)
                .with_context(|| format!("not {count} on node {}", index + 1))
        })
        .unwrap();
    }
}

/// A consumer that reads and acknowledges until it receives the value `stop`. Returns the other values.
fn consumer(address: String, name: String) -> JoinHandle<Vec<String>> {
    std::thread::spawn(move || {
        let mut client = Client::open(&address).unwrap();
        let mut values = Vec::new();
        loop {
            let read = format!("XREADGROUP GROUP g {name} COUNT 1 BLOCK 0 STREAMS jobs >");
            let reply = client.ask(&read);
            let streams = reply.as_items().unwrap_or_else(|| panic!("{name} received nothing"));
            let entry = streams[0].as_items().unwrap()[1].as_items().unwrap()[0].clone();
            let entry = entry.as_items().unwrap();
            let value = entry[1].as_items().unwrap()[1].as_text().unwrap().to_owned();
            client.ask(&format!("XACK jobs g {}", entry[0].as_text().unwrap()));
            if value == "stop" {
                return values;
            }
            values.push(value);
        }
    })
}

/// Stops the consumers, and checks that each of `count` values was delivered once and nothing is pending.
fn check(cluster: &Cluster, index: usize, consumers: Vec<JoinHandle<Vec<String>>>, count: usize) {
    let mut writer = cluster.client(index);
    for _ in &consumers {
        writer.ask("XADD jobs * v stop");
    }
    let mut times: BTreeMap<String, usize> = BTreeMap::new();
    for value in consumers.into_iter().flat_map(|consumer| consumer.join().unwrap()) {
        *times.entry(value).or_default() += 1;
    }
    assert_eq!(times.len(), count);
    assert!(times.values().all(|times| *times == 1), "{times:?}");
    let pending = writer.ask("XPENDING jobs g");
    assert_eq!(pending.as_items().unwrap()[0].as_integer(), Some(0));
}

#[test]
fn each_entry_wakes_all_plain_readers_and_the_first_reader_of_a_group() {
    let cluster = Cluster::start(&Options::default()).unwrap();
    let mut writer = cluster.client(0);
    writer.ask("XGROUP CREATE jobs g $ MKSTREAM");
    let mut plain: Vec<Client> = (0..3).map(|index| cluster.client(index)).collect();
    plain.iter_mut().for_each(|client| send(client, "XREAD BLOCK 0 STREAMS jobs $"));
    until_blocked(&cluster, &[(0, 1), (1, 1), (2, 1)]);
    let mut members = Vec::new();
    for turn in 0..6 {
        let index = turn % 3;
        let mut client = cluster.client(index);
        send(&mut client, &format!("XREADGROUP GROUP g c{turn} BLOCK 0 STREAMS jobs >"));
        until_blocked(&cluster, &[(index, 2 + turn / 3)]);
        members.push(client);
    }
    for (turn, member) in members.iter_mut().enumerate() {
        let id = format!("1-{}", turn + 1);
        writer.ask(&format!("XADD jobs {id} v {turn}"));
        let reply = member.reply().unwrap().to_string();
        assert!(reply.contains(&format!("'{id}'")), "reader {turn} received {reply}");
    }
    for client in &mut plain {
        let reply = client.reply().unwrap().to_string();
        assert!(reply.contains("'1-1'"), "{reply}");
    }
    until_blocked(&cluster, &[(0, 0), (1, 0), (2, 0)]);
}

#[test]
fn blocked_readers_do_not_notice_a_new_leader() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let victim = cluster.leader_of_most().unwrap();
    let others: Vec<usize> = (0..3).filter(|index| *index != victim).collect();
    let mut writer = cluster.client(others[0]);
    writer.ask("XGROUP CREATE jobs g $ MKSTREAM");
    let address = |number: usize| cluster.nodes[others[number % 2]].resp();
    let consumers = (0..8).map(|number| consumer(address(number), format!("c{number}"))).collect();
    let mut plain = cluster.client(others[1]);
    send(&mut plain, "XREAD BLOCK 0 STREAMS jobs $");
    until_blocked(&cluster, &[(others[0], 4), (others[1], 5)]);
    cluster.nodes[victim].kill();
    for number in 0..100 {
        writer.ask(&format!("XADD jobs * v {number}"));
    }
    let reply = plain.reply().unwrap().to_string();
    assert!(reply.contains("'0'"), "{reply}");
    cluster.start_all().unwrap();
    check(&cluster, victim, consumers, 100);
}

#[test]
fn a_blocked_reader_claims_the_entries_of_a_dead_consumer_once_they_are_idle() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut writer = cluster.client(0);
    writer.ask("XGROUP CREATE jobs g $ MKSTREAM");
    writer.ask("XADD jobs 1-1 v lost");
    let began = wait::now();
    writer.ask("XREADGROUP GROUP g dead STREAMS jobs >");
    let read = "XREADGROUP GROUP g alive BLOCK 0 CLAIM 700 STREAMS jobs >";
    let reply = cluster.client(1).ask(read).to_string();
    let took = wait::now() - began;
    assert!(reply.contains("'1-1'"), "{reply}");
    assert!(took > Duration::from_millis(500), "the entry was not idle yet after {took:?}");
    assert!(took < timeouts::bound(Duration::from_secs(15)), "it was woken after {took:?}");
}

#[test]
fn a_killed_reader_gets_no_entry_that_is_appended_after_the_kill() {
    let cluster = Cluster::start(&Options::default()).unwrap();
    cluster.client(0).ask("XGROUP CREATE jobs g $ MKSTREAM");
    for index in 0..3 {
        let mut reader = cluster.client(index);
        let id = reader.ask("CLIENT ID").as_integer().unwrap();
        send(&mut reader, "XREADGROUP GROUP g killed BLOCK 0 STREAMS jobs >");
        until_blocked(&cluster, &[(index, 1)]);
        let mut killer = cluster.client(index);
        killer.ask_all([format!("CLIENT KILL ID {id}"), "XADD jobs * f v".to_owned()]).unwrap();
        assert!(killer.text("XREADGROUP GROUP g live STREAMS jobs >").starts_with("*1["));
    }
}
