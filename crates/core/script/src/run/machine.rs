//! The stack machine that runs a compiled script. It never executes a Redis command itself: it pauses
//! with the command, and its caller resumes it with the reply.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::convert::{self, ERROR_FIELD};
use super::error::{Abort, Failure, Outcome, located};
use super::heap::Heap;
use super::item::Item;
use super::loops::{Loop, Round};
use super::stack::{Level, Stack};
use super::{library, operators};
use crate::limits::COMMAND_STEPS;
use crate::program::{
    ARGV_SLOT, Address, COMPUTED_COMMANDS, KEYS_SLOT, OnError, Op, Program, Slot,
};
use crate::value::{Cost, Value};

/// The steps for catching an error, whose message is formatted.
const CATCH_STEPS: usize = 20;

const BAD_WORD: &str = "ERR Lua redis lib command arguments must be strings or integers";

/// Why the machine has stopped.
pub(super) enum Pause {
    Command(Vec<Bytes>, OnError),
    End(Value),
    Failed(Bytes),
    OverLimit(Bytes),
}

/// A `pcall` that is under way.
struct Handler {
    address: Address,
    level: Level,
    returns_count: usize,
}

pub(super) struct Machine<'a> {
    program: &'a Program,
    /// The position of the next instruction.
    next: usize,
    /// The line of the current instruction.
    line: u16,
    stack: Stack,
    heap: Heap,
    /// The variables by slot. Those beyond its end are nil.
    locals: Vec<Item>,
    loops: BTreeMap<Slot, Loop>,
    /// The return address of each active function call, the innermost last.
    returns: Vec<usize>,
    handlers: Vec<Handler>,
    /// Whether the host takes a computed name for any command.
    takes_any_name: bool,
}

impl<'a> Machine<'a> {
    pub(super) fn new(
        program: &'a Program,
        keys: &[Bytes],
        args: &[Bytes],
        budget: Cost,
        takes_any_name: bool,
    ) -> Self {
        let mut machine = Self {
            program,
            next: 0,
            line: 1,
            stack: Stack::default(),
            heap: Heap::new(budget),
            locals: Vec::new(),
            loops: BTreeMap::new(),
            returns: Vec::new(),
            handlers: Vec::new(),
            takes_any_name,
        };
        for (slot, words) in [(KEYS_SLOT, keys), (ARGV_SLOT, args)] {
            let table = machine.heap.input(words);
            machine.set(slot, table);
        }
        machine
    }

    /// Runs the script until it calls a Redis command or ends.
    pub(super) fn advance(&mut self) -> Pause {
        loop {
            match self.step() {
                Ok(None) => {}
                Ok(Some(pause)) => return pause,
                Err(failure) => {
                    if let Some(end) = self.fail(failure) {
                        return end;
                    }
                }
            }
        }
    }

    /// Continues the paused script with the reply to the Redis command that it called.
    pub(super) fn resume(&mut self, reply: Value, on_error: OnError) -> Pause {
        let failure = self.receive(reply, on_error).err();
        match failure.and_then(|failure| self.fail(failure)) {
            Some(end) => end,
            None => self.advance(),
        }
    }

    pub(super) fn steps_left(&mut self) -> &mut usize {
        self.heap.budget.steps_left()
    }

    /// What the run has cost so far.
    pub(super) fn cost(&self) -> Cost {
        self.heap.budget.used()
    }

