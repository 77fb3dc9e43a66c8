//! Removes blocks that every replica has lost. The block index has all the information needed, so no
//! block is read. Pending entries in the removed blocks stay pending, as after a trim.

use base::EntryId;

use crate::api::error::Fault;
use crate::api::event::Event;
use crate::api::lost::{LostBlocks, LostEntries};
use crate::api::reply::Reply;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::Section;
use crate::data::groups::losses::Losses;
use crate::data::stream::Stream;
use crate::shard::dirty;
use crate::shard::listed::Listed;
use crate::shard::state::State;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// Removes the lost blocks from their streams, and replies with the number of entries in them.
    /// Changes nothing if the blocks are gone already.
    pub(super) fn write_off(&mut self, all: &[LostBlocks]) -> Outcome {
        let mut count = 0;
        for lost in all {
            let Some(entries) = self.state.lost_entries(self.blocks, lost)? else { continue };
            let losses = self.losses(&entries.key);
            let Some(stream) = self.state.numbered_mut(lost.stream) else { continue };
            stream.write_off(self.blocks, lost, &entries, losses)?;
            count += entries.count;
            self.state.note_dirty_bytes(dirty::RECORD_BYTES);
            self.events.push(Event::Deleted { key: entries.key });
        }
        Ok(Reply::Count(count))
    }
}

impl State {
    /// The id range and number of the entries in the `lost` blocks; `None` if there are none. Loads
    /// their stream if it is evicted.
    pub fn lost_entries(
        &mut self,
        blocks: &dyn Blocks,
        lost: &LostBlocks,
    ) -> Result<Option<LostEntries>, Fault> {
        let Some(key) = self.listed_as(lost.stream).map(Listed::to_key) else { return Ok(None) };
        self.load_key(blocks, &key)?;
        let Some(stream) = self.find_stream(&key) else { return Ok(None) };
        let sections = stream.sections_of(blocks, lost)?;
        let count = sections.iter().map(Section::live).sum();
        let ends = sections.first().zip(sections.last());
        Ok(ends.map(|(head, end)| LostEntries {
            key,
            first: head.first(),
            last: end.last(),
            count,
        }))
    }
}

impl Stream {
    /// The sections that consist of lost blocks. Fetches only pages that have other blocks, too.
    fn sections_of(&self, blocks: &dyn Blocks, lost: &LostBlocks) -> Result<Vec<Section>, Fault> {
        let mut sections = Vec::new();
        let mut walk = self.walk_from(EntryId::MIN);
        while let Some(section) = walk.next() {
            let Some((first, last)) = section.numbers().map(|it| it.into_inner()) else { break };
            if lost.first <= first && last <= lost.last {
                sections.push(section);
            } else if let Section::Page(folded) = section
                && first <= lost.last
                && lost.first <= last
            {
                walk.open(blocks, &folded)?;
            }
        }
        Ok(sections)
    }

    fn write_off(
        &mut self,
        blocks: &dyn Blocks,
        lost: &LostBlocks,
        entries: &LostEntries,
        losses: Losses,
    ) -> Result<(), Fault> {
        // As after XDEL: the lag of groups can no longer be told from the counters.
        if self.first_id() < entries.first {
            self.note_deleted(entries.last);
        }
        self.lose_unreadable(entries, losses);
        for section in self.sections_of(blocks, lost)? {
            match section {
                Section::Block(span) => self.drop_span(blocks, &span)?,
                Section::Page(folded) => self.drop_page(&folded),
            }
        }
        Ok(())
    }
}
