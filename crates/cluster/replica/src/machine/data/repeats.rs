//! Gives a gateway the reply to a command that was applied before. It is the [original](super::originals), or none.

use base::planted::{Bug, is_planted};
use streams::Origin;
use streams::reply::{EntryRef, Reply};

use super::Data;
use super::originals::CommandId;
use crate::machine::Broken;
use crate::runtime::types::RunReply;

impl Data {
    /// The reply that was withheld from a gateway. `None` if this replica has yet to apply its command.
    pub fn withheld_reply(
        &mut self,
        origin: Origin,
        sequence: u64,
    ) -> Result<Option<RunReply>, Broken> {
        if self.state.last_applied(&origin) < Some(sequence) {
            return Ok(None);
        }
        let command = (origin, sequence);
        let kept =
            self.originals.copy_of(command).or_else(|| self.state.kept_reply(&origin, sequence));
        kept.cloned()
            .map_or(Ok(RunReply::Lost), |kept| self.build_original(command, kept))
            .map(Some)
    }

    /// Notes where the entries of a reply are. The state must still have them as the reply saw them.
    pub(super) fn note_original(
        &mut self,
        command: CommandId,
        reply: &Reply<EntryRef>,
    ) -> Result<(), Broken> {
        let (places, blocks) = self.blocks.open(|blocks| self.state.places(blocks, reply))?;
        self.originals.add(command, places, blocks);
        Ok(())
    }

    /// The reply to a command that the log has once more.
    pub(super) fn repeat(
        &mut self,
        command: CommandId,
        kept: Reply<EntryRef>,
    ) -> Result<RunReply, Broken> {
        if is_planted(Bug::RepeatReadsPresent) {
            return Ok(RunReply::Given(self.resolve(kept)?));
        }
        self.build_original(command, self.originals.copy_of(command).cloned().unwrap_or(kept))
    }

    fn build_original(
        &mut self,
        command: CommandId,
        kept: Reply<EntryRef>,
    ) -> Result<RunReply, Broken> {
        let original = if self.originals.contains(command) {
            self.originals.build(command, kept, |key| self.blocks.block_if_readable(key))
        } else if self.is_unchanged(&kept)? {
            Some(self.resolve(kept)?)
        } else {
            None
        };
        Ok(original.map_or(RunReply::Lost, RunReply::Given))
    }

    /// Copies the kept replies that have entries, before a split changes them.
    pub(super) fn copy_replies_with_entries(&mut self) -> Result<(), Broken> {
        let kept = self.state.kept_replies().filter(|(.., reply)| reply.concerns_entries());
        let commands = Vec::from_iter(kept.map(|(origin, sequence, _)| (origin, sequence)));
        commands.into_iter().try_for_each(|command| self.copy_reply(command))
    }

    /// Copies a kept reply out of the state, if its original can still be built.
    pub(super) fn copy_reply(&mut self, command: CommandId) -> Result<(), Broken> {
        let (origin, sequence) = command;
        let kept = self.state.kept_reply(&origin, sequence);
        let Some(kept) = kept.filter(|_| self.originals.copy_of(command).is_none()).cloned() else {
            return Ok(());
        };
        if !self.originals.contains(command) && self.is_unchanged(&kept)? {
            self.note_original(command, &kept)?;
        }
        self.originals.copy_reply(command, kept);
        Ok(())
    }

    /// Whether the present state gives the original of a kept reply. A block that can't be read counts as missing. It
    /// is reported when a command or a query needs it.
    fn is_unchanged(&mut self, kept: &Reply<EntryRef>) -> Result<bool, Broken> {
        self.blocks.open(|blocks| self.state.load_for_reply(blocks, kept))?;
        Ok(self.blocks.open(|blocks| self.state.gives_original(blocks, kept)).unwrap_or(false))
    }
}
