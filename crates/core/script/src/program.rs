//! A compiled script: a flat list of instructions for a stack machine. It has no names and no tree,
//! so nothing that reads it recurses.
//!
//! Functions are not values and never call themselves. Each variable therefore has one fixed slot
//! for the whole run, and a function reaches the variables around it without a closure.
//!
//! Where the number of values is known only at run time, as for the arguments of a call,
//! [`Op::Mark`] notes the height of the stack before them. The *marked values* are those above the
//! newest mark; an instruction that takes them removes the mark.

mod encoding;

use bytes::Bytes;

pub use encoding::Damaged;

/// The commands whose names a script may compute with any [`Host`](crate::Host). They have no keys, so a caller can
/// still check before the run what a script may do to its keys.
pub const COMPUTED_COMMANDS: [&str; 2] = ["publish", "spublish"];

/// A script that is ready to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    pub(crate) access: Access,
    pub(crate) calls: Vec<CallSite>,
    pub(crate) instructions: Vec<Instruction>,
}

impl Program {
    /// A program that calls one command with all of `ARGV`, and returns `result`.
    pub fn calling(command: &str, result: u32) -> Self {
        let command = command.to_ascii_lowercase().into();
        let call = [
            Op::Mark,
            Op::Mark,
            Op::Mark,
            Op::Get(ARGV_SLOT),
            Op::Builtin(Builtin::Unpack),
            Op::Command(0, OnError::Raise),
            Op::Adjust(0),
        ];
        let ending = [Op::Mark, Op::Number(f64::from(result).to_bits()), Op::Return];
        Self {
            access: Access::ReadWrite,
            calls: vec![CallSite { line: 1, command, first_argument: None }],
            instructions: call
                .into_iter()
                .chain(ending)
                .map(|op| Instruction { line: 1, op })
                .collect(),
        }
    }

    /// Every place that calls a command by a literal name, reachable or not. A run calls no other
    /// command, unless it [computes names](Program::computes_names).
    pub fn calls(&self) -> &[CallSite] {
        &self.calls
    }

    /// Whether a run may call a command by a name which is no literal.
    pub fn computes_names(&self) -> bool {
        self.instructions.iter().any(|it| matches!(it.op, Op::ComputedCommand(_)))
    }

    /// Whether the script's `#!lua` line allows writes. The caller must enforce this, because only the
    /// caller knows which commands write.
    pub fn access(&self) -> Access {
        self.access
    }

    /// The lowest version of the program encoding that has all instructions of this program.
    pub fn version(&self) -> Version {
        let versions = self.instructions.iter().map(|instruction| instruction.op.since());
        versions.max().unwrap_or(Version::First)
    }
}

/// A version of the encoding. Each has all instructions of those before it, with the same meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    First = 1,
    /// Adds method calls, patterns and JSON.
    Second = 2,
    /// Adds calls of commands whose names are computed at run time instead of being string literals.
    Third = 3,
    /// Adds `next`.
    Fourth = 4,
}

/// A place in a script that calls a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallSite {
    /// The line of the script that has the call, counted from 1.
    pub line: u32,
    /// The name of the called command, in lower case.
    pub command: Bytes,
    /// The word after the command, as written, if it is a string literal. It may be a subcommand.
    pub first_argument: Option<Bytes>,
}

/// The number of the fixed slot that holds a script's variable during a run.
pub(crate) type Slot = u8;
/// The index of an instruction in a compiled script.
pub(crate) type Address = u16;

pub(crate) const KEYS_SLOT: Slot = 0;
pub(crate) const ARGV_SLOT: Slot = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Instruction {
    /// The source line from which the instruction was compiled, for error messages.
    pub(crate) line: u16,
    pub(crate) op: Op,
}

/// What an instruction does. Operands are popped from the stack, and results are pushed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Nil,
    False,
    True,
    /// Pushes `cjson.null`, the value that stands for JSON's null.
    Null,
    /// Pushes a number, given as the bits of an `f64`.
    Number(u64),
    Text(Bytes),
    Get(Slot),
    Set(Slot),
    Pop,
    Mark,
    /// Leaves exactly this many values above the stack's newest mark, by dropping the last ones or
    /// adding nils.
    Adjust(u8),
    NewTable,
    /// Pops a key and a value, and stores them in the table under construction, which is the first value
    /// above the stack's newest mark.
    Field,
    /// Ends a table constructor: the values on the stack above the new table become its list items.
    Fill,
    /// Evaluates `table[key]`: pops the table and the key, and pushes the value.
    Index,
    /// Pops a value and assigns it to `table[key]`. The table is at this offset above the stack's newest
    /// mark, and the key follows it.
    Store(u8),
    Unary(Unary),
    Binary(Binary),
    Jump(Address),
    /// Pops a condition, and jumps if it is false.
    JumpUnless(Address),
    /// Lua's `and`: if the top value is false, keeps it and jumps; otherwise pops it.
    And(Address),
    /// Lua's `or`: if the top value is true, keeps it and jumps; otherwise pops it.
    Or(Address),
    /// Starts a `for` loop whose operands are the values above the stack's newest mark. The slot of the
    /// loop's first variable identifies the loop.
    Start(LoopKind, Slot),
    /// Pushes the next number, or the next key and value, of a loop. At its end, jumps instead.
    Next(Slot, Address),
    /// Calls the script's function at this address. Its results replace its arguments, the values above
    /// the stack's newest mark.
    Call(Address),
    /// Calls a built-in function. Its results replace its arguments, the values above the stack's newest
    /// mark.
    Builtin(Builtin),
    /// Calls the Redis command of the call site with this index. The reply replaces the arguments, the
    /// values above the stack's newest mark. The site itself supplies the name and a literal first
    /// argument, so they are what the ACL was checked for.
    Command(u16, OnError),
    /// Calls the Redis command that the first value above the stack's newest mark names; the reply
    /// replaces the values above the mark. Ends the run unless the command is one of
    /// [`COMPUTED_COMMANDS`], or the host takes any name.
    ComputedCommand(OnError),
    /// Begins a `pcall`, which protects the call that follows. On an error, the call's arguments and the
    /// `true` below them on the stack are replaced by `false` and the error, and the run jumps to this
    /// address.
    Try(Address),
    EndTry,
    /// Returns the values above the stack's newest mark from a function, or the first of them from the
    /// script.
    Return,
}

