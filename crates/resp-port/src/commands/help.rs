//! The reply to HELP, which every container of subcommands has.

use crate::session::HandlerContext;
use crate::spec::{Doc, Group};

pub(crate) static HELP_DOC: Doc = Doc {
    summary: "Lists the subcommands.",
    group: Group::Server,
    since: "5.0.0",
    complexity: "O(1)",
};

/// Writes the reply to HELP. Each subcommand has a line with its syntax and one that explains it.
pub(crate) fn write_help(context: &mut HandlerContext<'_>, container: &str, lines: &[&str]) {
    context.out.array(lines.len() + 3);
    context
        .out
        .simple(&format!("{container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
    lines.iter().for_each(|line| context.out.simple(line));
    context.out.simple("HELP");
    context.out.simple("    Print this help.");
}
