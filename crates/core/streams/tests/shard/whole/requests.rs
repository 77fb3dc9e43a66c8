//! Random commands, queries, transactions and scripts, on keys of all types.

use ::script::Value;
use base::{Entropy, SeededEntropy};
use bytes::Bytes;
use streams::command::{Command, KeyCommand, ShardCommand, Stamp, Step, Transaction};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::scripting::{Edition, Effect, KeyScope, Script};
use streams::string::StringCommand;
use streams::{Call, Dialect};

use crate::script::command;
use crate::{collections, random, sequences};

const DEAD_LETTERS: &str = "{s}:dead";

/// What [`random`] lacks. Together they change a dead-letter stream that no step names.
const LINES: [&str; 9] = [
    "xgroup create s g 0 mkstream",
    "xgroup setpolicy s g ackwait 1 maxdeliver 1 deadletter {s}:dead",
    "xgroup setpolicy s g ackwait 1 orderby item",
    "xreadgroup group g ann count 30 streams s >",
    "xautoclaim s g bob 0 0",
    "xschedule s in 10 f v",
    "xadd s * f v",
    "pexpire {s}:dead 5",
    "copy s t replace",
];

const PROGRAM: &str = "local replies = {}
    for i = 1, #ARGV, 2 do table.insert(replies, redis.pcall('step', ARGV[i], ARGV[i + 1])) end
    return replies";

/// The words of a call are the kind of a step and its encoding.
pub(crate) struct Encoded;

impl Dialect for Encoded {
    fn parse(&self, words: &[Bytes], _: &Script, _: Stamp) -> Call {
        Call::Step(Box::new(if words[1] == "query" {
            Step::Query(Query::decode(&words[2]).unwrap())
        } else {
            Step::Command(Command::decode(&words[2]).unwrap())
        }))
    }

    fn path_of(&self, name: &[u8], _: Option<&Bytes>, _: Edition) -> Option<String> {
        String::from_utf8(name.to_vec()).ok()
    }

    fn removes(&self, _: &str) -> bool {
        false
    }

    fn value_of(&self, reply: &Reply<Entry>) -> Value {
        Value::Bulk(reply.encode())
    }
}

pub(super) enum Request {
    Query(Query),
    /// With all steps that it consists of.
    Command(Box<Command>, Vec<Step>),
}

pub(super) struct Requests {
    random: SeededEntropy,
    on_streams: std::vec::IntoIter<sequences::Step>,
    now_ms: u64,
}

impl Requests {
    pub(super) fn new(seed: u64) -> Self {
        let on_streams = random::Script::new(seed).steps().into_iter();
        Self { random: SeededEntropy::new(seed), on_streams, now_ms: 0 }
    }

    fn step(&mut self) -> Option<Step> {
        let key = Bytes::from(format!("string{}", self.random.below(5)));
        let suffix = Bytes::from(vec![b'x'; self.random.below(300) as usize]);
        Some(Step::Command(match self.random.below(16) {
            0 | 1 => match collections::random_command(&self.random) {
                Command::Key(KeyCommand::Watch { .. }) => return self.step(),
                command => command,
            },
            2 => Command::String(StringCommand::Append { key, suffix }),
            3 => Command::String(StringCommand::GetDelete { key }),
            4..=6 => command(LINES[self.random.below(LINES.len() as u64) as usize]),
            _ => match self.on_streams.next()? {
                sequences::Step::Query(_, query) => return Some(Step::Query(query)),
                // No client can make a step of these.
                sequences::Step::Command(
                    _,
                    Command::Transaction(_)
                    | Command::Key(KeyCommand::Watch { .. })
                    | Command::Shard(ShardCommand::SetSettings(_) | ShardCommand::ExpireDue),
                ) => {
                    return self.step();
                }
                sequences::Step::Command(now_ms, command) => {
                    self.now_ms = self.now_ms.max(now_ms);
                    command
                }
            },
        }))
    }

    /// A plain step or a script. Its steps are added to `all`.
    fn part(&mut self, all: &mut Vec<Step>) -> Option<Step> {
        if self.random.below(4) > 0 {
            return self.step().inspect(|step| all.push(step.clone()));
        }
        let steps: Vec<_> =
            (0..=self.random.below(6)).map(|_| self.step()).collect::<Option<_>>()?;
        all.extend_from_slice(&steps);
        Some(Step::Command(script_of(&steps)))
    }
}

/// A script that calls these steps in the dialect [`Encoded`].
pub(crate) fn script_of(steps: &[Step]) -> Command {
    let mut keys = vec![Bytes::from(DEAD_LETTERS)];
    let mut args = Vec::new();
    for step in steps {
        keys.extend(step.keys().into_iter().cloned());
        args.extend(match step {
            Step::Query(query) => ["query".into(), query.encode()],
            Step::Command(command) => ["command".into(), command.encode()],
        });
    }
    Command::Script(Script {
        program: ::script::compile(PROGRAM.as_bytes()).unwrap().encode(),
        keys,
        args,
        effect: Effect::Grows,
        entry_bytes_max: u64::MAX,
        edition: Edition::Second,
        scope: KeyScope::Declared,
        grants: None,
        channels: None,
    })
}

impl Iterator for Requests {
    type Item = (Stamp, Request);

    fn next(&mut self) -> Option<Self::Item> {
        let mut all = Vec::new();
        let step = match self.random.below(20) {
            0 => Step::Command(Command::Key(KeyCommand::Watch {
                keys: vec!["s".into(), "string0".into()],
            })),
            1..=6 => {
                let steps = (0..=self.random.below(6))
                    .map(|_| self.part(&mut all))
                    .collect::<Option<_>>()?;
                Step::Command(Command::Transaction(Transaction { watched: Vec::new(), steps }))
            }
            _ => self.part(&mut all)?,
        };
        let request = match step {
            Step::Query(query) => Request::Query(query),
            Step::Command(command) => Request::Command(Box::new(command), all),
        };
        Some((Stamp { now_ms: self.now_ms }, request))
    }
}
