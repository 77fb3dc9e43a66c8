//! `weir group seek`: moves a group back or forward.

use futures::TryStreamExt;
use serde_json::json;
use weir_client::{Client, ConsumerGroup, EntryId, Error, Position, Range};

use super::{with_client_and_group, with_group};
use crate::cli::group::{Seek, SeekTarget};
use crate::cli::values::{implausible_time_warning, with_time};
use crate::command_error::CommandError;
use crate::commands::{confirm, read};
use crate::out;

/// What a seek will do.
struct Plan {
    /// The group's last delivered id before and after the seek.
    before: EntryId,
    after: EntryId,
    is_to_end: bool,
    /// The entries between these two ids.
    passed_count: Option<u64>,
    /// The entries that the group has read past under ORDERBY or FAIRBY, and has yet to deliver.
    blocked_count: u64,
    oldest_unacknowledged_id: Option<EntryId>,
}

pub(super) fn run(args: &Seek) -> Result<(), CommandError> {
    let Seek { names, yes, common, .. } = args;
    let plan = with_client_and_group(common, names, async |client, group| {
        Plan::of(client, &group, args).await
    })?;
    // No connection stays open while the user thinks about the question.
    if !yes && (plan.after != plan.before || plan.skips_blocked()) {
        confirm::ask(&plan.effect(args))?;
    } else {
        out::note(plan.effect(args));
    }
    // A seek to an id that the group has read past would keep the blocked entries.
    let position = if plan.is_to_end && plan.skips_blocked() {
        Position::End
    } else {
        Position::After(plan.after)
    };
    let status = with_group(common, names, async |group| {
        group.seek(position).await?;
        group.status().await
    })?;
    if common.json {
        out::print(
            json!({ "before": plan.before.to_string(), "after": plan.after.to_string(), "lag": status.lag }),
        );
    } else {
        out::print(format!(
            "unread entries: {}. To move the group back to where it was: --to {}",
            status.lag,
            plan.way_back()
        ));
    }
    if plan.skips_blocked() {
        out::note(format!(
            "--to {} brings the skipped entries back, and also repeats the finished ones among them",
            plan.way_back()
        ));
    }
    Ok(())
}

impl Plan {
    async fn of(client: &Client, group: &ConsumerGroup, args: &Seek) -> Result<Self, Error> {
        let stream = &args.names.stream;
        let before = group.status().await?.last_delivered_id;
        let last_id = client.describe(stream.clone()).await?.last_id;
        let after = new_position(client, args, last_id).await;
        // Moving a group needs no permission for these two.
        let holds = group.holds(1).await.unwrap_or_default();
        let passed_count = client
            .count(stream.clone(), following(before.min(after))..=before.max(after))
            .await
            .ok();
        Ok(Self {
            before,
            after,
            // The id right behind the last one is how a user returns to an earlier position.
            is_to_end: !matches!(args.to, SeekTarget::From(first) if first <= following(last_id)),
            passed_count,
            blocked_count: holds.blocked_count,
            oldest_unacknowledged_id: holds.oldest_unacknowledged_id,
        })
    }

    fn skips_blocked(&self) -> bool {
        self.blocked_count > 0 && (self.is_to_end || self.after > self.before)
    }

    fn effect(&self, args: &Seek) -> String {
        let group = &args.names.group;
        let target = match args.to {
            SeekTarget::From(first) => with_time(first),
            SeekTarget::End => "the end of the stream".to_owned(),
        };
        if self.after >= self.before || self.skips_blocked() {
            let blocked_count = if self.skips_blocked() { self.blocked_count } else { 0 };
            let skipped = confirm::entries(self.passed_count.map(|count| count + blocked_count));
            return format!(
                "the group {group} will never get its unread entries before {target}: this skips {skipped}"
            );
        }
        let repeated = confirm::entries(self.passed_count);
        let kept = if self.blocked_count > 0 {
            "; earlier entries that wait for their key stay, unless you seek to `end` first"
        } else {
            ""
        };
        format!(
            "this delivers {repeated} from {target} to {} to the group {group} again{kept}",
            self.before
        )
    }

    /// The target of a seek after which the group gets all that it would have got without this one.
    fn way_back(&self) -> EntryId {
        if self.blocked_count > 0 {
            self.oldest_unacknowledged_id.unwrap_or(EntryId::MIN)
        } else {
            following(self.before)
        }
    }
}

fn following(id: EntryId) -> EntryId {
    id.next().unwrap_or(id)
}

/// The id after which the group will read. Warns if that is probably not what the user expects.
async fn new_position(client: &Client, args: &Seek, last_id: EntryId) -> EntryId {
    let stream = &args.names.stream;
    let SeekTarget::From(first) = args.to else { return last_id };
    implausible_time_warning(first, last_id).into_iter().for_each(out::note);

    let first_entry = Range::of(stream.clone()).start(first).limit(1);
    match client.range_pages(first_entry, "").try_next().await {
        Ok(page) => page.iter().for_each(read::warn_if_trimmed),
        // Moving a group needs no permission to read, and may be the way past a damaged entry.
        Err(error) => out::note(format!("warning: cannot check for trimmed entries: {error}")),
    }
    // A group beyond the last id would skip the entries that are appended later, too.
    first.previous().unwrap_or(EntryId::MIN).min(last_id)
}
