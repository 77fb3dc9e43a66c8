//! Reads all stripes and verifies their checksums, so that damage is found while peers still have the
//! parts.

use std::path::PathBuf;
use std::sync::atomic::Ordering;

use base::ShardId;
use bytes::Bytes;
use store::Error;

use super::state::{Archive, STEP_BYTES, STEP_ITEMS, Writing};
use crate::compaction::is_older;
use crate::layout::records::ScrubPosition;

/// After this many scrubbed bytes, even an idle shard gets a checkpoint to save the scrub's position. Otherwise
/// a restart would scrub these bytes again.
const UNSAVED_BYTES_MAX: u64 = 4 << 30;

/// The minimum charge, in bytes, against the scrub's rate limit for one stripe, because reading a stripe takes
/// a seek.
const STRIPE_BYTES_MIN: u64 = 16 << 10;

/// The result of [`Archive::check_after`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checked {
    /// The size of the stripes that were read.
    pub bytes: u64,
    pub stripes_count: u64,
    /// The file of each stripe with damage.
    pub damaged_files: Vec<PathBuf>,
    /// The key after which the next call goes on; `None` at the end.
    pub next: Option<Bytes>,
}

impl Archive {
    /// Verifies the next few extents of a shard, after the part with this key. The damage that it
    /// finds is in [`Archive::status`].
    pub fn check_after(&self, shard: ShardId, after: &[u8]) -> Result<Checked, Error> {
        let mut checked = Checked::default();
        let Some(pinned) = self.pin_checkpoint(shard)? else { return Ok(checked) };
        for extent in pinned.catalogue().extents(b"", after) {
            let extent = extent?;
            if let Err(error) = self.shared.reader.check(&extent) {
                match self.shared.note(shard, &extent, *extent.span().start(), error) {
                    Error::ArchiveDamaged { file, .. } => checked.damaged_files.push(file),
                    error => return Err(error),
                }
            }
            checked.bytes += extent.stripe.bytes_on_disk();
            checked.stripes_count += 1;
            if checked.bytes >= STEP_BYTES || checked.stripes_count >= STEP_ITEMS as u64 {
                checked.next = Some(extent.last_key());
                break;
            }
        }
        Ok(checked)
    }

    /// Does one bounded step of the scrub, the background check of the archive's checksums. Returns
    /// whether there was work to do.
    pub(super) fn scrub_some(&self, writing: &mut Writing, shard: ShardId) -> Result<bool, Error> {
        if self.clock.monotonic() < writing.scrub_at || !self.shared.inventory.has_files(shard) {
            return Ok(false);
        }
        let now_ms = self.clock.wall_ms();
        let work = self.work(writing, shard);
        let ScrubPosition { ended_ms, after } = &work.scrub;
        if after.is_empty() && !is_older(*ended_ms, self.options.scrub_every, now_ms) {
            return Ok(false);
        }

        let checked = self.check_after(shard, after)?;
        let unsaved_bytes = work.unsaved_scrub_bytes.unwrap_or(0) + checked.bytes;
        work.unsaved_scrub_bytes = Some(unsaved_bytes);
        if checked.next.is_none() || unsaved_bytes >= UNSAVED_BYTES_MAX {
            self.awaiting_switch.lock().insert(shard);
        }
        work.scrub = match checked.next {
            Some(after) => ScrubPosition { ended_ms: *ended_ms, after },
            None => ScrubPosition { ended_ms: now_ms, after: Bytes::new() },
        };
        self.counters.scrubbed_bytes.fetch_add(checked.bytes, Ordering::Relaxed);
        let bytes = checked.bytes.max(checked.stripes_count * STRIPE_BYTES_MIN);
        writing.scrub_at = self.paced(writing.scrub_at, bytes, self.options.scrub_bytes_per_second);
        Ok(true)
    }
}
