//! Applies the steps by which a shard is split in two: see [`SplitStep`].

use base::SlotId;

use crate::api::error::{Fault, Refusal};
use crate::api::limits::SPLIT_KEPT_BYTES_MAX;
use crate::api::reply::{EntryRef, Reply};
use crate::api::split::{SplitProgress, SplitStep};
use crate::data::blocks::block::Blocks;
use crate::shard::slots::{Departed, ShardSlots};
use crate::shard::state::State;

impl State {
    /// Applies a step of the split with this number, if that step is next.
    pub(super) fn split(
        &mut self,
        blocks: &dyn Blocks,
        number: u64,
        step: SplitStep,
    ) -> Result<(), Fault> {
        let progress = self.split_progress(number);
        let is_next = progress == SplitProgress::NotBegun && !self.is_splitting();
        match (step, progress) {
            (SplitStep::Begin { first, cut, last }, _) if is_next && first < cut && cut <= last => {
                self.slots.owned = Some(first..=last);
                self.slots.departing = Some(cut..=last);
                self.slots.split_number = number;
                self.slots.progress = SplitProgress::Begun;
            }
            (SplitStep::Cancel, _) if is_next || progress == SplitProgress::Begun => {
                self.slots.split_number = number;
                self.finish_split();
            }
            (SplitStep::Cut, SplitProgress::Begun) => self.cut(blocks)?,
            (SplitStep::End, SplitProgress::Cut | SplitProgress::Ending) => self.drop_departed(),
            _ => {}
        }
        Ok(())
    }

    fn cut(&mut self, blocks: &dyn Blocks) -> Result<(), Fault> {
        let ShardSlots { owned: Some(owned), departing: Some(departing), .. } = self.slots.clone()
        else {
            return Ok(());
        };
        self.resolve_kept(blocks)?;
        let state = self.take_departing();
        self.departed = Some(Box::new(Departed { state, is_frozen: false, is_stored: false }));
        self.slots.owned = Some(*owned.start()..=SlotId(departing.start().0.saturating_sub(1)));
        self.slots.splits = self.slots.splits.saturating_add(1);
        self.slots.progress = SplitProgress::Cut;
        Ok(())
    }

    /// Puts the entries themselves into the kept replies that refer to departing streams, because
    /// sessions stay with this shard. Replies beyond [`SPLIT_KEPT_BYTES_MAX`] are forgotten instead:
    /// if their commands are sent again, the outcome is unknown.
    fn resolve_kept(&mut self, blocks: &dyn Blocks) -> Result<(), Fault> {
        let mut departing = Vec::new();
        for (id, session) in &self.sessions.by_id {
            let kept = session.kept.iter().enumerate().filter(|(_, it)| self.names_departing(it));
            departing.push((*id, kept.map(|(at, it)| (at, it.clone())).collect::<Vec<_>>()));
        }
        for (id, replies) in departing {
            let mut bytes = 0;
            for (at, reply) in replies {
                self.load_for_reply(blocks, &reply)?;
                bytes += self.reply_bytes(blocks, &reply)?;
                let kept = if bytes <= SPLIT_KEPT_BYTES_MAX {
                    self.with_entries(blocks, reply)?
                } else {
                    Reply::Refused(Refusal::Stale)
                };
                self.sessions.replace_kept(id, at, kept);
            }
        }
        Ok(())
    }

    fn names_departing(&self, reply: &Reply<EntryRef>) -> bool {
        let mut found = false;
        let mut last = None;
        reply.each_entry(&mut |entry| {
            if last.replace(entry.stream) != Some(entry.stream) {
                found |= self.key_of(entry.stream).is_some_and(|key| self.slots.departs(key));
            }
        });
        found
    }

    fn with_entries(
        &self,
        blocks: &dyn Blocks,
        reply: Reply<EntryRef>,
    ) -> Result<Reply<EntryRef>, Fault> {
        Ok(match reply {
            Reply::Transaction(replies) => {
                let all = replies.into_iter().map(|reply| self.with_entries(blocks, reply));
                Reply::Transaction(all.collect::<Result<_, _>>()?)
            }
            reply if self.names_departing(&reply) => {
                Reply::Resolved(Box::new(self.resolve(blocks, reply)?))
            }
            reply => reply,
        })
    }
}
