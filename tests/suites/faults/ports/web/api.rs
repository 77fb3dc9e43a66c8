//! Appending and reading over HTTP, with curl.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::described::{Api, ENTRIES};
use super::{ENABLED, Running, curl, one_node};

const ENTRY: &str = r#"{"f": "v"}"#;
const ONCE: [&str; 2] = ["-H", "Idempotency-Key: 7"];

#[test]
#[ignore = "needs curl"]
fn entries_are_read_back_unchanged_and_page_by_page() {
    let (_cluster, api) = one_node("");
    let list =
        r#"[{"n": 18446744073709551617}, {"b": {"base64": "/w=="}}, [["x", "1"], ["x", "2"]]]"#;
    let ids = &api.append(list, &[]).ok()["ids"];
    let last = api.append(ENTRY, &[]).ok();

    let all = json!([
        { "id": ids[0], "fields": { "n": "18446744073709551617" } },
        { "id": ids[1], "fields": { "b": { "base64": "/w==" } } },
        { "id": ids[2], "fields": [["x", "1"], ["x", "2"]] },
        { "id": last["id"], "fields": { "f": "v" } },
    ]);
    assert_eq!(api.get(ENTRIES, &[]).ok()["entries"], all);
    let second = format!("{ENTRIES}?after={}&limit=1", ids[0].as_str().unwrap());
    assert_eq!(api.get(&second, &[]).ok()["entries"], json!([all[1]]));
}

#[test]
#[ignore = "needs curl"]
fn a_request_that_is_repeated_at_other_nodes_appends_once() {
    let cluster = Cluster::start(&Options::one_shard().with(ENABLED)).unwrap();
    let mut replies = Vec::new();
    for node in &cluster.nodes {
        let api = Api::at(node.http());
        let append = || {
            let reply = api.append(r#"[{"f": 1}, {"f": 2}]"#, &ONCE);
            anyhow::ensure!(reply.status == 200, "{reply:?}");
            Ok(reply)
        };
        replies.push(wait::until("an append", HANG_LIMIT, append).unwrap());
    }
    assert!(replies.iter().all(|reply| *reply == replies[0]), "{replies:?}");
    assert_eq!(cluster.client(0).text("XLEN a/b"), ":2");
}

#[test]
#[ignore = "needs curl"]
fn a_slip_is_refused_with_its_reason_and_appends_nothing() {
    let (cluster, api) = one_node("");
    let large = cluster.dir().join("large");
    fs::write(&large, json!({ "f": "x".repeat(4 << 20) }).to_string()).unwrap();
    api.append(&format!("@{}", large.display()), &[]).assert_refused(413, "ENTRY_TOO_BIG");
    api.append(r#"[{"f": 1}, {}]"#, &[]).assert_refused(400, "NO_FIELDS");
    api.append("f=1", &[]).assert_refused(400, "MALFORMED");
    api.append(ENTRY, &["-H", "Content-Encoding: gzip"]).assert_refused(400, "MALFORMED");
    for header in ["Idempotency-Key;".to_owned(), format!("Idempotency-Key: {}", "k".repeat(256))] {
        api.append(ENTRY, &["-H", &header]).assert_refused(400, "BAD_PARAMETER");
    }
    for query in ["count=1", "limit=0", "limit=1001", "after=$", "after=1&after=2"] {
        api.get(&format!("{ENTRIES}?{query}"), &[]).assert_refused(400, "BAD_PARAMETER");
    }
    assert_eq!(cluster.client(0).text("DBSIZE"), ":0");
}

#[test]
#[ignore = "needs curl"]
fn a_key_of_another_type_is_a_conflict_in_every_request() {
    let (cluster, api) = one_node("");
    assert_eq!(cluster.client(0).text("SET a/b text"), "+OK");
    api.append(ENTRY, &[]).assert_refused(409, "WRONG_TYPE");
    api.get(ENTRIES, &[]).assert_refused(409, "WRONG_TYPE");
    api.get("/v1/streams/a%2Fb/events", &[]).assert_refused(409, "WRONG_TYPE");
}

#[test]
#[ignore = "needs curl"]
fn other_sites_neither_read_nor_append() {
    let (cluster, api) = one_node("");
    api.get(ENTRIES, &["-H", "Host: other.test"]).assert_refused(403, "UNKNOWN_HOST");
    api.append(ENTRY, &["-H", "Origin: http://other.test"]).assert_refused(403, "FOREIGN_ORIGIN");
    assert_eq!(cluster.client(0).text("DBSIZE"), ":0");
}

#[test]
#[ignore = "needs curl"]
fn users_log_in_under_any_host_name_and_keep_to_their_rights() {
    let (cluster, api) = one_node("");
    let users = ["ACL SETUSER ann on >a %R~a/* +@read", "ACL SETUSER default resetpass >d"];
    cluster.client(0).ask_all(users.map(str::to_owned)).unwrap();
    let needs_login = || api.get("/v1/status", &[]).status == 401;
    wait::until_true("the new password", HANG_LIMIT, needs_login).unwrap();

    api.get(ENTRIES, &[]).assert_refused(401, "UNAUTHENTICATED");
    api.get(ENTRIES, &["-u", "ann:wrong"]).assert_refused(401, "UNAUTHENTICATED");
    api.get(ENTRIES, &["-u", "ann:a", "-H", "Host: other.test"]).ok();
    api.append(ENTRY, &["-u", "ann:a"]).assert_refused(403, "NO_PERMISSION");
    api.append(ENTRY, &["-H", "Authorization: Bearer d"]).ok();
}

#[test]
#[ignore = "needs curl"]
fn the_examples_of_the_manual_print_what_it_shows() {
    const SHOWN_ADDRESS: &str = "127.0.0.1:6383";
    const SHOWN_ID: &str = "1798437020302-0";
    let (cluster, api) = one_node("");
    let manual = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/http.md");
    let manual = fs::read_to_string(manual).unwrap();
    let examples = examples(&manual);
    assert_eq!(examples.len(), 8);

    let mut id = String::new();
    for (script, shown) in examples {
        let script = script.replace(SHOWN_ADDRESS, &cluster.nodes[0].http()).replace(SHOWN_ID, &id);
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &format!("exec {} --max-time 300", script.trim_end())])
            .env("no_proxy", "*");
        let mut running = Running::start(&mut shell);
        let printed: Vec<String> = shown.lines().map(|_| running.line().unwrap()).collect();

        let page = api.get("/v1/streams/orders/entries", &[]).ok();
        page["entries"][0]["id"].as_str().unwrap().clone_into(&mut id);
        assert_eq!(printed.join("\n"), shown.trim_end().replace(SHOWN_ID, &id), "{script}");
    }
}

