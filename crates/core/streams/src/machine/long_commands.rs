//! Recognises the rare commands whose time grows with a backlog, before they are applied. This is a hint for
//! elections, and no reply depends on it.

use base::EntryId;

use crate::api::command::{Add, Command, Keep, Trim};
use crate::api::memory::{Footprint, MemoryKind};
use crate::data::stream::Stream;
use crate::shard::state::State;

/// A lower bound of the memory of one pending entry, blocked entry, consumer or group.
const ITEM_BYTES_MIN: usize = 50;

impl State {
    /// An upper bound of the pending and blocked entries, consumers and groups of the shard.
    pub fn group_items(&self) -> u64 {
        items_in(self.footprint())
    }

    /// How many of those a command may visit without naming them.
    pub fn visited_items(&self, command: &Command) -> u64 {
        let of_step = |step: &Command| -> u64 {
            let streams = step.keys().filter_map(|key| self.loaded(key));
            match step {
                Command::Flush => self.group_items(),
                Command::Trim { trim, .. } | Command::Add(Add { trim: Some(trim), .. }) => {
                    streams.map(|it| trimmed_items(it, &trim.with_limit(&self.settings))).sum()
                }
                Command::SetPolicy { .. }
                | Command::UpdatePolicy { .. }
                | Command::GroupSetId { .. }
                | Command::GroupDestroy { .. }
                | Command::ConsumerDelete { .. }
                | Command::SetId { .. }
                | Command::Copy { .. }
                | Command::DeleteKeys { .. } => streams.map(|it| items_in(it.footprint())).sum(),
                _ => 0,
            }
        };
        command.with_steps().map(of_step).sum()
    }
}

fn items_in(footprint: Footprint) -> u64 {
    let kinds =
        [MemoryKind::Pending, MemoryKind::Blocked, MemoryKind::Consumers, MemoryKind::Groups];
    kinds.into_iter().map(|kind| (footprint[kind] / ITEM_BYTES_MIN) as u64).sum()
}

fn trimmed_items(stream: &Stream, trim: &Trim) -> u64 {
    let removed = match trim.keep {
        Keep::Newest(newest) => stream.length.saturating_sub(newest),
        Keep::From(from) => stream
            .walk_from(EntryId::MIN)
            .take_while(|it| it.first() < from)
            .map(|it| it.live())
            .sum(),
    };
    removed
        .min(trim.limit())
        .saturating_mul(stream.groups.len() as u64)
        .min(items_in(stream.footprint()))
}
