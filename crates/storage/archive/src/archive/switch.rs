//! Makes a checkpoint current. Whatever it does to archived parts becomes changes of the archive's
//! records, which the wrapped store makes in the same switch. New files are durable before it, and
//! old ones are given up after it.
//!
//! *Invariant:* before and after the switch, each part of the checkpoint has one place: the store, or
//! one extent of a durable file. So a crash leaves at worst a file that nothing lists.
//!
//! *Example:* an extent lists the blocks 1 to 8 of a stream. A checkpoint has trimmed 1 and 2 away, and
//! stages a new block 5 after an XDEL. Its switch takes 1, 2 and 5 out of the extent, so that 5 is read
//! from the store. The file is unchanged, and has garbage until it is compacted.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use base::ShardId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;
use store::{CheckpointNumber, Error, PUT_PARTS_MAX, Part, Switch};

use super::state::{Archive, STEP_ITEMS, Staged, Writing};
use crate::catalogue::Catalogue;
use crate::edit;
use crate::layout::FileId;
use crate::layout::records::{Extent, Listing, RESERVED, SCRUB};
use crate::numbers::Numbers;
use crate::series::{IsInSeries, Selection, Series};

/// The changes that a checkpoint switch makes to archivable parts.
#[derive(Default)]
struct Effects {
    /// The parts that the switch removes by their exact keys.
    removed: Selection,
    /// The parts that are removed by a dropped prefix which includes some bytes of the part number. The wrapped
    /// store gets their individual keys instead of the prefix, since it may keep several parts as one.
    dropped: Selection,
    /// The dropped prefixes that `dropped` does not cover.
    prefixes: BTreeSet<Bytes>,
    /// The parts that are staged in the wrapped store.
    stored: Selection,
    /// The parts that are removed or staged. Their older copies are obsolete.
    superseded: Selection,
    added: BTreeMap<Series, Vec<Extent>>,
}

/// The extents that a switch takes out and puts in, by the keys of their records.
#[derive(Default)]
struct ExtentChanges {
    old: BTreeMap<Bytes, Extent>,
    new: BTreeMap<Bytes, Extent>,
}

/// The listings that a switch sets or removes.
type ListingChanges = BTreeMap<FileId, Option<Listing>>;

impl Archive {
    pub(super) fn switch_to(&self, shard: ShardId, mut switch: Switch) -> Result<(), Error> {
        let number = switch.number;
        self.check_number(shard, number)?;
        let mut effects = Effects::take_from(&mut switch, self.shared.is_in_series)?;
        let mut writing = self.writing.lock();
        let staged = writing.staged.entry((shard, number)).or_default();
        self.finish_staged(staged)?;
        effects.add_staged(staged);
        let stored_bytes = staged.in_store_bytes;
        self.add_jobs(&mut writing, shard, &mut effects);

        let extents = self.change_extents(shard, &effects, &mut switch.removed)?;
        let listings = self.change_listings(shard, &extents, effects.is_replacement());
        let mut records = records(&extents, &listings, &mut switch.removed);
        let work = self.work(&mut writing, shard);
        if work.unsaved_scrub_bytes.is_some() && self.shared.inventory.has_files(shard) {
            records.push(Part { key: Bytes::from_static(SCRUB), value: work.scrub.encode() });
        }
        if is_planted(Bug::FileDeletedEarly) {
            self.delete_unlisted(&listings)?;
        }

        self.put_records(shard, number, &records)?;
        let switched = if effects.is_replacement() {
            self.store.replace(shard, number, switch.meta)
        } else {
            self.store.switch(shard, switch)
        };
        writing.note_outcome(switched)?;

        self.shared.inventory.switched(shard, listings);
        writing.staged.retain(|(of, staged), _| *of != shard || *staged > number);
        let work = self.work(&mut writing, shard);
        work.ready.clear();
        work.unmoved_bytes = work.unmoved_bytes.saturating_add(stored_bytes);
        work.has_new_extents |= !effects.added.is_empty();
        work.unsaved_scrub_bytes = None;
        self.awaiting_switch.lock().remove(&shard);
        Ok(())
    }

