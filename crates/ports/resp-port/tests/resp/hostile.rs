//! Every command with hostile arguments over a real connection: each request gets exactly one
//! reply, and errors echo little and no line ends.

use std::path::Path;

use bytes::{Bytes, BytesMut};
use resp::{Limits, RequestParser, Value};

use crate::client::{Client, request};
use crate::script::read;
use crate::test_server::TestServer;

/// Longest error reply, the echo included.
const ERROR_BYTES_MAX: usize = 512;
/// Longest part of an argument that an error may echo.
const ECHO_BYTES_MAX: usize = 128;
/// Repetitions of one piece in a long argument.
const FILLER_COUNT: usize = 300;

/// Requests with one of these words don't have exactly one reply, block, or change the connection's
/// state. The fuzz target in `table/fuzz.rs` covers them.
const LEFT_OUT: [&str; 12] = [
    "MONITOR",
    "MULTI",
    "QUIT",
    "RESET",
    "SHUTDOWN",
    "SUBSCRIBE",
    "BLOCK",
    "PAUSE",
    "SLEEP",
    "REPLY",
    "KILL",
    "WAIT",
];

/// A hostile argument, and the piece that it repeats.
struct Hostile {
    bytes: Vec<u8>,
    filler: &'static str,
}

fn hostile_arguments() -> Vec<Hostile> {
    let filled = |before: &[u8], filler: &'static str, after: &[u8]| {
        let bytes = [before, filler.repeat(FILLER_COUNT).as_bytes(), after].concat();
        Hostile { bytes, filler }
    };
    let whole = |bytes: &[u8]| Hostile { bytes: bytes.to_vec(), filler: "" };
    vec![
        filled(b"\r\n+OK\r\n\0\xff", "x", b"\r\n:1\r\n"),
        // Line ends around the place where the echo is cut.
        filled(&[b'y'; ECHO_BYTES_MAX - 1], "\r\n", b""),
        filled(b"", "\r", b""),
        filled(b"", "\n", b""),
        filled(b"", "\0", b""),
        // The echo is cut inside a character.
        filled(b"z", "\u{e9}", b""),
        filled(b"'", "'", b"\r\n"),
        Hostile { bytes: vec![0xff; FILLER_COUNT], filler: "\u{fffd}" },
        whole(b"5-5\r\n-ERR a second reply"),
        whole(b"(-\r\n$-1"),
        whole(b"99999999999999999999999999"),
        whole(b"-1"),
        whole(b""),
    ]
}

fn is_left_out(words: &[impl AsRef<[u8]>]) -> bool {
    words.iter().any(|word| {
        let word = word.as_ref().to_ascii_uppercase();
        LEFT_OUT.iter().any(|left_out| word.ends_with(left_out.as_bytes()))
    })
}

/// Every command and subcommand, as words.
async fn rows(client: &mut Client) -> Vec<Vec<String>> {
    client.send(request("COMMAND")).await;
    let reply = client.reply().await.expect("a reply");
    let mut rows = Vec::new();
    for row in reply.as_items().expect("rows") {
        let row = row.as_items().expect("a row");
        let name = |row: &[Value]| -> Vec<String> {
            row[0].as_text().expect("a name").split('|').map(str::to_owned).collect()
        };
        rows.push(name(row));
        let subcommands = row[9].as_items().expect("subcommands");
        rows.extend(subcommands.iter().map(|sub| name(sub.as_items().expect("a row"))));
    }
    rows
}

/// The requests of all test scripts.
fn scripted() -> Vec<Vec<Bytes>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts/commands");
    let files = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    let limits = Limits::authenticated(1 << 20, 1 << 20);
    let split = |line: String| {
        let mut input = BytesMut::from(format!("{line}\r\n").as_bytes());
        let mut args = Vec::new();
        RequestParser::new().next(&mut input, &limits, &mut args).unwrap();
        args
    };
    files.flat_map(|file| read(&file)).map(|step| split(step.request)).collect()
}

