//! `weir node` on real nodes, and what clients get from a node without a replica.

mod addresses;
mod corrections;
mod growth;
mod newcomers;
mod zones;

use anyhow::ensure;
use tests::cluster::Deployment;
use tests::timeouts::HANG_LIMIT;
use tests::traffic::Traffic;
use tests::wait;

#[test]
fn nodes_are_drained_moved_and_removed_while_every_client_goes_on() {
    let mut deployment = Deployment::start(3, "--shards 4").unwrap();
    let traffic = Traffic::start(&deployment.nodes, &deployment.login(), "s");
    deployment.assert_refused("node remove 3", "too few nodes are left for 3 replicas");
    deployment.assert_refused("node drain 9", "there is no node 9");
    assert_eq!(
        deployment.run("node drain 1 --wait").unwrap(),
        "node 1 is drained, with replicas of 4 of 4 shards\n"
    );
    deployment.assert_refused("node drain 2", "no majority would be left without node 2");
    deployment.start_nodes(2, "add").unwrap();
    // The id of a node that is not reached yet may be skipped.
    for peer in 1..=3 {
        deployment.wait_logged(3, &format!("connected to a peer peer={peer}")).unwrap();
    }
    deployment.assert_refused("node add --config node-5/node.toml", "must be 4");
    deployment.assert_refused("node replace 2 --config node-4/node.toml", "node 2 answers");
    for (line, printed) in [
        (
            "node replace 2 --living --config node-4/node.toml",
            "node 4 has replaced node 2 in every shard\n",
        ),
        (
            "node add --config node-5/node.toml",
            "node 5 is a member, with replicas of 4 of 4 shards\n",
        ),
        ("node drain 1 --undo --wait", "node 1 is active, with replicas of 3 of 4 shards\n"),
        ("node remove 1", "node 1 is removed; its data directory may be deleted\n"),
    ] {
        assert_eq!(deployment.run(line).unwrap(), printed);
        assert_eq!(deployment.run(line).unwrap(), printed, "it is safe to repeat");
        traffic.wait_more().unwrap();
    }
    for node in &mut deployment.nodes[..2] {
        assert_eq!(node.wait_end(HANG_LIMIT).unwrap(), Some(0), "{}", node.log_end());
    }
    let written = traffic.finish().unwrap();
    deployment.nodes[2].kill();
    written.check(&deployment.nodes[4], &deployment.login()).unwrap();
}

#[test]
fn a_node_without_a_replica_serves_everything() {
    let mut deployment = Deployment::start(4, "").unwrap();
    deployment.wait_logged(3, "deleted a shard that has moved").unwrap();
    let open = |address: String| deployment.client(&address).unwrap();
    let [mut client, mut subscriber, mut reader] =
        [(); 3].map(|()| open(deployment.nodes[3].resp()));
    client.ask("CONFIG SET notify-keyspace-events KEA");
    subscriber.ask("SUBSCRIBE __keyspace@0__:s");
    reader.send_line("XREAD BLOCK 0 STREAMS s 0").unwrap();
    assert_eq!(client.text("XADD s 1-1 f v"), "'1-1'");
    assert_eq!(client.text("WAIT 2 0"), ":2");
    assert!(reader.reply().unwrap().to_string().contains("1-1"));
    let mut aware = open(deployment.nodes[3].resp_cluster());
    wait::until("the leader's report", HANG_LIMIT, || {
        let reply = aware.text("XLEN s");
        ensure!(reply.starts_with("-MOVED"), reply);
        Ok(())
    })
    .unwrap();
    assert_eq!(aware.text("CLUSTER SLOTS").matches("127.0.0.1").count(), 3);
    aware.ask("READONLY");
    assert_eq!(aware.text("XLEN s"), ":1");
    open(deployment.nodes[1].resp()).ask("DEL s");
    for event in ["xadd", "del"] {
        assert_eq!(
            subscriber.reply().unwrap().to_string(),
            format!("*3['message', '__keyspace@0__:s', '{event}']")
        );
    }
    deployment.nodes[3].stop().unwrap();
    deployment.run("verify node-4/data").unwrap();
    deployment.nodes[3].start().unwrap();
    assert_eq!(deployment.run("node replicas 5").unwrap(), "each shard has 4 of 5 replicas\n");
    assert!(!deployment.nodes[3].log_text().contains("damaged"));
}

#[test]
fn a_lost_node_is_replaced_at_its_own_address_with_tls() {
    let mut deployment = Deployment::start(3, "--tls").unwrap();
    deployment.run("append -s s a b").unwrap();
    deployment.nodes[1].kill();
    let printed = deployment
        .run(&format!("config add --dir . --lost 2 --hosts {}", deployment.nodes[1].resp()))
        .unwrap();
    deployment.nodes[1].file = deployment.path("node-4/node.toml");
    deployment.nodes[1].start().unwrap();
    deployment.run(printed.rsplit_once("  weir ").unwrap().1).unwrap();
    deployment.wait_ready().unwrap();
    deployment.nodes[0].kill();
    assert_eq!(deployment.run("read -s s --field a").unwrap(), "b\n");
}
