//! Compares the keys that `weir restore --resume` has left out with those in the backup. A client may
//! have created such a key after the interruption, and then its entries were never restored.

use std::collections::BTreeMap;

use backup_format::Outline;
use base::EntryId;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use weir_client::{Client, Description, Error, Range};

use super::target::Target;
use crate::command_error::CommandError;
use crate::commands::backup_replicas::{Stop, from_any_replica, piece_of};
use crate::commands::stream::defaults::{has_limits, in_force};
use crate::out::{self, word};

/// Streams that are described at once.
pub(super) const CALLS_MAX: usize = 32;

/// How a key of the cluster differs from that in the backup.
#[derive(Debug, PartialEq, Eq)]
enum Difference {
    /// The key may lack entries, and nothing that the cluster does by itself explains that.
    Lacks(String),
    Other(String),
}

pub(super) struct Comparison<'a> {
    target: &'a Target<'a>,
    compared_count: usize,
    /// The number of streams that lack entries, and the first of them.
    lacking: Option<(usize, Bytes)>,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(target: &'a Target<'a>) -> Self {
        Self { target, compared_count: 0, lacking: None }
    }

    /// Prints a line for each key that differs.
    pub(super) async fn compare(&mut self, keys: Vec<(Bytes, Outline)>) {
        self.compared_count += keys.len();
        let (values, streams): (Vec<_>, Vec<_>) =
            keys.into_iter().partition(|(_, saved)| saved.value.is_some());
        let mut differences = self.of_values(values).await;
        let compared = stream::iter(streams).map(async |(key, saved)| {
            let difference = self.of_stream(&key, &saved).await?;
            Some((key, difference))
        });
        let compared: Vec<_> = compared.buffered(CALLS_MAX).collect().await;
        differences.extend(compared.into_iter().flatten());
        for (key, difference) in differences {
            let (Difference::Lacks(text) | Difference::Other(text)) = &difference;
            out::print(format!("{} {text}", word(&key)));
            if matches!(difference, Difference::Lacks(_)) {
                self.lacking.get_or_insert((0, key)).0 += 1;
            }
        }
    }

    /// Fails if a stream lacks entries.
    pub(super) fn finish(self) -> Result<(), CommandError> {
        if self.compared_count > 0 {
            let count = self.compared_count;
            out::print(format!("{count} of these keys existed, and stay as they were"));
        }
        let Some((count, first)) = self.lacking else { return Ok(()) };
        let name = word(&first);
        let restored = word(&[&first[..], b".restored"].concat());
        Err(CommandError::request(format!(
            "the restore is incomplete: entries are missing in {count} of the keys that existed. \
             Restore each beside the other, as with --stream {name} --as {restored}. Or, if \
             you don't need what it has now, delete it and resume again"
        )))
    }

    async fn of_stream(&self, key: &Bytes, saved: &Outline) -> Option<Difference> {
        let is_trimmed = saved.retention.is_some()
            || in_force(&self.target.defaults, key).is_some_and(has_limits);
        let compared = async {
            let present = self.target.client.describe(key.clone()).await?;
            let mut kept = kept_at_least(saved, &present);
            let last = weir_client::EntryId::new(saved.last_id.ms, saved.last_id.seq);
            let up_to_last = || Range::of(key.clone()).end(last);
            // The counters prove nothing of a stream with another history, which lacks that last entry.
            if reaches_back(saved, &present)
                && (kept < saved.length || self.count(up_to_last().start(last)).await? == 0)
            {
                kept = self.count(up_to_last()).await?;
            }
            Ok(difference(saved, &present, kept, is_trimmed))
        };
        let failed = |error: Error| Some(Difference::Lacks(format!("cannot be compared: {error}")));
        compared.await.unwrap_or_else(failed)
    }

    async fn count(&self, range: Range) -> Result<u64, Error> {
        self.target.client.range(range).try_fold(0, async |count, _| Ok(count + 1)).await
    }

    async fn of_values(&self, saved: Vec<(Bytes, Outline)>) -> Vec<(Bytes, Difference)> {
        let keys: Vec<Bytes> = saved.iter().map(|(key, _)| key.clone()).collect();
        let present = self.outlines(&keys).await;
        let difference = |(key, saved): (Bytes, Outline)| {
            let text = match &present {
                Ok(present) if present.get(&key).is_some_and(|it| it.value == saved.value) => {
                    return None;
                }
                Ok(_) => "has another value than in the backup".to_owned(),
                Err(error) => format!("cannot be compared: {error}"),
            };
            Some((key, Difference::Other(text)))
        };
        saved.into_iter().filter_map(difference).collect()
    }

    /// gRPC reads a string or a collection only as part of a backup.
    async fn outlines(&self, keys: &[Bytes]) -> Result<BTreeMap<Bytes, Outline>, CommandError> {
        let mut outlines = BTreeMap::<Bytes, Outline>::new();
        if keys.is_empty() {
            return Ok(outlines);
        }
        let status = self.target.client.status().await;
        let status = status.map_err(|error| self.target.failed(&error))?;
        // The groups are the shards and the meta group.
        let groups_count = status.placements.len().max(status.shards.len());
        for shard in (0..).take(groups_count.saturating_sub(1)) {
            let mut read = async |replica: &Client| -> Result<(), Error> {
                let mut responses = replica.back_up(shard, keys.to_vec()).await?;
                while let Some(pieces) = responses.try_next().await? {
                    for piece in pieces.into_iter().map(piece_of) {
                        outlines.entry(piece.key.clone()).or_default().add(&piece);
                    }
                }
                Ok(())
            };
            let read = async |replica: &Client| read(replica).await.map_err(Stop::Node);
            from_any_replica(&self.target.client, self.target.args, shard, read).await?;
        }
        Ok(outlines)
    }
}