/// Sends a request and checks every error in its reply. The ECHO behind it detects an additional
/// reply.
async fn check(client: &mut Client, words: &[&[u8]], hostile: &Hostile) {
    let mut bytes = BytesMut::new();
    resp::write_request(&mut bytes, words);
    resp::write_request(&mut bytes, &["ECHO", "behind"]);
    client.send(&bytes).await;
    let shown = |word: &&[u8]| word[..word.len().min(20)].escape_ascii().to_string();
    let request = || words.iter().map(shown).collect::<Vec<_>>();
    let reply = client.reply().await.unwrap_or_else(|| panic!("{:?} closed", request()));
    check_errors(&reply, hostile, &request);
    assert_eq!(client.reply_text().await, "'behind'", "{:?} had more than one reply", request());
}

fn check_errors(value: &Value, hostile: &Hostile, request: &dyn Fn() -> Vec<String>) {
    if let Some(items) = value.as_items() {
        items.iter().for_each(|item| check_errors(item, hostile, request));
    }
    if let Value::Error(text) = value {
        let text = std::str::from_utf8(text).expect("an error is text");
        assert!(text.len() <= ERROR_BYTES_MAX, "{:?}: {text}", request());
        assert!(!text.contains(['\r', '\n']), "{:?}: {text}", request());
        // The error may put quotes and spaces around the echo.
        let too_many = hostile.filler.replace(['\r', '\n'], " ").repeat(ECHO_BYTES_MAX + 8);
        assert!(too_many.is_empty() || !text.contains(&too_many), "{:?}: {text}", request());
    }
}

/// In Redis, a line end in an argument could start another reply.
#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn cve_2025_67733_errors_echo_little_and_no_line_ends() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let rows = rows(&mut client).await;
    let mut requests_count = 0;
    for hostile in hostile_arguments() {
        for name in rows.iter().filter(|name| !is_left_out(name)) {
            for count in 0..6 {
                let words = name.iter().map(|word| word.as_bytes());
                let hostile_words = std::iter::repeat_n(&hostile.bytes[..], count);
                let words: Vec<&[u8]> = words.chain(hostile_words).collect();
                check(&mut client, &words, &hostile).await;
                requests_count += 1;
            }
        }
    }
    assert!(requests_count > 5_000, "only {requests_count} requests");
}

/// One hostile argument in a valid request reaches later checks, those of the shards included.
#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn cve_2025_67733_one_hostile_argument_in_a_valid_request_is_echoed_safely() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for command in ["XADD s 1-1 f 1", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >"] {
        client.call(command).await;
    }
    let scripted = scripted();
    let mut requests_count = 0;
    for hostile in hostile_arguments() {
        for words in scripted.iter().filter(|words| !is_left_out(words)) {
            for at in 0..words.len() {
                let mut words: Vec<&[u8]> = words.iter().map(|word| &word[..]).collect();
                words[at] = &hostile.bytes;
                check(&mut client, &words, &hostile).await;
                requests_count += 1;
            }
        }
    }
    assert!(requests_count > 20_000, "only {requests_count} requests");
}

/// The cost of a request must stay proportional to its size: the thread that executes it also runs
/// Raft.
#[tokio::test]
async fn repeated_names_cost_no_more_than_different_ones() {
    const NAMES: usize = 10_000;
    const REPEATED: usize = 40_000;
    let server = TestServer::open();
    let mut client = server.client().await;
    let names = |count: usize| (0..count).map(|at| format!(" c{}", at % NAMES)).collect::<String>();
    client.send(request(&format!("SUBSCRIBE{}", names(NAMES + REPEATED)))).await;
    let mut last = String::new();
    for _ in 0..NAMES + REPEATED {
        last = client.reply_text().await;
    }
    assert!(last.ends_with(&format!(", :{NAMES}]")), "{last}");
    client.send(request(&format!("UNSUBSCRIBE{}", names(NAMES)))).await;
    for _ in 0..NAMES {
        last = client.reply_text().await;
    }
    assert!(last.ends_with(", :0]"), "{last}");
    for question in ["DOCS", "INFO"] {
        let command = format!("COMMAND {question}{}", " CLIENT".repeat(5_000));
        assert_eq!(client.call(&command).await, "-ERR a request may have at most 2048 names");
    }
}
