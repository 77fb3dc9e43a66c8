//! `weir group seek`: moves a group back or forward.

use futures::TryStreamExt;
use serde_json::json;
use weir_client::{EntryId, Position, Range};

use super::with_group;
use crate::cli::group::{Seek, SeekTarget};
use crate::cli::values::doubt_about;
use crate::command_error::CommandError;
use crate::commands::cluster::with_client;
use crate::commands::{confirm, read};
use crate::out;

pub(super) fn run(args: &Seek) -> Result<(), CommandError> {
    let Seek { names, to, yes, common } = args;
    let before = with_group(common, names, async |group| group.status().await)?.last_delivered_id;
    let stream =
        with_client(&common.cluster, async |client| client.describe(names.stream.clone()).await)?;
    let after = match *to {
        SeekTarget::End => stream.last_id,
        SeekTarget::From(first) => {
            doubt_about(first, stream.last_id).into_iter().for_each(out::note);
            // A group beyond the last id would skip the entries that are appended later, too.
            first.previous().unwrap_or(EntryId::MIN).min(stream.last_id)
        }
    };
    let probe = Range::of(names.stream.clone()).start(after.next().unwrap_or(after)).limit(1);
    // The user may lack the permission to read.
    let page =
        with_client(&common.cluster, async |client| client.range_pages(probe, "").try_next().await);
    page.iter().flatten().for_each(read::warn_if_trimmed);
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

fn effect(group: &str, before: EntryId, after: EntryId) -> String {
    let first = after.next().unwrap_or(after);
    if after < before {
        format!("this delivers the entries from {first} to {before} to the group {group} again")
    } else {
        format!("the group {group} will never get its unread entries before {first}")
    }
}
