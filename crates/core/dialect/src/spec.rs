//! What the server knows of a command before any request: name, arity, where its keys are, and what
//! COMMAND says about it. Imports nothing else of the server.

use std::cmp::Ordering;

use bytes::Bytes;

/// The description of one command or subcommand: its name, arity, key positions, flags and
/// documentation.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    /// The command's name in upper case. For a subcommand, it omits the name of the parent command.
    pub name: &'static str,
    /// The command that a subcommand belongs to.
    pub container: Option<&'static str>,
    /// The number of arguments, counting the names of command and subcommand. As in Redis, `-n` means at
    /// least `n`.
    pub arity: i32,
    pub keys: Keys,
    pub flags: Flags,
    pub doc: &'static Doc,
}

impl Spec {
    /// Compares this command's name with the `name` in a request, ignoring case.
    pub fn cmp_name(&self, name: &[u8]) -> Ordering {
        self.name.bytes().cmp(name.iter().map(u8::to_ascii_uppercase))
    }

    /// This command as ACL rules know it; `None` for most commands that only contain subcommands.
    pub fn for_acl(&self) -> Option<&'static acl::Command> {
        acl::Command::named(&self.path())
    }

    /// Whether Redis would run this command in the connection's database.
    pub fn uses_database(&self) -> bool {
        self.keys != Keys::None
            || matches!(self.name, "DBSIZE" | "FLUSHDB" | "KEYS" | "RANDOMKEY" | "SCAN")
    }

    /// Whether the command's arity allows a request with `args_count` arguments.
    pub fn accepts(&self, args_count: usize) -> bool {
        let wanted = self.arity.unsigned_abs() as usize;
        if self.arity < 0 { args_count >= wanted } else { args_count == wanted }
    }

    /// The command's full name as Redis writes it in replies, such as `xadd` or `xgroup|create`.
    pub fn path(&self) -> String {
        let name = self.name.to_ascii_lowercase();
        match self.container {
            Some(container) => format!("{}|{name}", container.to_ascii_lowercase()),
            None => name,
        }
    }

    /// Whether the command publishes messages to other clients, as PUBLISH and SPUBLISH do.
    pub fn publishes(&self) -> bool {
        self.name.ends_with("PUBLISH")
    }
}

/// The "since" version of the commands that Redis doesn't have. It is a version of Weir, and lower than
/// any version in which Redis added a command.
pub const ONLY_WEIR: &str = "0.1.0";

/// Where a command's keys are among its arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    None,
    /// The command has one key, at this position among its arguments.
    At(usize),
    /// The command has two keys: the argument at this position and the next one.
    Both(usize),
    /// Every argument from this position on is a key.
    From(usize),
    /// The keys are the first half of the arguments after the word STREAMS, as in XREAD.
    Streams,
    /// Keys alternate with values, starting at the first argument after the command's name.
    Pairs,
    /// The number of keys is at position `at`. The keys follow, `step` arguments apart.
    Counted {
        at: usize,
        step: usize,
    },
}

impl Keys {
    /// The keys of a request.
    pub fn of(self, args: &[Bytes]) -> impl ExactSizeIterator<Item = &Bytes> + Clone {
        let span = match self {
            Self::None => None,
            Self::At(at) => args.get(at..=at),
            Self::Both(at) => args.get(at..at + 2),
            Self::From(from) => args.get(from..),
            Self::Streams => Some(keys_of_streams(args)),
            Self::Pairs => args.get(1..),
            Self::Counted { at, step } => counted(args, at, step),
        };
        span.unwrap_or_default().iter().step_by(self.step())
    }

    /// The distance from one key to the next among a request's arguments.
    pub fn step(self) -> usize {
        match self {
            Self::Pairs => 2,
            Self::Counted { step, .. } => step,
            _ => 1,
        }
    }
}

/// Reads a count from `args[at]`, and returns the `count * step` arguments after it. `None` if the count is
/// invalid or too few arguments follow.
fn counted(args: &[Bytes], at: usize, step: usize) -> Option<&[Bytes]> {
    let count = usize::try_from(resp::signed(args.get(at)?)?).ok()?;
    args[at + 1..].get(..count.checked_mul(step)?)
}