    pub(super) fn forget_shard(&self, shard: ShardId) -> Result<(), Error> {
        let mut writing = self.writing.lock();
        let forgotten = self.store.forget(shard);
        writing.note_outcome(forgotten)?;

        let inventory = &self.shared.inventory;
        let listed = inventory.files_of(shard, |_| true);
        inventory.switched(shard, listed.into_iter().map(|file| (file, None)).collect());
        writing.staged.retain(|(of, _), _| *of != shard);
        writing.work.remove(&shard);
        writing.moving.take_if(|(of, _)| *of == shard);
        self.unreadable.lock().remove(&shard);
        self.awaiting_switch.lock().remove(&shard);
        // They may be all that the shard had, and its replacement needs their space.
        self.give_up_strays(&mut writing, |file| file.shard == shard);
        Ok(())
    }

    fn finish_staged(&self, staged: &mut Staged) -> io::Result<()> {
        if staged.has_failed {
            return Err(io::Error::other("an earlier write to the archive failed"));
        }
        let Some(file) = staged.open.take() else { return Ok(()) };
        let finished = self.finish_file(file);
        staged.has_failed = finished.is_err();
        staged.add_file(finished?);
        Ok(())
    }

    /// Excludes the parts that the switch removes or replaces from the new files of the shard's background
    /// jobs. Then adds the extents of the finished files to `effects`.
    fn add_jobs(&self, writing: &mut Writing, shard: ShardId, effects: &mut Effects) {
        if let Some((_, file)) = writing.moving.as_mut().filter(|(of, _)| *of == shard) {
            file.live_mut().for_each(|(series, live)| effects.take_out(series, live));
        }
        let work = self.work(writing, shard);
        if let Some(file) = work.compaction.as_mut().and_then(|it| it.file.as_mut()) {
            file.live_mut().for_each(|(series, live)| effects.take_out(series, live));
        }
        for extent in work.ready.iter_mut().flat_map(|file| &mut file.extents) {
            effects.take_out(extent.series, &mut extent.live);
            effects.add(extent);
        }
    }

    /// Computes how a switch changes the extents. Also adds to `removed` the keys of the series' parts that
    /// must leave the store.
    fn change_extents(
        &self,
        shard: ShardId,
        effects: &Effects,
        removed: &mut Vec<Bytes>,
    ) -> Result<ExtentChanges, Error> {
        let has_extents = self.shared.inventory.has_files(shard) && !effects.is_replacement();
        let pin = if has_extents { self.store.pin(shard)? } else { None };
        let catalogue = pin.as_deref().map(|pin| Catalogue { shard, pin });
        let mut changes = ExtentChanges::default();
        if let Some(catalogue) = catalogue {
            for extent in effects.prefixes.iter().flat_map(|it| catalogue.extents(it, b"")) {
                let extent = extent?;
                changes.old.insert(extent.record_key(), extent);
            }
        }
        for series in effects.series() {
            let added = effects.added.get(&series).map_or(&[][..], Vec::as_slice);
            let superseded = effects.superseded.get(series).cloned().unwrap_or_default();
            let mut before = Vec::new();
            if !effects.drops(series) {
                if let Some(catalogue) = catalogue {
                    before = touched(catalogue, series, &superseded, added)?;
                }
                removed.extend(self.keys_to_remove(shard, series, effects, &before)?);
            }
            let after = edit::apply(&before, &superseded, added);
            debug_assert!(are_disjoint(&after), "two extents list the same part");
            changes.old.extend(before.into_iter().map(|extent| (extent.record_key(), extent)));
            changes.new.extend(after.into_iter().map(|extent| (extent.record_key(), extent)));
        }
        Ok(changes)
    }

