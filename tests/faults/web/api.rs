//! The HTTP API. Every reply is checked against the description that the node serves.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use serde_json::{Value, json};
use tests::cluster::{Cluster, Options, READY_WAIT};
use tests::wait;

use super::{ENABLED, curl, curl_command, schema};

const ENTRIES: &str = "/v1/streams/a%2Fb/entries";

/// Returns the status code and the reply, which must be as the description says.
fn ask(address: &str, path: &str, args: &[&str]) -> (u16, Value) {
    let parsed = |text: String| serde_json::from_str::<Value>(&text).expect(&text);
    let document = parsed(curl(&[&format!("http://{address}/v1/openapi.json")]).1);
    let (code, reply) = curl(&[args, &[&format!("http://{address}{path}")]].concat());
    let reply = parsed(reply);
    let path = path.split('?').next().unwrap().replace("a%2Fb", "{name}");
    let responses =
        &document["paths"][&path][if args.contains(&"-d") { "post" } else { "get" }]["responses"];
    let response = schema::resolved(
        &document,
        responses.get(code.to_string()).unwrap_or(&responses["default"]),
    );
    let schema = &response["content"]["application/json"]["schema"];
    assert!(schema::fits(&document, schema, &reply), "{path}: {reply}");
    assert!(!schema::fits(&document, schema, &json!({ "other": 1 })), "{path} is not described");
    (code, reply)
}

#[track_caller]
fn assert_refused(answer: (u16, Value), code: u16, reason: &str) {
    let error = &answer.1["error"];
    assert_eq!(
        (answer.0, &error["reason"], &error["outcome"]),
        (code, &json!(reason), &json!("NONE")),
        "{error}"
    );
}

#[test]
fn nothing_is_opened_until_the_setting_says_so() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let url = |path| format!("http://{}{path}", cluster.nodes[0].http());
    for path in ["/", "/streams", "/v1/status", ENTRIES] {
        let (code, text) = curl(&[&url(path)]);
        assert!(code == 404 && text.contains("[web]\nenabled = true"), "{path}: {text}");
    }
    assert_eq!(curl(&["-d", r#"{"f": 1}"#, &url(ENTRIES)]).0, 404);
    assert_eq!(cluster.client(0).text("DBSIZE"), ":0");
}

#[test]
fn entries_are_appended_once_and_read_back_unchanged_and_slips_are_named() {
    let cluster = Cluster::start(&Options::one_shard().with(ENABLED)).unwrap();
    let [first, second] = [0, 1].map(|index| cluster.nodes[index].http());
    let list =
        r#"[{"n": 18446744073709551617}, {"b": {"base64": "/w=="}}, [["x", "1"], ["x", "2"]]]"#;
    let once = ["-H", "Idempotency-Key: 7", "-d", list];
    let (code, appended) = ask(&first, ENTRIES, &once);
    assert_eq!((code, appended.clone()), ask(&second, ENTRIES, &once));
    let last = ask(&first, ENTRIES, &["-d", r#"{"f": "v"}"#]).1;
    let ids = &appended["ids"];
    let all = json!([
        { "id": ids[0], "fields": { "n": "18446744073709551617" } },
        { "id": ids[1], "fields": { "b": { "base64": "/w==" } } },
        { "id": ids[2], "fields": [["x", "1"], ["x", "2"]] },
        { "id": last["id"], "fields": { "f": "v" } },
    ]);
    assert_eq!(ask(&second, ENTRIES, &[]), (200, json!({ "entries": all })));
    let page = format!("{ENTRIES}?after={}&limit=1", ids[0].as_str().unwrap());
    assert_eq!(ask(&second, &page, &[]).1["entries"], json!([all[1]]));

    let large = cluster.dir().join("large");
    std::fs::write(&large, json!({ "f": "x".repeat(4 << 20) }).to_string()).unwrap();
    assert_refused(
        ask(&first, ENTRIES, &["-d", &format!("@{}", large.display())]),
        413,
        "ENTRY_TOO_BIG",
    );
    assert_refused(ask(&first, ENTRIES, &["-d", r#"[{"f": 1}, {}]"#]), 400, "NO_FIELDS");
    assert_refused(ask(&first, ENTRIES, &["-d", "f=1"]), 400, "MALFORMED");
    assert_refused(ask(&first, &format!("{ENTRIES}?count=1"), &[]), 400, "BAD_PARAMETER");
    assert_refused(ask(&first, ENTRIES, &["-H", "Host: other.test"]), 403, "UNKNOWN_HOST");
    assert_refused(
        ask(&first, ENTRIES, &["-H", "Origin: http://other.test", "-d", r#"{"f": 1}"#]),
        403,
        "FOREIGN_ORIGIN",
    );
    assert_eq!(cluster.client(0).text("XLEN a/b"), ":4");

    cluster
        .client(0)
        .ask_all(
            ["ACL SETUSER ann on >a %R~a/* +@read", "ACL SETUSER default resetpass >d"]
                .map(str::to_owned),
        )
        .unwrap();
    assert_refused(ask(&first, "/v1/status", &[]), 401, "UNAUTHENTICATED");
    assert_refused(
        ask(&first, ENTRIES, &["-u", "ann:a", "-d", r#"{"f": 1}"#]),
        403,
        "NO_PERMISSION",
    );
    assert_eq!(ask(&first, ENTRIES, &["-u", "ann:a", "-H", "Host: other.test"]).0, 200);
}

#[test]
fn events_resume_at_another_node_and_without_a_majority_status_and_console_say_why() {
    let mut cluster = Cluster::start(&Options::one_shard().with(ENABLED)).unwrap();
    let [first, second] = [0, 1].map(|index| cluster.nodes[index].http());
    let mut client = cluster.client(1);
    // Returns the ids and the data, up to the first data that comes after `line` was sent.
    let mut follow = |address: &str, header: &str, line: &str| {
        let url = format!("http://{address}/v1/streams/s/events?after=1");
        let mut curl = curl_command(&["--no-buffer", "-H", header, &url])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(curl.stdout.take().unwrap()).lines().map(Result::unwrap);
        let mut lines = lines.filter(|it| it.starts_with("id") || it.starts_with("data"));
        let mut seen = Vec::from_iter(lines.next());
        client.ask(line);
        seen.extend(lines.take(2));
        curl.kill().and_then(|()| curl.wait()).unwrap();
        seen
    };
    let data = |id| format!(r#"data: {{"id":"{id}","fields":{{"f":"v"}}}}"#);
    assert_eq!(
        follow(&first, "Accept: */*", "XADD s 2-0 f v"),
        ["id: 1-0", "id: 2-0", &data("2-0")]
    );
    cluster.nodes[0].kill();
    cluster.nodes[1].wait_ready(READY_WAIT).unwrap();
    wait::until_true("a leader", READY_WAIT, || {
        curl(&[&format!("http://{second}{ENTRIES}")]).0 == 200
    })
    .unwrap();
    assert_eq!(
        follow(&second, "Last-Event-ID: 2-0", "XADD s 3-0 f v"),
        ["id: 2-0", "id: 3-0", &data("3-0")]
    );

    cluster.nodes[2].kill();
    let names_both = || {
        ask(&second, "/v1/status", &[]).1["problems"].to_string().matches("unreachable").count()
            == 2
    };
    wait::until_true("both dead nodes among the problems", READY_WAIT, names_both).unwrap();
    for (page, status) in [("", 200), ("streams", 503)] {
        let (code, text) = curl(&[&format!("http://{second}/{page}")]);
        assert!(code == status && text.contains("waits for 1 of the nodes 1, 3"), "{code}: {text}");
    }
}
