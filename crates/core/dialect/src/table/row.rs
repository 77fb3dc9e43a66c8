//! What a row of the table consists of.

use streams::command::{Command, ReadGroup};
use streams::query::Query;

use crate::commands::xgroup_selections::SelectionRequest;
use crate::commands::xread::MayBlock;
use crate::protocol::arguments::Args;
use crate::protocol::error::SyntaxError;
use crate::spec::{Doc, Flags, Keys, Spec};

/// One row of the command table: a command's description and its parser.
#[derive(Clone, Copy)]
pub struct Row {
    pub spec: Spec,
    pub parser: Parser,
}

/// How the arguments of a command become a request to a shard.
#[derive(Clone, Copy)]
pub enum Parser {
    Read(fn(Args<'_>) -> Result<Query, SyntaxError>),
    Write(fn(Args<'_>) -> Result<Command, SyntaxError>),
    /// XREAD and XGROUP STATE: a query that may block.
    ReadStreams(fn(Args<'_>) -> MayBlock<Query>),
    /// XREADGROUP: a command that may block.
    ReadGroup(fn(Args<'_>) -> MayBlock<ReadGroup>),
    /// One step through the jobs that a selection matches. It takes several requests.
    ReadSelection(fn(Args<'_>) -> Result<SelectionRequest, SyntaxError>),
    /// As `ReadSelection`, and it changes those jobs.
    WriteSelection(fn(Args<'_>) -> Result<SelectionRequest, SyntaxError>),
    /// The command has only subcommands. `help` has the lines of its HELP reply.
    Container {
        subcommands: &'static [Row],
        help: &'static [&'static str],
    },
}

/// The parameters are the columns of the tables. [`Spec`] explains them.
pub(super) const fn row(
    name: &'static str,
    arity: i32,
    keys: Keys,
    flags: Flags,
    parser: Parser,
    doc: &'static Doc,
) -> Row {
    Row { spec: Spec { name, container: None, arity, keys, flags, doc }, parser }
}
