//! What the server knows of a command before any request: name, arity, where its keys are, and what
//! COMMAND says about it. Imports nothing else of the server.

use bytes::Bytes;

/// One command or subcommand.
#[derive(Debug)]
pub(crate) struct Spec {
    /// Upper case, without the container's name.
    pub(crate) name: &'static str,
    /// The command that a subcommand belongs to.
    pub(crate) container: Option<&'static str>,
    /// The number of arguments, names included; a negative number is the minimum.
    pub(crate) arity: i32,
    pub(crate) keys: Keys,
    pub(crate) flags: Flags,
    pub(crate) doc: &'static Doc,
}

impl Spec {
    /// The command as rules of users know it; `None` for most containers.
    pub(crate) fn for_acl(&self) -> Option<&'static acl::Command> {
        acl::Command::named(&self.path())
    }

    /// Whether a request may have this many arguments.
    pub(crate) fn accepts(&self, args_count: usize) -> bool {
        let wanted = self.arity.unsigned_abs() as usize;
        if self.arity < 0 { args_count >= wanted } else { args_count == wanted }
    }

    /// `xadd` or `xgroup|create`, as Redis names commands in replies.
    pub(crate) fn path(&self) -> String {
        let name = self.name.to_ascii_lowercase();
        match self.container {
            Some(container) => format!("{}|{name}", container.to_ascii_lowercase()),
            None => name,
        }
    }

    /// Whether it sends messages to other clients.
    pub(crate) fn publishes(&self) -> bool {
        self.name.ends_with("PUBLISH")
    }
}

/// The version since which a command exists, for those that Redis doesn't have: one of Weir. It is
/// lower than any version in which Redis added a command.
pub(crate) const ONLY_WEIR: &str = "0.1.0";

/// Where a command's keys are among its arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keys {
    None,
    /// One key, at this position.
    At(usize),
    /// Two keys, from this position on.
    Both(usize),
    /// Every argument from this position on.
    From(usize),
    /// The first half of the arguments behind STREAMS.
    Streams,
    /// Every other argument, from the first on.
    Pairs,
    /// The number of keys is at position `at`. The keys follow, `step` arguments apart.
    Counted {
        at: usize,
        step: usize,
    },
}

impl Keys {
    /// The keys of a request.
    pub(crate) fn of(self, args: &[Bytes]) -> impl ExactSizeIterator<Item = &Bytes> + Clone {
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

    /// The distance from one key to the next.
    pub(crate) fn step(self) -> usize {
        match self {
            Self::Pairs => 2,
            Self::Counted { step, .. } => step,
            _ => 1,
        }
    }
}

/// The arguments that the number at position `at` announces; `None` if it is wrong.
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
pub(crate) struct Flags {
    pub(crate) fast: bool,
    /// Needs memory: refused when memory is exhausted.
    pub(crate) deny_oom: bool,
    pub(crate) blocking: bool,
    /// Allowed before authentication. Such requests are never logged: they may hold a password.
    pub(crate) no_auth: bool,
    /// Concerns the node, or other clients.
    pub(crate) admin: bool,
    /// Each use is written to the audit log.
    pub(crate) audited: bool,
}

/// What COMMAND DOCS and the manual say.
#[derive(Debug)]
pub(crate) struct Doc {
    pub(crate) summary: &'static str,
    pub(crate) group: Group,
    /// The first version of Redis with this command.
    pub(crate) since: &'static str,
    pub(crate) complexity: &'static str,
}

/// The group of a command, as Redis's documentation sorts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Group {
    Cluster,
    Connection,
    Generic,
    Hash,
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

impl Group {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Connection => "connection",
            Self::Generic => "generic",
            Self::Hash => "hash",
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
