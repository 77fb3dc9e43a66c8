//! `weir stream set`: changes the retention of a stream, and first says what that removes.

use std::io::{IsTerminal, stdin};

use base::{Clock, SystemClock};
use futures::{StreamExt, TryStreamExt};
use weir_client::{Client, EntryId, Error, Range, Retention, StreamStatus};

use super::defaults::in_force;
use crate::cli::stream::Set;
use crate::cli::values::ms;
use crate::command_error::CommandError;
use crate::commands::{cluster, confirm, listing};
use crate::out::{self, word};

/// Entries that are too old are counted by reading them, up to about this size.
const COUNTED_BYTES_MAX: u64 = 64 << 20;

/// How many entries a change of the retention removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Loss {
    count: u64,
    /// Whether at least `count` entries are removed. If false, `count` is shown as an estimate.
    is_lower_bound: bool,
}

pub(super) async fn set(args: &Set) -> Result<(), CommandError> {
    let failed = |error| cluster::failed(&args.common.cluster, &error);
    let client = cluster::connect(&args.common.cluster).await?;
    let changes =
        Retention { age: args.keep_for, bytes: args.keep_bytes, entries: args.keep_newest };
    let danger = match danger(&client, &args.stream, changes).await {
        Err(Error::Denied(_)) => Some("these limits may remove entries now, for good".to_owned()),
        found => found.map_err(failed)?,
    };
    match danger {
        Some(danger) if !args.yes && stdin().is_terminal() => confirm::ask(&danger)?,
        Some(danger) => out::note(format!("warning: {danger}")),
        None => {}
    }
    client.set_retention(args.stream.clone(), changes).await.map_err(failed)?;
    // A key is the first of those that begin with it.
    let changed = client.streams(args.stream.clone()).take(1);
    listing::print(changed, args.common.json).await.map_err(failed)
}

/// A warning about how many entries `changes` removes at once; `None` if it removes none.
async fn danger(client: &Client, key: &str, changes: Retention) -> Result<Option<String>, Error> {
    let first = client.streams(key.to_owned()).try_next().await?;
    let Some(stream) = first.filter(|it| it.stream == key) else { return Ok(None) };
    let changes = in_effect(client, &stream, changes).await?;
    let by_size = beyond_size(stream.length, stream.bytes, changes);
    let by_size = Loss { count: by_size, is_lower_bound: false };
    let by_age = too_old(client, &stream, changes).await?;
    let loss = if by_age.count > by_size.count { by_age } else { by_size };
    let bound = if loss.is_lower_bound { "at least" } else { "about" };
    let name = word(key.as_bytes());
    let Loss { count, .. } = loss;
    let length = stream.length;
    let kept = if stream.groups_count > 0 {
        ". Protected groups keep those that they have yet to finish"
    } else {
        ""
    };
    let text =
        format!("this removes {bound} {count} of the {length} entries of {name} for good{kept}");
    Ok((count > 0).then_some(text))
}

/// The limits that take effect with `changes`. If the stream is left without a limit of its own, these are the
/// defaults of its prefix. Otherwise they are `changes` itself.
async fn in_effect(
    client: &Client,
    stream: &StreamStatus,
    changes: Retention,
) -> Result<Retention, Error> {
    let own = stream.retention;
    let left = [
        changes.age.or(own.age).map(ms),
        changes.bytes.or(own.bytes),
        changes.entries.or(own.entries),
    ];
    if left.into_iter().flatten().any(|limit| limit > 0) {
        return Ok(changes);
    }
    let defaults = client.defaults().await?;
    Ok(in_force(&defaults, &stream.stream).map_or(changes, |found| found.retention))
}

/// Estimates how many entries exceed the limits on length and size, assuming that all entries are equally
/// large.
fn beyond_size(length: u64, bytes: u64, changes: Retention) -> u64 {
    let entry_bytes = (bytes / length.max(1)).max(1);
    let fitting = changes.bytes.filter(|limit| *limit < bytes).filter(|limit| *limit > 0);
    let fitting = fitting.map(|limit| limit.div_ceil(entry_bytes));
    let newest = changes.entries.filter(|limit| *limit > 0);
    fitting.into_iter().chain(newest).min().map_or(0, |kept| length.saturating_sub(kept))
}

async fn too_old(
    client: &Client,
    stream: &StreamStatus,
    changes: Retention,
) -> Result<Loss, Error> {
    let exactly = |count| Ok(Loss { count, is_lower_bound: false });
    let Some(age) = changes.age.filter(|age| !age.is_zero()) else { return exactly(0) };
    let newest_gone = EntryId::new(SystemClock.wall_ms().saturating_sub(ms(age)), 0);
    if stream.last_id <= newest_gone {
        return exactly(stream.length);
    }
    let entry_bytes = (stream.bytes / stream.length.max(1)).max(64);
    let limit = (COUNTED_BYTES_MAX / entry_bytes).max(1);
    let range = Range::of(stream.stream.clone()).end(newest_gone).limit(limit);
    let count = client.range(range).try_fold(0, async |count, _| Ok(count + 1)).await?;
    Ok(Loss { count, is_lower_bound: count == limit })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tighter_limit_decides_and_zero_is_none() {
        let gone =
            |bytes, entries| beyond_size(1000, 50_000, Retention { age: None, bytes, entries });
        assert_eq!(gone(Some(500), None), 990);
        assert_eq!(gone(Some(500), Some(5)), 995);
        assert_eq!(gone(Some(50_000), Some(1000)), 0);
        assert_eq!(gone(Some(0), Some(0)), 0);
    }
}
