//! Compares the keys that `weir restore --resume` leaves out with those in the backup. A client may
//! have created such a key after the interruption, and then its contents were never restored.

use std::collections::BTreeMap;

use base::{Clock, SystemClock};
use bytes::Bytes;
use futures::TryStreamExt;
use weir_client::{Client, Error};

use super::difference::{Difference, KeySummary, Upkeep};
use super::target::Target;
use crate::command_error::CommandError;
use crate::commands::backup_replicas::{Stop, from_any_replica, piece_of, shards_count};
use crate::commands::stream::defaults::{has_limits, in_force};
use crate::out::{self, word};

/// Keys are read from the cluster in batches, because each read makes every shard write a checkpoint.
/// A batch ends at this many keys, or at this many entries, whose hashes are in memory.
const BATCH_KEYS_MAX: usize = 1000;
const BATCH_ENTRIES_MAX: u64 = 1_000_000;

pub(super) struct Comparison<'a> {
    target: &'a Target<'a>,
    batch: BTreeMap<Bytes, KeySummary>,
    batch_entries_count: u64,
    compared_count: usize,
    /// The number of streams that lack entries, and the first of them.
    lacking: Option<(usize, Bytes)>,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(target: &'a Target<'a>) -> Self {
        let batch = BTreeMap::new();
        Self { target, batch, batch_entries_count: 0, compared_count: 0, lacking: None }
    }

    /// Compares a saved key with the cluster's key, now or when its batch ends. Prints a line if they differ.
    pub(super) async fn report_if_different(&mut self, key: Bytes, saved: KeySummary) {
        self.batch_entries_count += saved.outline.length;
        self.batch.insert(key, saved);
        if self.batch.len() >= BATCH_KEYS_MAX || self.batch_entries_count >= BATCH_ENTRIES_MAX {
            self.compare_batch().await;
        }
    }

    /// Compares the last keys. Fails if a stream lacks entries.
    pub(super) async fn finish(mut self) -> Result<(), CommandError> {
        self.compare_batch().await;
        if self.compared_count > 0 {
            let count = self.compared_count;
            out::print(format!("{count} of these keys existed, and stay as they were"));
        }
        let Some((count, first)) = self.lacking else { return Ok(()) };
        let name = word(&first);
        let restored = word(&[&first[..], b".restored"].concat());
        Err(CommandError::request(format!(
            "the restore is incomplete: entries are missing in {count} of the keys that existed. \
             Restore each beside the other, as with --stream {name} --as {restored}, which leaves \
             scheduled entries out. Or, if you don't need what it has now, delete it and resume again"
        )))
    }

    async fn compare_batch(&mut self) {
        let batch = std::mem::take(&mut self.batch);
        self.batch_entries_count = 0;
        if batch.is_empty() {
            return;
        }
        self.compared_count += batch.len();
        let present = self.read_present(&batch).await;
        for (key, saved) in batch {
            let difference = match present.as_ref().map(|all| all.get(&key)) {
                Ok(Some(present)) => Difference::of(&saved, present, self.upkeep(&key, &saved)),
                Ok(None) => Difference::unknown(&saved, "it was deleted meanwhile"),
                Err(error) => Difference::unknown(&saved, &error.to_string()),
            };
            if !difference.texts.is_empty() {
                out::print(format!("{} {}", word(&key), difference.texts.join("; ")));
            }
            if difference.is_loss {
                self.lacking.get_or_insert((0, key)).0 += 1;
            }
        }
    }

    fn upkeep(&self, key: &[u8], saved: &KeySummary) -> Upkeep {
        let has_defaults = in_force(&self.target.defaults, key).is_some_and(has_limits);
        let trims = saved.outline.retention.is_some() || has_defaults;
        Upkeep { trims, now_ms: SystemClock.wall_ms() }
    }

    /// Reads the cluster's keys as a backup does, so that both sides have the same form.
    async fn read_present(
        &self,
        saved: &BTreeMap<Bytes, KeySummary>,
    ) -> Result<BTreeMap<Bytes, KeySummary>, CommandError> {
        let Target { client, args, .. } = self.target;
        let status = client.brief_status().await.map_err(|error| self.target.failed(&error))?;
        let shards_count = shards_count(&status);
        let mut present = BTreeMap::new();
        for shard in 0..shards_count {
            let read = async |replica: &Client| {
                let keys = read_shard(replica, shards_count, shard, saved).await;
                present.extend(keys.map_err(Stop::Node)?);
                Ok(())
            };
            from_any_replica(client, args, shard, read).await?;
        }
        Ok(present)
    }
}

/// The summaries of those of the `saved` keys that a shard has.
async fn read_shard(
    replica: &Client,
    shards_count: u32,
    shard: u32,
    saved: &BTreeMap<Bytes, KeySummary>,
) -> Result<BTreeMap<Bytes, KeySummary>, Error> {
    let keys = saved.keys().cloned().collect();
    let mut responses = replica.back_up_one_of(shards_count, shard, keys).await?;
    let mut present = BTreeMap::new();
    while let Some(pieces) = responses.try_next().await? {
        for piece in pieces.into_iter().map(piece_of) {
            let Some(saved) = saved.get(&piece.key) else { continue };
            present.entry(piece.key.clone()).or_insert_with(|| saved.counterpart()).add(&piece);
        }
    }
    Ok(present)
}
