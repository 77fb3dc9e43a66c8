//! `weir stream`, `weir group`, and `weir read` from a time.

use anyhow::Context;
use serde_json::{Value, json};
use tests::client::http_get;
use tests::cluster::Cluster;
use tests::shell::{printed, refused};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use crate::one_node;

pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// The only line that a command prints with `--json`.
pub(crate) fn json_of(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_str(&printed(cluster, &words(&format!("{line} --json")), "")).unwrap()
}

#[test]
fn streams_are_listed_limited_and_trimmed() {
    let cluster = one_node();
    let run = |line| json_of(&cluster, line);
    cluster
        .client(0)
        .ask_all(["1", "2", "*"].map(|id| format!("XADD by-hand {id} id {id}")))
        .unwrap();
    assert_eq!(run("read -s by-hand --from 2h")["fields"]["id"], "*");
    run("stream set -s by-hand --keep-for 90d --keep-newest 500");
    let changed = run("stream set -s by-hand --keep-bytes 1KiB --keep-newest 0");
    assert_eq!(
        changed["retention"],
        json!({"age_ms": 7_776_000_000_u64, "bytes": 1024, "entries": null})
    );
    assert_eq!(run("stream trim -s by-hand --keep-newest 2"), json!({"removed": 1}));
    assert_eq!(run("stream trim -s by-hand --before 1h"), json!({"removed": 1}));
    assert_eq!(run("stream ls by-ha")["length"], 1);
    assert!(printed(&cluster, &words("stream ls by-ha"), "").contains(" 90d "));
    for (line, cause) in [
        ("stream trim -s by-hnad --before 1h", "does not exist"),
        ("stream set -s by-hand --keep-for 7", "with a unit"),
    ] {
        let (_, error) = refused(&cluster, &words(line), b"");
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn giving_up_protection_makes_no_group_deliver_again() {
    let cluster = one_node();
    cluster.client(0).ask("XGROUP CREATE plain g 0 MKSTREAM");
    let policy = json_of(&cluster, "group policy -s plain -g g --protect false");
    assert_eq!(json!([policy["no_protect"], policy["ack_wait_ms"]]), json!([true, null]));
    let policy = json_of(&cluster, "group policy -s plain -g g --max-deliver 3");
    assert_eq!(policy["ack_wait_ms"], Value::Null);
    let policy = json_of(&cluster, "group policy -s plain -g g --max-deliver 0");
    assert_eq!(policy["dead_letter_stream"], "{plain}:dead");
}

#[test]
fn entries_of_a_group_are_inspected_requeued_and_redriven() {
    let cluster = one_node();
    let run = |line: &str| json_of(&cluster, &format!("group {line} -s chores -g g"));
    let mut client = cluster.client(0);
    run("policy --create --max-deliver 3 --backoff 0,1s");
    let expected = json!({
        "ack_wait_ms": 3_600_000, "backoff_ms": [0, 1000], "deliveries_max": 3,
        "dead_letter_stream": "{chores}:dead", "protect": true, "no_protect": false,
        "order_by": null, "pending_max": null, "jitter_percent": 0,
        "fair_by": null, "per_key": null, "rate_deliveries": null, "rate_window_ms": null, "backlog_max": null,
        "priority_by": null, "keep_outcomes_ms": null, "start_within_ms": null, "newest_wins": false,
    });
    assert_eq!(run("policy --ack-wait 1h --protect"), expected);
    for (id, consumer) in [(1, "ann"), (2, "bob"), (3, "bob")] {
        client.ask(&format!("XADD chores {id} f v"));
        client.ask(&format!("XREADGROUP GROUP g {consumer} STREAMS chores >"));
    }
    assert_eq!(run("pending --consumer bob -n 1")["id"], "2-0");
    for (which, count) in [("--idle 1h", 0), ("--consumer bob", 2), ("1-0 9-0", 1), ("--all", 3)] {
        assert_eq!(run(&format!("requeue {which}"))["requeued"], count, "{which}");
    }
    let (_, error) = refused(&cluster, &words("group requeue 9-0 -s chores -g g"), b"");
    assert!(error.contains("is pending"), "{error}");
    client.ask("XNACK chores g FATAL IDS 3 1 2 3");
    client.ask("XDEL chores 3");
    assert_eq!(json_of(&cluster, "group ls -s chores")["dead_letters_count"], 3);
    let letters = json_of(&cluster, "read -s {chores}:dead -n 1");
    let by_letter = format!("group redrive {} -s chores -g g", letters["id"].as_str().unwrap());
    assert!(refused(&cluster, &words(&by_letter), b"").1.contains("weir-id"));
    assert_eq!(run("redrive 1-0 2-0")["redriven"], 2);
    for (which, cause) in
        [("2-0", "no dead letter"), ("3-0", "--add-missing"), ("--all", "--add-missing")]
    {
        let (code, error) =
            refused(&cluster, &words(&format!("group redrive {which} -s chores -g g")), b"");
        assert!(code == 1 && error.contains(cause), "{error}");
    }
    assert_eq!(run("redrive --all --add-missing"), json!({"redriven": 1, "kept": 0}));
    assert_eq!(run("policy --remove"), Value::Null);
}

#[test]
fn a_trim_of_unfinished_jobs_counts_them_and_needs_consent() {
    let cluster = one_node();
    let mut client = cluster.client(0);
    client.ask_all((1..=6).map(|id| format!("XADD busy {id} f v"))).unwrap();
    client
        .ask_all(
            [
                "XGROUP CREATE busy g 0",
                "XREADGROUP GROUP g ann COUNT 3 STREAMS busy >",
                "XACK busy g 1 3",
            ]
            .map(String::from),
        )
        .unwrap();
    assert_eq!(json_of(&cluster, "stream trim -s busy --keep-newest 5")["removed"], 1);
    let (_, error) = refused(&cluster, &words("stream trim -s busy --keep-newest 1"), b"");
    assert!(error.contains("3 of the group g") && error.contains("--yes"), "{error}");
    assert_eq!(json_of(&cluster, "stream trim -s busy --keep-newest 1 --yes")["removed"], 4);
}

#[test]
fn a_requeue_frees_the_key_of_a_cancelled_job() {
    let cluster = one_node();
    let mut client = cluster.client(0);
    let read = "XREADGROUP GROUP g ann STREAMS keyed >";
    client
        .ask_all(
            [
                "XADD keyed 1 k a",
                "XADD keyed 2 k a",
                "XGROUP CREATE keyed g 0",
                "XGROUP SETPOLICY keyed g ORDERBY k",
                read,
                "XGROUP CANCEL keyed g 1-0",
            ]
            .map(String::from),
        )
        .unwrap();
    assert!(!client.text(read).contains("2-0"));
    json_of(&cluster, "group requeue --all -s keyed -g g");
    assert!(client.text(read).contains("2-0"));
}

#[test]
fn a_dead_letter_key_of_another_type_shows_in_the_list_and_in_a_metric() {
    let cluster = one_node();
    json_of(&cluster, "group policy -s stuck -g g --create --max-deliver 1");
    // Metrics show the groups that are farthest behind.
    cluster
        .client(0)
        .ask_all(["SET {stuck}:dead 1", "XADD stuck * f v"].map(String::from))
        .unwrap();
    assert!(printed(&cluster, &words("group ls"), "").contains("{stuck}:dead is no stream"));
    wait_for_metric(&cluster, r#"weir_group_dead_letter_blocked{stream="stuck",group="g"} 1"#);
}

#[test]
fn entries_that_a_trim_takes_from_a_group_show_in_the_list_and_in_a_metric() {
    let cluster = one_node();
    json_of(&cluster, "group policy -s trimmed -g g --create");
    let mut client = cluster.client(0);
    client.ask_all((1..=3).map(|id| format!("XADD trimmed {id} f v"))).unwrap();
    client.ask("XREADGROUP GROUP g ann STREAMS trimmed >");
    client.ask("XADD trimmed MAXLEN 1 * f v");
    assert_eq!(json_of(&cluster, "group ls -s trimmed")["lost_count"], 3);
    wait_for_metric(&cluster, r#"weir_group_lost_entries{stream="trimmed",group="g"} 3"#);
}

#[test]
fn a_redrive_for_a_group_without_a_policy_is_refused_with_the_way_out() {
    let cluster = one_node();
    json_of(&cluster, "group policy -s lapsed -g g --create --max-deliver 1");
    let mut client = cluster.client(0);
    client.ask("XADD lapsed 1 f v");
    client.ask("XREADGROUP GROUP g ann STREAMS lapsed >");
    client.ask("XNACK lapsed g FAIL IDS 1 1");
    client.ask("XGROUP SETPOLICY lapsed g");
    let refusal = client.text("XGROUP REDRIVE {lapsed}:dead RANGE - +");
    assert!(refusal.contains("'g' of 'lapsed' has no policy"), "{refusal}");
    assert_eq!(client.text("XLEN {lapsed}:dead"), ":1");
}

fn wait_for_metric(cluster: &Cluster, line: &str) {
    wait::until("the metric", HANG_LIMIT, || {
        let mut pages =
            cluster.nodes.iter().map(|node| http_get(&node.http(), "/metrics").unwrap().1);
        pages.find(|page| page.contains(line)).context("no node has it")
    })
    .unwrap();
}

#[test]
fn a_retention_that_removes_entries_at_once_says_how_many() {
    let cluster = one_node();
    let appends = (1..=1000).map(|ms| format!("XADD s {ms}-0 f {}", "x".repeat(100)));
    cluster.client(0).ask_all(appends.chain(["XADD s * f new".to_owned()])).unwrap();
    let warning = |limit: &str| {
        let line = format!("stream set -s s {limit} --node {}", cluster.nodes[0].grpc());
        let output = tests::cluster::run(&line.split(' ').collect::<Vec<_>>()).unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    assert_eq!(warning("--keep-newest 5000 --keep-bytes 1GiB"), "");
    assert!(warning("--keep-newest 999").contains("about 2 of the 1001 entries of s"));
    cluster.client(0).ask("XDEFAULTS SET s KEEP-LEN 901");
    assert!(warning("--keep-newest 0 --keep-bytes 0").contains("about 100 of the 1001 entries"));
    assert!(warning("--keep-for 1h").contains(" entries of s for good"));
}

#[test]
fn groups_and_streams_are_deleted_only_with_consent_and_by_their_exact_name() {
    let cluster = one_node();
    let run = |line| json_of(&cluster, line);
    printed(&cluster, &words("append -s doomed a=1 b=2"), "");
    assert_eq!(run("read -s doomed")["fields"], json!({ "a=1": "b=2" }));
    assert_eq!(run("group create -s doomed -g g --max-deliver 3")["deliveries_max"], 3);
    for (line, cause) in [
        ("group create -s doomed -g g", "only the group has deliveries_max=3"),
        ("group rm -s doomed -g g", "0 pending and 1 unread"),
        ("stream rm -s doomed", "add --yes"),
        ("stream rm -s domed --yes", "does not exist"),
    ] {
        let (_, error) = refused(&cluster, &words(line), b"");
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(run("group rm -s doomed -g g --yes"), json!({ "deleted": 1 }));
    assert_eq!(run("stream rm -s doomed --yes"), json!({ "deleted": 1 }));
    assert_eq!(cluster.client(0).text("EXISTS doomed"), ":0");
}
