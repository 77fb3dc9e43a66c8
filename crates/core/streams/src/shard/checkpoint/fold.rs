//! Folding the indexes of a shard's streams, a bounded part in each checkpoint. It changes no reply,
//! no event and no hash.
//!
//! ```text
//! loose ── checkpoint ──> folded, resident ── release ──> folded, fetched on demand
//!   ^                           │                           │
//!   └────────── a command deletes from the page ────────────┘
//! ```

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::id::{PageNumber, StreamNumber};
use crate::api::limits::PAGE_BLOCKS;
use crate::api::rules::Behaviour;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::index_page::{Folded, IndexPage};
use crate::data::stream::Stream;
use crate::shard::listed::Listed;
use crate::shard::state::State;

/// The most index pages that a checkpoint folds in addition to the number that commands have filled or unfolded
/// since the previous checkpoint. They take a few milliseconds.
const SPARE_PAGES_MAX: usize = 64;

/// The most unchanged streams that one checkpoint visits to fold their indexes.
const VISITS_MAX: usize = 256;

/// Whether some bytes can take the place of a damaged page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PageCheck {
    /// The bytes are the page that the state's summary describes.
    Expected,
    /// The state needs a page with other content.
    Differs,
    /// The state has no summary of this page, and never fetches it.
    Unneeded,
}

impl State {
    /// Whether a checkpoint has indexes to fold, even if nothing was applied since the last.
    pub fn wants_checkpoint(&self) -> bool {
        self.keys.folding.is_behind && !self.keys.folding.streams.is_empty()
    }

    /// The approximate number of blocks whose index entries wait to be folded into pages; 0 unless the
    /// state wants a checkpoint for that. Takes time in proportion to the number of their streams.
    pub fn blocks_to_fold(&self) -> u64 {
        if !self.wants_checkpoint() {
            return 0;
        }
        let streams = self.keys.folding.streams.iter().filter_map(|number| self.loaded_as(*number));
        streams.map(|stream| stream.index.loose.len() as u64).sum()
    }

    /// Folds index entries into pages, which can leave memory, for the checkpoint that is being made.
    pub(super) fn fold(&mut self) {
        if !self.rules.has(Behaviour::PagedIndex) {
            return;
        }
        for number in std::iter::from_fn(|| self.keys.folding.streams.pop_first()).take(VISITS_MAX)
        {
            if let Some(key) = self.keys.loaded.get_mut(&number)
                && !std::mem::replace(&mut key.is_listed, true)
            {
                self.local.changed.push(number);
            }
        }
        self.keys.folding.is_behind = !self.keys.folding.streams.is_empty();
        let mut spare = SPARE_PAGES_MAX;
        for number in &self.local.changed {
            let Some(stream) = self.keys.loaded.get_mut(number).and_then(|it| it.stream_mut())
            else {
                continue;
            };
            // As many pages as commands have made loose, so that folding keeps up with any load.
            let sealed_pages = stream.unsaved.sealed.len().div_ceil(PAGE_BLOCKS as usize);
            let earned = sealed_pages + stream.index.unfolded.len();
            let mut pages: Vec<_> = stream.foldable_pages().take(earned + spare + 1).collect();
            self.keys.folding.is_behind |= pages.len() > earned + spare;
            pages.truncate(earned + spare);
            spare -= pages.len().saturating_sub(earned);
            pages.into_iter().for_each(|(page, base)| stream.index.fold(page, base));
        }
    }

    /// Checks the value of a page's part, such as one from a peer. Reads `blocks` only if the stream
    /// is evicted. For a wrong value it takes time in proportion to the number of the stream's pages.
    pub fn check_page(
        &self,
        blocks: &dyn Blocks,
        stream: StreamNumber,
        page: PageNumber,
        value: &Bytes,
    ) -> Result<PageCheck, Fault> {
        let given = IndexPage::decode(value).ok().map(|it| it.folded());
        let Some(expected) = self.folded_page(blocks, stream, page, given.map(|it| it.base))?
        else {
            return Ok(PageCheck::Unneeded);
        };
        Ok(if given == Some(expected) { PageCheck::Expected } else { PageCheck::Differs })
    }

    /// Looks up the summary of a folded index page. Also searches streams that are evicted, are being restored,
    /// or have departed in a shard split.
    fn folded_page(
        &self,
        blocks: &dyn Blocks,
        number: StreamNumber,
        page: PageNumber,
        likely_base: Option<EntryId>,
    ) -> Result<Option<Folded>, Fault> {
        let find = |stream: &Stream| {
            let likely = likely_base.and_then(|base| stream.index.folded.at_or_before(&base));
            let mut candidates = likely.into_iter().chain(stream.index.folded.iter());
            let found = candidates.find(|(_, summary)| summary.number == page);
            found.map(|(base, summary)| Folded { base: *base, summary: *summary })
        };
        let restoring = self.restoring.values().find(|it| it.blocks.number == number);
        Ok(match (self.listed_as(number), restoring, &self.departed) {
            (Some(Listed::Loaded(key)), ..) => key.stream().and_then(find),
            (Some(Listed::Evicted(stub)), ..) => stub.fetch(blocks)?.stream().and_then(find),
            (None, Some(restoring), _) => find(&restoring.blocks),
            (None, None, Some(departed)) => {
                departed.state.folded_page(blocks, number, page, likely_base)?
            }
            (None, None, None) => None,
        })
    }
}
