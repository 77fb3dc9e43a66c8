//! Stages the parts of a checkpoint: in the store, in a new file, or by sharing an extent.

use std::io;
use std::ops::RangeInclusive;

use base::ShardId;
use bytes::Bytes;
use store::{CheckpointNumber, Error, PUT_PARTS_MAX, Part};

use super::state::{Archive, Staged};
use crate::inflow::Inflow;
use crate::layout::records::{Extent, RESERVED};
use crate::numbers::Numbers;
use crate::series::{Selection, Series};

/// The last stripe of a put with `PUT_PARTS_MAX` parts probably continues in the next put. Such a stripe counts
/// as long once its size reaches `long_stripe_bytes` divided by this number.
const UNFINISHED_STRIPE_PART: u64 = 8;

/// Room that a put leaves on the archive's volume, for the ends of the files that are being written.
const RESERVE_BYTES_MAX: u64 = 16 << 20;

const STAGED_TWICE: &str = "a key is written twice under one number";

/// Consecutive parts of one series in a put.
struct PutStripe<'a> {
    series: Series,
    parts: &'a [Part],
}

impl Archive {
    pub(super) fn stage_parts(
        &self,
        shard: ShardId,
        number: CheckpointNumber,
        parts: &[Part],
    ) -> Result<(), Error> {
        if parts.len() > PUT_PARTS_MAX {
            return Err(Error::Misuse("too many parts in one put"));
        }
        if parts.iter().any(|part| *part.key >= *RESERVED) {
            return Err(Error::Misuse("a part's key is reserved for the archive"));
        }
        self.check_number(shard, number)?;
        let mut writing = self.writing.lock();
        let is_fast = self.note_inflow(&mut writing.inflow, parts);
        let staged = writing.staged.entry((shard, number)).or_default();
        self.check_new(staged, parts)?;

        let is_beyond_budget = self.is_beyond_budget();
        let may_file = (is_beyond_budget || is_fast) && self.has_room_for(parts);
        // No job relieves the store before the switch, and a snapshot may be of any size.
        let is_store_full = is_beyond_budget && staged.in_store_bytes >= self.options.file_bytes;
        let mut for_store = Vec::new();
        let mut stored_stripes = Vec::new();
        let mut filed_stripes = Vec::new();
        let mut left = parts.len();
        for chunk in parts.chunk_by(|one, next| self.follows(one, next)) {
            left -= chunk.len();
            let may_go_on = left == 0 && parts.len() == PUT_PARTS_MAX;
            match self.stripe_of(chunk) {
                Some(stripe)
                    if may_file
                        && (is_store_full || self.is_for_file(staged, &stripe, may_go_on)) =>
                {
                    filed_stripes.push(stripe);
                }
                stripe => {
                    stored_stripes.extend(stripe);
                    for_store.extend_from_slice(chunk);
                }
            }
        }

        if !for_store.is_empty() {
            self.store.put(shard, number, &for_store)?;
        }
        for stripe in &stored_stripes {
            stripe
                .numbers()
                .for_each(|number| staged.in_store.insert(stripe.series, number..=number));
            staged.in_store_bytes += stripe.bytes();
        }
        let written =
            filed_stripes.iter().try_for_each(|stripe| self.write_stripe(shard, staged, stripe));
        staged.has_failed |= written.is_err();
        Ok(written?)
    }

    /// Archived parts go to a new file, and the others stay in the wrapped store.
    pub(super) fn stage_rewritten(
        &self,
        shard: ShardId,
        number: CheckpointNumber,
        parts: &[Part],
    ) -> Result<(), Error> {
        self.check_number(shard, number)?;
        let mut writing = self.writing.lock();
        let Some(pinned) = self.pin_checkpoint(shard)? else { return Ok(()) };
        let staged = writing.staged.entry((shard, number)).or_default();
        self.check_new(staged, parts)?;
        let mut for_store = Vec::new();
        let mut extent: Option<Extent> = None;
        for part in parts {
            let (series, at) = self
                .place_in_series(part)
                .ok_or(Error::Misuse("only parts of a series are rewritten"))?;
            if !extent.as_ref().is_some_and(|it| it.series == series && it.live.contains(at)) {
                extent = pinned.catalogue().extent_of(series, at)?;
            }
            if extent.is_none() {
                staged.in_store.insert(series, at..=at);
                for_store.push(part.clone());
                continue;
            }
            if staged.open.is_none() {
                staged.open = Some(self.create_job_file(shard)?);
            }
            self.write_stripe(
                shard,
                staged,
                &PutStripe { series, parts: std::slice::from_ref(part) },
            )?;
        }
        self.store.rewrite(shard, number, &for_store)
    }

