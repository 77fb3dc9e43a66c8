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

/// The only commands whose names a script may compute. They have no keys, so a caller can still check
/// before the run what a script may do to its keys.
pub(crate) const COMPUTED_COMMANDS: [&str; 2] = ["publish", "spublish"];

/// A script that is ready to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    pub(crate) access: Access,
    pub(crate) calls: Vec<CallSite>,
    pub(crate) instructions: Vec<Instruction>,
}

impl Program {
    /// Every place that calls a command by a literal name, reachable or not. A run calls no other
    /// command, except those of [`Program::computed_commands`].
    pub fn calls(&self) -> &[CallSite] {
        &self.calls
    }

    /// The commands, in lower case, that a run may call by a name which is no literal.
    pub fn computed_commands(&self) -> &'static [&'static str] {
        let is_computed = |it: &Instruction| matches!(it.op, Op::ComputedCommand(_));
        if self.instructions.iter().any(is_computed) { &COMPUTED_COMMANDS } else { &[] }
    }

    /// What the script's first line allows. The caller enforces it: only it knows what writes.
    pub fn access(&self) -> Access {
        self.access
    }

    /// The first version of the encoding that has all its instructions.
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
    /// Adds commands whose names are no literals.
    Third = 3,
}

/// A place in a script that calls a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallSite {
    /// Counts from 1.
    pub line: u32,
    /// In lower case.
    pub command: Bytes,
    /// The word after the command, as written, if it is a string literal. It may be a subcommand.
    pub first_argument: Option<Bytes>,
}

/// Names a variable.
pub(crate) type Slot = u8;
/// The position of an instruction.
pub(crate) type Address = u16;

pub(crate) const KEYS_SLOT: Slot = 0;
pub(crate) const ARGV_SLOT: Slot = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Instruction {
    /// The line of the script, for errors.
    pub(crate) line: u16,
    pub(crate) op: Op,
}

/// What an instruction does. Operands are popped from the stack, and results are pushed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Nil,
    False,
    True,
    /// `cjson.null`
    Null,
    /// The bits of a double.
    Number(u64),
    Text(Bytes),
    Get(Slot),
    Set(Slot),
    Pop,
    Mark,
    /// Makes the marked values exactly so many, by dropping the last ones or adding nils.
    Adjust(u8),
    NewTable,
    /// Pops a key and a value into the table under construction, the first of the marked values.
    Field,
    /// Makes the other marked values the list of the table under construction.
    Fill,
    /// Pops a table and a key, and pushes the value.
    Index,
    /// Pops a value into a table. The table and then the key are at this offset above the mark.
    Store(u8),
    Unary(Unary),
    Binary(Binary),
    Jump(Address),
    /// Pops a condition, and jumps if it is false.
    JumpUnless(Address),
    /// Jumps and keeps the top value if it is false; otherwise pops it.
    And(Address),
    /// Jumps and keeps the top value if it is true; otherwise pops it.
    Or(Address),
    /// Starts a loop over the marked values. The slot of its first variable names the loop.
    Start(LoopKind, Slot),
    /// Pushes the next number, or the next key and value, of a loop. At its end, jumps instead.
    Next(Slot, Address),
    /// Calls the function at this address, which replaces the marked values by its results.
    Call(Address),
    /// Replaces the marked values by the results of a function of the library.
    Builtin(Builtin),
    /// Replaces the marked values by the reply to the command of this call site. The site itself
    /// supplies the name and a literal first argument, so they are what the ACL was checked for.
    Command(u16, OnError),
    /// Replaces the marked values by the reply to the command that the first of them names. Ends the run
    /// unless that is one of [`COMPUTED_COMMANDS`].
    ComputedCommand(OnError),
    /// Protects the call that follows. An error replaces its marked values, and the `true` below
    /// them, by `false` and the error, and jumps.
    Try(Address),
    EndTry,
    /// Returns the marked values from a function, or the first of them from the script.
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
        /// Its first line has the flag `no-writes`.
        ReadOnly = 1,
    }
}

numbered! {
    /// What becomes of a command's error.
    pub(crate) enum OnError {
        /// `redis.call`
        Raise = 0,
        /// `redis.pcall`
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
        /// Fails unless the value has methods: only strings do.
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
    /// A function of the library.
    pub(crate) enum Builtin {
        Assert = 0,
        Error = 1,
        ToNumber = 2,
        ToString = 3,
        Type = 4,
        Unpack = 5,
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
    /// The name by which a script calls it.
    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::Assert => "assert",
            Self::Error => "error",
            Self::ToNumber => "tonumber",
            Self::ToString => "tostring",
            Self::Type => "type",
            Self::Unpack => "unpack",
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