fn id(id: weir_client::EntryId) -> EntryId {
    EntryId::new(id.ms, id.seq)
}

fn reaches_back(saved: &Outline, present: &Description) -> bool {
    present.first_id.is_some_and(|first| id(first) <= saved.last_id)
}

/// The entries that were appended since the backup. `None` unless the stream has counted all that the
/// saved one has, as it does after a restore.
fn added_since(saved: &Outline, present: &Description) -> Option<u64> {
    let added = present.entries_added.checked_sub(saved.entries_added);
    added.filter(|_| id(present.last_id) >= saved.last_id)
}

/// The entries up to the backup's last id, if none of the later ones was deleted.
fn kept_at_least(saved: &Outline, present: &Description) -> u64 {
    let added = added_since(saved, present).filter(|_| reaches_back(saved, present));
    added.map_or(0, |added| present.length.saturating_sub(added))
}

/// The stream has `kept` entries up to the backup's last id. `is_trimmed` says that retention applies
/// to it.
fn difference(
    saved: &Outline,
    present: &Description,
    kept: u64,
    is_trimmed: bool,
) -> Option<Difference> {
    let removed = present.entries_added.saturating_sub(present.length);
    let was_restored = added_since(saved, present).is_some()
        && (reaches_back(saved, present) || removed >= saved.entries_added);
    let mut texts = Vec::new();
    if kept < saved.length {
        let text = format!("lacks entries: it has {kept} of the backup's {}", saved.length);
        if !(was_restored && is_trimmed) {
            return Some(Difference::Lacks(text));
        }
        texts.push(format!("{text}, and its retention removes old ones"));
    } else if present.length != saved.length || id(present.last_id) != saved.last_id {
        texts.push(format!("has {} entries, and {} in the backup", present.length, saved.length));
    }
    for (name, last_id) in &saved.groups {
        match present.groups.iter().find(|group| group.name == name) {
            None => texts.push(format!("lacks the group {}", word(name))),
            Some(group) if id(group.last_delivered_id) != *last_id => {
                texts.push(format!("has the group {} at another position", word(name)));
            }
            Some(_) => {}
        }
    }
    (!texts.is_empty()).then(|| Difference::Other(texts.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares a stream with the ids `first..=last` to a saved one with 11 to 20, of 20 ever added.
    fn verdict(first: u64, last: u64, entries_added: u64, is_trimmed: bool) -> &'static str {
        let last_id = EntryId::new(20, 0);
        let mut saved = Outline::default();
        saved.length = 10;
        saved.last_id = last_id;
        saved.entries_added = 20;
        let present = Description {
            length: last + 1 - first,
            entries_added,
            first_id: Some(weir_client::EntryId::new(first, 0)),
            last_id: weir_client::EntryId::new(last, 0),
            ..Description::default()
        };
        match difference(&saved, &present, kept_at_least(&saved, &present), is_trimmed) {
            None => "equal",
            Some(Difference::Lacks(_)) => "fails",
            Some(Difference::Other(_)) => "named",
        }
    }

    #[test]
    fn a_stream_that_a_producer_has_created_is_no_success_however_long_it_is() {
        for is_trimmed in [false, true] {
            assert_eq!(verdict(100, 100, 1, is_trimmed), "fails");
            assert_eq!(verdict(100, 199, 100, is_trimmed), "fails");
            assert_eq!(verdict(1, 15, 15, is_trimmed), "fails");
        }
    }

    #[test]
    fn a_restored_stream_may_have_grown_and_only_retention_excuses_a_loss() {
        assert_eq!(verdict(11, 20, 20, false), "equal");
        assert_eq!(verdict(11, 25, 25, false), "named");
        assert_eq!(verdict(15, 25, 25, false), "fails");
        assert_eq!(verdict(15, 25, 25, true), "named");
        assert_eq!(verdict(30, 35, 35, true), "named");
    }
}
