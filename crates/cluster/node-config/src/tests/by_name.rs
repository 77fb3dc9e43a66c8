//! The configuration of nodes by name.

use super::{CLUSTER, NODE, load_with};
use crate::RecordPlace;

const NAMED_CLUSTER: &str = "[cluster]\nname = \"c\"\n\
    [enrolment]\npeers = [\"b\", \"A\"]\ndomain = \"peers.svc\"\nrecord_file = \"/record/formed\"\n";
const NAMED_NODE: &str = "[node]\nname = \"b\"\ndata_dir = \"/data\"\n";

#[test]
fn a_node_is_reached_at_its_name_and_the_order_of_the_peers_does_not_matter() {
    let config = load_with(NAMED_CLUSTER, NAMED_NODE, &[]).unwrap();
    assert_eq!(config.advertised().peer, "b.peers.svc:6382");
    assert_eq!(config.advertised().resp, "b.peers.svc:6379");
    let enrolment = config.cluster.enrolment.unwrap();
    assert_eq!(enrolment.peers, ["a", "b"]);
    assert!(!enrolment.may_replace);
}

#[test]
fn an_empty_variable_unsets_a_record_and_the_api_may_have_an_ipv6_address() {
    let variables = [
        ("WEIR_ENROLMENT__RECORD_FILE", ""),
        ("WEIR_ENROLMENT__RECORD_CONFIG_MAP", "formed"),
        ("KUBERNETES_SERVICE_HOST", "::1"),
        ("KUBERNETES_SERVICE_PORT", "443"),
    ];
    let config = load_with(NAMED_CLUSTER, NAMED_NODE, &variables).unwrap();
    let record = config.cluster.enrolment.unwrap().record;
    assert_eq!(record, RecordPlace::ConfigMap("formed".to_owned()));
    assert_eq!(config.node.by_name.unwrap().kubernetes.unwrap().api, "[::1]:443");
}

#[test]
fn each_slip_is_refused_with_its_cause() {
    for (variable, value, words) in [
        ("WEIR_ENROLMENT__PEERS", "", "must name each node"),
        ("WEIR_ENROLMENT__PEERS", "a,A", "must name each node"),
        ("WEIR_ENROLMENT__PEERS", "a:6382", "and no port"),
        ("WEIR_ENROLMENT__DOMAIN", ".peers", "is no host name"),
        ("WEIR_ENROLMENT__RECORD_FILE", "", "needs enrolment.record_file or"),
        ("WEIR_ENROLMENT__RECORD_FILE", "/data/formed", "would be lost with the data"),
        ("WEIR_ENROLMENT__RECORD_CONFIG_MAP", "formed", "remove one"),
        ("WEIR_KUBERNETES__NODE", "machine", "work only in a pod"),
        ("WEIR_NODE__NAME", "0.0.0.0", "is no host name"),
        ("WEIR_NODE__ID", "1", "not for those with [enrolment]"),
        ("WEIR_LISTEN__OUTSIDE_GRPC", "127.0.0.1:7381", "not for those with [enrolment]"),
    ] {
        let error = load_with(NAMED_CLUSTER, NAMED_NODE, &[(variable, value)]).unwrap_err();
        assert!(error.contains(words), "{variable}={value}: {error}");
    }
    for (variable, value, words) in [
        ("WEIR_ENROLMENT__PEERS", "a", "takes the place of [[node]]"),
        ("WEIR_ENROLMENT__REPLACE_EMPTY", "true", "needs enrolment.peers"),
        ("WEIR_NODE__NAME", "a", "needs enrolment.peers"),
    ] {
        let error = load_with(CLUSTER, NODE, &[(variable, value)]).unwrap_err();
        assert!(error.contains(words), "{variable}={value}: {error}");
    }
}

#[test]
fn data_from_another_domain_is_refused_unless_the_cluster_has_moved_from_there() {
    let members =
        |peers: [&str; 2]| (1..).map(base::NodeId).zip(peers.map(str::to_owned)).collect();
    let follow = |former: &str, stored| {
        let variables = [("WEIR_ENROLMENT__FORMER_DOMAIN", former)];
        let config = load_with(NAMED_CLUSTER, NAMED_NODE, &variables).unwrap();
        config.follow_move(base::NodeId(2), &members(stored)).map_err(|error| error.to_string())
    };
    let current = Ok(members(["a.peers.svc:6382", "b.peers.svc:6382"]));
    assert_eq!(follow("", ["a.peers.svc:7000", "b.peers.svc:7000"]), current);
    assert_eq!(follow("old.svc", ["a.old.svc:6382", "b.old.svc:6382"]), current);
    assert_eq!(follow(".", ["a:6382", "b:6382"]), current);
    for former in ["", "svc", "."] {
        let refusal = follow(former, ["a.old.svc:6382", "b.old.svc:6382"]).unwrap_err();
        assert!(refusal.ends_with("former_domain = \"old.svc\""), "{refusal}");
    }
}

#[test]
fn the_example_for_compose_is_valid() {
    let cluster = include_str!("../../../../../cluster-config/by-name/cluster.toml");
    let node = include_str!("../../../../../cluster-config/by-name/node.toml");
    let config = load_with(cluster, node, &[("WEIR_NODE__NAME", "weir-3")]).unwrap();
    assert_eq!(config.advertised().peer, "weir-3:6382");
}
