//! The one way in which a command changes a timetable, so that each change is charged.

use super::context::ApplyContext;
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::limits::{RECENT_PARTS, REWRITTEN_PAGE_ITEMS, REWRITTEN_RECENT_PAGE_ITEMS};
use crate::api::rules::Behaviour;
use crate::data::blocks::block::Blocks;
use crate::data::timetable::Timetable;
use crate::data::timetable::parts::PartRef;
use crate::shard::dirty::{self, Dirty};

impl ApplyContext<'_> {
    /// Changes the timetable of a stream that exists, and sets the stream's timer. Charges the pages that this rewrites,
    /// and what the next checkpoint has to write.
    pub(super) fn change_timetable(
        &mut self,
        key: &[u8],
        change: impl FnOnce(&mut Timetable, &dyn Blocks) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let Some(stream) = self.state.find_stream_mut(key) else { return Ok(()) };
        let number = stream.number;
        let timetable = stream.timetable_mut();
        // A new timetable must reach the next checkpoint even if it stays empty, or a restart would lose its counters.
        timetable.parts.unsaved.counters = true;
        let first_part = timetable.parts.number_next;
        let before = charge_of(timetable);
        change(timetable, self.blocks)?;
        let after = charge_of(timetable);
        let rewritten = std::mem::take(&mut timetable.parts.rewritten);
        if self.state.rules.has(Behaviour::PagesCount) {
            self.count_rewritten(number, first_part, &rewritten);
        }
        self.state.note_dirty_bytes(dirty::KEY_BYTES + after.bytes.saturating_sub(before.bytes));
        self.state.note_dirty_parts(after.parts.saturating_sub(before.parts));
        self.state.note_freed_bytes(after.freed_bytes - before.freed_bytes);
        self.state.update_timer(key);
        Ok(())
    }

    /// `first_part` is the number of the first part that the change has added. Only the numbers of the pages decide,
    /// since replicas differ in what they have in memory.
    fn count_rewritten(&mut self, stream: StreamNumber, first_part: u64, pages: &[PartRef]) {
        let running = &mut self.state.running;
        let first_of_command = *running.rewritten.first_parts.entry(stream).or_insert(first_part);
        for page in pages {
            let is_recent = page.number + RECENT_PARTS >= first_part;
            running.handled_items +=
                if is_recent { REWRITTEN_RECENT_PAGE_ITEMS } else { REWRITTEN_PAGE_ITEMS };
            if page.number < first_of_command {
                running.rewritten.bytes += page.bytes as u64;
            }
        }
    }
}

/// The size of a timetable's changes that the next checkpoint must write. A page counts once, however often it
/// changes.
fn charge_of(timetable: &Timetable) -> Dirty {
    let unsaved = &timetable.parts.unsaved;
    let parts = unsaved.added.len() + unsaved.removed.len();
    Dirty { bytes: unsaved.added_bytes, parts, freed_bytes: unsaved.removed_bytes }
}
