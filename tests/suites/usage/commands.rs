//! `weir append`, `read` and `status` as a shell uses them: pipes, exit codes, error messages.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use tests::cluster::weir_command;
use tests::program::Program;
use tests::shell::{printed, refused};
use tests::timeouts::HANG_LIMIT;

use crate::one_node;

/// A full status hashes every key, and the node's shards do nothing else meanwhile.
#[tokio::test]
async fn a_command_connects_without_making_the_node_hash_its_keys() {
    let node = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut append = weir_command().unwrap();
    append.args(["append", "-s", "s", "n", "1", "--node", &node.local_addr().unwrap().to_string()]);
    let dir = tempfile::tempdir().unwrap();
    let _running = Program::start(append, dir.path().join("output"));
    let first_call = async {
        let mut connection = h2::server::handshake(node.accept().await.unwrap().0).await.unwrap();
        connection.accept().await.unwrap().unwrap().0
    };
    let call = tokio::time::timeout(HANG_LIMIT, first_call).await.unwrap();
    assert!(call.headers().contains_key(weir_proto::v1::BRIEF), "{call:?}");
}

#[test]
fn spaces_may_separate_the_nodes_as_in_the_libraries() {
    let cluster = one_node();
    let nodes = format!("{0}, {0} {0}", cluster.nodes[0].grpc());
    let mut append = weir_command().unwrap();
    let output =
        append.args(["append", "-s", "s", "n", "1"]).env("WEIR_NODE", nodes).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn what_is_appended_from_a_pipe_is_read_into_a_pipe() {
    let cluster = one_node();
    let id =
        printed(&cluster, &["append", "-s", "commands:one", "item", "7", "colour", "dark red"], "");
    let line = printed(&cluster, &["read", "-s", "commands:one"], "");
    assert_eq!(line, format!("{} item=7 colour=\"dark red\"\n", id.trim()));

    printed(&cluster, &["append", "-s", "commands:lines"], "first\nsecond line\n\nlast");
    let lines = printed(&cluster, &["read", "-s", "commands:lines", "--field", "line"], "");
    assert_eq!(lines, "first\nsecond line\n\nlast\n");
    let newest = printed(
        &cluster,
        &["read", "-s", "commands:lines", "--field", "line", "--reverse", "-n", "1"],
        "",
    );
    assert_eq!(newest, "last\n");
    assert_eq!(printed(&cluster, &["read", "-s", "commands:none"], ""), "");

    // A copy through a pipe keeps every byte, repeated names, and the ids.
    let json = concat!(
        r#"{"id":"5-1","fields":{"b":"1","a":{"base64":"/wA="},"ä":"\n"}}"#,
        "\n",
        r#"{"id":"5-2","fields":[["n","1"],["n","2"]]}"#,
        "\n"
    );
    printed(&cluster, &["append", "-s", "commands:json", "--json", "--keep-ids"], json);
    let read = printed(&cluster, &["read", "-s", "commands:json", "--json"], "");
    assert_eq!(read, json);
    // A second run goes on where the first has stopped.
    for input in [read.lines().next().unwrap(), &read] {
        printed(&cluster, &["append", "-s", "commands:copy", "--json", "--keep-ids"], input);
    }
    assert_eq!(printed(&cluster, &["read", "-s", "commands:copy", "--json"], ""), json);
    let second = printed(&cluster, &["read", "-s", "commands:copy", "--json", "--from", "5-2"], "");
    assert_eq!(second, json.split_inclusive('\n').nth(1).unwrap());

    let many: String = (0..5000).map(|number| format!("{number}\n")).collect();
    let ids = printed(&cluster, &["append", "-s", "commands:many", "--ids"], &many);
    assert_eq!(ids.lines().count(), 5000);
    assert_eq!(printed(&cluster, &["read", "-s", "commands:many", "--field", "line"], ""), many);

    // A full disk is an error, unlike a pipe whose reader has gone.
    let mut read = weir_command().unwrap();
    read.args(["read", "-s", "commands:many"]).env("WEIR_NODE", cluster.nodes[0].grpc());
    let full = File::options().write(true).open("/dev/full").unwrap();
    let output = read.stdout(full).output().unwrap();
    assert_eq!(output.status.code(), Some(3));
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("cannot write the entries"), "{error}");
}

