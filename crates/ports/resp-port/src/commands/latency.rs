//! LATENCY: requests that took at least `latency-monitor-threshold`, and the execution times of
//! each command.

use dialect::protocol::arguments::{Args, is_word};
use dialect::protocol::error::SyntaxError;

use crate::commands::help::write_help;
use crate::session::HandlerContext;

static HELP: &[&str] = &[
    "DOCTOR",
    "    Describe slow requests in plain text.",
    "HISTOGRAM [<command> ...]",
    "    Return the distribution of execution times, by command.",
    "HISTORY <event>",
    "    Return when an event (command or fast-command) was slow.",
    "LATEST",
    "    Return the latest occurrence of each event.",
    "RESET [<event> ...]",
    "    Delete the recorded events.",
];

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "LATENCY", HELP);
    Ok(())
}

pub(crate) fn latest(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let events = context.port.latency.events();
    let out = &mut context.out;
    out.array(events.len());
    for (event, history) in events {
        let last = history.samples.back().copied().unwrap_or_default();
        out.array(4);
        out.bulk(event);
        [last.at_s, last.ms, history.ms_max].iter().for_each(|number| out.unsigned(*number));
    }
    Ok(())
}

pub(crate) fn history(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let events = context.port.latency.events();
    let found = events.into_iter().find(|(event, _)| is_word(&args[2], event));
    let samples = found.map(|(_, history)| history.samples).unwrap_or_default();
    context.out.array(samples.len());
    for sample in samples {
        context.out.array(2);
        context.out.unsigned(sample.at_s);
        context.out.unsigned(sample.ms);
    }
    Ok(())
}

pub(crate) fn reset(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let named = &args[2..];
    let is_named = |event: &str| named.is_empty() || named.iter().any(|name| is_word(name, event));
    context.out.unsigned(context.port.latency.reset(is_named) as u64);
    Ok(())
}

/// For each command: its calls, and a cumulative histogram in microseconds.
pub(crate) fn histogram(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let named = &args[2..];
    // The name of a container selects its subcommands.
    let is_wanted = |path: &str| {
        let container = path.split('|').next().unwrap_or_default();
        named.is_empty() || named.iter().any(|it| is_word(it, path) || is_word(it, container))
    };
    let mut seen = context.port.statistics.commands();
    seen.retain(|path, seen| seen.calls > 0 && is_wanted(path));
    let out = &mut context.out;
    out.map(seen.len());
    for (path, seen) in seen {
        let steps = seen.histogram();
        out.bulk(path);
        out.map(2);
        out.bulk("calls");
        out.unsigned(seen.calls);
        out.bulk("histogram_usec");
        out.map(steps.len());
        for (us, calls) in steps {
            out.unsigned(us);
            out.unsigned(calls);
        }
    }
    Ok(())
}

pub(crate) fn doctor(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let threshold_ms = context.port.settings.latency_ms.get();
    let events = context.port.latency.events();
    let mut text = match (threshold_ms, events.is_empty()) {
        (0, _) => "Latency monitoring is off: set latency-monitor-threshold to a number of milliseconds.\n",
        (_, true) => "No request was slow.\n",
        (_, false) => "",
    }
    .to_owned();
    for (event, history) in events {
        text.push_str(&format!(
            "{event}: in {} different seconds a request took {threshold_ms} ms or longer; the slowest \
             took {} ms. Writes wait for the disks of a majority: see weir_journal_sync_seconds.\n",
            history.samples.len(),
            history.ms_max
        ));
    }
    context.out.verbatim(&text);
    Ok(())
}
