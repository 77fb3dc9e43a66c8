//! Refuses a command whose reply is larger than its gateway can take. A command that has made a lasting change is never
//! refused for that: its leader withholds the reply until the gateway has the memory.

use super::compound::{Compound, Halt};
use crate::api::command::Command;
use crate::api::command::costs::Returns;
use crate::api::error::Refusal;
use crate::api::limits::BLOCK_BYTES_DEFAULT;
use crate::api::reply::{EntryRef, Reply};
use crate::shard::state::State;

impl State {
    /// Judges a command that takes values out of the state, such as a pop, by the size of those values. Deliveries
    /// leave their entries in the stream, and have limits of their own.
    pub(super) fn check_removed_values(&self, command: &Command) -> Option<Refusal> {
        self.running.reply_bytes_max?;
        let has_values = matches!(command.costs().returns, Returns::Elements(_) | Returns::Strings);
        (has_values && command.returns_data())
            .then(|| self.check_reply(self.command_bytes(command)))?
    }

    fn check_reply(&self, bytes: u64) -> Option<Refusal> {
        (bytes > self.running.reply_bytes_max?).then_some(Refusal::ReplyNeedsMemory(bytes))
    }
}

impl Compound<'_> {
    /// Counts the reply to a step or a script. `bytes` is its [`State::reply_bytes`].
    pub(super) fn count_reply(&mut self, reply: &Reply<EntryRef>, bytes: u64) -> Result<(), Halt> {
        // The first and the last block of a range also hold entries that the reply doesn't have.
        let certain_bytes = bytes.saturating_sub(2 * BLOCK_BYTES_DEFAULT);
        self.replied_bytes += certain_bytes.max(reply.kept_bytes() as u64);
        let refusal = self.state.check_reply(self.replied_bytes);
        refusal.filter(|_| !self.has_lasting_change()).map_or(Ok(()), |it| Err(Halt::Limit(it)))
    }
}