/// The keys of XREAD and XREADGROUP.
fn keys_of_streams(args: &[Bytes]) -> &[Bytes] {
    let is_word = |arg: &Bytes, word: &str| arg.eq_ignore_ascii_case(word.as_bytes());
    let mut rest = args.get(1..).unwrap_or_default();
    while let [option, behind @ ..] = rest {
        if is_word(option, "STREAMS") {
            return &behind[..behind.len() / 2];
        }
        // Values are skipped: a group may be called STREAMS.
        let values = match option {
            option if is_word(option, "GROUP") => 2,
            option if is_word(option, "NOACK") => 0,
            _ => 1,
        };
        rest = behind.get(values..).unwrap_or_default();
    }
    &[]
}

/// Flags of COMMAND INFO that don't follow from the command's handler.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    pub fast: bool,
    /// The command needs memory, so it is refused when memory is exhausted.
    pub deny_oom: bool,
    pub blocking: bool,
    /// Allowed before authentication. Such requests are never logged: they may hold a password.
    pub no_auth: bool,
    /// The command is administrative: it concerns the node, or other clients.
    pub admin: bool,
    /// Each use of the command is written to the audit log.
    pub audited: bool,
}

/// The combinations of flags that commands have, by short names for the tables.
pub mod flags {
    use crate::spec::Flags;

    pub const NONE: Flags = Flags {
        fast: false,
        deny_oom: false,
        blocking: false,
        no_auth: false,
        admin: false,
        audited: false,
    };
    pub const ADMIN: Flags = Flags { admin: true, ..NONE };
    pub const AUDITED: Flags = Flags { audited: true, ..NONE };
    pub const MANAGES: Flags = Flags { audited: true, ..ADMIN };
    pub const FAST: Flags = Flags { fast: true, ..NONE };
    pub const OOM: Flags = Flags { deny_oom: true, ..NONE };
    pub(crate) const FAST_OOM: Flags = Flags { fast: true, ..OOM };
    pub const BLOCKING: Flags = Flags { blocking: true, ..NONE };
    pub const NO_AUTH: Flags = Flags { fast: true, no_auth: true, ..NONE };
}

/// The documentation of a command, as COMMAND DOCS and the manual show it.
#[derive(Debug)]
pub struct Doc {
    pub summary: &'static str,
    pub group: DocGroup,
    /// The first version of Redis with this command.
    pub since: &'static str,
    pub complexity: &'static str,
    /// The arguments behind the name.
    pub syntax: &'static str,
    /// Where and why the command differs from Redis's. The manual puts it behind a colon.
    pub differences: &'static str,
}

/// Documents a command that takes no arguments, and behaves as in Redis.
pub const fn doc(
    group: DocGroup,
    since: &'static str,
    complexity: &'static str,
    summary: &'static str,
) -> Doc {
    Doc { summary, group, since, complexity, syntax: "", differences: "" }
}

impl Doc {
    pub const fn with_syntax(self, syntax: &'static str) -> Self {
        Self { syntax, ..self }
    }

    pub const fn with_differences(self, differences: &'static str) -> Self {
        Self { differences, ..self }
    }
}

/// The group of a command, as Redis's documentation sorts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DocGroup {
    Cluster,
    Connection,
    Generic,
    Hash,
    List,
    PubSub,
    Scripting,
    Sentinel,
    Server,
    Set,
    SortedSet,
    Stream,
    String,
    Transactions,
}

impl DocGroup {
    pub fn name(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Connection => "connection",
            Self::Generic => "generic",
            Self::Hash => "hash",
            Self::List => "list",
            Self::PubSub => "pubsub",
            Self::Scripting => "scripting",
            Self::Sentinel => "sentinel",
            Self::Server => "server",
            Self::Set => "set",
            Self::SortedSet => "sorted-set",
            Self::Stream => "stream",
            Self::String => "string",
            Self::Transactions => "transactions",
        }
    }
}
