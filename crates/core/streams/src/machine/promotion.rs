//! Reads and adjusts a shard's state for its promotion into a new cluster. No log entry makes these
//! changes: the result is the first checkpoint of the new cluster, whose other replicas copy it.

use std::ops::RangeInclusive;

use base::{NodeId, SlotId};

use crate::api::defaults::{Defaults, PrefixDefaults};
use crate::api::error::Fault;
use crate::api::rules::Rules;
use crate::api::split::{SplitProgress, SplitStep};
use crate::data::blocks::block::Blocks;
use crate::shard::state::State;

/// The numbers that a promotion skips. The old cluster can't have issued this many tokens beyond those that
/// this replica knows: that would take a million a second for twelve days.
const NUMBERS_SKIPPED: u64 = 1 << 40;

/// The cluster's configuration as one shard has recorded it. The meta group's replica on the same node
/// may be behind or ahead of this.
#[derive(Clone, Debug)]
pub struct Standing {
    /// The slots that the shard owns; `None` if it has never taken part in a split.
    pub owned: Option<RangeInclusive<SlotId>>,
    /// The slots that depart in a split that is under way, and the progress of that split.
    pub departing: Option<(RangeInclusive<SlotId>, SplitProgress)>,
    pub split_number: u64,
    pub settings_revision: u64,
    pub defaults: Defaults,
    pub rules: Rules,
    /// The highest id among the nodes that have sent commands to the shard.
    pub node_max: Option<NodeId>,
}

/// What a promotion does with a shard's slots, and with its split if one is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PromotedSlots {
    /// The shard keeps the slots that it owns. A split is cancelled if it has not reached its cut, and
    /// ended if it has.
    Keep,
    /// The shard gives up the slots of its split and ends the split, because the node already has the
    /// new shard that owns them.
    Cut,
    /// The shard's split stays at the cut, and gets `number` as its number. The new cluster creates
    /// the new shard.
    SplitGoesOn { number: u64 },
}

impl State {
    /// The cluster's configuration as this shard has recorded it.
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

    /// Fits the shard into the new cluster's map. Also skips a range of token numbers, so that tokens
    /// which the old cluster issued after this state match none of the new cluster's.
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
