//! The part of a data shard's machine that deals with blocks which the archive has lost: it finds
//! the commands that need one, names their entries, and writes them off.

use std::collections::BTreeSet;

use streams::command::{Command, ShardCommand, Stamp};
use streams::id::StreamNumber;
use streams::lost::{LostBlocks, LostEntries};
use streams::{FetchForecast, ForecastContext, Unapplied};

use super::Data;
use crate::machine::Broken;

/// The log entry that a leader is about to propose.
pub struct Proposing<'a> {
    pub stamp: Stamp,
    /// The effects of the earlier log entries that are proposed but not yet applied.
    pub earlier: &'a Unapplied,
    /// The effects of this log entry's commands that were checked so far.
    pub own: Unapplied,
    /// The streams that are known to have lost blocks.
    pub damaged: BTreeSet<StreamNumber>,
}

impl Data {
    /// Whether all blocks that a command will need are readable. Blocks on the store, as applying the
    /// command would, and leaves the blocks in the cache for when the command is applied.
    pub fn can_read_for(
        &mut self,
        proposing: &mut Proposing<'_>,
        command: &Command,
    ) -> Result<bool, Broken> {
        self.blocks.open(|blocks| self.state.load_for_command(blocks, command))?;
        let is_damaged = |stream| proposing.damaged.contains(&stream);
        let scripted = command.script_keys().into_iter();
        if scripted.filter_map(|key| self.state.loaded_number(key)).any(is_damaged) {
            return Ok(false);
        }
        let mut ahead = ForecastContext {
            state: &self.state,
            stamp: proposing.stamp,
            earlier: proposing.earlier,
            own: &mut proposing.own,
            is_damaged: &is_damaged,
        };
        let needs = self.blocks.open(|blocks| {
            let mut forecast = FetchForecast::new(blocks);
            forecast.add_command(&mut ahead, command);
            Ok(forecast.needs)
        });
        let read = needs.and_then(|needs| {
            let mut missing = needs.into_iter().filter(|(need, _)| self.blocks.must_fetch(*need));
            missing.try_for_each(|(need, _)| self.blocks.get(need).map(drop))
        });
        match read {
            Err(Broken::Store(store::Error::ArchiveDamaged { .. })) => Ok(false),
            read => read.map(|()| true),
        }
    }

    /// The entries that the state still has in these blocks.
    pub fn lost_entries(&mut self, all: &[LostBlocks]) -> Result<Vec<LostEntries>, Broken> {
        let Self { state, blocks, .. } = self;
        blocks.open(|blocks| {
            all.iter().filter_map(|lost| state.lost_entries(blocks, lost).transpose()).collect()
        })
    }

    /// Removes lost blocks from the state between two log entries, and returns the stream entries that
    /// they held. Every replica must do so at the same place in the log.
    pub fn write_off(&mut self, all: &[LostBlocks]) -> Result<Vec<LostEntries>, Broken> {
        let entries = self.lost_entries(all)?;
        let command = Command::Shard(ShardCommand::WriteOff(all.to_vec()));
        self.blocks.open(|blocks| self.state.apply(blocks, self.state.clock(), &command))?;
        Ok(entries)
    }
}