#[test]
fn a_password_that_cannot_be_written_adds_no_user() {
    let cluster = one_node();
    let mut add = weir_command().unwrap();
    add.args(["user", "add", "ann", "--write", "orders"]).env("WEIR_NODE", cluster.nodes[0].grpc());
    let output =
        add.stdout(File::options().write(true).open("/dev/full").unwrap()).output().unwrap();
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    assert!(!cluster.client(0).text("ACL USERS").contains("ann"));
}

#[test]
fn errors_print_no_control_character_of_a_name() {
    let cluster = one_node();
    printed(&cluster, &["group", "create", "-s", "a\u{1b}[2Kb\r", "-g", "\u{1b}[2Kb\r"], "");
    let (_, error) =
        refused(&cluster, &["group", "rm", "-s", "a\u{1b}[2Kb\r", "-g", "\u{1b}[2Kb\r"], b"");
    assert!(error.contains("2Kb") && !error.contains(['\u{1b}', '\r']), "{error:?}");
}

#[test]
fn weir_read_follows_a_stream() {
    let cluster = one_node();
    printed(&cluster, &["append", "-s", "commands:followed"], "one");
    let mut read = weir_command().unwrap();
    read.args(["read", "-s", "commands:followed", "--follow", "-n", "3", "--field", "line"]);
    read.env("WEIR_NODE", cluster.nodes[0].grpc()).stdout(Stdio::piped());
    let mut read = read.spawn().unwrap();
    let mut lines = BufReader::new(read.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "one");
    for line in ["two", "three"] {
        printed(&cluster, &["append", "-s", "commands:followed"], line);
        assert_eq!(lines.next().unwrap().unwrap(), line);
    }
    assert!(lines.next().is_none());
    assert!(read.wait().unwrap().success());
}

#[test]
fn errors_are_one_line_with_the_right_exit_code() {
    let cluster = one_node();
    let wrong = [
        (&["append", "-s", "commands:s", "name"][..], &b""[..], "`name` has no value"),
        (&["append", "-s", "commands:s", "--json"], b"{\"fields\": {\"a\": \"1\"}}\n{", "line 2: "),
        (
            &["append", "-s", "commands:s", "--json", "--keep-ids"],
            br#"{"id": "0-0", "fields": {"a": 1}}"#,
            "0-1",
        ),
        (&["append", "-s", "commands:s", "--json"], br#"{"fields": {}}"#, "at least one field"),
        (&["append", "-s", "", "a", "1"], b"", "`stream` is empty"),
        (&["read", "-s", "commands:s", "--from", "x"], b"", "`x` is not an entry id"),
        (&["read", "-s", "commands:s", "--node", "here"], b"", "host:port"),
        (&["node", "replace", "9", "--config", "/none.toml"], b"", "/none.toml"),
    ];
    for (args, stdin, word) in wrong {
        let (code, error) = refused(&cluster, args, stdin);
        assert_eq!(code, 1, "{args:?}: {error}");
        let last = error.lines().last().unwrap_or_default();
        assert!(last.starts_with("weir: ") && last.contains(word), "{args:?}: {error}");
    }
    // The entries before the first wrong line are appended.
    assert_eq!(printed(&cluster, &["read", "-s", "commands:s", "--field", "a"], ""), "1\n");
    let gone = ["status", "--node", "127.0.0.1:1", "--timeout", "1"];
    let (code, error) = refused(&cluster, &gone, b"");
    assert_eq!(code, 3, "{error}");
    assert!(error.contains("no node answers at 127.0.0.1:1"), "{error}");
}

#[test]
fn weir_bench_runs_over_both_protocols_and_deletes_its_streams_over_resp() {
    let cluster = one_node();
    let node = &cluster.nodes[0];
    for (protocol, address) in [("resp", node.resp()), ("grpc", node.grpc())] {
        let load = ["--rate", "200", "--connections", "3", "--pipeline", "100", "--seconds", "2"];
        let args = [&["bench", "--json", "--protocol", protocol, "--address", &address], &load[..]];
        let text = printed(&cluster, &args.concat(), "");
        let found: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert!(found["per_second"].is_number(), "{protocol}: {text}");
        if protocol == "resp" {
            assert_eq!(cluster.client(0).text("DBSIZE"), ":0");
        }
    }
}
