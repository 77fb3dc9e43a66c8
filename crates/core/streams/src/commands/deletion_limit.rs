//! Limits how widely the deletions of one command may be spread. Each page of a stream's index in which it deletes an entry
//! is unfolded, and takes some 25 kB of memory until a checkpoint folds it again.

use std::collections::BTreeSet;

use crate::api::command::Command;
use crate::api::error::{Refusal, Stop};
use crate::api::limits::PAGE_BLOCKS;
use crate::api::rules::Behaviour;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::Section;
use crate::shard::state::State;

impl State {
    /// Notes the pages in which a command would delete, and refuses it if they are too many, together with those of the earlier
    /// steps. Pages count whether or not they are folded, since replicas differ in that.
    pub(crate) fn admit_deletions(
        &mut self,
        blocks: &dyn Blocks,
        command: &Command,
    ) -> Result<(), Stop> {
        let ids = command.costs().deletes;
        if ids.is_empty() || !self.rules.has(Behaviour::BoundedDeletions) {
            return Ok(());
        }
        let stream = command.keys().next().and_then(|key| self.loaded(key));
        let Some(stream) = stream.filter(|it| it.blocks_count() > PAGE_BLOCKS) else {
            return Ok(());
        };
        let mut pages = BTreeSet::new();
        for id in ids {
            let page =
                stream.locate(blocks, *id)?.and_then(|span| Section::Block(span).page_number());
            pages.extend(page.map(|page| (stream.number, page)));
        }
        self.running.deleted_in.extend(pages);
        if self.running.deleted_in.len() > self.budgets.deletion_pages {
            return Err(Refusal::DeletionTooWide.into());
        }
        Ok(())
    }
}
