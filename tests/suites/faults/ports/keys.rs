//! Commands on keys of all shards, through any node.

use std::collections::BTreeSet;

use anyhow::anyhow;
use tests::client::{Client, texts};
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

#[test]
fn scan_finds_each_key_of_all_shards_once_though_every_call_goes_to_another_node() {
    let cluster = Cluster::start(&Options::default()).unwrap();
    let mut clients: Vec<Client> = (0..3).map(|index| cluster.client(index)).collect();
    let names: BTreeSet<String> = (0..60).map(|number| format!("key-{number}")).collect();
    for name in &names {
        clients[0].ask(&format!("XADD {name} * f v"));
    }
    let mut found = Vec::new();
    let mut cursor = "0".to_owned();
    for step in 0.. {
        let reply = clients[step % 3].ask(&format!("SCAN {cursor} COUNT 7"));
        let [next, keys] = reply.as_items().unwrap() else { panic!("{reply}") };
        found.extend(texts(keys));
        cursor = next.as_text().unwrap().to_owned();
        if cursor == "0" {
            break;
        }
    }
    assert_eq!(found.len(), names.len());
    assert_eq!(found.into_iter().collect::<BTreeSet<_>>(), names);

    let matching = texts(&clients[1].ask("KEYS key-1?"));
    let expected: BTreeSet<String> = (10..20).map(|number| format!("key-{number}")).collect();
    assert_eq!(matching.into_iter().collect::<BTreeSet<_>>(), expected);
    assert_eq!(clients[2].text("DBSIZE"), ":60");
    let some = clients[1].ask("RANDOMKEY");
    assert!(names.contains(some.as_text().unwrap()), "{some}");
    assert_eq!(clients[1].text("OBJECT ENCODING key-3"), "'stream'");
    assert_eq!(clients[1].text("TOUCH key-3 key-4 none"), ":2");
}

#[test]
fn a_key_expires_on_every_node_also_after_the_loss_of_its_leader() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let leader = cluster.leader_of_most().unwrap();
    let mut client = cluster.client((leader + 1) % 3);
    for name in ["soon", "late", "never"] {
        client.ask(&format!("XADD {name} * f v"));
    }
    assert_eq!(client.text("PEXPIRE soon 1500"), ":1");
    assert_eq!(client.text("EXPIRE late 3600"), ":1");
    assert_eq!(client.text("EXPIRE never 3600"), ":1");
    assert_eq!(client.text("PERSIST never"), ":1");
    cluster.nodes[leader].kill();
    wait::until("the key to expire", HANG_LIMIT, || match client.text("PTTL soon").as_str() {
        ":-2" => Ok(()),
        left => Err(anyhow!("{left}")),
    })
    .unwrap();
    assert_eq!(client.text("EXISTS soon"), ":0");
    assert_eq!(client.text("DBSIZE"), ":2");
    assert_eq!(client.text("TTL never"), ":-1");
    let left = client.ask("TTL late").as_integer().unwrap();
    assert!((3000..=3600).contains(&left), "{left}");
    cluster.start_all().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
}

#[test]
fn keys_are_renamed_copied_and_flushed_on_all_shards() {
    let mut cluster = Cluster::start(&Options::default()).unwrap();
    let mut client = cluster.client(0);
    for line in ["XADD {a}1 1-1 f v", "XGROUP CREATE {a}1 g 0", "XADD b 1-1 f v", "XADD c 1-1 f v"]
    {
        client.ask(line);
    }
    let deliver = "XREADGROUP GROUP g alice STREAMS {a}1 >";
    assert_eq!(client.text(deliver), "*1[*2['{a}1', *1[*2['1-1', *2['f', 'v']]]]]");
    assert_eq!(client.text("RENAME {a}1 {a}2"), "+OK");
    assert_eq!(client.text("COPY {a}2 {a}3"), ":1");
    assert!(client.text("RENAME b c").starts_with("-CROSSSLOT "));
    for index in 0..3 {
        for key in ["{a}2", "{a}3"] {
            let summary = cluster.client(index).text(&format!("XPENDING {key} g"));
            assert_eq!(summary, "*4[:1, '1-1', '1-1', *1[*2['alice', '1']]]");
        }
    }
    assert_eq!(client.text("DBSIZE"), ":4");
    assert_eq!(client.text("FLUSHALL"), "+OK");
    assert_eq!(client.text("DBSIZE"), ":0");
    assert_eq!(client.text("KEYS *"), "*0[]");
    cluster.stop().unwrap();
    cluster.start_all().unwrap();
    assert_eq!(cluster.client(1).text("DBSIZE"), ":0");
}
