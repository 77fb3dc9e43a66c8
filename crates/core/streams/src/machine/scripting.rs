//! Runs scripts. Each call is a step, as in a transaction, and every replica runs all of them. A
//! script with an error of its own keeps what its earlier calls have changed, as in Redis.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use base::{SlotId, slot_of};
use bytes::Bytes;
use script::{CallSite, Cost, Ending, Host, Program, Run, Value};

use crate::api::command::{Command, GroupCommand, Step};
use crate::api::dialect::{Call, Dialect};
use crate::api::error::{Fault, Refusal};
use crate::api::glob::{self, Case};
use crate::api::limits::{
    BLOCK_AGAIN_PART, SAVED_ITEMS_FEW, SAVED_ITEMS_MAX, SCRIPT_BUDGET_SMALL, SCRIPT_STEP_BYTES,
};
use crate::api::reply::{Entry, EntryRef, Reply};
use crate::api::rules::Behaviour;
use crate::api::scripting::{Edition, Effect, Item, KeyScope, Message, Script, ScriptRefusal};
use crate::data::values::collection::size;
use crate::shard::state::State;

use super::call_steps::UNDECLARED_KEY_STEPS;
use super::compound::{Compound, Halt};
use super::step::Done;

const OVER_BUDGET: Refusal = Refusal::Script(ScriptRefusal::OverBudget);
const CONFINED: &str = "ERR a script can use only its KEYS while its shard has damaged entries";

impl State {
    /// Takes the messages that the replica is to publish out of the reply to a script or a transaction.
    /// `None` if the command has published none, or if the client's node publishes them. The list is empty
    /// for a reply whose messages were taken before.
    pub fn take_messages(&self, reply: &mut Reply<EntryRef>) -> Option<Vec<Message>> {
        let steps = match reply {
            _ if !self.rules.has(Behaviour::ReplicasPublish) => return None,
            Reply::Transaction(steps) => steps,
            alone => std::slice::from_mut(alone),
        };
        let mut taken = None;
        for step in steps {
            if let Reply::Publishing { messages, .. } = step {
                taken.get_or_insert_with(Vec::new).extend(std::mem::take(messages));
            }
        }
        taken
    }
}

impl Compound<'_> {
    /// Runs a script that is not in a transaction.
    pub(super) fn run_alone(mut self, script: &Script) -> Result<Done, Fault> {
        let ran = self.run_script(script).and_then(|reply| {
            self.count_reply(&reply, reply.kept_bytes() as u64)?;
            Ok(reply)
        });
        let reply = ran.or_else(|halt| self.undo(halt).map(Reply::Refused))?;
        Ok(self.finish(reply))
    }

    pub(super) fn run_script(&mut self, script: &Script) -> Result<Reply<EntryRef>, Halt> {
        let dialect = self.dialect.ok_or(Fault::DialectMissing)?;
        if self.are_scripts_over_budget() {
            return self.meet(OVER_BUDGET);
        }
        // A fault would stop every replica, at every start.
        let program = Program::decode(&script.program).ok();
        let Some(program) = program.filter(|it| Edition::of_program(it) <= script.edition) else {
            return Ok(refused(ScriptRefusal::Undecodable));
        };
        // Only its run tells whether the script drains a full shard or adds to it.
        let is_full =
            self.state.check_charges(self.state.charges, self.state.charges_max()).is_err();
        if is_full && script.effect >= Effect::Grows {
            self.save(SAVED_ITEMS_MAX);
        }
        if script.scope == KeyScope::Confined {
            self.save(SAVED_ITEMS_FEW);
        }
        if script.edition >= Edition::Sixth && self.may_refuse_call(dialect, script, &program)
            || self.state.rules.has(Behaviour::RemovingScriptsSave)
                && may_remove(dialect, script, &program)
        {
            self.save_as_precaution();
        }
        self.note_handled(script.input_bytes());
        let admitted = script.keys.iter().cloned().collect();
        let mut running = RunningScript {
            compound: self,
            dialect,
            script,
            admitted,
            slots: OnceCell::new(),
            messages: Vec::new(),
            has_failed_condition: false,
        };
        let items = items_of(&running.run(&program)?);
        let messages = running.messages;
        Ok(if messages.is_empty() {
            Reply::Script(items)
        } else {
            Reply::Publishing { items, messages }
        })
    }

    /// Whether a call may end the script after a change, for a key or a command that Redis would accept.
    fn may_refuse_call(&self, dialect: &dyn Dialect, script: &Script, program: &Program) -> bool {
        let is_unknown = |it: &CallSite| {
            dialect.path_of(&it.command, it.first_argument.as_ref(), script.edition).is_none()
        };
        script.scope != KeyScope::Shard
            || self.state.slots.owned.is_some()
            || program.computes_names()
            || program.calls().iter().any(is_unknown)
    }

    fn are_scripts_over_budget(&self) -> bool {
        self.state.running.script_bytes >= self.state.budgets.scripts_bytes
    }

    /// The budget of the next script. The scripts of a transaction share the steps of a single script's
    /// budget, but each gets at least those of `SCRIPT_BUDGET_SMALL`.
    fn script_budget(&self) -> Cost {
        if !self.state.rules.has(Behaviour::LargeScriptBudgets) {
            return SCRIPT_BUDGET_SMALL;
        }
        let full = self.state.budgets.script;
        let left =
            full.steps.saturating_sub(size(self.state.running.script_bytes) / SCRIPT_STEP_BYTES);
        Cost { steps: left.max(SCRIPT_BUDGET_SMALL.steps).min(full.steps), ..full }
    }

    fn charge(
        &self,
        steps_left: &mut usize,
        steps_of: impl FnOnce(&State) -> usize,
    ) -> Result<(), Halt> {
        if !self.state.rules.has(Behaviour::LargeScriptBudgets) {
            return Ok(());
        }
        let mut steps = steps_of(self.state);
        if !self.has_handled_much() {
            // A small script may call any one command that a client could send by itself.
            steps = steps.min(self.state.budgets.script.steps / 2);
        }
        *steps_left = steps_left.checked_sub(steps).ok_or(Halt::Limit(OVER_BUDGET))?;
        Ok(())
    }

    /// Applies the step of a script, and charges it.
    fn call(&mut self, step: &Step, steps_left: &mut usize) -> Result<Reply<Entry>, Halt> {
        if let Step::Command(command) = step {
            self.note_handled(self.state.command_bytes(command));
        }
        if matches!(step, Step::Command(Command::Collection(it)) if it.removes_elements()) {
            self.save(SAVED_ITEMS_FEW);
        }
        self.charge(steps_left, |state| state.steps_before(step))?;
        self.check_restriction(step)?;
        let reply = self.step(step)?;
        self.charge(steps_left, |state| state.steps_after(step, &reply))?;
        let reply_bytes = self.state.reply_bytes_by(self.blocks, &reply, |stream, span| {
            let is_again = self.state.rules.has(Behaviour::LargeScriptBudgets)
                && !self.blocks_read.insert((stream, span.base));
            if is_again { span.bytes / BLOCK_AGAIN_PART } else { span.bytes }
        })?;
        self.state.running.script_bytes += reply_bytes + self.state.discarded_bytes(step, &reply);
        Ok(self.state.resolve(self.blocks, reply)?)
    }
}

