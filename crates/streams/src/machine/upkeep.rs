//! What falls due without a command of a client: entries that groups with a policy give up, and what
//! retention removes. The shard's leader searches for it and proposes it, so that every replica
//! does it at the same place in the log.

use std::ops::Bound;

use base::EntryId;

use crate::api::command::{Command, Stamp};
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::limits::UPKEEP_ENTRIES_MAX;
use crate::data::block::Blocks;
use crate::data::deadlines::Fate;
use crate::data::group::Group;
use crate::data::stream::Stream;
use crate::shard::state::State;
use crate::shard::view::View;

/// The most streams that one search examines.
const STREAMS_MAX: usize = 1000;
/// The most entries that one command gives up: their blocks are read and their fields copied.
const GIVEN_UP_MAX: usize = 100;

/// The stream at which the last search ended. The next one continues behind it and goes round, so
/// that every stream has its turn.
#[derive(Clone, Copy, Debug, Default)]
pub struct UpkeepPosition(Option<StreamNumber>);

impl State {
    /// Whether any stream has a retention or a group with a policy.
    pub fn has_upkeep(&self) -> bool {
        !self.upkeep.is_empty()
    }

    /// Searches for what is due at the greater of the shard clock and `stamp`. Returns commands for
    /// the first stream that has any.
    pub fn search_upkeep(
        &self,
        blocks: &dyn Blocks,
        stamp: Stamp,
        position: &mut UpkeepPosition,
    ) -> Result<Vec<Command>, Fault> {
        let now_ms = self.clock.max(stamp).now_ms;
        let (mut entries_left, last) = (UPKEEP_ENTRIES_MAX, position.0);
        let behind = (last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let before = last.into_iter().flat_map(|last| self.upkeep.range(..=last));
        for number in self.upkeep.range(behind).chain(before).take(STREAMS_MAX) {
            position.0 = Some(*number);
            let Some(stream) = self.streams.get(number) else { continue };
            let commands = stream.upkeep(blocks, self.at(now_ms), &mut entries_left)?;
            if !commands.is_empty() || entries_left == 0 {
                return Ok(commands);
            }
        }
        Ok(Vec::new())
    }
}

impl Stream {
    fn upkeep(
        &self,
        blocks: &dyn Blocks,
        view: View<'_>,
        entries_left: &mut usize,
    ) -> Result<Vec<Command>, Fault> {
        let (key, retention) = (self.key.clone(), self.retention);
        let cut = self.retention_cut(view.now_ms());
        let mut commands: Vec<Command> =
            cut.map(|from| Command::Retain { key, retention, from }).into_iter().collect();
        for (name, group) in &self.groups {
            let ids = self.due_in(blocks, group, view, entries_left)?;
            if !ids.is_empty() || !group.leaving.is_empty() {
                let (key, group) = (self.key.clone(), name.clone());
                commands.push(Command::GroupDue { key, group, ids });
            }
        }
        Ok(commands)
    }

    /// The entries that a group is to give up, and those that are due and no longer exist. Of the
    /// entries that wait for a reader it examines the longest overdue.
    fn due_in(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        view: View<'_>,
        entries_left: &mut usize,
    ) -> Result<Vec<EntryId>, Fault> {
        let Some(deadlines) = group.deadlines() else { return Ok(Vec::new()) };
        let now_ms = view.now_ms();
        let given_up_max = if view.is_dead_letter_blocked(group) { 0 } else { GIVEN_UP_MAX };
        let mut ids: Vec<EntryId> =
            deadlines.due(Fate::GiveUp, now_ms).take(given_up_max).collect();
        for id in deadlines.due(Fate::DeliverAgain, now_ms).take(*entries_left) {
            *entries_left -= 1;
            if ids.len() < GIVEN_UP_MAX && !self.still_contains(blocks, id)? {
                ids.push(id);
            }
        }
        Ok(ids)
    }
}
