//! SLOWLOG: the newest slow requests.

use dialect::protocol::arguments::{Args, integer};
use dialect::protocol::error::SyntaxError;

use crate::commands::help::write_help;
use crate::session::HandlerContext;

/// Redis's default for the number of entries.
const COUNT_DEFAULT: usize = 10;

static HELP: &[&str] = &[
    "GET [<count>]",
    "    Show the newest requests that took long, 10 or so many; -1: all.",
    "LEN",
    "    Count them.",
    "RESET",
    "    Forget them.",
];

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "SLOWLOG", HELP);
    Ok(())
}

/// Handles SLOWLOG GET. Each entry of the reply has id, Unix time, microseconds, arguments, and the
/// client's address and name.
pub(crate) fn get(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let count = match &args[2..] {
        [] => COUNT_DEFAULT,
        [count] => match integer(count)? {
            -1 => usize::MAX,
            count => usize::try_from(count).map_err(|_| SyntaxError::SlowCount)?,
        },
        _ => return Err(SyntaxError::Arity("slowlog|get".to_owned())),
    };
    let found = context.port.slow_log.newest(count);
    let out = &mut context.out;
    out.array(found.len());
    for slow in found {
        out.array(6);
        out.unsigned(slow.id);
        out.unsigned(slow.at_ms / 1000);
        out.unsigned(u64::try_from(slow.took.as_micros()).unwrap_or(u64::MAX));
        out.written(&slow.args);
        out.bulk(slow.client_address.to_string());
        out.bulk(slow.client_name);
    }
    Ok(())
}

pub(crate) fn count(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.out.unsigned(context.port.slow_log.count() as u64);
    Ok(())
}

pub(crate) fn reset(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.port.slow_log.clear();
    context.out.simple("OK");
    Ok(())
}
