//! Commands about the whole server: ROLE, SAVE, LASTSAVE, MONITOR, SHUTDOWN, DEBUG. FUNCTION and
//! MODULE are there for test suites that clear functions and modules, of which Weir has none.

use std::time::Duration;

use dialect::protocol::arguments::{Args, is_word};
use dialect::protocol::error::SyntaxError;

use super::info::{Replica, replicas};
use crate::commands::help::write_help;
use crate::session::HandlerContext;
use crate::shared::pause::PauseMode;

static FUNCTION_HELP: &[&str] = &[
    "FLUSH [ASYNC|SYNC]",
    "    Return OK: there are no functions.",
    "LIST",
    "    Return an empty list.",
];

static MODULE_HELP: &[&str] = &["LIST", "    Return an empty list."];

static DEBUG_HELP: &[&str] =
    &["SLEEP <seconds>", "    Hold back all requests to this node. Debug builds only."];

pub(crate) fn function_help(
    context: &mut HandlerContext<'_>,
    _: Args<'_>,
) -> Result<(), SyntaxError> {
    write_help(context, "FUNCTION", FUNCTION_HELP);
    Ok(())
}

pub(crate) fn module_help(
    context: &mut HandlerContext<'_>,
    _: Args<'_>,
) -> Result<(), SyntaxError> {
    write_help(context, "MODULE", MODULE_HELP);
    Ok(())
}

pub(crate) fn debug_help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "DEBUG", DEBUG_HELP);
    Ok(())
}

pub(crate) fn role(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let (offset, replicas) = replicas(context.port);
    let out = &mut context.out;
    out.array(3);
    out.bulk("master");
    out.unsigned(offset);
    out.array(replicas.len());
    for Replica { host, port, offset, .. } in replicas {
        out.array(3);
        out.bulk(host);
        out.bulk(port.to_string());
        out.bulk(offset.to_string());
    }
    Ok(())
}

pub(crate) fn save(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.port.record_save();
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn save_in_background(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    if args.len() > 2 || args.get(1).is_some_and(|option| !is_word(option, "SCHEDULE")) {
        return Err(SyntaxError::Syntax);
    }
    context.port.record_save();
    context.out.simple("Every acknowledged write is on disk already");
    Ok(())
}

pub(crate) fn last_save(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.out.unsigned(context.port.clock.wall_ms() / 1000);
    Ok(())
}

pub(crate) fn monitor(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.port.clients.set_monitor(&context.session.client, true);
    context.out.simple("OK");
    Ok(())
}

/// SHUTDOWN has no reply: the connection closes when the node stops.
pub(crate) fn shut_down(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    const KNOWN: [&str; 4] = ["SAVE", "NOSAVE", "NOW", "FORCE"];
    if let [_, option] = args
        && is_word(option, "ABORT")
    {
        return Err(SyntaxError::NoShutdown);
    }
    if !args[1..].iter().all(|option| KNOWN.iter().any(|known| is_word(option, known))) {
        return Err(SyntaxError::Syntax);
    }
    tracing::info!(client = %context.session.client.address, "a client sent SHUTDOWN");
    context.port.shutdown.cancel();
    Ok(())
}

pub(crate) fn function_flush(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    match &args[2..] {
        [] => {}
        [mode] if is_word(mode, "ASYNC") || is_word(mode, "SYNC") => {}
        _ => return Err(SyntaxError::FlushMode),
    }
    context.out.simple("OK");
    Ok(())
}

/// FUNCTION LIST and MODULE LIST.
pub(crate) fn empty_list(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.out.array(0);
    Ok(())
}

/// DEBUG SLEEP pauses new requests; the node itself keeps running.
pub(crate) fn debug_sleep(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    const SECONDS_MAX: f64 = 60.0;
    if !cfg!(debug_assertions) {
        return Err(SyntaxError::NoDebug);
    }
    let seconds = std::str::from_utf8(&args[2]).ok().and_then(|text| text.parse::<f64>().ok());
    let seconds = seconds.filter(|seconds| (0.0..=SECONDS_MAX).contains(seconds));
    let seconds = seconds.ok_or(SyntaxError::NotFloat)?;
    context.port.pause.set(Duration::from_secs_f64(seconds), PauseMode::All);
    context.out.simple("OK");
    Ok(())
}
