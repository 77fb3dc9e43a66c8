//! Nodes by name: forming, growing, shrinking, and coming back with an empty volume.

mod kubernetes;
mod pods;

use std::fs;

use pods::{Pods, is_settled, list, name, text};
use rustix::process::Signal;
use serde_json::json;
use tests::cluster::{Cluster, Options};

const MAY_REPLACE: (&str, &str) = ("WEIR_ENROLMENT__REPLACE_EMPTY", "true");

#[test]
fn the_first_nodes_form_a_cluster_once_all_run_and_restarts_change_no_member() {
    let mut pods = Pods::new();
    pods.variables.push((MAY_REPLACE.0, MAY_REPLACE.1.to_owned()));
    pods.start_all(&[2, 3, 4]);
    // A process that has only just started doesn't handle the signal to stop yet.
    for pod in [2, 3] {
        pods.wait_until_waiting(pod, &format!("all its first nodes answer; {}", name(1)));
    }
    pods.wait_until_waiting(4, "have not formed the cluster yet");
    pods.stop(3);
    pods.start_all(&[1, 3]);
    let members = [(1, 1), (2, 2), (3, 3), (4, 4)];
    let cluster = text(&pods.wait_for_members(&members)["cluster"]);
    assert_eq!(fs::read_to_string(pods.path("record/formed")).unwrap(), format!("{cluster}\n"));
    pods.add_entries();

    pods.stop(2);
    pods.start_all(&[1, 2, 3, 4]);
    let status = pods.wait_for_members(&members);
    assert_eq!((text(&status["cluster"]), &status["node_id_next"]), (cluster, &json!(5)));
    pods.assert_has_entries(4);

    pods.kill(1);
    let volume = pods.volume(1).display().to_string();
    pods.start_with(2, &[("WEIR_NODE__DATA_DIR", &volume)]);
    let log = pods.wait_for_exit(2, 1);
    assert!(
        log.contains(&format!("has the data of {}, and this is {}", name(1), name(2))),
        "{log}"
    );
}

#[test]
fn a_further_name_gets_replicas_and_after_its_removal_comes_back_only_with_an_empty_volume() {
    let mut pods = Pods::formed();
    pods.start_all(&[4]);
    pods.wait_for_members(&[(1, 1), (2, 2), (3, 3), (4, 4)]);
    pods.wait_for_status("node 4 to get a replica", |status| {
        let mut shards = list(&status["shards"]).filter(|shard| shard["shard"] != "meta");
        shards.any(|shard| list(&shard["voters"]).any(|voter| voter == 4))
    });

    let error = pods.run("node remove nobody").unwrap_err().to_string();
    assert!(error.contains("no member has the name nobody"), "{error}");
    let printed = pods.run(&format!("node remove {}", name(4))).unwrap();
    assert_eq!(printed, "node 4 is removed; its data directory may be deleted\n");
    pods.wait_for_exit(4, 0);
    pods.start_with(4, &[MAY_REPLACE]);
    pods.wait_until_waiting(4, "that of node 4, which was removed");
    assert_eq!(pods.wait_for_problem("which was removed")["node"], json!(null));

    pods.lose_volume(4);
    pods.start_all(&[4]);
    pods.wait_for_members(&[(1, 1), (2, 2), (3, 3), (4, 5)]);
    pods.assert_has_entries(4);
}

#[test]
fn nodes_that_all_move_at_once_find_each_other_and_a_copy_in_another_domain_does_not_start() {
    let mut pods = Pods::formed();
    pods.change_ports();
    pods.start_with(1, &[("WEIR_ENROLMENT__DOMAIN", "copy.invalid")]);
    let log = pods.wait_for_exit(1, 1);
    assert!(log.contains("A copy must not start"), "{log}");

    pods.start_all(&[1, 2, 3]);
    pods.wait_for_members(&[(1, 1), (2, 2), (3, 3)]);
    pods.assert_has_entries(2);
}

#[test]
fn a_frozen_node_is_not_taken_for_an_emptied_one() {
    let pods = Pods::formed();
    pods.signal(3, Signal::STOP);
    let error = pods.run(&format!("node replace {}", name(3))).unwrap_err().to_string();
    assert!(error.contains("still have its data"), "{error}");
    pods.signal(3, Signal::CONT);
    pods.wait_for_members(&[(1, 1), (2, 2), (3, 3)]);
}

#[test]
fn an_emptied_node_waits_for_an_operator_and_its_old_volume_never_joins_again() {
    let mut pods = Pods::formed();
    let error = pods.run(&format!("node replace {}", name(1))).unwrap_err().to_string();
    assert!(error.contains("node 1 answers"), "{error}");
    pods.kill(1);
    let old = pods.path("old-volume");
    fs::rename(pods.volume(1), &old).unwrap();
    pods.start_all(&[1]);
    let command = format!("node replace {}", name(1));
    pods.wait_until_waiting(1, &command);
    assert_eq!(pods.wait_for_problem("it was node 1, and its data directory is empty")["node"], 1);

    assert_eq!(pods.run(&command).unwrap(), "node 4 has replaced node 1 in every shard\n");
    pods.wait_for_members(&[(1, 4), (2, 2), (3, 3)]);
    pods.assert_has_entries(1);

    let old = old.display().to_string();
    pods.start_with(1, &[("WEIR_NODE__DATA_DIR", &old)]);
    pods.wait_for_exit(1, 0);
    pods.start_with(1, &[("WEIR_NODE__DATA_DIR", &old)]);
    assert_eq!(pods.wait_for_problem("that of node 1, which was removed")["node"], 4);
}