/// One run of a script.
struct RunningScript<'a, 'state> {
    compound: &'a mut Compound<'state>,
    dialect: &'a dyn Dialect,
    script: &'a Script,
    /// The declared keys, and the others that the script has used.
    admitted: BTreeSet<Bytes>,
    /// The slots of the declared keys.
    slots: OnceCell<BTreeSet<SlotId>>,
    messages: Vec<Message>,
    /// Whether the latest call was refused for a condition, which Redis doesn't have.
    has_failed_condition: bool,
}

impl RunningScript<'_, '_> {
    fn run(&mut self, program: &Program) -> Result<Value, Halt> {
        let script = self.script;
        let is_whole = self.compound.state.rules.has(Behaviour::WholeCompounds);
        let budget = self.compound.script_budget();
        let Run { ending, cost } = script::run(program, &script.keys, &script.args, budget, self);
        if !is_whole && let Ending::Stopped(Halt::Limit(limit)) = ending {
            // No refusal, since its calls may have changed something.
            return Ok(self.dialect.value_of(&Reply::Refused(limit)));
        }
        let bytes = script.program.len() + cost.bytes + cost.steps * SCRIPT_STEP_BYTES;
        self.compound.state.running.script_bytes += bytes as u64;
        match ending {
            Ending::Returned(value) => Ok(value),
            Ending::Failed(error)
                if self.has_failed_condition && self.compound.can_undo_refusal() =>
            {
                self.meet(error)
            }
            Ending::Failed(error) => Ok(Value::Error(error)),
            Ending::OverLimit(error) => self.meet(error),
            Ending::Stopped(halt) => Err(halt),
        }
    }

    /// Halts a script that has hit a limit of the interpreter or the dialect, through [`Compound::meet`].
    /// Before rules V13, returns the error as a value instead.
    fn meet(&self, error: Bytes) -> Result<Value, Halt> {
        self.compound.meet(Refusal::Script(ScriptRefusal::OverLimit(error.clone())))?;
        Ok(Value::Error(error))
    }

