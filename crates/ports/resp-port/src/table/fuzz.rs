//! Fuzzes the arguments of every command: nothing panics, errors echo little and no line end, and
//! an accepted command or query survives its encoding and is answered. Which requests are accepted
//! isn't checked.

use std::collections::BTreeMap;
use std::future::Future;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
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

/// How many requests each command accepted and refused.
type Outcomes = BTreeMap<String, [u64; 2]>;

/// The port that one thread of the fuzzer uses.
struct Checker<'a> {
    port: Arc<PortState>,
    shards: Arc<PortShards>,
    outcomes: Outcomes,
    all: &'a Mutex<Outcomes>,
}

impl Drop for Checker<'_> {
    fn drop(&mut self) {
        let mut all = self.all.lock().unwrap();
        for (name, [taken, refused]) in std::mem::take(&mut self.outcomes) {
            let outcomes = all.entry(name).or_default();
            *outcomes = [outcomes[0] + taken, outcomes[1] + refused];
        }
    }
}

impl<'a> Checker<'a> {
    fn new(all: &'a Mutex<Outcomes>) -> Self {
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
        Self { port, shards, outcomes: Outcomes::new(), all }
    }

    fn check(&mut self, input: &[u8]) {
        let args = args_of(input);
        let mut written = BytesMut::new();
        let done = match find(&args) {
            Ok(row) => {
                let done = self.execute(row, &args, input, &mut written);
                self.outcomes.entry(row.spec.path()).or_default()[usize::from(done.is_err())] += 1;
                done
            }
            Err(error) => Err(error),
        };
        if let Err(error) = done {
            check_error(&error.to_string(), &args);
            Writer::new(&mut written, Protocol::Resp2).error(&error.to_string());
        }
        check_written(written, &args);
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

/// The requests of the commands' test scripts. They include a valid one for each command.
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
    lines.map(split).collect()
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
    let outcomes = Mutex::new(Outcomes::new());
    target.run(|| {
        let mut checker = Checker::new(&outcomes);
        move |input: &[u8]| checker.check(input)
    });
    // If a command refused every input, its parser wouldn't be tested. Some local commands always
    // refuse.
    let outcomes = outcomes.into_inner().unwrap();
    for row in rows().filter(|row| !matches!(row.handler, Container(_))) {
        let path = row.spec.path();
        let [taken, refused] = outcomes.get(&path).copied().unwrap_or_default();
        let done = if matches!(row.handler, Local(_)) { taken + refused } else { taken };
        assert!(done > 0, "{path} accepted no input");
    }
    let [taken, refused] =
        outcomes.values().fold([0, 0], |sum, row| [sum[0] + row[0], sum[1] + row[1]]);
    println!("{taken} requests were accepted and {refused} refused");
}