    pub(super) fn stage_shared(
        &self,
        from: ShardId,
        to: ShardId,
        number: CheckpointNumber,
        keys: RangeInclusive<&[u8]>,
    ) -> Result<Option<Bytes>, Error> {
        let Some((series, first)) = Series::of_key(keys.start(), self.shared.is_in_series) else {
            return Ok(None);
        };
        let Some(pinned) = self.pin_checkpoint(from)? else { return Ok(None) };
        let Some(extent) = pinned.catalogue().extent_of(series, first)? else { return Ok(None) };
        let last = extent.live.end_of_range(first).expect("the extent has the part");
        let bound = Series::split(keys.end()).filter(|(of, _)| *of == series);
        let last = bound.map_or(last, |(_, bound)| bound.clamp(first, last));
        let live = Numbers::of(first..=last);

        self.check_number(to, number)?;
        let mut writing = self.writing.lock();
        let staged = writing.staged.entry((to, number)).or_default();
        if staged.in_store.others(series, &staged.in_files.others(series, &live)) != live {
            return Err(Error::Misuse(STAGED_TWICE));
        }
        staged.in_files.insert(series, first..=last);
        let file = extent.file();
        staged.claims.entry(file).or_insert_with(|| self.shared.inventory.claim(file));
        match staged.extents.last_mut() {
            Some(before) if before.stripe == extent.stripe => before.live.insert(first..=last),
            Some(_) | None => staged.extents.push(Extent { live, ..extent }),
        }
        Ok(Some(series.key(last)))
    }

    /// Whether the stored and the archived parts together exceed the store's budget. If only the store
    /// counted, new writes would pass through the store again after retention has trimmed the parts there.
    pub(super) fn is_beyond_budget(&self) -> bool {
        self.options.budget_bytes.is_some_and(|budget| {
            self.store.stored_bytes() + self.shared.inventory.totals().live_bytes > budget
        })
    }

    /// Adds the size of the archivable parts to `inflow`. Returns whether such parts arrive too fast to be kept
    /// in the wrapped store.
    fn note_inflow(&self, inflow: &mut Inflow, parts: &[Part]) -> bool {
        let Some(budget_bytes) = self.options.budget_bytes else { return false };
        let Some(within) = self.options.filled_within else { return false };
        let of_series = parts.iter().filter(|part| self.place_in_series(part).is_some());
        let bytes = of_series.map(|part| part.value.len() as u64).sum();
        inflow.add(bytes, self.clock.monotonic(), budget_bytes, within)
    }

    /// Whether the archive's volume has room for these parts. If not, they must go to the wrapped store,
    /// because a failed checkpoint stops the node. The store may be on another volume.
    fn has_room_for(&self, parts: &[Part]) -> bool {
        let bytes: u64 = parts.iter().map(|part| part.value.len() as u64).sum();
        let reserve_bytes = self.options.file_bytes.min(RESERVE_BYTES_MAX);
        self.shared.files.free_bytes() >= bytes + reserve_bytes
    }

    fn is_for_file(&self, staged: &Staged, stripe: &PutStripe<'_>, may_go_on: bool) -> bool {
        // Free space inside the store's file is then all that appends can count on.
        if self.is_disk_short() {
            return false;
        }
        let first = stripe.numbers().next().expect("a stripe has a part");
        let goes_on =
            staged.open.as_ref().is_some_and(|it| it.is_continued_by(stripe.series, first));
        let part = if may_go_on { UNFINISHED_STRIPE_PART } else { 1 };
        goes_on || stripe.bytes() >= self.options.long_stripe_bytes / part
    }

    fn write_stripe(
        &self,
        shard: ShardId,
        staged: &mut Staged,
        stripe: &PutStripe<'_>,
    ) -> io::Result<()> {
        for (number, part) in stripe.numbers().zip(stripe.parts) {
            // A full file ends only now, so that the next put still finds its stripe open.
            let full = staged.open.take_if(|file| file.parts_bytes() >= self.options.file_bytes);
            if let Some(full) = full {
                staged.add_file(self.finish_file(full)?);
            }
            let file = match &mut staged.open {
                Some(file) => file,
                none @ None => none.insert(self.create_file(shard)?),
            };
            file.push(stripe.series, number, &part.value)?;
            staged.in_files.insert(stripe.series, number..=number);
        }
        Ok(())
    }

    fn check_new(&self, staged: &Staged, parts: &[Part]) -> Result<(), Error> {
        let mut seen = Selection::default();
        for (series, number) in parts.iter().filter_map(|part| self.place_in_series(part)) {
            if seen.contains(series, number) || staged.contains(series, number) {
                return Err(Error::Misuse(STAGED_TWICE));
            }
            seen.insert(series, number..=number);
        }
        Ok(())
    }

    fn place_in_series(&self, part: &Part) -> Option<(Series, u64)> {
        Series::of_key(&part.key, self.shared.is_in_series)
    }

    fn follows(&self, one: &Part, next: &Part) -> bool {
        let places = self.place_in_series(one).zip(self.place_in_series(next));
        places.is_some_and(|(one, next)| one.0 == next.0 && one.1 < next.1)
    }

    fn stripe_of<'a>(&self, parts: &'a [Part]) -> Option<PutStripe<'a>> {
        let (series, _) = self.place_in_series(parts.first()?)?;
        Some(PutStripe { series, parts })
    }
}

impl PutStripe<'_> {
    fn numbers(&self) -> impl Iterator<Item = u64> + '_ {
        self.parts.iter().filter_map(|part| Series::split(&part.key)).map(|(_, number)| number)
    }

    fn bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.value.len() as u64).sum()
    }
}
