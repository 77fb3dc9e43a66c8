//! Walks through a shard's extents at a bounded rate, and copies some into new files: those of files
//! with garbage or damage, and short ones that follow each other.

use std::sync::atomic::Ordering;

use base::ShardId;
use bytes::Bytes;
use store::Error;

use super::state::{Archive, Compaction, STEP_BYTES, STEP_ITEMS, Writing};
use crate::compaction::{is_due, is_older, to_merge};
use crate::layout::records::Extent;

/// How much more often compaction looks for work while disk space is short.
const SHORT_DISK_HASTE: u32 = 20;

/// The minimum charge, in bytes, against compaction's rate limit for inspecting one extent or part.
const ITEM_BYTES: u64 = 256;

impl Archive {
    /// Does one bounded step of compacting archive files. Returns whether there was work to do.
    pub(super) fn compact_some(
        &self,
        writing: &mut Writing,
        shard: ShardId,
    ) -> Result<bool, Error> {
        let now = self.clock.monotonic();
        if now < writing.compact_at || !self.work(writing, shard).ready.is_empty() {
            return Ok(false);
        }
        let under_way = self.work(writing, shard).compaction.take();
        let Some(mut compaction) = under_way.or_else(|| self.begin_compaction(writing, shard))
        else {
            return Ok(false);
        };

        let work = self.work(writing, shard);
        work.compacted_at = Some(now);
        let bytes = if compaction.chosen.is_empty() {
            self.choose(shard, &mut compaction, &mut work.has_new_extents)?
        } else {
            self.copy_chosen(shard, &mut compaction)?
        };
        let has_ended = compaction.after.is_none() && compaction.chosen.is_empty();
        let file_bytes = self.options.file_bytes;
        if let Some(file) =
            compaction.file.take_if(|it| has_ended || it.parts_bytes() >= file_bytes)
        {
            self.counters.compacted_bytes.fetch_add(file.parts_bytes(), Ordering::Relaxed);
            self.offer(shard, work, file)?;
        }
        work.compaction = (!has_ended).then_some(compaction);
        let rate = self.options.compact_bytes_per_second;
        writing.compact_at = self.paced(writing.compact_at, bytes, rate);
        Ok(true)
    }

    /// Starts a compaction pass over the shard's extents, if a pass is due or new damage was found. Returns
    /// `None` otherwise, or if there is nothing to rewrite or merge.
    fn begin_compaction(&self, writing: &mut Writing, shard: ShardId) -> Option<Compaction> {
        let inventory = &self.shared.inventory;
        let now = self.clock.monotonic();
        let is_disk_short = self.is_disk_short();
        let haste = if is_disk_short { SHORT_DISK_HASTE } else { 1 };
        let retired = self.retired_to_compact(writing, shard);
        let work = self.work(writing, shard);
        let pause = self.options.compact_every / haste;
        let is_time = work.compacted_at.is_none_or(|last| now >= last + pause);
        let has_new_damage = self.shared.damage.take_news(shard);
        if !(is_time || has_new_damage || !retired.is_empty()) || !inventory.has_files(shard) {
            return None;
        }
        work.compacted_at = Some(now);
        let may_merge = std::mem::take(&mut work.has_new_extents);

        let now_ms = self.clock.wall_ms();
        let mut due =
            inventory.files_of(shard, |usage| is_due(usage, &self.options, is_disk_short, now_ms));
        due.extend(retired);
        due.extend(self.shared.damage.of(shard).into_keys());
        due.extend(writing.missing.iter().filter(|it| inventory.listing(shard, **it).is_some()));
        let has_work = may_merge || !due.is_empty();
        has_work.then(|| Compaction { due, after: Some(Bytes::new()), ..Compaction::default() })
    }

    /// Inspects the next extents, and chooses the parts to rewrite. Returns the bytes to charge against the
    /// rate limit of compaction.
    fn choose(
        &self,
        shard: ShardId,
        compaction: &mut Compaction,
        has_new_extents: &mut bool,
    ) -> Result<u64, Error> {
        let Some(after) = compaction.after.take() else { return Ok(0) };
        let Some(pinned) = self.pin_checkpoint(shard)? else { return Ok(0) };
        let extents = pinned.catalogue().extents(b"", &after).take(STEP_ITEMS);
        let extents: Vec<Extent> = extents.collect::<Result<_, _>>()?;
        if extents.len() == STEP_ITEMS {
            compaction.after = extents.last().map(Extent::last_key);
        }

        let is_short = |extent: &Extent| extent.live_bytes() < self.options.short_extent_bytes;
        let is_mergeable = |extent: &Extent| is_short(extent) && self.has_settled(extent);
        *has_new_extents |= extents.iter().any(|it| is_short(it) && !is_mergeable(it));
        let go_together = |one: &Extent, next: &Extent| {
            one.series == next.series && is_mergeable(one) && is_mergeable(next)
        };
        for streak in extents.chunk_by(go_together) {
            let sizes: Vec<u64> = streak.iter().map(Extent::live_bytes).collect();
            let merged = if self.is_disk_short() { 0..0 } else { to_merge(&sizes) };
            for (at, extent) in streak.iter().enumerate() {
                if merged.contains(&at) || compaction.due.contains(&extent.file()) {
                    compaction.chosen.extend(extent.live.ranges().map(|it| (extent.series, it)));
                }
            }
        }
        Ok(extents.len() as u64 * ITEM_BYTES)
    }

    fn has_settled(&self, extent: &Extent) -> bool {
        let facts = self.shared.inventory.facts(extent.file());
        let age = self.options.compact_every;
        facts.is_some_and(|facts| is_older(facts.written_ms, age, self.clock.wall_ms()))
    }

    /// Copies the next chosen parts from the current checkpoint into the compaction's new file. Returns the
    /// bytes to charge against the rate limit.
    fn copy_chosen(&self, shard: ShardId, compaction: &mut Compaction) -> Result<u64, Error> {
        let mut bytes = 0;
        while bytes < STEP_BYTES
            && let Some((series, numbers)) = compaction.chosen.front_mut()
        {
            let series = *series;
            let Some(number) = numbers.next() else {
                compaction.chosen.pop_front();
                continue;
            };
            bytes += ITEM_BYTES;
            let value = match self.read_part(shard, &series.key(number)) {
                Ok(Some(value)) => value,
                // The read has listed the damage, and the part stays until it is repaired.
                Ok(None) | Err(Error::ArchiveDamaged { .. }) => continue,
                Err(error) => return Err(error),
            };
            let file = match &mut compaction.file {
                Some(file) => file,
                none @ None => none.insert(self.create_job_file(shard)?),
            };
            file.push(series, number, &value)?;
            bytes += value.len() as u64;
            if file.parts_bytes() >= self.options.file_bytes {
                break;
            }
        }
        Ok(bytes)
    }
}