    /// Adds a message to the reply. No replica knows how many subscribers it will reach.
    fn publish(&mut self, message: &Message) -> Reply<Entry> {
        if self.script.effect == Effect::Reads {
            return refused(ScriptRefusal::ReadOnly);
        }
        let script = self.script;
        if !self.matches_any(script.channels.as_deref().unwrap_or_default(), &message.channel) {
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

    /// Whether one of the patterns allows a channel or a key. Each matching step is charged to the
    /// script as one byte. The pattern `*` allows even a name that is too long to match.
    fn matches_any(&mut self, patterns: &[Bytes], name: &[u8]) -> bool {
        patterns.iter().any(|pattern| {
            let (is_match, steps) = glob::matches_with_steps(pattern, name, Case::Sensitive);
            self.compound.state.running.script_bytes += steps as u64;
            is_match || pattern == "*"
        })
    }

    /// Why the script's user may not make a call, if so.
    fn denial(&mut self, words: &[Bytes], call: &Call) -> Option<ScriptRefusal> {
        let script = self.script;
        let grants = script.grants.as_ref()?;
        // The dialect has already turned the call of any other command into an error.
        let path =
            Bytes::from(self.dialect.path_of(words.first()?, words.get(1), script.edition)?);
        let mut of_command =
            grants.iter().filter(|grant| grant.commands.contains(&path)).peekable();
        if of_command.peek().is_none() {
            return Some(ScriptRefusal::CommandDenied(path));
        }
        let Call::Step(step) = call else { return None };
        let is_allowed = of_command.any(|grant| {
            keys_of(step).all(|key| {
                !self.compound.are_scripts_over_budget()
                    && self.matches_any(&grant.key_patterns, key)
            })
        });
        (!is_allowed).then_some(ScriptRefusal::KeyDenied)
    }

    /// The client's node has checked placement and disk space for the script's scope and
    /// effect. No step may go beyond those.
    fn step(&mut self, step: &Step, steps_left: &mut usize) -> Result<Reply<Entry>, Halt> {
        let halts = self.script.edition >= Edition::Sixth;
        if step.effect() > self.script.effect {
            if halts && self.script.effect == Effect::Changes {
                return Err(Halt::Limit(Refusal::Script(ScriptRefusal::DiskFull)));
            }
            return Ok(refused(ScriptRefusal::ReadOnly));
        }
        for key in keys_of(step) {
            if self.admitted.contains(key) {
                continue;
            }
            let slots =
                self.slots.get_or_init(|| self.script.keys.iter().map(|it| slot_of(it)).collect());
            match self.script.scope {
                KeyScope::Slots | KeyScope::Shard if slots.contains(&slot_of(key)) => {}
                // The shard may have been split since the script was sent.
                KeyScope::Shard if self.compound.state.owns([key].into_iter()) => {
                    self.compound.state.count(|it| it.cross_slot_uses += 1)
                }
                KeyScope::Confined => {
                    return Err(Halt::Limit(Refusal::Script(ScriptRefusal::OverLimit(
                        CONFINED.into(),
                    ))));
                }
                KeyScope::Declared | KeyScope::Slots | KeyScope::Shard => {
                    // A copy, because a session may keep the refusal, and the key may be a slice of a whole batch.
                    let refusal =
                        Refusal::Script(ScriptRefusal::UndeclaredKey(Bytes::copy_from_slice(key)));
                    return if halts {
                        Err(Halt::Limit(refusal))
                    } else {
                        Ok(Reply::Refused(refusal))
                    };
                }
            }
            self.compound.charge(steps_left, |_| UNDECLARED_KEY_STEPS)?;
            self.compound.admit(key)?;
            self.admitted.insert(key.clone());
        }
        self.compound.call(step, steps_left)
    }
}

impl Host for RunningScript<'_, '_> {
    type Stop = Halt;

    fn call(&mut self, words: Vec<Bytes>, steps_left: &mut usize) -> Result<Value, Halt> {
        if self.compound.are_scripts_over_budget() {
            return Err(Halt::Limit(OVER_BUDGET));
        }
        self.has_failed_condition = false;
        let call = self.dialect.parse(&words, self.script, self.compound.state.clock);
        let reply = match call {
            _ if let Some(denial) = self.denial(&words, &call) => refused(denial),
            Call::Answered(value) => return Ok(value),
            Call::OverLimit(error) => return self.meet(error),
            Call::Step(step) => self.step(&step, steps_left)?,
            Call::Publish(message) => self.publish(&message),
        };
        self.has_failed_condition =
            matches!(&reply, Reply::Refused(it) if it.is_failed_condition());
        let reply_bytes = reply.text_bytes();
        if reply_bytes > self.compound.state.budgets.script_reply_bytes {
            return Err(Halt::Limit(OVER_BUDGET));
        }
        self.compound.note_handled(reply_bytes as u64);
        Ok(self.dialect.value_of(&reply))
    }

    fn takes_any_name(&self) -> bool {
        self.script.edition >= Edition::Sixth
    }
}

/// Whether a script names a command that acknowledges or removes something.
fn may_remove(dialect: &dyn Dialect, script: &Script, program: &Program) -> bool {
    let path_of =
        |it: &CallSite| dialect.path_of(&it.command, it.first_argument.as_ref(), script.edition);
    script.effect > Effect::Reads
        && program.calls().iter().filter_map(path_of).any(|path| dialect.removes(&path))
}

/// The keys that a step names, with the dead-letter stream of a policy.
fn keys_of(step: &Step) -> impl Iterator<Item = &Bytes> {
    let dead_letter_key = match step {
        Step::Command(Command::Group(GroupCommand::SetPolicy { policy: Some(policy), .. })) => {
            policy.dead_letter_stream.as_ref()
        }
        _ => None,
    };
    step.keys().into_iter().chain(dead_letter_key)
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
