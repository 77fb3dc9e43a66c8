//! Runs the same scripts here and in a real Redis, and in Valkey if `WEIR_TEST_VALKEY` names its
//! program. Each server is a process of the test's own, without a network port.

use std::ffi::OsString;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use bytes::BytesMut;
use fuzz::Random;
use resp::ReplyParser;
use tempfile::TempDir;

use super::cases::{AS_IN_REDIS, cases_of};
use super::{ARGV, KEYS, generate, outcome, shown, texts};
use crate::Value;

/// How often, and with what pause, the test tries to reach a server that is starting.
const ATTEMPTS: usize = 6_000;
const PAUSE: Duration = Duration::from_millis(10);

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

struct Server {
    program: OsString,
    socket: UnixStream,
    _process: Process,
    _folder: TempDir,
}

impl Server {
    fn all() -> Vec<Self> {
        let valkey = std::env::var_os("WEIR_TEST_VALKEY").filter(|it| Path::new(it).exists());
        ["redis-server".into()].into_iter().chain(valkey).map(Self::start).collect()
    }

    fn start(program: OsString) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let child = Command::new(&program)
            .args(["--port", "0", "--unixsocket", "socket", "--save", ""])
            .current_dir(&folder)
            // Redis orders strings by its locale.
            .env("LC_ALL", "C")
            .stdout(Stdio::null())
            .spawn();
        let process = Process(child.expect("the server is installed: scripts/test tools"));
        let connect = |_| {
            let socket = UnixStream::connect(folder.path().join("socket"));
            socket.inspect_err(|_| std::thread::sleep(PAUSE)).ok()
        };
        let socket = (0..ATTEMPTS).find_map(connect).expect("the server listens within a minute");
        Self { program, socket, _process: process, _folder: folder }
    }

    fn call(&mut self, words: &[&str]) -> resp::Value {
        let mut request = BytesMut::new();
        resp::write_request(&mut request, words);
        self.socket.write_all(&request).unwrap();
        let mut parser = ReplyParser::new();
        let mut input = BytesMut::new();
        let mut buffer = [0; 4096];
        loop {
            if let Some(reply) = parser.next(&mut input).unwrap() {
                return reply;
            }
            let length = self.socket.read(&mut buffer).unwrap();
            assert_ne!(length, 0, "the server ended during {words:?}");
            input.extend_from_slice(&buffer[..length]);
        }
    }

    /// The result of a script on an empty database.
    fn outcome(&mut self, source: &str) -> String {
        self.call(&[&["DEL"], &KEYS[..]].concat());
        let keys_count = KEYS.len().to_string();
        let reply = self.call(&[&["EVAL", source, &keys_count], &KEYS[..], &ARGV[..]].concat());
        without_variable(&without_hash(&shown(&value_of(reply))))
    }
}

fn value_of(reply: resp::Value) -> Value {
    match reply {
        resp::Value::Null => Value::Nil,
        resp::Value::Integer(integer) => Value::Integer(integer),
        resp::Value::Bulk(text) => Value::Bulk(text),
        resp::Value::Simple(text) => Value::Status(text),
        resp::Value::Error(text) => Value::Error(text),
        resp::Value::Array(items) => Value::Array(items.into_iter().map(value_of).collect()),
        other => panic!("no script returns {other:?}"),
    }
}

/// Redis ends an error with `script: HASH, on @user_script:1.`
fn without_hash(outcome: &str) -> String {
    const HASH_DIGITS: usize = 40;
    match outcome.split_once(", on @user_script") {
        Some((start, end)) => {
            format!("{}on @user_script{end}", &start[..start.len() - HASH_DIGITS])
        }
        None => outcome.to_owned(),
    }
}

/// Lua names the variable in `attempt to index local 'x' (a nil value)`. A program has no names.
fn without_variable(outcome: &str) -> String {
    for kind in [" local '", " upvalue '", " field '"] {
        if let Some((start, rest)) = outcome.split_once(kind)
            && let Some((_, rest)) = rest.split_once("' (")
        {
            return format!("{start} {}", rest.replacen(')', "", 1));
        }
    }
    outcome.to_owned()
}

/// Returns the outcome, on which all agree.
fn compare(source: &str, label: &str, servers: &mut [Server]) -> String {
    let own = outcome(source);
    for server in servers {
        assert_eq!(own, server.outcome(source), "{label} in {:?}:\n{source}", server.program);
    }
    own
}

#[test]
#[ignore = "needs Redis"]
fn redis_gives_the_results_of_the_cases() {
    let mut servers = Server::all();
    for case in cases_of(AS_IN_REDIS) {
        compare(&case.source, "a case", &mut servers);
    }
}

#[test]
#[ignore = "needs Redis"]
fn redis_gives_the_same_results_for_generated_scripts() {
    let mut servers = Server::all();
    let scripts_count = test_size::of(1_000, 50_000);
    let mut errors_count = 0;
    for seed in 0..scripts_count {
        let source = generate::script(&mut Random::new(seed));
        let outcome = compare(&source, &format!("seed {seed}"), &mut servers);
        errors_count += u64::from(outcome.starts_with('-'));
    }
    let expected = scripts_count / 100..scripts_count / 4;
    assert!(expected.contains(&errors_count), "{errors_count} scripts ended with an error");
}

#[test]
#[ignore = "needs Redis"]
fn redis_gives_the_same_results_for_generated_patterns_and_json() {
    let mut servers = Server::all();
    let scripts_count = test_size::of(5_000, 300_000);
    let mut results_count = 0;
    for seed in 0..scripts_count {
        let source = texts::script(&mut Random::new(seed));
        let outcome = compare(&source, &format!("seed {seed}"), &mut servers);
        results_count += u64::from(!outcome.starts_with('-') && outcome != "[]");
    }
    assert!(results_count > scripts_count / 4, "{results_count} scripts had a result");
}
