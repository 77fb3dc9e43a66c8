//! The program under construction, and the names that are in scope. It reads no syntax itself:
//! `statements`, `expressions` and `calls` add the methods that do.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::error::{Cause, CompileError};
use super::parse::Word;
use crate::limits::{INSTRUCTIONS_MAX, LOCALS_MAX};
use crate::program::{
    ARGV_SLOT, Access, Address, Builtin, CallSite, Instruction, OnError, Op, Program, Slot,
};

pub(super) type Compiled<T = ()> = Result<T, CompileError>;

/// What a local name stands for.
#[derive(Clone, Copy)]
pub(super) enum Binding {
    Variable(Slot),
    Function(Callee),
    /// A function whose body is still being compiled. A call of it would be recursion, and is refused.
    Unfinished,
}

/// The function that a call in a script invokes. It is always known at compile time.
#[derive(Clone, Copy)]
pub(super) enum Callee {
    Local(Address),
    Builtin(Builtin),
    Command(OnError),
    Pcall,
}

/// A place reserved for an instruction, such as a forward jump, whose target address is not known yet.
#[must_use]
pub(super) struct Forward {
    position: usize,
}

pub(super) struct Builder {
    program: Program,
    /// The names in scope, the innermost last.
    names: Vec<Bytes>,
    /// What each name in `names` stands for. The last binding of a name hides the others.
    bindings: BTreeMap<Bytes, Vec<Binding>>,
    declared_count: usize,
    /// The source line of the latest statement or word. New instructions and errors are attributed to
    /// it.
    pub(super) line: u32,
    /// The `break`s of the innermost loop of this function; `None` outside a loop.
    pub(super) breaks: Option<Vec<Forward>>,
    /// The nesting depth of the method calls whose receiver or arguments are being compiled.
    pub(super) methods_depth: usize,
}

impl Builder {
    pub(super) fn new(access: Access) -> Self {
        let program = Program { access, calls: Vec::new(), instructions: Vec::new() };
        Self {
            program,
            names: Vec::new(),
            bindings: BTreeMap::new(),
            declared_count: 0,
            line: 1,
            breaks: None,
            methods_depth: 0,
        }
    }

    pub(super) fn finish(self) -> Compiled<Program> {
        match self.program.instructions.get(INSTRUCTIONS_MAX) {
            Some(excess) => Err(Cause::TooManyInstructions.at(excess.line.into())),
            None => Ok(self.program),
        }
    }

    pub(super) fn refuse<T>(&self, cause: impl Into<Cause>) -> Compiled<T> {
        Err(cause.into().at(self.line))
    }

    pub(super) fn emit(&mut self, op: Op) {
        let line = u16::try_from(self.line).unwrap_or(u16::MAX);
        self.program.instructions.push(Instruction { line, op });
    }

    /// The address of the next instruction. It wraps only in a program that `finish` refuses.
    pub(super) fn here(&self) -> Address {
        self.program.instructions.len() as Address
    }

    /// Reserves a place for an instruction, such as a forward jump, whose target address is not known
    /// yet.
    pub(super) fn reserve(&mut self) -> Forward {
        let position = self.program.instructions.len();
        self.emit(Op::Nil);
        Forward { position }
    }

    /// Fills a reserved place with the instruction `op`, whose target is the next instruction to be
    /// emitted.
    pub(super) fn resolve(&mut self, forward: Forward, op: impl FnOnce(Address) -> Op) {
        self.program.instructions[forward.position].op = op(self.here());
    }

    /// Adds a place that calls a Redis command to the program's list of call sites, and returns its
    /// index.
    pub(super) fn add_call(&mut self, site: CallSite) -> u16 {
        let number = self.program.calls.len() as u16;
        self.program.calls.push(site);
        number
    }

    /// Runs `part` in a new lexical scope: the names that it declares go out of scope when it returns.
    pub(super) fn scoped<T>(&mut self, part: impl FnOnce(&mut Self) -> Compiled<T>) -> Compiled<T> {
        let outer_count = self.names.len();
        let result = part(self);
        for name in self.names.drain(outer_count..) {
            self.bindings.entry(name).or_default().pop();
        }
        result
    }

    pub(super) fn bind(&mut self, name: &Word, binding: Binding) -> Compiled {
        if self.declared_count == LOCALS_MAX {
            return Err(Cause::TooManyLocals.at(name.line));
        }
        self.declared_count += 1;
        self.names.push(name.text.clone());
        self.bindings.entry(name.text.clone()).or_default().push(binding);
        Ok(())
    }

    /// Changes what a name that is in scope stands for.
    pub(super) fn rebind(&mut self, name: &Word, binding: Binding) {
        let bindings = self.bindings.entry(name.text.clone()).or_default();
        bindings.pop();
        bindings.push(binding);
    }

    /// Binds a name to a slot that no other variable ever has.
    pub(super) fn declare(&mut self, name: &Word) -> Compiled<Slot> {
        let slot = ARGV_SLOT + 1 + self.declared_count as Slot;
        self.bind(name, Binding::Variable(slot))?;
        Ok(slot)
    }

    /// Declares local variables, and emits the instructions that pop their values from the stack.
    pub(super) fn declare_all<'a>(
        &mut self,
        names: impl IntoIterator<Item = &'a Word>,
    ) -> Compiled {
        let slots: Vec<Slot> =
            names.into_iter().map(|name| self.declare(name)).collect::<Compiled<_>>()?;
        for slot in slots.into_iter().rev() {
            self.emit(Op::Set(slot));
        }
        Ok(())
    }

    pub(super) fn lookup(&self, name: &Word) -> Option<Binding> {
        self.bindings.get(&name.text)?.last().copied()
    }
}

const _: () = assert!(ARGV_SLOT as usize + 1 + LOCALS_MAX <= Slot::MAX as usize);