#[test]
fn an_emptied_node_replaces_itself_if_allowed_and_only_with_the_password_and_the_certificate() {
    let mut pods = Pods::formed();
    pods.lose_volume(2);
    pods.write("other-password", "wrong");
    pods.start_with(2, &[MAY_REPLACE, ("WEIR_SECURITY__PASSWORD_FILE", "other-password")]);
    pods.wait_until_waiting(2, "refuse its password");
    assert_eq!(pods.wait_for_problem("refuse its password")["node"], 2);

    pods.run(&format!("certs create --by-name --dir other --hosts {}", name(2))).unwrap();
    let certificate = ("WEIR_SECURITY__PEER_CERT", "other/nodes/peer.pem");
    pods.start_with(
        2,
        &[MAY_REPLACE, certificate, ("WEIR_SECURITY__PEER_KEY", "other/nodes/peer.key")],
    );
    pods.wait_until_waiting(2, "no node with its data answers");

    // A process that only claims the name is not at the name's address.
    pods.kill(2);
    pods.start_with(5, &[MAY_REPLACE, ("WEIR_NODE__NAME", &name(2))]);
    pods.wait_until_waiting(5, "the members do not reach it");
    pods.kill(5);
    pods.wait_for_status("no id to be spent", |status| status["node_id_next"] == 4);

    pods.start_with(2, &[MAY_REPLACE]);
    pods.wait_for_members(&[(1, 1), (2, 4), (3, 3)]);
    pods.lose_volume(1);
    pods.start_with(1, &[MAY_REPLACE]);
    pods.wait_for_members(&[(1, 5), (2, 4), (3, 3)]);
    pods.assert_has_entries(1);
}

#[test]
fn empty_volumes_form_no_second_cluster_until_the_record_is_deleted() {
    let mut pods = Pods::formed();
    let first = pods.wait_for_members(&[(1, 1), (2, 2), (3, 3)])["cluster"].clone();
    pods.variables.push((MAY_REPLACE.0, MAY_REPLACE.1.to_owned()));
    pods.lose_volume(1);
    pods.lose_volume(2);
    pods.start_all(&[1, 2]);
    pods.wait_until_waiting(1, "no majority");
    pods.wait_until_waiting(2, "no majority");
    pods.wait_for_problem("no majority");

    pods.lose_volume(3);
    pods.wait_until_waiting(1, "no node with its data answers");
    pods.start_all(&[3]);
    (1..=3).for_each(|pod| pods.wait_until_waiting(pod, "all nodes of enrolment.peers are empty"));
    let error = pods.run("status --timeout 4").unwrap_err().to_string();
    assert!(error.contains("check that their volumes are mounted"), "{error}");

    // The record's own volume is not mounted.
    fs::rename(pods.path("record"), pods.path("unmounted")).unwrap();
    (1..=3).for_each(|pod| pods.wait_until_waiting(pod, "its directory must exist"));

    fs::create_dir(pods.path("record")).unwrap();
    assert_ne!(pods.wait_for_members(&[(1, 1), (2, 2), (3, 3)])["cluster"], first);
}

#[test]
fn a_node_by_name_takes_neither_the_cluster_nor_the_data_of_nodes_by_id() {
    let mut by_id = Cluster::start(&Options::one_node()).unwrap();
    let peer = by_id.nodes[0].peer();
    let (host, port) = peer.rsplit_once(':').unwrap();
    let mut pods = Pods::new();
    pods.write("node.toml", "");
    let peers = format!("{host},{}", name(1));
    let listen = format!("{}:{port}", name(1));
    pods.start_with(1, &[("WEIR_ENROLMENT__PEERS", &peers), ("WEIR_LISTEN__PEER", &listen)]);
    pods.wait_until_waiting(1, "it is configured by id");

    by_id.stop().unwrap();
    pods.start_with(1, &[("WEIR_NODE__DATA_DIR", &by_id.data_dir(0).display().to_string())]);
    let log = pods.wait_for_exit(1, 1);
    assert!(log.contains("has the data of node 1, which is configured by id"), "{log}");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "only in the long form"]
    fn a_single_node_grows_and_two_emptied_nodes_of_five_both_come_back() {
        let mut pods = Pods::new();
        pods.variables.push(("WEIR_CLUSTER__REPLICAS", "5".to_owned()));
        pods.start_with(1, &[("WEIR_ENROLMENT__PEERS", &name(1))]);
        pods.wait_for_members(&[(1, 1)]);
        pods.add_entries();
        pods.start_all(&[2, 3, 4, 5]);
        let is_whole = |status: &serde_json::Value, next: u64| {
            is_settled(status)
                && status["node_id_next"] == next
                && list(&status["nodes"]).count() == 5
                && list(&status["shards"]).all(|shard| list(&shard["voters"]).count() == 5)
        };
        pods.wait_for_status("five replicas", |status| is_whole(status, 6));

        for pod in [1, 4] {
            pods.lose_volume(pod);
        }
        for pod in [1, 4] {
            pods.start_with(pod, &[MAY_REPLACE]);
        }
        pods.wait_for_status("two replacements", |status| is_whole(status, 8));
        pods.assert_has_entries(1);
    }
}
