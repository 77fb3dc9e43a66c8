//! The bytes of a program, as they are in the log. Numbers are little-endian.
//!
//! ```text
//! program      version u8 | access u8 | count u16 | call site.. | count u16 | instruction..
//! call site    line u32 | command text | 0, or 1 and the first argument as a text
//! instruction  line u16 | tag u8 | the operands of its `Op`, in their order
//! text         length u32 | bytes
//! ```
//!
//! The version is the lowest that has all instructions, so that older nodes read what they can run.
//!
//! The decoder checks every length, tag, address and call site. It never checks the use of the stack:
//! the machine does, and ends a run that misuses it with an error.

use base::Fields;
use bytes::{BufMut, Bytes};

use super::{
    Access, Binary, Builtin, CallSite, Instruction, LoopKind, OnError, Op, Program, Unary, Version,
    numbered,
};
use crate::limits::{INSTRUCTIONS_MAX, PROGRAM_BYTES_MAX};

/// Why bytes could not be decoded as a compiled script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damaged {
    #[error("the script's program has an unknown or wrong version: {0}")]
    Version(u8),
    #[error("the script's program is cut short, or has bytes after its end")]
    Length,
    #[error("the script's program is larger than any script compiles to")]
    TooLarge,
    #[error("the script's program has the unknown tag {0}")]
    Tag(u8),
    #[error("the script's program refers to an instruction or a command that it lacks")]
    Reference,
    #[error("the script's program has a command name that is not in lower case")]
    Command,
}

numbered! {
    enum Tag {
        Nil = 0,
        False = 1,
        True = 2,
        Number = 3,
        Text = 4,
        Get = 5,
        Set = 6,
        Pop = 7,
        Mark = 8,
        Adjust = 9,
        NewTable = 10,
        Field = 11,
        Fill = 12,
        Index = 13,
        Store = 14,
        Unary = 15,
        Binary = 16,
        Jump = 17,
        JumpUnless = 18,
        And = 19,
        Or = 20,
        Start = 21,
        Next = 22,
        Call = 23,
        Builtin = 24,
        Command = 25,
        Try = 26,
        EndTry = 27,
        Return = 28,
        Null = 29,
        ComputedCommand = 30,
    }
}

impl Program {
    /// Encodes the program for the log, in at most [`PROGRAM_BYTES_MAX`] bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = vec![self.version() as u8, self.access as u8];
        out.put_u16_le(self.calls.len() as u16);
        for site in &self.calls {
            out.put_u32_le(site.line);
            put_text(&mut out, &site.command);
            out.put_u8(site.first_argument.is_some().into());
            if let Some(argument) = &site.first_argument {
                put_text(&mut out, argument);
            }
        }
        out.put_u16_le(self.instructions.len() as u16);
        for instruction in &self.instructions {
            out.put_u16_le(instruction.line);
            put_op(&mut out, &instruction.op);
        }
        out.into()
    }

    /// The program that [`Self::encode`] wrote. Its texts share the memory of `bytes`.
    pub fn decode(bytes: &Bytes) -> Result<Self, Damaged> {
        if bytes.len() > PROGRAM_BYTES_MAX {
            return Err(Damaged::TooLarge);
        }
        let mut reader = ProgramDecoder { bytes, fields: Fields::new(bytes, Damaged::Length) };
        let version = reader.fields.u8()?;
        if !(Version::First as u8..=Version::Fourth as u8).contains(&version) {
            return Err(Damaged::Version(version));
        }
        let access = reader.tag(Access::of_number)?;
        let calls = reader.list(ProgramDecoder::call_site)?;
        let instructions = reader.list(ProgramDecoder::instruction)?;
        if !reader.fields.rest().is_empty() {
            return Err(Damaged::Length);
        }
        let program = Self { access, calls, instructions };
        if program.version() as u8 != version {
            return Err(Damaged::Version(version));
        }
        if !program.instructions.iter().all(|it| program.has_target_of(&it.op)) {
            return Err(Damaged::Reference);
        }
        Ok(program)
    }

    fn has_target_of(&self, op: &Op) -> bool {
        match *op {
            Op::Jump(address)
            | Op::JumpUnless(address)
            | Op::And(address)
            | Op::Or(address)
            | Op::Next(_, address)
            | Op::Call(address)
            | Op::Try(address) => usize::from(address) < self.instructions.len(),
            Op::Command(site, _) => usize::from(site) < self.calls.len(),
            Op::Nil
            | Op::False
            | Op::True
            | Op::Null
            | Op::Number(_)
            | Op::Text(_)
            | Op::Get(_)
            | Op::Set(_)
            | Op::Pop
            | Op::Mark
            | Op::Adjust(_)
            | Op::NewTable
            | Op::Field
            | Op::Fill
            | Op::Index
            | Op::Store(_)
            | Op::Unary(_)
            | Op::Binary(_)
            | Op::Start(..)
            | Op::Builtin(_)
            | Op::ComputedCommand(_)
            | Op::EndTry
            | Op::Return => true,
        }
    }
}

fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    out.put_u32_le(text.len() as u32);
    out.put_slice(text);
}

