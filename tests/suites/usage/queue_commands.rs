//! Scheduled entries, atomic appends, controls of groups and defaults on the command line.

use base::{Clock, SystemClock};
use serde_json::json;
use tests::cluster::Cluster;
use tests::shell::{printed, refused};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use crate::group_commands::{json_of, words};
use crate::one_node;

fn assert_refused(cluster: &Cluster, line: &str, input: &str, cause: &str) {
    let (code, error) = refused(cluster, &words(line), input.as_bytes());
    assert!(code == 1 && error.contains(cause), "{line}: {error}");
}

#[test]
fn entries_are_scheduled_listed_and_cancelled() {
    let cluster = one_node();
    let run = |line: &str, input| printed(&cluster, &words(line), input);
    let names = run("append -s later --in 2h", "one\ntwo\n");
    let tomorrow_ms = SystemClock.wall_ms() + 86_400_000;
    let named = format!("append -s later --at {tomorrow_ms} --name mail z 1 a 2");
    assert_eq!(run(&named, ""), "mail\n");
    let listed = run("stream scheduled -s later", "");
    let listed: Vec<&str> = listed.lines().collect();
    assert!(listed[0].ends_with(" line=one") && listed[1].ends_with(" line=two"), "{listed:?}");
    assert!(listed[2].ends_with("Z mail z=1 a=2"), "{listed:?}");
    let cancel = format!("stream unschedule -s later {}", names.trim().replace('\n', " "));
    assert_eq!(json_of(&cluster, &cancel), json!({"cancelled": 2}));
    assert_eq!(
        run("stream scheduled -s later --json", "").trim(),
        format!(r#"{{"name":"mail","due_ms":{tomorrow_ms},"fields":{{"z":"1","a":"2"}}}}"#)
    );

    run("append -s later --in 1ms --name mail --replace", "now\n");
    let is_appended = || run("read -s later --field line", "") == "now\n";
    wait::until_true("the entry", HANG_LIMIT, is_appended).unwrap();
    for (line, input, cause) in [
        ("stream unschedule -s later mail", "", "no scheduled entry named mail"),
        ("stream scheduled -s latre", "", "does not exist"),
        ("append -s later --in 1h --name mail", "one\ntwo\n", "--name is for one entry"),
        ("append -s later --at 1h a b", "", "goes with --in"),
        ("append -s later --at 1800000000 a b", "", "looks like seconds"),
        ("append -s later --in 60 a b", "", "with a unit"),
    ] {
        assert_refused(&cluster, line, input, cause);
    }
    assert_eq!(run("stream scheduled -s later", ""), "");
}

#[test]
fn an_atomic_append_takes_the_whole_input_or_nothing() {
    let cluster = one_node();
    let first = "append -s ledger --json --atomic --if-last 0-0";
    let two = "{\"a\": 1}\n{\"a\": 2}\n";
    assert_refused(&cluster, first, &format!("{two}{{\"a\"\n"), "line 3");
    assert_refused(&cluster, first, &two.repeat(501), "at most 1000");
    assert_refused(&cluster, first, "", "no entry");
    let ids = printed(&cluster, &words(first), two);
    let last_id = ids.lines().nth(1).unwrap();
    assert_refused(&cluster, first, two, &format!("it is {last_id}, so nothing was appended"));
    assert_eq!(printed(&cluster, &words("read -s ledger --field a"), ""), "1\n2\n");
}

#[test]
fn a_policy_changes_only_the_options_that_are_named() {
    let cluster = one_node();
    for (options, expected) in [
        ("--create --order-by user --jitter 20%", json!(["user", null, 20])),
        ("--max-pending 5", json!(["user", 5, 20])),
        ("--ack-wait 1h", json!(["user", 5, 20])),
        ("--unordered --jitter 0", json!([null, 5, 0])),
        ("--max-pending 0", json!([null, null, 0])),
    ] {
        let it = json_of(&cluster, &format!("group policy -s tuned -g g {options}"));
        let controls = json!([it["order_by"], it["pending_max"], it["jitter_percent"]]);
        assert_eq!(controls, expected, "{options}");
    }
    for (options, expected) in [
        ("--fair-by user --per-key 2 --rate 50/s", json!(["user", 2, 50, 1000, null])),
        ("--max-backlog 9 --jitter 5", json!(["user", 2, 50, 1000, 9])),
        ("--no-fair-by --rate 0", json!([null, null, null, null, 9])),
    ] {
        let it = json_of(&cluster, &format!("group policy -s tuned -g g {options}"));
        let names = ["fair_by", "per_key", "rate_deliveries", "rate_window_ms", "backlog_max"];
        assert_eq!(json!(names.map(|name| &it[name])), expected, "{options}");
    }
}

#[test]
fn a_pause_and_blocked_entries_show_in_the_list_of_groups() {
    let cluster = one_node();
    let run = |line: &str| json_of(&cluster, &format!("group {line} -s held -g g"));
    let list = |line| printed(&cluster, &words(line), "");
    run("policy --create --ack-wait 1h --order-by user");
    let mut client = cluster.client(0);
    client.ask_all((1..=3).map(|id| format!("XADD held {id} user ann"))).unwrap();
    client.ask("XREADGROUP GROUP g worker STREAMS held >");
    let key = json!({"value": "ann", "pending_id": "1-0", "blocked_count": 2});
    assert_eq!(run("holds")["blocking_keys"], json!([key]));
    assert_eq!(json_of(&cluster, "group ls -s held")["blocked_count"], 2);

    run("pause");
    let table = list("group ls -s held");
    assert!(table.trim().ends_with("until resumed"), "{table}");
    let all = list("group ls --json");
    let held = all.lines().find(|line| line.contains(r#""stream":"held""#)).unwrap();
    assert!(held.contains(r#""paused":true"#), "{held}");
    run("pause --for 1h");
    let left_ms = json_of(&cluster, "group ls -s held")["pause_left_ms"].as_u64().unwrap();
    assert!((1..=3_600_000).contains(&left_ms), "{left_ms}");
    run("resume");
    assert_eq!(run("holds")["paused"], false);
    assert_refused(&cluster, "group pause -s held -g other", "", "does not exist");
    assert_refused(&cluster, "group pause -s held -g g --for 0", "", "at least 1 ms");
}

#[test]
fn defaults_that_can_remove_data_are_set_only_when_confirmed() {
    let cluster = one_node();
    let run = |line: &str| json_of(&cluster, &format!("stream defaults {line}"));
    let assert_asks = |line: &str| {
        assert_refused(&cluster, &format!("stream defaults {line}"), "", "add --yes");
    };
    // The prefix has no streams yet.
    run("set room: --idle 30d");
    cluster.client(0).ask("XADD room:kept:1 * f v");
    assert_asks("set room: --keep-newest 500");
    run("set room: --keep-newest 500 --yes");
    let retention = json!({"age_ms": null, "bytes": null, "entries": 500});
    let loosened = json!({"prefix": "room:", "retention": retention, "idle_ms": 5_184_000_000_u64});
    assert_eq!(run("set room: --idle 60d"), loosened);
    let listed = printed(&cluster, &words("stream defaults ls --json"), "");
    assert!(listed.contains(&loosened.to_string()), "{listed}");

    run("set room:kept: --idle 0");
    assert_asks("rm room:kept:");
    assert_refused(&cluster, "stream defaults set room:* --idle 1d", "", "not a pattern");
    assert_refused(&cluster, "stream defaults rm rooms:", "", "has no defaults");
    cluster.client(0).ask("XADD room:idle * f v");
    run("set room: --idle 1ms --yes");
    let is_gone = || cluster.client(0).text("EXISTS room:idle") == ":0";
    wait::until_true("the idle stream to go", HANG_LIMIT, is_gone).unwrap();
    for prefix in ["room:", "room:kept:"] {
        assert_eq!(run(&format!("rm {prefix}")), json!({"removed": 1}));
    }
    assert_eq!(cluster.client(0).text("XLEN room:kept:1"), ":1");
}
