//! `weir stream scheduled` and `weir stream unschedule`.

use std::time::UNIX_EPOCH;

use futures::{StreamExt, TryStreamExt};
use serde::Serialize;
use serde_json::{Value, json};
use weir_client::{Client, Error, Repeat, ScheduledEntry};

use crate::cli::stream as cli;
use crate::cli::values::ms;
use crate::command_error::CommandError;
use crate::commands::{cluster, listing};
use crate::out::{self, word};
use crate::runtime::block_on;
use port_common::entry_json::{Text, WrittenFields};

/// A line of JSON. A `Value` would not keep the order of the fields.
#[derive(Serialize)]
struct Line<'a> {
    name: Text<'a>,
    due_ms: u64,
    fields: WrittenFields<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    repeat: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    skipped_count: Option<u64>,
}

pub(super) async fn list(client: &Client, args: &cli::Scheduled) -> Result<(), Error> {
    // A mistyped key would have an empty list.
    client.describe(args.stream.clone()).await?;
    let mut entries = client.scheduled(args.stream.clone()).take(args.limit.unwrap_or(usize::MAX));
    let mut is_empty = true;
    while let Some(entry) = entries.try_next().await? {
        out::print(if args.common.json { json(&entry) } else { text(&entry) });
        is_empty = false;
    }
    if is_empty {
        out::note("no scheduled entries");
    }
    Ok(())
}

/// Cancels all named entries. Fails afterwards if any of them was not scheduled.
pub(super) fn cancel(args: &cli::Unschedule) -> Result<(), CommandError> {
    block_on(async {
        let client = cluster::connect(&args.common.cluster).await?;
        let mut missing = Vec::new();
        for name in &args.names {
            let shown = word(name.as_bytes());
            let failed = |error| cluster::failed(&args.common.cluster, &error).with_context(&shown);
            if !client.unschedule(args.stream.clone(), name.clone()).await.map_err(failed)? {
                missing.push(shown);
            }
        }
        let cancelled = args.names.len() - missing.len();
        listing::print_counts(&[("cancelled", cancelled as u64)], args.common.json);
        if missing.is_empty() {
            return Ok(());
        }
        Err(CommandError::request(format!(
            "{} has no scheduled entry named {}; an entry that was due has been appended",
            word(args.stream.as_bytes()),
            missing.join(", ")
        )))
    })
}

fn text(entry: &ScheduledEntry) -> String {
    let due = humantime::format_rfc3339_millis(entry.due);
    let rule = match &entry.repeat {
        Some(Repeat::Every(interval)) => {
            format!(" (every {})", humantime::format_duration(*interval))
        }
        Some(Repeat::Cron { expression, zone }) => format!(" (cron {expression} in {zone})"),
        Some(_) | None => String::new(),
    };
    let skips = entry.skipped_count.map(|count| format!(" (no overlap, {count} skipped)"));
    let skips = skips.unwrap_or_default();
    format!("{due} {}{rule}{skips} {}", word(&entry.name), out::fields(&entry.fields))
}

fn json(entry: &ScheduledEntry) -> String {
    let due_ms = entry.due.duration_since(UNIX_EPOCH).map_or(0, ms);
    let repeat = match &entry.repeat {
        Some(Repeat::Every(interval)) => Some(json!({ "every_ms": ms(*interval) })),
        Some(Repeat::Cron { expression, zone }) => {
            Some(json!({ "cron": expression, "zone": zone }))
        }
        Some(_) | None => None,
    };
    let line = Line {
        name: Text(&entry.name),
        due_ms,
        fields: WrittenFields(&entry.fields),
        repeat,
        skipped_count: entry.skipped_count,
    };
    serde_json::to_string(&line).expect("strings and lists of strings are valid JSON")
}
