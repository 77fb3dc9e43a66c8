//! What a promotion reads from a shard's state, and changes in it. No log entry does this: the result is
//! the first checkpoint of a new cluster, whose other replicas copy it.

use std::ops::RangeInclusive;

use base::{NodeId, SlotId};

use crate::api::defaults::{Defaults, PrefixDefaults};
use crate::api::error::Fault;
use crate::api::rules::Rules;
use crate::api::split::{SplitProgress, SplitStep};
use crate::data::block::Blocks;
use crate::shard::state::State;

/// More tokens than the old cluster can have handed out since: a million a second for twelve days.
const NUMBERS_SKIPPED: u64 = 1 << 40;

/// What a shard knows of its cluster. The meta group's replica beside it may know less, or more.
#[derive(Clone, Debug)]
pub struct Standing {
    /// `None` if it has never taken part in a split.
    pub owned: Option<RangeInclusive<SlotId>>,
    /// The slots that depart in a split that is under way, and how far that is.
    pub departing: Option<(RangeInclusive<SlotId>, SplitProgress)>,
    pub split_number: u64,
    pub settings_revision: u64,
    pub defaults: Defaults,
    pub rules: Rules,
    /// The highest id of a node that has sent it commands.
    pub node_max: Option<NodeId>,
}

/// What becomes of a shard's slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PromotedSlots {
    /// It keeps those that it owns. A split is cancelled before its cut, and ended after it.
    Keep,
    /// Its split is cut and ended, because the new shard is there already.
    Cut,
    /// Its split stays at the cut, under this number. The new cluster makes the new shard.
    SplitGoesOn { number: u64 },
}

impl State {
    /// What the shard knows of its cluster.
    pub fn standing(&self) -> Standing {
        let prefixes = self.defaults.by_prefix.iter().map(|(prefix, covering)| PrefixDefaults {
            prefix: prefix.clone(),
            retention: covering.retention,
            idle_ms: covering.idle.map(|idle| idle.ms),
        });
        Standing {
            owned: self.owned_slots(),
            departing: self.departing_slots(),
            split_number: self.slots.split_number,
            settings_revision: self.settings.revision,
            defaults: Defaults { revision: self.defaults.revision, prefixes: prefixes.collect() },
            rules: self.rules,
            node_max: self.sessions.by_id.keys().map(|id| id.node).max(),
        }
    }

    /// Fits the shard into the new cluster's map, and makes the old cluster's later tokens worthless.
    ///
    /// # Errors
    /// A block can't be read.
    pub fn promote(&mut self, blocks: &dyn Blocks, slots: PromotedSlots) -> Result<(), Fault> {
        self.stream_next += NUMBERS_SKIPPED;
        if let Some(departed) = &mut self.departed {
            departed.state.stream_next += NUMBERS_SKIPPED;
        }
        let next_step = match slots {
            PromotedSlots::Keep => SplitStep::Cancel,
            PromotedSlots::Cut => SplitStep::Cut,
            PromotedSlots::SplitGoesOn { number } => {
                self.slots.split_number = number;
                return Ok(());
            }
        };
        let number = self.slots.split_number;
        self.split(blocks, number, next_step)?;
        while self.departed.is_some() {
            self.split(blocks, number, SplitStep::End)?;
        }
        Ok(())
    }
}
