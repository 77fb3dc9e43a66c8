//! Moves parts from the store to a file while the store exceeds its budget. It goes round the keys
//! in their order, so the oldest parts of a series leave first, and stripes are as long as they can be.

use std::sync::atomic::Ordering;

use base::ShardId;
use bytes::Bytes;
use store::Error;

use super::state::{Archive, STEP_BYTES, STEP_ITEMS, ShardWork, Writing};
use crate::layout::records::RESERVED;
use crate::series::Series;

/// Divisor of the store's budget. A search for parts to move reads all keys of a shard, so the next search
/// waits until the shard's new archivable parts exceed a sixteenth of the budget. This matters when parts
/// that can't be archived exceed the budget by themselves.
const NEW_PART_MIN: u64 = 16;

impl Archive {
    /// Does one bounded step of moving parts from the store into archive files. Returns whether there
    /// was work to do.
    pub(super) fn move_some(&self, writing: &mut Writing, shard: ShardId) -> Result<bool, Error> {
        let is_under_way = match &writing.moving {
            Some((of, _)) if *of != shard => return Ok(false),
            Some(_) => true,
            None => false,
        };
        if !is_under_way && !self.should_move(writing, shard) {
            return Ok(false);
        }
        let work = self.work(writing, shard);
        let after = work.moved_up_to.take();
        if after.is_none() {
            work.unmoved_bytes = 0;
        }
        let passed = self.copy_from_store(writing, shard, after);
        let work = self.work(writing, shard);
        // A search that fails must begin again.
        work.moved_up_to = passed.inspect_err(|_| work.unmoved_bytes = u64::MAX)?;

        let has_ended = work.moved_up_to.is_none();
        let file_bytes = self.options.file_bytes;
        let done = writing.moving.take_if(|(_, it)| has_ended || it.parts_bytes() >= file_bytes);
        if let Some((_, file)) = done {
            let bytes = file.parts_bytes();
            let work = self.work(writing, shard);
            self.offer(shard, work, file).inspect_err(|_| work.unmoved_bytes = u64::MAX)?;
            work.unswept_bytes += bytes;
            self.counters.moved_bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        Ok(true)
    }

    fn should_move(&self, writing: &mut Writing, shard: ShardId) -> bool {
        let Some(budget) = self.options.budget_bytes else { return false };
        let unswept: u64 = writing.work.values().map(|work| work.unswept_bytes).sum();
        let stored = self.store.stored_bytes().saturating_sub(unswept);
        self.counters.stored_bytes.store(stored, Ordering::Relaxed);
        let has_parts = |work: &ShardWork| {
            work.moved_up_to.is_some() || work.unmoved_bytes > budget / NEW_PART_MIN
        };
        let is_over = stored > budget;
        let is_moving = is_over && writing.work.values().any(has_parts);
        self.counters.is_moving.store(is_moving, Ordering::Relaxed);
        let lacking = if is_moving { self.lacking_bytes(stored - budget, budget) } else { 0 };
        self.counters.lacking_bytes.store(lacking, Ordering::Relaxed);
        let work = self.work(writing, shard);
        let has_room = lacking == 0 && !self.is_disk_short();
        is_over && has_parts(work) && work.ready.is_empty() && has_room
    }

    /// The free space that is lacking to move a backlog, as an upgrade leaves one. The store's file
    /// doesn't shrink by what leaves it: only its copy at the end frees space. A move that stopped
    /// halfway would have filled the disk for nothing.
    fn lacking_bytes(&self, backlog: u64, budget: u64) -> u64 {
        let totals = self.shared.inventory.totals();
        // The first file shows how well the parts compress.
        if backlog <= budget || totals.live_bytes == 0 {
            return 0;
        }
        let percent = (totals.bytes_on_disk * 100).div_ceil(totals.live_bytes).min(100);
        let needed = backlog / 100 * percent + store::limits::ROOM_PER_LIVE * budget;
        needed.saturating_sub(self.shared.files.free_bytes())
    }

    /// Scans the next keys of the store after `after`, and copies the parts that belong to a series into an
    /// archive file. Returns the last key scanned; `None` if no keys are left.
    fn copy_from_store(
        &self,
        writing: &mut Writing,
        shard: ShardId,
        after: Option<Bytes>,
    ) -> Result<Option<Bytes>, Error> {
        let keys = self.store.keys(shard, b"", after.as_deref(), STEP_ITEMS)?;
        let mut passed = None;
        let mut bytes = 0;
        for key in keys.into_iter().take_while(|key| **key < *RESERVED) {
            let key = passed.insert(key);
            let Some((series, number)) = Series::of_key(key, self.shared.is_in_series) else {
                continue;
            };
            let value = self.store.get(shard, key)?.ok_or_else(|| Error::Damaged {
                shard,
                key: key.escape_ascii().to_string(),
                detail: "its key is listed, but its value is missing".to_owned(),
            })?;
            let (_, file) = match &mut writing.moving {
                Some(moving) => moving,
                none @ None => none.insert((shard, self.create_job_file(shard)?)),
            };
            file.push(series, number, &value)?;
            bytes += value.len() as u64;
            if bytes >= STEP_BYTES || file.parts_bytes() >= self.options.file_bytes {
                break;
            }
        }
        Ok(passed)
    }
}
