//! Runs scripts. Each call is a step, as in a transaction, and every replica runs all of them. A
//! script that fails keeps what its earlier calls have changed, as in Redis.

use std::collections::BTreeSet;

use bytes::Bytes;
use script::{Cost, Host, Program, Value};

use crate::api::command::{Command, Stamp, Step};
use crate::api::dialect::{Call, Dialect};
use crate::api::error::{Fault, Refusal};
use crate::api::event::Event;
use crate::api::glob::{self, Case};
use crate::api::limits::{SCRIPT_REPLY_BYTES_MAX, SCRIPT_STEP_BYTES, SCRIPTS_BYTES_MAX};
use crate::api::reply::{Entry, EntryRef, Reply};
use crate::api::scripting::{Edition, Effect, Item, Message, Script, ScriptRefusal};
use crate::data::block::Blocks;
use crate::shard::state::State;

use super::step::Applied;

impl State {
    /// As [`State::apply_step`], and runs the command if it is a script.
    pub(super) fn apply_or_run(
        &mut self,
        dialect: Option<&dyn Dialect>,
        blocks: &dyn Blocks,
        stamp: Stamp,
        command: &Command,
    ) -> Result<Applied, Fault> {
        let applied = self.apply_step(blocks, stamp, command)?;
        let Command::Script(script) = command else { return Ok(applied) };
        let mut run = RunningScript {
            state: self,
            dialect: dialect.ok_or(Fault::DialectMissing)?,
            blocks,
            script,
            declared: script.keys.iter().collect(),
            events: applied.events,
            messages: Vec::new(),
        };
        let reply = run.reply()?;
        Ok(Applied { reply, events: run.events })
    }
}

/// One run of a script.
struct RunningScript<'a> {
    state: &'a mut State,
    dialect: &'a dyn Dialect,
    blocks: &'a dyn Blocks,
    script: &'a Script,
    declared: BTreeSet<&'a Bytes>,
    /// The changes so far, in order.
    events: Vec<Event>,
    messages: Vec<Message>,
}

/// Why a script is stopped. It can't catch that.
enum Halt {
    OverBudget,
    Fault(Fault),
}

impl From<Fault> for Halt {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl RunningScript<'_> {
    fn reply(&mut self) -> Result<Reply<EntryRef>, Fault> {
        let script = self.script;
        if self.is_over_budget() {
            return Ok(refused(ScriptRefusal::OverBudget));
        }
        // A fault would stop every replica, at every start.
        let program = Program::decode(&script.program).ok();
        let Some(program) = program.filter(|it| Edition::of_program(it) <= script.edition) else {
            return Ok(refused(ScriptRefusal::Undecodable));
        };
        let value = match script::run(&program, &script.keys, &script.args, self) {
            Ok(value) => value,
            // No refusal, since its calls may have changed something.
            Err(Halt::OverBudget) => self.dialect.value_of(&refused(ScriptRefusal::OverBudget)),
            Err(Halt::Fault(fault)) => return Err(fault),
        };
        let items = items_of(&value);
        let messages = std::mem::take(&mut self.messages);
        Ok(if messages.is_empty() {
            Reply::Script(items)
        } else {
            Reply::Publishing { items, messages }
        })
    }

    fn is_over_budget(&self) -> bool {
        self.state.script_bytes >= SCRIPTS_BYTES_MAX
    }

    fn apply(&mut self, step: &Step) -> Result<Reply<Entry>, Fault> {
        if let Err(refusal) = self.check(step) {
            return Ok(refused(refusal));
        }
        let reply = match step {
            Step::Command(command) => {
                let applied = self.state.apply_step(self.blocks, self.state.clock, command)?;
                self.events.extend(applied.events);
                applied.reply
            }
            Step::Query(query) => self.state.answer_step(self.blocks, query)?,
        };
        self.state.script_bytes += self.state.step_bytes(self.blocks, step, &reply)?;
        self.state.resolve(self.blocks, reply)
    }

    /// Adds a message to the reply. No replica knows how many subscribers it will reach.
    fn publish(&mut self, message: &Message) -> Reply<Entry> {
        if self.script.effect == Effect::Reads {
            return refused(ScriptRefusal::ReadOnly);
        }
        if !self.may_publish_to(&message.channel) {
            return refused(ScriptRefusal::ChannelDenied);
        }
        // A session may keep the reply, and slices would keep their whole batch in memory with it.
        self.messages.push(Message {
            is_sharded: message.is_sharded,
            channel: Bytes::copy_from_slice(&message.channel),
            payload: Bytes::copy_from_slice(&message.payload),
        });
        Reply::Count(0)
    }

    /// Each step of matching is charged as a byte. `*` allows even a name that is too long to match.
    fn may_publish_to(&mut self, channel: &[u8]) -> bool {
        self.script.channels.iter().flatten().any(|pattern| {
            let (is_match, steps) = glob::matches_with_steps(pattern, channel, Case::Sensitive);
            self.state.script_bytes += steps as u64;
            is_match || pattern == "*"
        })
    }

    /// The client's node has checked permissions, placement and disk space for what the script
    /// declares. No step may go beyond that.
    fn check(&self, step: &Step) -> Result<(), ScriptRefusal> {
        if step.effect() > self.script.effect {
            return Err(ScriptRefusal::ReadOnly);
        }
        let dead_letter_key = match step {
            Step::Command(Command::SetPolicy { policy: Some(policy), .. }) => {
                policy.dead_letter.as_ref().map(|dead_letter| &dead_letter.key)
            }
            _ => None,
        };
        let mut named = step.keys().into_iter().chain(dead_letter_key);
        match named.find(|key| !self.declared.contains(key)) {
            Some(key) => Err(ScriptRefusal::UndeclaredKey(key.clone())),
            None => Ok(()),
        }
    }
}

impl Host for RunningScript<'_> {
    type Stop = Halt;

    fn call(&mut self, words: Vec<Bytes>) -> Result<Value, Halt> {
        if self.is_over_budget() {
            return Err(Halt::OverBudget);
        }
        let reply = match self.dialect.parse(&words, self.script, self.state.clock) {
            Call::Answered(value) => return Ok(value),
            Call::Step(step) => self.apply(&step)?,
            Call::Publish(message) => self.publish(&message),
        };
        if reply.approximate_bytes() > SCRIPT_REPLY_BYTES_MAX {
            return Err(Halt::OverBudget);
        }
        Ok(self.dialect.value_of(&reply))
    }

    fn ended(&mut self, cost: Cost) {
        let bytes = self.script.program.len() + cost.bytes + cost.steps * SCRIPT_STEP_BYTES;
        self.state.script_bytes += bytes as u64;
    }
}

fn refused<E>(refusal: ScriptRefusal) -> Reply<E> {
    Reply::Refused(Refusal::Script(refusal))
}

/// The items of a value, with copies of its texts. They may be slices of a whole batch or of a long
/// reply, and the script's reply may be kept for long.
fn items_of(value: &Value) -> Vec<Item> {
    let mut items = Vec::new();
    let mut waiting = vec![value];
    while let Some(value) = waiting.pop() {
        items.push(match value {
            Value::Nil => Item::Nil,
            Value::Integer(number) => Item::Integer(*number),
            Value::Bulk(text) => Item::Text(Bytes::copy_from_slice(text)),
            Value::Status(text) => Item::Status(Bytes::copy_from_slice(text)),
            Value::Error(text) => Item::Error(Bytes::copy_from_slice(text)),
            Value::Array(elements) => {
                waiting.extend(elements.iter().rev());
                Item::List(u32::try_from(elements.len()).expect("a script's memory is bounded"))
            }
        });
    }
    items
}
