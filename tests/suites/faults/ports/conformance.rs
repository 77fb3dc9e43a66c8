//! Compatibility with Redis in short form; `scripts/conformance --long` is the long one.

use std::path::Path;

use tests::cluster::{Cluster, Options};
use tests::conformance::suites::SUITES;
use tests::conformance::{Kind, Server, differential, golden};
use tests::{skips, test_size};

#[test]
fn recorded_replies_are_given_in_both_protocols_through_every_node() {
    let cluster = Cluster::start(&Options::default()).unwrap();
    let verdict = golden::run(&cluster).unwrap();
    assert!(verdict.complaints.is_empty(), "{}", verdict.complaints.join("\n"));
    assert!(verdict.compared >= 250, "only {} replies", verdict.compared);
}

#[test]
#[ignore = "needs Redis and Valkey"]
fn random_commands_get_the_replies_of_redis_and_valkey() {
    let cluster = Cluster::start(&Options::default()).unwrap();
    let mut servers = vec![Server::start(Kind::Redis).unwrap()];
    match Kind::Valkey.program() {
        Some(_) => servers.push(Server::start(Kind::Valkey).unwrap()),
        None => skips::skip("Valkey beside Weir: WEIR_TEST_VALKEY names no program"),
    }
    let count = test_size::of(2_500, 20_000);
    let verdict = differential::run(&cluster, &servers, 1, count, drop).unwrap();
    let shown: String = verdict.differences.iter().map(ToString::to_string).collect();
    assert_eq!(verdict.wrong(), 0, "{shown} retried: {:#?}", verdict.retries);
    assert!(verdict.commands >= count, "only {} commands", verdict.commands);
}

#[test]
#[ignore = "needs redis-py's tests"]
fn the_published_tests_of_redis_py_pass_as_listed() {
    let Some(dir) = std::env::var_os("WEIR_TEST_SUITES") else {
        skips::skip(
            "redis-py's tests: WEIR_TEST_SUITES names no directory; `scripts/test tools` makes one",
        );
        return;
    };
    let suite = SUITES.iter().find(|suite| suite.name == "redis-py").unwrap();
    assert!(suite.is_installed(Path::new(&dir)), "it is not installed in {}", dir.display());
    for protocol in &suite.protocols[..test_size::of(1, suite.protocols.len())] {
        let cluster = Cluster::start(&Options::default()).unwrap();
        let verdict = suite.run(&cluster, Path::new(&dir), *protocol).unwrap();
        verdict.news.iter().for_each(|it| println!("RESP{protocol}: {it}"));
        assert!(verdict.complaints.is_empty(), "RESP{protocol}: {}", verdict.complaints.join("\n"));
        assert!(verdict.passed > 150, "RESP{protocol}: only {} pass", verdict.passed);
    }
}