    /// The keys of a series that the switch removes from the store, or moves from there to a file.
    fn keys_to_remove(
        &self,
        shard: ShardId,
        series: Series,
        effects: &Effects,
        extents: &[Extent],
    ) -> Result<Vec<Bytes>, Error> {
        let mut elsewhere = effects.stored.get(series).cloned().unwrap_or_default();
        extents.iter().for_each(|extent| elsewhere.insert_all(&extent.live));
        let named = effects.removed.get(series).map(|it| it.without(&elsewhere));
        let mut keys: Vec<Bytes> =
            named.unwrap_or_default().iter().map(|number| series.key(number)).collect();

        let mut unnamed = effects.dropped.get(series).cloned().unwrap_or_default();
        let added = effects.added.get(&series).into_iter().flatten();
        added.for_each(|extent| unnamed.insert_all(&extent.live));
        for range in unnamed.without(&elsewhere).ranges() {
            let last = series.key(*range.end());
            let mut after = series.before(*range.start());
            let limit = range.take(STEP_ITEMS).count();
            while after < last {
                let listed = self.store.keys(shard, &series.0, Some(&after), limit)?;
                let Some(next) = listed.last().cloned() else { break };
                keys.extend(listed.into_iter().filter(|key| *key <= last));
                after = next;
            }
        }
        Ok(keys)
    }

    fn change_listings(
        &self,
        shard: ShardId,
        extents: &ExtentChanges,
        is_replacement: bool,
    ) -> ListingChanges {
        let inventory = &self.shared.inventory;
        let mut live_bytes = BTreeMap::new();
        if is_replacement {
            live_bytes.extend(inventory.files_of(shard, |_| true).into_iter().map(|it| (it, 0)));
        }
        let listed = |file| inventory.listing(shard, file).map_or(0, |it| it.live_bytes);
        for extent in extents.new.values() {
            let file = extent.file();
            *live_bytes.entry(file).or_insert_with(|| listed(file)) += extent.live_bytes();
        }
        for extent in extents.old.values() {
            let file = extent.file();
            *live_bytes.entry(file).or_insert_with(|| listed(file)) -= extent.live_bytes();
        }

        let now_ms = self.clock.wall_ms();
        let mut changes = ListingChanges::new();
        for (file, live_bytes) in live_bytes {
            let before = inventory.listing(shard, file);
            let facts = inventory.facts(file).expect("it is listed or claimed");
            let is_whole = live_bytes >= facts.parts_bytes;
            let removed_ms = before.and_then(|it| it.removed_ms).or((!is_whole).then_some(now_ms));
            let after = (live_bytes > 0).then_some(Listing { facts, live_bytes, removed_ms });
            // A replacement drops all records, so it needs those that stay the same, too.
            if after != before || is_replacement {
                changes.insert(file, after);
            }
        }
        changes
    }

    fn put_records(
        &self,
        shard: ShardId,
        number: CheckpointNumber,
        records: &[Part],
    ) -> Result<(), Error> {
        records.chunks(PUT_PARTS_MAX).try_for_each(|chunk| self.store.put(shard, number, chunk))
    }

    /// Deletes the files whose listings the switch removes. Only the planted defect `Bug::FileDeletedEarly`
    /// calls this.
    fn delete_unlisted(&self, listings: &ListingChanges) -> io::Result<()> {
        let mut unlisted = listings.iter().filter(|(_, listing)| listing.is_none());
        unlisted.try_for_each(|(file, _)| self.shared.files.delete(*file))
    }
}

fn are_disjoint(extents: &[Extent]) -> bool {
    let mut all = Numbers::default();
    extents.iter().for_each(|extent| all.insert_all(&extent.live));
    all.count() == extents.iter().map(|extent| extent.live.count()).sum::<u64>()
}

impl Writing {
    /// Returns `outcome` unchanged. Any error other than misuse disables the deletion of files, because it is
    /// then unknown whether the store has made the change.
    fn note_outcome(&mut self, outcome: Result<(), Error>) -> Result<(), Error> {
        if !matches!(outcome, Ok(()) | Err(Error::Misuse(_))) {
            self.may_delete = false;
        }
        outcome
    }
}

