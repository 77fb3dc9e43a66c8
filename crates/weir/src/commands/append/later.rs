//! `weir append --in`, `--at`, `--every` and `--cron`: schedules entries, and prints their names.

use std::pin::pin;
use std::time::{Duration, UNIX_EPOCH};

use base::{Clock, SystemClock};
use futures::StreamExt;
use weir_client::{Client, Error, Schedule};

use super::input;
use crate::cli;
use crate::command_error::CommandError;
use crate::commands::cluster;
use crate::out::{self, word};
use port_common::entry_json::Fields;

/// Schedules the entry given as arguments, or else the entries on stdin. `blank` is the template for
/// each: a schedule without fields.
pub(super) async fn run(
    client: &Client,
    args: &cli::Append,
    blank: &Schedule,
    fields: Option<Fields>,
) -> Result<(), CommandError> {
    // A local time that is taken for UTC may have passed.
    let now = UNIX_EPOCH + Duration::from_millis(SystemClock.wall_ms());
    if args.later.at.is_some_and(|time| time < now) {
        let now = humantime::format_rfc3339_seconds(now);
        out::note(format!("--at has passed, so the entries are due at once: it is now {now}"));
    }
    match fields {
        Some(fields) => schedule(client, args, blank, fields).await,
        None if args.later.name.is_some() || args.later.request_id.is_some() => {
            let too_many = if args.later.name.is_some() {
                "--name is for one entry, but the input has more"
            } else {
                "--request-id is for one entry, but the input has more"
            };
            let mut entries = input::all(args, 1, too_many).await?;
            schedule(client, args, blank, entries.remove(0)).await
        }
        None => schedule_input(client, args, blank).await,
    }
}

/// Each entry waits for the one before it, so that they fall due in the order of the input.
async fn schedule_input(
    client: &Client,
    args: &cli::Append,
    blank: &Schedule,
) -> Result<(), CommandError> {
    let (entries, ending) = input::entries(args, Default::default())?;
    let mut entries = pin!(entries);
    let mut scheduled_count = 0;
    while let Some((place, entry)) = entries.next().await {
        let scheduled = schedule(client, args, blank, entry.fields).await;
        scheduled.map_err(|failed| failed.with_context(&place.to_string()))?;
        scheduled_count += 1;
    }
    ending.result().await.map_err(|failed| input::resumable(failed, args, scheduled_count))
}

async fn schedule(
    client: &Client,
    args: &cli::Append,
    blank: &Schedule,
    fields: Fields,
) -> Result<(), CommandError> {
    let mut entry = blank.clone();
    for (name, value) in fields {
        entry = entry.field(name, value);
    }
    match cluster::report_delay(client.schedule(entry), cluster::obstacle(client)).await {
        Ok(name) => {
            out::print(word(&name));
            Ok(())
        }
        Err(error) => Err(failed(args, &error)),
    }
}

fn failed(args: &cli::Append, error: &Error) -> CommandError {
    let failed = cluster::failed(&args.cluster, error);
    match error {
        Error::Unknown(detail) if let Some(name) = detail.metadata.get("name") => {
            let name = word(name.as_bytes());
            failed.with_hint(&format!("until it is due, --name {name} schedules no second entry"))
        }
        Error::Refused(detail) if detail.reason == "SCHEDULED_DIFFERS" => {
            failed.with_hint("the option is --replace")
        }
        _ => failed,
    }
}
