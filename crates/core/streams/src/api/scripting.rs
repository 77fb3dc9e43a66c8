//! Scripts as commands, and their replies. The language is in the crate `script`.

use base::Feature;
use bytes::Bytes;
use script::{Program, Version};

/// EVAL and its relatives: a program that calls commands on keys of one shard, with no other command in
/// between. The client's node fills in every value here that depends on that node's configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The encoded program.
    pub program: Bytes,
    /// `KEYS`. All belong to this shard.
    pub keys: Vec<Bytes>,
    pub scope: KeyScope,
    /// `ARGV`.
    pub args: Vec<Bytes>,
    /// The strongest effect that any call of the script may have.
    pub effect: Effect,
    /// The size limit of the stream entries that the script adds.
    pub entry_bytes_max: u64,
    pub edition: Edition,
    /// The patterns of the channels to which the script's user may publish; `None` if no call
    /// publishes. Used only from `Edition::Second` on.
    pub channels: Option<Vec<Bytes>>,
    /// What the script's user may do: one of these must allow each call. `None` if the client's node has
    /// already checked all calls that the script can make, as it has before `Edition::Sixth`.
    pub grants: Option<Vec<Grant>>,
}

/// Allows some commands on the keys that match some patterns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The paths of the commands, such as `xadd` and `xgroup|create`.
    pub commands: Vec<Bytes>,
    pub key_patterns: Vec<Bytes>,
}

/// The keys that the calls of a script may name. Replicas know no users, so the client's node chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyScope {
    /// The script may use only its declared keys. This is the only scope before the fifth edition.
    Declared,
    /// The script may use any key in the slot of a declared key. A shard split never separates the keys of a
    /// slot.
    Slots,
    /// The script may use any key of the shard, as long as the cluster has only one shard.
    Shard,
    /// The leader has narrowed a wider scope to the declared keys, because the shard has lost blocks. Using any
    /// other key is handled as hitting a limit, so that the script's changes can be rolled back instead of
    /// staying half done.
    Confined,
}

/// A message that a script publishes, once it is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// SPUBLISH.
    pub is_sharded: bool,
    pub channel: Bytes,
    pub payload: Bytes,
}

/// The edition of the dialect in which a script calls commands. Each has its own tag in the log, so
/// a script is replayed as it first ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Edition {
    /// Format 11.
    First,
    /// From format 12 on, scripts may also use collections, PUBLISH, patterns and JSON. When they call
    /// XSCHEDULE, it refuses the options of XADD.
    Second,
    /// From format 13 on, scripts may also use quotas, EVERY and REASON. The error for a malformed policy shows
    /// the correct syntax.
    Third,
    /// From format 14 on: lists, HINCRBYFLOAT, NOOVERLAP, LARGEST, and DEADLETTER without MAXDELIVER. A
    /// variable may name PUBLISH or SPUBLISH, and a call of an unknown command ends the run.
    Fourth,
    /// From format 15 on: undeclared keys, `next`, SDIFF, SINTER, SUNION and ZRANGESTORE.
    Fifth,
    /// From format 16 on: any command's name may be computed, replicas check the user's [`Grant`]s, and a key
    /// outside the script's scope ends the run as a limit does.
    Sixth,
}

impl Edition {
    /// The edition in which clients send commands and scripts. The others only replay older logs.
    pub const NEWEST: Self = Self::Sixth;

    /// The oldest edition that can run `program`.
    pub fn of_program(program: &Program) -> Self {
        match program.version() {
            Version::First => Self::First,
            Version::Second => Self::Second,
            Version::Third => Self::Fourth,
            Version::Fourth => Self::Fifth,
        }
    }

    /// Whether a script of this edition may use a feature.
    pub fn has(self, feature: Feature) -> bool {
        self.feature().since().has(feature)
    }

    pub(crate) fn feature(self) -> Feature {
        match self {
            Self::First => Feature::Scripts,
            Self::Second => Feature::SecondEdition,
            Self::Third => Feature::ThirdEdition,
            Self::Fourth => Feature::FourthEdition,
            Self::Fifth => Feature::FifthEdition,
            Self::Sixth => Feature::SixthEdition,
        }
    }
}

/// What a call does to a shard. Each effect includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    Reads,
    /// Changes that are allowed while disk space is low.
    Changes,
    /// Changes that need disk space.
    Grows,
    /// The script names no command that needs disk space, but it computes names. It counts as `Grows`, and is
    /// lowered to `Changes` while disk space is low.
    Any,
}

/// A part of the value that a script returned. A list is followed by its elements, so that no code
/// recurses through a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    Nil,
    Integer(i64),
    Text(Bytes),
    Status(Bytes),
    Error(Bytes),
    /// A list with this many elements.
    List(u32),
}

impl Item {
    /// The length of the item's text; 0 if it has none.
    pub(crate) fn text_bytes(&self) -> usize {
        match self {
            Self::Text(text) | Self::Status(text) | Self::Error(text) => text.len(),
            Self::Nil | Self::Integer(_) | Self::List(_) => 0,
        }
    }
}

/// Why a script, or one of its calls, was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScriptRefusal {
    /// The call names a key that the script has not declared.
    UndeclaredKey(Bytes),
    /// The call would exceed the script's [`Effect`].
    ReadOnly,
    /// The scripts of the command have used up their budget.
    OverBudget,
    /// The program doesn't decode.
    Undecodable,
    /// The call publishes to a channel that is not among the script's.
    ChannelDenied,
    /// The script exceeded a limit of the interpreter or the dialect. This is the error message.
    OverLimit(Bytes),
    /// No grant has the command with this path.
    CommandDenied(Bytes),
    /// No grant of the call's command matches all its keys.
    KeyDenied,
    /// The call needs disk space, which was low when the script was sent.
    DiskFull,
}
