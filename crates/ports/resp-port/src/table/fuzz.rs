//! Fuzzes the arguments of every command: nothing panics, errors echo little and no line end, and
//! an accepted command or query survives its encoding and is answered. Which requests are accepted
//! isn't checked.

use std::collections::BTreeSet;
use std::future::Future;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use ::fuzz::{Random, Target};
use base::{ManualClock, NodeId};
use bytes::BytesMut;
use dialect::protocol::reply;
use dialect::protocol::reply::ReplyForm;
use fake_shards::check_encoding;
use fake_shards::sample::{self, NOW};
use port_common::shards::PortShards;
use resp::{Protocol, ReplyParser, RequestParser, Value, Writer};
use shard_api::Outcome;
use streams::command::Command;
use streams::command::{self, DeliveryCommand, Step};

use super::Handler::{Configure, Read, Script, Transaction, Write};
use super::*;
use crate::dispatch::PendingAnswer;
use crate::session::ClientState;
use crate::session::HandlerContext;
use crate::shared::clients::Client;
use crate::shared::options::{Options, PortMode};
use crate::shared::port::PortState;

/// Separates the arguments of an input. Arguments can't contain it.
const SEPARATOR: u8 = 0xff;
/// The longest part of an argument that an error may echo.
const ECHO_BYTES_MAX: usize = 128;
const ERROR_BYTES_MAX: usize = 512;

/// Valid requests that the test scripts lack, since their fake shard cannot store users.
const CHANGES_OF_USERS: [&str; 2] = ["ACL SETUSER a on >secret ~s* +@read", "ACL DELUSER a"];

/// The port that the fuzzer uses.
struct Checker {
    port: Arc<PortState>,
    shards: Arc<PortShards>,
}

impl Checker {
    fn new() -> Self {
        let options = Options {
            mode: PortMode::Standalone,
            node: NodeId(1),
            access: Arc::default(),
            tls: Default::default(),
            entry_bytes_max: 1 << 20,
            connections_max: 10,
            memory_bytes: 1 << 30,
            output_bytes_max: 1 << 20,
            sentinel_names: Vec::new(),
            shares_database: false,
            unsupported: Default::default(),
        };
        let shards = PortShards::new(sample::shard(), Default::default());
        let clock = Arc::new(ManualClock::at(NOW.now_ms));
        let address = "127.0.0.1:6379".parse().unwrap();
        let port = Arc::new(PortState::new(
            options,
            address,
            Arc::clone(&shards),
            clock,
            rows().map(|row| &row.spec),
        ));
        Self { port, shards }
    }

    /// Returns whether the request was accepted.
    fn check(&self, input: &[u8]) -> bool {
        let args = args_of(input);
        let mut written = BytesMut::new();
        let done = find(&args).and_then(|row| self.execute(row, &args, input, &mut written));
        if let Err(error) = &done {
            check_error(&error.to_string(), &args);
            Writer::new(&mut written, Protocol::Resp2).error(&error.to_string());
        }
        check_written(written, &args);
        done.is_ok()
    }

    /// Executes a request as a connection does, but never blocks.
    fn execute(
        &self,
        row: &'static Row,
        args: &[Bytes],
        input: &[u8],
        written: &mut BytesMut,
    ) -> Result<(), SyntaxError> {
        let in_transaction = |step| {
            let steps = vec![step];
            check_encoding(&Command::Transaction(command::Transaction {
                watched: Vec::new(),
                steps,
            }));
        };
        assert!(row.spec.keys.of(args).len() < args.len());
        let protocol =
            if input.len().is_multiple_of(2) { Protocol::Resp2 } else { Protocol::Resp3 };
        let (call, nothing) = match row.handler {
            Local(run) => return self.run_local(run, args, protocol, written),
            Read(parse) => {
                let query = parse(args)?;
                in_transaction(Step::Query(query.clone()));
                (PendingAnswer::read(&self.shards, query), ReplyForm::NullArray)
            }
            Handler::ReadStreams(parse) => {
                (PendingAnswer::read(&self.shards, parse(args)?.0), ReplyForm::NullArray)
            }
            Write(parse) => {
                let command = parse(args)?;
                in_transaction(Step::Command(command.clone()));
                (
                    PendingAnswer::write(&self.shards, &shard_api::Pipeline::default(), command),
                    ReplyForm::NullString,
                )
            }
            Script(parse) => (
                PendingAnswer::write(
                    &self.shards,
                    &shard_api::Pipeline::default(),
                    parse(&self.port, args)?,
                ),
                ReplyForm::NullString,
            ),
            Handler::ReadGroup(parse) => {
                let (read, _) = parse(args)?;
                in_transaction(Step::Command(Command::Delivery(DeliveryCommand::Read(
                    read.clone(),
                ))));
                (PendingAnswer::read_group(&self.shards, read), ReplyForm::NullArray)
            }
            Handler::WaitReplicas(parse) => return parse(args).map(|_| ()),
            Configure(parse) => {
                parse(&self.port, args)?.apply(&self.port);
                return Ok(());
            }
            Handler::ReadSlot(parse) => {
                (PendingAnswer::read_slot(&self.shards, parse(args)?), ReplyForm::NullArray)
            }
            Handler::ReadSelection(parse) | Handler::WriteSelection(parse) => {
                return parse(args).map(drop);
            }
            Handler::Defaults(parse) => return parse(args).map(drop),
            Users(parse) => return parse(&self.port, args).map(drop),
            Transaction(_) | Container(_) => return Ok(()),
        };
        let reply = answered(call).expect("a state that answers");
        reply::write(&mut Writer::new(written, protocol), &reply, nothing);
        Ok(())
    }