fn put_op(out: &mut Vec<u8>, op: &Op) {
    let mut put = |tag: Tag, operands: &[&[u8]]| {
        out.put_u8(tag as u8);
        operands.iter().for_each(|operand| out.put_slice(operand));
    };
    match *op {
        Op::Nil => put(Tag::Nil, &[]),
        Op::False => put(Tag::False, &[]),
        Op::True => put(Tag::True, &[]),
        Op::Null => put(Tag::Null, &[]),
        Op::Number(bits) => put(Tag::Number, &[&bits.to_le_bytes()]),
        Op::Text(ref text) => put(Tag::Text, &[&(text.len() as u32).to_le_bytes(), text]),
        Op::Get(slot) => put(Tag::Get, &[&[slot]]),
        Op::Set(slot) => put(Tag::Set, &[&[slot]]),
        Op::Pop => put(Tag::Pop, &[]),
        Op::Mark => put(Tag::Mark, &[]),
        Op::Adjust(count) => put(Tag::Adjust, &[&[count]]),
        Op::NewTable => put(Tag::NewTable, &[]),
        Op::Field => put(Tag::Field, &[]),
        Op::Fill => put(Tag::Fill, &[]),
        Op::Index => put(Tag::Index, &[]),
        Op::Store(offset) => put(Tag::Store, &[&[offset]]),
        Op::Unary(operator) => put(Tag::Unary, &[&[operator as u8]]),
        Op::Binary(operator) => put(Tag::Binary, &[&[operator as u8]]),
        Op::Jump(address) => put(Tag::Jump, &[&address.to_le_bytes()]),
        Op::JumpUnless(address) => put(Tag::JumpUnless, &[&address.to_le_bytes()]),
        Op::And(address) => put(Tag::And, &[&address.to_le_bytes()]),
        Op::Or(address) => put(Tag::Or, &[&address.to_le_bytes()]),
        Op::Start(kind, slot) => put(Tag::Start, &[&[kind as u8, slot]]),
        Op::Next(slot, address) => put(Tag::Next, &[&[slot], &address.to_le_bytes()]),
        Op::Call(address) => put(Tag::Call, &[&address.to_le_bytes()]),
        Op::Builtin(builtin) => put(Tag::Builtin, &[&[builtin as u8]]),
        Op::Command(site, on_error) => put(Tag::Command, &[&site.to_le_bytes(), &[on_error as u8]]),
        Op::ComputedCommand(on_error) => put(Tag::ComputedCommand, &[&[on_error as u8]]),
        Op::Try(address) => put(Tag::Try, &[&address.to_le_bytes()]),
        Op::EndTry => put(Tag::EndTry, &[]),
        Op::Return => put(Tag::Return, &[]),
    }
}

struct ProgramDecoder<'a> {
    bytes: &'a Bytes,
    fields: Fields<'a, Damaged>,
}

impl ProgramDecoder<'_> {
    fn tag<T>(&mut self, of_number: fn(u8) -> Option<T>) -> Result<T, Damaged> {
        let number = self.fields.u8()?;
        of_number(number).ok_or(Damaged::Tag(number))
    }

    fn text(&mut self) -> Result<Bytes, Damaged> {
        Ok(self.bytes.slice_ref(self.fields.bytes()?))
    }

    fn list<T>(&mut self, read: fn(&mut Self) -> Result<T, Damaged>) -> Result<Vec<T>, Damaged> {
        let count = usize::from(self.fields.u16()?);
        if count > INSTRUCTIONS_MAX {
            return Err(Damaged::TooLarge);
        }
        (0..count).map(|_| read(self)).collect()
    }

    fn call_site(&mut self) -> Result<CallSite, Damaged> {
        let line = self.fields.u32()?;
        let command = self.text()?;
        if command.iter().any(u8::is_ascii_uppercase) {
            return Err(Damaged::Command);
        }
        let first_argument = match self.fields.u8()? {
            0 => None,
            1 => Some(self.text()?),
            other => return Err(Damaged::Tag(other)),
        };
        Ok(CallSite { line, command, first_argument })
    }

    fn instruction(&mut self) -> Result<Instruction, Damaged> {
        let line = self.fields.u16()?;
        let op = match self.tag(Tag::of_number)? {
            Tag::Nil => Op::Nil,
            Tag::False => Op::False,
            Tag::True => Op::True,
            Tag::Null => Op::Null,
            Tag::Number => Op::Number(self.fields.u64()?),
            Tag::Text => Op::Text(self.text()?),
            Tag::Get => Op::Get(self.fields.u8()?),
            Tag::Set => Op::Set(self.fields.u8()?),
            Tag::Pop => Op::Pop,
            Tag::Mark => Op::Mark,
            Tag::Adjust => Op::Adjust(self.fields.u8()?),
            Tag::NewTable => Op::NewTable,
            Tag::Field => Op::Field,
            Tag::Fill => Op::Fill,
            Tag::Index => Op::Index,
            Tag::Store => Op::Store(self.fields.u8()?),
            Tag::Unary => Op::Unary(self.tag(Unary::of_number)?),
            Tag::Binary => Op::Binary(self.tag(Binary::of_number)?),
            Tag::Jump => Op::Jump(self.fields.u16()?),
            Tag::JumpUnless => Op::JumpUnless(self.fields.u16()?),
            Tag::And => Op::And(self.fields.u16()?),
            Tag::Or => Op::Or(self.fields.u16()?),
            Tag::Start => Op::Start(self.tag(LoopKind::of_number)?, self.fields.u8()?),
            Tag::Next => Op::Next(self.fields.u8()?, self.fields.u16()?),
            Tag::Call => Op::Call(self.fields.u16()?),
            Tag::Builtin => Op::Builtin(self.tag(Builtin::of_number)?),
            Tag::Command => Op::Command(self.fields.u16()?, self.tag(OnError::of_number)?),
            Tag::ComputedCommand => Op::ComputedCommand(self.tag(OnError::of_number)?),
            Tag::Try => Op::Try(self.fields.u16()?),
            Tag::EndTry => Op::EndTry,
            Tag::Return => Op::Return,
        };
        Ok(Instruction { line, op })
    }
}