    fn step(&mut self) -> Outcome<Option<Pause>> {
        let instruction = self.program.instructions.get(self.next).ok_or(Abort::Malformed)?;
        self.next += 1;
        self.line = instruction.line;
        self.heap.budget.steps(1)?;
        match instruction.op {
            Op::Nil => self.stack.push(Item::Nil),
            Op::False => self.stack.push(Item::Boolean(false)),
            Op::True => self.stack.push(Item::Boolean(true)),
            Op::Null => self.stack.push(Item::Null),
            Op::Number(bits) => self.stack.push(Item::Number(f64::from_bits(bits))),
            Op::Text(ref text) => self.stack.push(Item::Text(text.clone())),
            Op::Get(slot) => self.stack.push(self.get(slot)),
            Op::Set(slot) => self.stack.pop().map(|item| self.set(slot, item))?,
            Op::Pop => drop(self.stack.pop()?),
            Op::Mark => self.stack.mark(),
            Op::Adjust(count) => self.adjust(count.into())?,
            Op::NewTable => self.stack.push(self.heap.new_list(Vec::new())?),
            Op::Field => self.field()?,
            Op::Fill => self.fill()?,
            Op::Index => self.index()?,
            Op::Store(offset) => self.store(offset.into())?,
            Op::Unary(operator) => {
                let operand = self.stack.pop()?;
                self.stack.push(operators::unary(operator, &operand, &mut self.heap)?);
            }
            Op::Binary(operator) => {
                let right = self.stack.pop()?;
                let left = self.stack.pop()?;
                self.stack.push(operators::binary(operator, &left, &right, &mut self.heap)?);
            }
            Op::Jump(address) => self.next = address.into(),
            Op::JumpUnless(address) => {
                if !self.stack.pop()?.is_true() {
                    self.next = address.into();
                }
            }
            Op::And(address) if !self.stack.top()?.is_true() => self.next = address.into(),
            Op::Or(address) if self.stack.top()?.is_true() => self.next = address.into(),
            Op::And(_) | Op::Or(_) => drop(self.stack.pop()?),
            Op::Start(kind, slot) => {
                let state = Loop::start(kind, self.stack.take_marked()?, &mut self.heap)?;
                self.loops.insert(slot, state);
            }
            Op::Next(slot, end) => self.next_round(slot, end)?,
            Op::Call(address) => {
                self.returns.push(self.next);
                self.next = address.into();
            }
            Op::Builtin(builtin) => {
                let items = self.stack.take_marked()?;
                self.stack.extend(library::call(builtin, items, self.line, &mut self.heap)?);
            }
            Op::Command(site, on_error) => return self.command(site.into(), on_error),
            Op::ComputedCommand(on_error) => return self.computed_command(on_error),
            Op::Try(address) => {
                let level = self.stack.level()?;
                self.handlers.push(Handler { address, level, returns_count: self.returns.len() });
            }
            Op::EndTry => drop(self.handlers.pop()),
            Op::Return => return self.leave(),
        }
        Ok(None)
    }

    fn get(&self, slot: Slot) -> Item {
        self.locals.get(usize::from(slot)).cloned().unwrap_or_default()
    }

    fn set(&mut self, slot: Slot, item: Item) {
        let index = usize::from(slot);
        if self.locals.len() <= index {
            self.locals.resize(index + 1, Item::Nil);
        }
        self.locals[index] = item;
    }

    fn adjust(&mut self, count: usize) -> Result<(), Abort> {
        self.heap.budget.steps(count)?;
        self.stack.adjust(count)
    }

    fn field(&mut self) -> Outcome {
        let item = self.stack.pop()?;
        let key = self.stack.pop()?;
        self.heap.store(self.stack.marked(0)?, key, item)
    }

    fn fill(&mut self) -> Result<(), Abort> {
        let mut items = self.stack.take_marked()?;
        let Some(&Item::Table(id)) = items.first() else { return Err(Abort::Malformed) };
        self.stack.push(items.remove(0));
        self.heap.fill(id, items)
    }

    fn index(&mut self) -> Outcome {
        let key = self.stack.pop()?;
        let container = self.stack.pop()?;
        self.stack.push(self.heap.index(&container, key)?);
        Ok(())
    }

    fn store(&mut self, offset: usize) -> Outcome {
        let item = self.stack.pop()?;
        let key = self.stack.marked(offset + 1)?.clone();
        self.heap.store(self.stack.marked(offset)?, key, item)
    }

    fn next_round(&mut self, slot: Slot, end: Address) -> Result<(), Abort> {
        let state = self.loops.get_mut(&slot).ok_or(Abort::Malformed)?;
        match state.next(&mut self.heap)? {
            Some(Round::Number(number)) => self.stack.push(Item::Number(number)),
            Some(Round::Pair(key, item)) => {
                self.stack.push(key);
                self.stack.push(item);
            }
            None => self.next = end.into(),
        }
        Ok(())
    }

    /// Returns from the current function, or ends the script if no function is active. A function's results
    /// need not be moved: they are already on the stack in place of its arguments.
    fn leave(&mut self) -> Outcome<Option<Pause>> {
        if let Some(address) = self.returns.pop() {
            self.stack.unmark()?;
            self.next = address;
            return Ok(None);
        }
        let first = self.stack.take_marked()?.into_iter().next().unwrap_or_default();
        Ok(Some(Pause::End(convert::to_result(first, 0, &mut self.heap)?)))
    }

