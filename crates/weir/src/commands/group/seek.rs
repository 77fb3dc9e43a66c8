//! `weir group seek`: moves a group back or forward.

use futures::TryStreamExt;
use serde_json::json;
use weir_client::{Client, EntryId, Error, Position, Range};

use super::{with_client_and_group, with_group};
use crate::cli::group::{Seek, SeekTarget};
use crate::cli::values::implausible_time_warning;
use crate::command_error::CommandError;
use crate::commands::{confirm, read};
use crate::out;

pub(super) fn run(args: &Seek) -> Result<(), CommandError> {
    let Seek { names, yes, common, .. } = args;
    let (before, after) = with_client_and_group(common, names, async |client, group| {
        Ok((group.status().await?.last_delivered_id, new_position(client, args).await?))
    })?;
    // No connection stays open while the user thinks about the question.
    if !yes && after != before {
        confirm::ask(&effect(&names.group, before, after))?;
    }
    let status = with_group(common, names, async |group| {
        group.seek(Position::After(after)).await?;
        group.status().await
    })?;
    if common.json {
        out::print(
            json!({ "before": before.to_string(), "after": after.to_string(), "lag": status.lag }),
        );
    } else {
        let undo = before.next().unwrap_or(before);
        out::print(format!(
            "unread entries: {}. To move the group back to where it was: --to {undo}",
            status.lag
        ));
    }
    Ok(())
}

/// The id after which the group will read. Warns if that is probably not what the user expects.
async fn new_position(client: &Client, args: &Seek) -> Result<EntryId, Error> {
    let stream = &args.names.stream;
    let last_id = client.describe(stream.clone()).await?.last_id;
    let SeekTarget::From(first) = args.to else { return Ok(last_id) };
    implausible_time_warning(first, last_id).into_iter().for_each(out::note);

    let first_entry = Range::of(stream.clone()).start(first).limit(1);
    match client.range_pages(first_entry, "").try_next().await {
        Ok(page) => page.iter().for_each(read::warn_if_trimmed),
        // Moving a group needs no permission to read, and may be the way past a damaged entry.
        Err(error) => out::note(format!("warning: cannot check for trimmed entries: {error}")),
    }
    // A group beyond the last id would skip the entries that are appended later, too.
    Ok(first.previous().unwrap_or(EntryId::MIN).min(last_id))
}

fn effect(group: &str, before: EntryId, after: EntryId) -> String {
    let first = after.next().unwrap_or(after);
    if after < before {
        format!("this delivers the entries from {first} to {before} to the group {group} again")
    } else {
        format!("the group {group} will never get its unread entries before {first}")
    }
}