    fn run_local(
        &self,
        run: LocalHandler,
        args: &[Bytes],
        protocol: Protocol,
        written: &mut BytesMut,
    ) -> Result<(), SyntaxError> {
        let address = self.port.address;
        let client = Arc::new(Client::new(self.port.clients.next_id(), address, address, 0));
        self.port.clients.insert(Arc::clone(&client));
        let mut session = ClientState::new(&self.port, Arc::clone(&client));
        session.protocol = protocol;
        let out = Writer::new(written, protocol);
        let done = run(&mut HandlerContext { port: &self.port, session: &mut session, out }, args);
        self.port.channels.unsubscribe_all(&client);
        self.port.clients.remove(&client);
        done
    }
}

fn answered(mut answer: PendingAnswer) -> Outcome {
    match Pin::new(&mut answer).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(outcome) => outcome,
        Poll::Pending => panic!("no answer, although every shard has answered"),
    }
}

fn check_error(text: &str, args: &[Bytes]) {
    assert!(!text.contains(['\r', '\n']), "{text}");
    // The quote and space behind an echo may equal the argument's next bytes.
    let too_many = ECHO_BYTES_MAX + 4;
    for arg in args.iter().filter(|arg| arg.len() >= too_many) {
        let more = String::from_utf8_lossy(&arg[..too_many]).replace(['\r', '\n'], " ");
        assert!(!text.contains(&more), "the error echoes too much: {text}");
    }
}

/// Checks that the output is complete replies, and that its errors are short.
fn check_written(mut written: BytesMut, args: &[Bytes]) {
    let mut parser = ReplyParser::new();
    while let Some(value) = parser.next(&mut written).expect("RESP") {
        if let Value::Error(text) = value {
            assert!(text.len() <= ERROR_BYTES_MAX, "an error of {} bytes", text.len());
            check_error(&String::from_utf8_lossy(&text), args);
        }
    }
    assert!(written.is_empty(), "a reply that doesn't end: {}", written.escape_ascii());
}

fn args_of(input: &[u8]) -> Vec<Bytes> {
    input.split(|byte| *byte == SEPARATOR).map(Bytes::copy_from_slice).collect()
}

/// The requests from which inputs are made: mostly those of the commands' test scripts.
fn requests() -> Vec<Vec<Vec<u8>>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts/commands");
    let mut files: Vec<_> =
        std::fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()).collect();
    files.sort();
    let texts: Vec<_> = files.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
    let lines = texts.iter().flat_map(|text| text.lines().filter_map(|it| it.strip_prefix("> ")));
    let limits = resp::Limits::authenticated(1 << 20, 1 << 20);
    let split = |line: &str| {
        let mut input = BytesMut::from(format!("{line}\r\n").as_bytes());
        let mut args = Vec::new();
        RequestParser::new().next(&mut input, &limits, &mut args).unwrap();
        args.iter().map(|arg| arg.to_vec()).collect()
    };
    lines.chain(CHANGES_OF_USERS).map(split).collect()
}

/// A random argument: taken from a valid request, a number, an id, or something odd.
fn word(random: &mut Random, requests: &[Vec<Vec<u8>>]) -> Vec<u8> {
    match random.below(10) {
        0..5 => {
            let request = random.pick(requests);
            random.pick(request).clone()
        }
        5 => random.number().into_bytes(),
        6 => format!("{}-{}", random.number(), random.number()).into_bytes(),
        7 => random
            .pick::<&[u8]>(&[b"s", b"g", b"c", b"t", b"", b"*", b">", b"$", b"-", b"+"])
            .to_vec(),
        8 => random.bytes(12),
        _ => [&b"\r\n+OK\r\n"[..], &random.byte().to_string().into_bytes().repeat(100)].concat(),
    }
}

fn make(random: &mut Random, requests: &[Vec<Vec<u8>>]) -> Vec<u8> {
    let mut args = random.pick(requests).clone();
    match random.below(4) {
        0 => {
            let count = random.below(8);
            args.truncate(1 + random.below(2));
            args.extend((0..count).map(|_| word(random, requests)));
        }
        changes => {
            for _ in 0..changes {
                // The name rarely changes: of an unknown command nothing else is parsed.
                let names = usize::from(!random.one_in(20)).min(args.len() - 1);
                let at = names + random.below(args.len() - names);
                let one = word(random, requests);
                match random.below(6) {
                    0 => args.insert(at, one),
                    1 => drop(args.remove(at)),
                    2 => args[at].make_ascii_lowercase(),
                    3 => args.push(one),
                    _ => args[at] = one,
                }
                if args.is_empty() {
                    break;
                }
            }
        }
    }
    args.join(&SEPARATOR)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_arguments() {
    let requests = requests();
    let corpus = requests.iter().map(|args| args.join(&SEPARATOR)).collect();
    let make = |random: &mut Random| make(random, &requests);
    let target = Target { name: "arguments", inputs_count: 100_000, corpus, make: &make };
    target.run(|| {
        let checker = Checker::new();
        move |input: &[u8]| _ = checker.check(input)
    });
}

/// If a command refused every input, its parser wouldn't be tested.
#[test]
fn inputs_are_made_from_a_valid_request_of_each_command() {
    let checker = Checker::new();
    let mut covered = BTreeSet::new();
    for input in requests().iter().map(|args| args.join(&SEPARATOR)) {
        let Ok(row) = find(&args_of(&input)) else { continue };
        // Some local commands always refuse.
        if checker.check(&input) || matches!(row.handler, Local(_)) {
            covered.insert(row.spec.path());
        }
    }
    let commands = rows().filter(|row| !matches!(row.handler, Container(_)));
    let missing = commands.map(|row| row.spec.path()).filter(|path| !covered.contains(path));
    assert_eq!(Vec::from_iter(missing), [""; 0]);
}
