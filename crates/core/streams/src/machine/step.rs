//! One step of the state machine: applying one command, or answering one query.

use super::work::items_after;
use crate::api::command::{Command, Stamp};
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::event::Event;
use crate::api::query::Query;
use crate::api::reply::{Deleted, EntryRef, Reply};
use crate::commands::context::ApplyContext;
use crate::data::blocks::block::Blocks;
use crate::queries;
use crate::queries::found::Found;
use crate::shard::dirty;
use crate::shard::state::State;
use crate::shard::view::View;

/// The reply to a command or a step, and its changes in order.
pub(super) struct Done {
    pub(super) reply: Reply<EntryRef>,
    pub(super) events: Vec<Event>,
}

impl State {
    /// Applies one command. For a transaction or a script it only moves the clock, removes the
    /// expired keys that it names and loads the others; the caller applies the steps.
    pub(super) fn apply_step(
        &mut self,
        blocks: &dyn Blocks,
        stamp: Stamp,
        command: &Command,
    ) -> Result<Done, Fault> {
        self.clock = self.clock.max(stamp);
        let work = command.costs_under(self.rules).work;
        self.running.handled_items += self.items_before(work);
        let now_ms = self.clock.now_ms;
        let mut context = ApplyContext { state: self, blocks, now_ms, stamp, events: Vec::new() };
        context.expire_named(command);
        let reply = match context.run(command) {
            Ok(reply) => reply,
            Err(Stop::Refused(refusal)) => Reply::Refused(refusal),
            Err(Stop::Fault(fault)) => return Err(fault),
        };
        let done = Done { reply, events: context.events };
        self.running.handled_items += items_after(work, &done);
        self.touch_changed(&done.events);
        self.restore_watched(&done);
        self.count_freed(&done.events);
        Ok(done)
    }

    /// Answers a query of a transaction or a script, in the same way on every replica.
    pub(super) fn answer_step(
        &self,
        blocks: &dyn Blocks,
        query: &Query,
    ) -> Result<Reply<EntryRef>, Fault> {
        let view = self.at(self.clock.now_ms).of_step();
        let reply = answer::<EntryRef>(view, blocks, query)?;
        // Descriptions and lists of names have no limit of their own.
        Ok(if reply.kept_bytes() as u64 > self.budgets.transaction_reply_bytes {
            Reply::Refused(Refusal::TransactionReadsTooMuch)
        } else {
            reply
        })
    }

    /// Adds the size of the blocks that a command has removed to the space that a checkpoint would free. Also
    /// counts the index pages that the removal unfolded as dirty bytes.
    fn count_freed(&mut self, events: &[Event]) {
        for event in events {
            if let Event::Trimmed { key } | Event::Deleted { key } = event
                && let Some(stream) = self.for_local_change(key)
            {
                let freed_bytes = stream.take_freed_bytes();
                let unfolded_blocks = std::mem::take(&mut stream.unsaved.unfolded_blocks);
                self.note_freed_bytes(freed_bytes);
                self.note_dirty_bytes(unfolded_blocks * dirty::INDEX_ENTRY_BYTES);
            }
        }
    }

    /// Restores the streams' WATCH numbers if the command has changed nothing. Mutable access to a stream
    /// clears its WATCH number in advance.
    fn restore_watched(&mut self, done: &Done) {
        if done.is_without_effect() {
            self.keep_watched();
        }
        self.running.unwatched.clear();
    }
}

impl Done {
    pub(super) fn refused(refusal: Refusal) -> Self {
        Self { reply: Reply::Refused(refusal), events: Vec::new() }
    }

    /// Whether the command certainly changed nothing.
    fn is_without_effect(&self) -> bool {
        let reply_allows_it = match &self.reply {
            // `Added` without an event is a duplicate. A group read that delivered nothing is
            // missing here, because it changes the time at which its consumer was last seen.
            Reply::Refused(_) | Reply::Count(0) | Reply::Added(_) => true,
            Reply::Deleted(all) => all.iter().all(|one| *one == Deleted::Missing),
            _ => false,
        };
        reply_allows_it && self.events.is_empty()
    }
}

/// Answers a query from a view. A refusal is a reply.
pub(super) fn answer<E: Found>(
    view: View<'_>,
    blocks: &dyn Blocks,
    query: &Query,
) -> Result<Reply<EntryRef>, Fault> {
    match queries::answer::answer::<E>(view, blocks, query) {
        Ok(reply) => Ok(reply),
        Err(Stop::Refused(refusal)) => Ok(Reply::Refused(refusal)),
        Err(Stop::Fault(fault)) => Err(fault),
    }
}