    fn command(&mut self, site: usize, on_error: OnError) -> Outcome<Option<Pause>> {
        let site = self.program.calls.get(site).ok_or(Abort::Malformed)?;
        let mut words = vec![site.command.clone()];
        words.extend(site.first_argument.clone());
        let arguments = self.stack.take_marked()?;
        self.call(words, arguments, on_error)
    }

    fn computed_command(&mut self, on_error: OnError) -> Outcome<Option<Pause>> {
        let mut arguments = self.stack.take_marked()?.into_iter();
        let name = convert::to_word(arguments.next().unwrap_or_default(), &mut self.heap)?;
        if self.takes_any_name {
            return match name {
                Some(name) => {
                    self.call(vec![name.to_ascii_lowercase().into()], arguments, on_error)
                }
                None => self.receive(Value::Error(BAD_WORD.into()), on_error).map(|()| None),
            };
        }
        let name = name.unwrap_or_default();
        let known =
            COMPUTED_COMMANDS.into_iter().find(|it| name.eq_ignore_ascii_case(it.as_bytes()));
        let command = known.ok_or(Abort::CommandNotLiteral)?;
        self.call(vec![command.into()], arguments, on_error)
    }

    /// Pauses the script to call a Redis command, which consists of `words` followed by `arguments`.
    fn call(
        &mut self,
        mut words: Vec<Bytes>,
        arguments: impl IntoIterator<Item = Item>,
        on_error: OnError,
    ) -> Outcome<Option<Pause>> {
        for item in arguments {
            let Some(word) = convert::to_word(item, &mut self.heap)? else {
                self.receive(Value::Error(BAD_WORD.into()), on_error)?;
                return Ok(None);
            };
            words.push(word);
        }
        self.heap.budget.steps(COMMAND_STEPS + words.len())?;
        for word in &words {
            self.heap.budget.bytes(word.len())?;
        }
        Ok(Some(Pause::Command(words, on_error)))
    }

    fn receive(&mut self, reply: Value, on_error: OnError) -> Outcome {
        let is_raised = matches!((&reply, on_error), (Value::Error(_), OnError::Raise));
        let item = convert::of_reply(reply, &mut self.heap)?;
        if is_raised {
            return Err(Failure::Raised(item));
        }
        self.stack.push(item);
        Ok(())
    }

    /// Passes a failure to the innermost `pcall`. If no `pcall` catches it, returns the `Pause` that ends the
    /// script with the error.
    fn fail(&mut self, failure: Failure) -> Option<Pause> {
        let mut is_limit = failure.is_limit();
        let message = self.raise(failure).unwrap_or_else(|abort| {
            is_limit = abort.is_limit();
            Some(format!("ERR {abort}").into())
        })?;
        let place = format!(" script: on @user_script:{}.", self.line);
        let error = [&message, place.as_bytes()].concat().into();
        Some(if is_limit { Pause::OverLimit(error) } else { Pause::Failed(error) })
    }

    /// Unwinds to the innermost `pcall` and returns `None`. If there is no `pcall`, returns the error's code
    /// and message. An `Abort` is never caught.
    fn raise(&mut self, failure: Failure) -> Result<Option<Bytes>, Abort> {
        let error = match failure {
            Failure::Abort(abort) => return Err(abort),
            Failure::Raised(error) => error,
            Failure::Mistake(mistake) => {
                Item::Text(located(self.line, mistake.to_string().as_bytes()).into())
            }
        };
        let coded = match error {
            Item::Table(id) => convert::text_field(id, ERROR_FIELD, &self.heap),
            Item::Nil | Item::Boolean(_) | Item::Number(_) | Item::Text(_) | Item::Null => None,
        };
        if let Some(handler) = self.handlers.pop() {
            self.heap.budget.steps(CATCH_STEPS)?;
            self.stack.unwind(handler.level);
            self.returns.truncate(handler.returns_count);
            self.next = handler.address.into();
            self.stack.push(Item::Boolean(false));
            // Redis's `pcall` returns the text of an error table, not the table.
            self.stack.push(coded.map_or(error, Item::Text));
            return Ok(None);
        }
        let message = match (coded, error) {
            (Some(message), _) => message,
            (None, Item::Table(_)) => "ERR unknown error".into(),
            (None, other) => self.heap.new_text(&[b"ERR ", &other.shown()])?,
        };
        convert::to_line(&message, &mut self.heap).map(Some)
    }
}
