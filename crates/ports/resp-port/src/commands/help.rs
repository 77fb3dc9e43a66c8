//! The reply to HELP, which every container of subcommands has.

use dialect::protocol::arguments::Args;
use dialect::protocol::error::SyntaxError;

use crate::session::HandlerContext;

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

/// Replies to the HELP subcommand of a command whose help text is in the `dialect` crate's table.
pub(crate) fn of_dialect(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let (container, lines) = dialect::table::help_of(&args[0]).ok_or(SyntaxError::Syntax)?;
    write_help(context, container, lines);
    Ok(())
}