/// Each block of shell code, with the block that follows it.
fn examples(manual: &str) -> Vec<(&str, &str)> {
    let fenced = manual.split("```").skip(1).step_by(2);
    let blocks: Vec<(&str, &str)> = fenced.filter_map(|block| block.split_once('\n')).collect();
    let pairs = blocks.windows(2).filter(|pair| pair[0].0 == "sh");
    pairs.map(|pair| (pair[0].1, pair[1].1)).collect()
}

#[test]
#[ignore = "needs curl"]
fn idempotency_keys_count_for_each_user() {
    let (cluster, api) = one_node("");
    let mut client = cluster.client(0);
    let ids = ["ann", "bob", "ann"].map(|name| {
        client.ask(&format!("ACL SETUSER {name} on >secret ~* +@all"));
        let login = format!("{name}:secret");
        api.append(ENTRY, &[&ONCE[..], &["--user", &login]].concat()).ok()["id"].clone()
    });
    assert!(ids[0] != ids[1] && ids[0] == ids[2], "{ids:?}");
    assert_eq!(client.text("XLEN a/b"), ":2");
}

#[test]
#[ignore = "needs curl"]
fn an_idempotency_key_with_other_entries_is_refused() {
    let (_cluster, api) = one_node("");
    let first = api.append(ENTRY, &ONCE).ok()["id"].clone();
    let other = r#"{"f": "other"}"#;
    for body in [other, &format!("[{ENTRY}, {ENTRY}]")] {
        api.append(body, &ONCE).assert_refused(409, "REQUEST_ID_REUSED");
    }
    let first_wins =
        api.send("post", &format!("{ENTRIES}?first_wins=true"), &json!({"f": "other"}), &ONCE);
    assert_eq!(first_wins.ok()["id"], first);
}

#[test]
#[ignore = "needs curl"]
fn head_is_answered_like_get_without_a_body() {
    let (cluster, api) = one_node("");
    api.append(ENTRY, &[]).ok();
    for path in ["/v1/status", ENTRIES, "/v1/streams/s/events", "/export?key=s"] {
        let url = format!("http://{}{path}", cluster.nodes[0].http());
        // The second request shows that nothing has followed the first one's headers.
        let (status, headers) = curl(&["--head", &url, &url]);
        assert!(status == 200 && headers.matches("200 OK").count() == 2, "{path}: {headers}");
    }
}

#[test]
#[ignore = "needs curl"]
fn a_log_is_appended_on_a_condition_searched_and_resumed() {
    let (cluster, api) = one_node("");
    let read = |query: &str| api.get(&format!("{ENTRIES}?{query}"), &[]).ok();
    let as_first = ["-H", "If-Match: \"0\""];
    let ids = api.append(r#"[{"f": 1}, {"f": 2}, {"f": 3}]"#, &as_first).ok()["ids"].clone();
    api.append(ENTRY, &as_first).assert_refused(412, "LAST_ID_DIFFERS");
    api.append(ENTRY, &["-H", "If-None-Match: *"]).assert_refused(412, "LAST_ID_DIFFERS");
    api.append(ENTRY, &["-H", "If-Match;"]).assert_refused(400, "BAD_PARAMETER");
    assert_eq!(read("reverse=true&limit=1&since=yesterday")["entries"][0]["id"], ids[2]);
    assert_eq!(read("since=2200-01-01"), json!({"entries": []}));
    let second = json!([{"id": ids[1], "fields": {"f": "2"}}]);
    let before_last = format!("reverse=true&limit=1&before={}", ids[2].as_str().unwrap());
    assert_eq!(read(&before_last)["entries"], second);
    assert_eq!(read("where=f=2"), json!({"entries": second}));
    assert_eq!(read("where=f=2&limit=1"), json!({"entries": second, "next": ids[1]}));

    cluster.client(0).ask("XTRIM a/b MAXLEN 0");
    assert_eq!(read("after=0"), json!({"entries": []}));
    assert_eq!(read("after=1"), json!({"entries": [], "trimmed_id": ids[2]}));

    let unless_last = format!("If-None-Match: {}", ids[2]);
    api.append(ENTRY, &["-H", &unless_last]).assert_refused(400, "BAD_PARAMETER");
    let one_of = format!("If-Match: {}, {}", ids[0], ids[2]);
    api.append(ENTRY, &["-H", &one_of]).ok();
    api.append(ENTRY, &["-H", &one_of]).assert_refused(412, "LAST_ID_DIFFERS");
}
