//! The table of all commands, each with its [`Spec`] and its handler. Connections, COMMAND, arity
//! errors and the manual all read it: there is no second list of commands.

use std::sync::LazyLock;

use bytes::Bytes;
use dialect::commands::xread::MayBlock;
use dialect::protocol::arguments::Args;
use dialect::protocol::error::{Echo, SyntaxError};
use dialect::spec::flags::NONE;
use dialect::spec::{Doc, DocGroup, Flags, Keys, Spec, doc};
use dialect::table::Parser;
use streams::command::{Command, ReadGroup};
use streams::query::Query;

use crate::commands::config::SettingsChange;
use crate::commands::wait::WaitRequest;
use crate::commands::{self, acl};
use crate::dispatch::defaults::DefaultsRequest;
use crate::dispatch::slot_keys::SlotQuery;
use crate::session::HandlerContext;
use crate::shared::port::PortState;

mod command;
mod own;
pub(crate) mod permissions;
pub(crate) mod script_rights;
mod subcommands;
mod unsupported;

/// One command.
#[derive(Clone, Copy)]
pub(crate) struct Row {
    pub(crate) spec: Spec,
    pub(crate) handler: Handler,
}

/// How a command is executed.
#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// The connection replies at once.
    Local(LocalHandler),
    /// The shards answer a query, behind a read barrier.
    Read(fn(Args<'_>) -> Result<Query, SyntaxError>),
    /// The shards apply a command from their log.
    Write(fn(Args<'_>) -> Result<Command, SyntaxError>),
    /// EVAL and its relatives: a command that depends on the scripts that this node knows.
    Script(fn(&PortState, Args<'_>) -> Result<Command, SyntaxError>),
    /// XREAD: a query that may block.
    ReadStreams(fn(Args<'_>) -> MayBlock<Query>),
    /// XREADGROUP: a command that may block, and that writes a log entry only if it delivers
    /// entries.
    ReadGroup(fn(Args<'_>) -> MayBlock<ReadGroup>),
    /// WAIT: waits for the followers of the shards that the connection wrote to.
    WaitReplicas(fn(Args<'_>) -> Result<WaitRequest, SyntaxError>),
    /// CONFIG SET: changes settings of this node, and through the meta group those of the whole
    /// cluster.
    Configure(fn(&PortState, Args<'_>) -> Result<SettingsChange, SyntaxError>),
    /// Parses a change of the cluster's users.
    Users(fn(&PortState, Args<'_>) -> Result<acl::Change, SyntaxError>),
    /// Lists or changes the cluster's defaults by key prefix.
    Defaults(fn(Args<'_>) -> Result<DefaultsRequest, SyntaxError>),
    /// Reads the keys of one slot.
    ReadSlot(fn(Args<'_>) -> Result<SlotQuery, SyntaxError>),
    /// MULTI, EXEC and their relatives: the connection's transaction.
    Transaction(Control),
    /// The command has only these subcommands.
    Container(&'static [Row]),
}

/// Runs a command and writes its reply.
pub(crate) type LocalHandler = fn(&mut HandlerContext<'_>, Args<'_>) -> Result<(), SyntaxError>;

/// The commands that control a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
}

/// The parameters are the columns of the tables. [`Spec`] explains them.
const fn row(
    name: &'static str,
    arity: i32,
    keys: Keys,
    flags: Flags,
    handler: Handler,
    doc: &'static Doc,
) -> Row {
    Row { spec: Spec { name, container: None, arity, keys, flags, doc }, handler }
}

/// The row of a container's HELP.
const fn help(handler: LocalHandler) -> Row {
    const DOC: Doc = doc(DocGroup::Server, "5.0.0", "O(1)", "Lists the subcommands.");
    row("HELP", 2, Keys::None, NONE, Local(handler), &DOC)
}

use Handler::{Container, Local, Read, Script, Write};

/// The rows of this port and those of the dialect.
static COMMANDS: LazyLock<&[Row]> = LazyLock::new(|| {
    let parsed = dialect::table::COMMANDS.iter().map(Row::of_dialect);
    arranged(own::ROWS.iter().copied().chain(parsed), None)
});

/// Sorts rows and their subcommands by name, and sets each subcommand's `container` to the name of its parent
/// command.
fn arranged(rows: impl Iterator<Item = Row>, container: Option<&'static str>) -> &'static [Row] {
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|row| row.spec.name);
    for row in &mut rows {
        row.spec.container = container;
        if let Container(subcommands) = &mut row.handler {
            *subcommands = arranged(subcommands.iter().copied(), Some(row.spec.name));
        }
    }
    rows.leak()
}

/// Every command, sorted by name; a container stands for its subcommands.
pub(crate) fn all() -> &'static [Row] {
    &COMMANDS
}

/// Every row: each command, and behind a container its subcommands.
pub(crate) fn rows() -> impl Iterator<Item = &'static Row> {
    all().iter().flat_map(|row| std::iter::once(row).chain(row.subcommands()))
}

/// The row with this path (`xadd` or `xgroup|create`), ignoring case.
pub(crate) fn by_path(path: &[u8]) -> Option<&'static Row> {
    let Some(bar) = path.iter().position(|byte| *byte == b'|') else {
        return lookup(all(), path);
    };
    let container = lookup(all(), &path[..bar])?;
    lookup(container.subcommands(), &path[bar + 1..])
}

/// Returns the row of the command in a request, or of its subcommand. Unknown commands and wrong
/// numbers of arguments are checked in the same order as in Redis, and get the same errors.
pub(crate) fn find(args: &[Bytes]) -> Result<&'static Row, SyntaxError> {
    let (name, rest) = args.split_first().ok_or(SyntaxError::Syntax)?;
    let found = lookup(all(), name).ok_or_else(|| match unsupported::reason(name) {
        Some(reason) => SyntaxError::UnsupportedCommand { name: Echo::new(name), reason },
        None => SyntaxError::UnknownCommand { name: Echo::new(name), args: Echo::list(rest) },
    })?;
    let row = match (&found.handler, rest.first()) {
        (Container(subcommands), Some(name)) => {
            lookup(subcommands, name).ok_or_else(|| unknown_subcommand(found.spec.name, name))?
        }
        // COMMAND alone means COMMAND INFO. Other containers need a subcommand, as their arity
        // says.
        (Container(subcommands), None) if found.spec.accepts(args.len()) => {
            return lookup(subcommands, b"INFO").ok_or(SyntaxError::Syntax);
        }
        _ => found,
    };
    if row.spec.accepts(args.len()) { Ok(row) } else { Err(SyntaxError::Arity(row.spec.path())) }
}

/// Why Weir refuses a command of Redis, such as `blpop` or `function|load`; `None` if it has the command.
pub fn why_unsupported(path: &str) -> Option<&'static str> {
    let reason = unsupported::reason_of_path(path);
    reason.or_else(|| by_path(path.as_bytes()).is_none().then_some("Weir has no such command"))
}

fn unknown_subcommand(container: &'static str, name: &[u8]) -> SyntaxError {
    let reason = unsupported::reason_of_subcommand(container, name);
    let name = Echo::new(name);
    match reason {
        Some(reason) => SyntaxError::UnsupportedSubcommand { container, name, reason },
        None => SyntaxError::UnknownSubcommand { container, name },
    }
}

/// The row with this name, ignoring case.
pub(crate) fn lookup(rows: &'static [Row], name: &[u8]) -> Option<&'static Row> {
    rows.binary_search_by(|row| row.spec.cmp_name(name)).ok().map(|at| &rows[at])
}

impl Row {
    fn of_dialect(parsed: &dialect::table::Row) -> Self {
        let handler = match parsed.parser {
            Parser::Read(parse) => Read(parse),
            Parser::Write(parse) => Write(parse),
            Parser::ReadStreams(parse) => Handler::ReadStreams(parse),
            Parser::ReadGroup(parse) => Handler::ReadGroup(parse),
            Parser::Container { subcommands, .. } => {
                let help = help(commands::help::of_dialect);
                Container(
                    Vec::from_iter(subcommands.iter().map(Self::of_dialect).chain([help])).leak(),
                )
            }
        };
        Self { spec: parsed.spec, handler }
    }

    /// The subcommands of a container such as XGROUP; empty for any other command.
    pub(crate) fn subcommands(&self) -> &'static [Row] {
        match self.handler {
            Container(subcommands) => subcommands,
            _ => &[],
        }
    }

    /// Whether a client in the subscribed state of RESP2 may send this command.
    pub(crate) fn is_for_subscribers(&self) -> bool {
        let name = self.spec.name;
        name.ends_with("SUBSCRIBE") || matches!(name, "PING" | "QUIT" | "RESET")
    }

    /// Whether the command changes something or sends messages to other clients.
    pub(crate) fn writes(&self) -> bool {
        self.changes_keys() || self.spec.publishes()
    }

    /// Whether it may change keys.
    fn changes_keys(&self) -> bool {
        let is_proposed = matches!(self.handler, Write(_) | Script(_) | Handler::ReadGroup(_));
        is_proposed && !self.is_read_only_script()
    }

    fn is_read_only_script(&self) -> bool {
        matches!(self.handler, Script(_)) && self.spec.name.ends_with("_RO")
    }
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
