//! What a row of the table consists of.

use dialect::commands::xgroup_selections::SelectionRequest;
use dialect::commands::xread::MayBlock;
use dialect::protocol::arguments::Args;
use dialect::protocol::error::SyntaxError;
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
use Handler::{Container, Local, Read, Script, Write};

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
    /// XREAD and XGROUP STATE: a query that may block.
    ReadStreams(fn(Args<'_>) -> MayBlock<Query>),
    /// XREADGROUP: a command that may block, and that writes a log entry only if it delivers
    /// entries.
    ReadGroup(fn(Args<'_>) -> MayBlock<ReadGroup>),
    /// One step through the jobs that a selection matches.
    ReadSelection(fn(Args<'_>) -> Result<SelectionRequest, SyntaxError>),
    /// As `ReadSelection`, and it changes those jobs.
    WriteSelection(fn(Args<'_>) -> Result<SelectionRequest, SyntaxError>),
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
pub(super) const fn row(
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
pub(super) const fn help(handler: LocalHandler) -> Row {
    const DOC: Doc = doc(DocGroup::Server, "5.0.0", "O(1)", "Lists the subcommands.");
    row("HELP", 2, Keys::None, NONE, Local(handler), &DOC)
}

impl Row {
    pub(super) fn of_dialect(parsed: &dialect::table::Row) -> Self {
        let handler = match parsed.parser {
            Parser::Read(parse) => Read(parse),
            Parser::Write(parse) => Write(parse),
            Parser::ReadStreams(parse) => Handler::ReadStreams(parse),
            Parser::ReadGroup(parse) => Handler::ReadGroup(parse),
            Parser::ReadSelection(parse) => Handler::ReadSelection(parse),
            Parser::WriteSelection(parse) => Handler::WriteSelection(parse),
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
    pub(super) fn changes_keys(&self) -> bool {
        let is_proposed = matches!(
            self.handler,
            Write(_) | Script(_) | Handler::ReadGroup(_) | Handler::WriteSelection(_)
        );
        is_proposed && !self.is_read_only_script()
    }

    pub(super) fn is_read_only_script(&self) -> bool {
        matches!(self.handler, Script(_)) && self.spec.name.ends_with("_RO")
    }
}