impl Effects {
    /// Moves the removed keys and dropped prefixes that select parts within a series from `switch` into a new
    /// `Effects`.
    fn take_from(switch: &mut Switch, is_in_series: IsInSeries) -> Result<Self, Error> {
        let covers_records = |prefix: &Bytes| !prefix.is_empty() && RESERVED.starts_with(prefix);
        let mut keys = switch.removed.iter().chain(&switch.dropped_prefixes);
        if keys.any(|key| **key >= *RESERVED) || switch.dropped_prefixes.iter().any(covers_records)
        {
            return Err(Error::Misuse("a part's key is reserved for the archive"));
        }
        let mut effects = Self::default();
        for key in std::mem::take(&mut switch.removed) {
            match Series::of_key(&key, is_in_series) {
                Some((series, number)) => effects.removed.insert(series, number..=number),
                None => switch.removed.push(key),
            }
        }
        for prefix in std::mem::take(&mut switch.dropped_prefixes) {
            match Series::of_prefix(&prefix, is_in_series) {
                Some((series, numbers)) => effects.dropped.insert(series, numbers),
                None => {
                    effects.prefixes.insert(prefix.clone());
                    switch.dropped_prefixes.push(prefix);
                }
            }
        }
        effects.superseded.add(&effects.removed);
        effects.superseded.add(&effects.dropped);
        Ok(effects)
    }

    fn add_staged(&mut self, staged: &Staged) {
        self.stored = staged.in_store.clone();
        self.superseded.add(&staged.in_store);
        self.superseded.add(&staged.in_files);
        staged.extents.iter().for_each(|extent| self.add(extent));
    }

    fn add(&mut self, extent: &Extent) {
        if !extent.live.is_empty() {
            self.added.entry(extent.series).or_default().push(extent.clone());
        }
    }

    fn is_replacement(&self) -> bool {
        self.prefixes.contains(&b""[..])
    }

    /// Whether one of the dropped prefixes covers the whole series.
    fn drops(&self, series: Series) -> bool {
        (0..=series.0.len()).any(|end| self.prefixes.contains(&series.0[..end]))
    }

    /// Keeps in `live` only the numbers of the parts that the switch neither removes nor replaces.
    fn take_out(&self, series: Series, live: &mut Numbers) {
        *live = if self.drops(series) {
            Numbers::default()
        } else {
            self.superseded.others(series, live)
        };
    }

    fn series(&self) -> BTreeSet<Series> {
        self.superseded.iter().map(|(series, _)| series).chain(self.added.keys().copied()).collect()
    }
}

/// The extents of a series that [`edit::apply`] needs, in order.
fn touched(
    catalogue: Catalogue<'_>,
    series: Series,
    superseded: &Numbers,
    added: &[Extent],
) -> Result<Vec<Extent>, Error> {
    let mut numbers = superseded.clone();
    added.iter().for_each(|extent| numbers.insert(extent.span()));
    let mut found: Vec<Extent> = Vec::new();
    for range in numbers.ranges() {
        let first = match found.last().map(|extent| *extent.span().end()) {
            Some(covered) if covered >= *range.end() => continue,
            Some(covered) => (covered + 1).max(*range.start()),
            None => *range.start(),
        };
        found.extend(catalogue.overlapping(series, &(first..=*range.end()))?);
    }
    Ok(found)
}

/// Encodes the changed extents and listings as records for the wrapped store. Adds the keys of obsolete records
/// to `removed`.
fn records(
    extents: &ExtentChanges,
    listings: &ListingChanges,
    removed: &mut Vec<Bytes>,
) -> Vec<Part> {
    let ExtentChanges { old, new } = extents;
    removed.extend(old.keys().filter(|key| !new.contains_key(*key)).cloned());
    let changed = new.iter().filter(|(key, extent)| old.get(*key) != Some(extent));
    let mut records: Vec<Part> =
        changed.map(|(key, extent)| Part { key: key.clone(), value: extent.encode() }).collect();
    for (file, listing) in listings {
        let key = Listing::record_key(*file);
        match listing {
            Some(listing) => records.push(Part { key, value: listing.encode() }),
            None => removed.push(key),
        }
    }
    records
}
