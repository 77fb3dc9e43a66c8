//! Clients outside of the nodes' network, as with published ports of containers, are sent to addresses that they can reach.

use anyhow::ensure;
use tests::client::Client;
use tests::cluster::{Cluster, Options, edit, run};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

/// Settings of the outside ports, with offsets among a node's ten ports that are otherwise unused.
const OUTSIDE: [(&str, u16); 3] =
    [("outside_resp", 7), ("outside_resp_cluster", 5), ("outside_grpc", 6)];

/// The address of a node's port with this offset, on `host`.
fn port(cluster: &Cluster, node: usize, offset: u16, host: &str) -> String {
    let first: u16 = cluster.nodes[node].resp().rsplit_once(':').unwrap().1.parse().unwrap();
    format!("{host}:{}", first + offset)
}

fn sentinel_names_the_address_of_the_port_that_was_asked(cluster: &Cluster) {
    for (offset, host) in [(0, "127.0.0.1"), (7, "localhost")] {
        let mut client = Client::open(&port(cluster, 0, offset, "127.0.0.1")).unwrap();
        let address = |node| port(cluster, node, offset, host).replace(':', "', '");
        for name in ["mymaster", "test", "shop"] {
            let master = client.text(&format!("SENTINEL GET-MASTER-ADDR-BY-NAME {name}"));
            assert_eq!(master, format!("*2['{}']", address(0)));
        }
        let others = client.text("SENTINEL SENTINELS shop").replace("'port', ", "");
        assert!(others.contains(&address(1)) && others.contains(&address(2)), "{others}");
    }
}

#[test]
fn clients_from_outside_learn_outside_addresses() {
    let mut cluster = Cluster::prepare(&Options::one_shard()).unwrap();
    for node in 0..3 {
        for (key, offset) in OUTSIDE {
            let listen = port(&cluster, node, offset, "127.0.0.1");
            let listen = format!("[listen]\n{key} = \"{listen}\"");
            edit(&cluster.nodes[node].file, |text| text.replace("[listen]", &listen)).unwrap();
            let published = format!("{key} = \"{}\"", port(&cluster, node, offset, "localhost"));
            let own = format!("id = {}\n", node + 1);
            let both = format!("{own}{published}\n");
            edit(&cluster.dir().join("cluster.toml"), |text| text.replace(&own, &both)).unwrap();
        }
    }
    let names = "[cluster]\nsentinel_names = [\"shop\"]";
    edit(&cluster.dir().join("cluster.toml"), |text| text.replace("[cluster]", names)).unwrap();
    cluster.start_all().unwrap();
    sentinel_names_the_address_of_the_port_that_was_asked(&cluster);

    let redirects = |leader: usize| {
        let follower = (leader + 1) % 3;
        let length = |address: &str| Client::open(address).unwrap().text("XLEN s");
        let inside = length(&cluster.nodes[follower].resp_cluster());
        ensure!(inside == format!("-MOVED 3828 {}", cluster.nodes[leader].resp_cluster()), inside);
        let published = port(&cluster, leader, 5, "localhost");
        let outside = length(&port(&cluster, follower, 5, "127.0.0.1"));
        ensure!(outside == format!("-MOVED 3828 {published}"), outside);
        let served = Client::open(&published)?.text("XADD other * f v");
        ensure!(!served.starts_with('-'), served);
        Ok(leader)
    };
    let leader = cluster.under_one_leader(redirects).unwrap();
    let follower = (leader + 1) % 3;

    let at = port(&cluster, follower, 6, "127.0.0.1");
    let status = |at: &str| {
        let status = run(&["status", "--json", "--node", at]).unwrap();
        String::from_utf8(status.stdout).unwrap()
    };
    let seen = status(&at);
    assert!(seen.contains(&port(&cluster, leader, 6, "localhost")), "{seen}");
    // A node learns a moment later that its cluster began with the newest format.
    let has_newest = |at: &str| {
        let seen = status(at);
        let parsed: serde_json::Value = serde_json::from_str(&seen).unwrap();
        ensure!(parsed["format"] == parsed["format_known"], seen);
        Ok(())
    };
    let inside = cluster.nodes[follower].grpc();
    wait::until("a node to learn the format", HANG_LIMIT, || has_newest(&inside)).unwrap();
    has_newest(&at).unwrap();
}

/// As through a port-forward: one node answers, and no address that the cluster names leads anywhere.
#[test]
fn a_status_from_beyond_the_nodes_network_blames_no_node_for_that() {
    let mut cluster = Cluster::prepare(&Options::one_shard()).unwrap();
    for node in 0..3 {
        let listen =
            format!("[listen]\noutside_grpc = \"{}\"", port(&cluster, node, 6, "127.0.0.1"));
        edit(&cluster.nodes[node].file, |text| text.replace("[listen]", &listen)).unwrap();
        let own = format!("id = {}\n", node + 1);
        let both = format!("{own}outside_grpc = \"{}\"\n", port(&cluster, node, 7, "127.0.0.1"));
        edit(&cluster.dir().join("cluster.toml"), |text| text.replace(&own, &both)).unwrap();
    }
    cluster.start_all().unwrap();
    let forwarded = port(&cluster, 0, 6, "127.0.0.1");
    wait::until("a ready cluster", HANG_LIMIT, || {
        let seen = String::from_utf8(run(&["status", "--node", &forwarded])?.stdout)?;
        ensure!(seen.contains(": ready;") && seen.contains("port-forward"), seen);
        Ok(())
    })
    .unwrap();
}