impl Op {
    fn since(&self) -> Version {
        use Builtin::{Decode, Encode, Find, Gsub, Match};
        match self {
            Self::Null
            | Self::Unary(Unary::Receiver)
            | Self::Builtin(Find | Gsub | Match | Decode | Encode) => Version::Second,
            Self::ComputedCommand(_) => Version::Third,
            Self::Builtin(Builtin::Next) => Version::Fourth,
            _ => Version::First,
        }
    }
}

/// Defines an enum whose numbers are part of the encoding, with the list of its variants.
macro_rules! numbered {
    ($(#[$doc:meta])* $visibility:vis enum $name:ident {
        $($(#[$variant_doc:meta])* $variant:ident = $number:literal,)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        $visibility enum $name {
            $($(#[$variant_doc])* $variant = $number,)*
        }

        impl $name {
            pub(crate) const ALL: &[Self] = &[$(Self::$variant,)*];

            fn of_number(number: u8) -> Option<Self> {
                Self::ALL.iter().copied().find(|variant| *variant as u8 == number)
            }
        }
    };
}
use numbered;

numbered! {
    /// Whether a script may call commands that write.
    pub enum Access {
        ReadWrite = 0,
        /// The script may not write: its `#!lua` line has the flag `no-writes`.
        ReadOnly = 1,
    }
}

numbered! {
    /// What happens in a script when a Redis command that it calls returns an error.
    pub(crate) enum OnError {
        /// The command's error is raised as a Lua error, as by `redis.call`.
        Raise = 0,
        /// The command's error is returned to the script as a value, as by `redis.pcall`.
        Return = 1,
    }
}

numbered! {
    pub(crate) enum LoopKind {
        Range = 0,
        Ipairs = 1,
        Pairs = 2,
    }
}

numbered! {
    pub(crate) enum Unary {
        Not = 0,
        Minus = 1,
        Length = 2,
        /// Checks the receiver of a method call: fails unless it is a string, the only type with
        /// methods.
        Receiver = 3,
    }
}

numbered! {
    pub(crate) enum Binary {
        Add = 0,
        Subtract = 1,
        Multiply = 2,
        Divide = 3,
        Modulo = 4,
        Power = 5,
        Concat = 6,
        Equal = 7,
        NotEqual = 8,
        Less = 9,
        LessOrEqual = 10,
        Greater = 11,
        GreaterOrEqual = 12,
    }
}

numbered! {
    /// A built-in function that scripts can call, such as `tonumber` or `math.floor`.
    pub(crate) enum Builtin {
        Assert = 0,
        Error = 1,
        ToNumber = 2,
        ToString = 3,
        Type = 4,
        Unpack = 5,
        Next = 6,
        Abs = 10,
        Ceil = 11,
        Floor = 12,
        Max = 13,
        Min = 14,
        Pow = 15,
        Format = 20,
        Len = 21,
        Lower = 22,
        Sub = 23,
        Upper = 24,
        Find = 25,
        Gsub = 26,
        Match = 27,
        Concat = 30,
        GetN = 31,
        Insert = 32,
        Remove = 33,
        ErrorReply = 40,
        ReplicateCommands = 41,
        StatusReply = 42,
        Decode = 50,
        Encode = 51,
    }
}

impl Builtin {
    /// The name by which a script calls this built-in function, such as `math.floor`.
    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::Assert => "assert",
            Self::Error => "error",
            Self::ToNumber => "tonumber",
            Self::ToString => "tostring",
            Self::Type => "type",
            Self::Unpack => "unpack",
            Self::Next => "next",
            Self::Abs => "math.abs",
            Self::Ceil => "math.ceil",
            Self::Floor => "math.floor",
            Self::Max => "math.max",
            Self::Min => "math.min",
            Self::Pow => "math.pow",
            Self::Format => "string.format",
            Self::Len => "string.len",
            Self::Lower => "string.lower",
            Self::Sub => "string.sub",
            Self::Upper => "string.upper",
            Self::Find => "string.find",
            Self::Gsub => "string.gsub",
            Self::Match => "string.match",
            Self::Concat => "table.concat",
            Self::GetN => "table.getn",
            Self::Insert => "table.insert",
            Self::Remove => "table.remove",
            Self::ErrorReply => "redis.error_reply",
            Self::ReplicateCommands => "redis.replicate_commands",
            Self::StatusReply => "redis.status_reply",
            Self::Decode => "cjson.decode",
            Self::Encode => "cjson.encode",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_built_call_is_what_the_compiler_makes_of_it() {
        let compiled = crate::compile(b"redis.call('publish', unpack(ARGV)) return 3").unwrap();
        assert_eq!(Program::calling("PUBLISH", 3), compiled);
    }
}
