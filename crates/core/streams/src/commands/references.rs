//! XDELEX and XACKDEL, and what deleting an entry means to the groups that refer to it. A group
//! refers to an entry that it has yet to read, or that is blocked or pending in it.

use std::collections::BTreeSet;

use base::EntryId;
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::command::References;
use crate::api::error::Fault;
use crate::api::jobs::JobResult;
use crate::api::reply::{Deleted, Reply};
use crate::data::blocks::block::Blocks;
use crate::data::groups::ending::{Effects, Ending};
use crate::data::groups::group::Group;
use crate::data::groups::group_index::Criterion;
use crate::data::groups::losses::Losses;
use crate::data::stream::Stream;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn delete_entries_with(
        &mut self,
        key: &Bytes,
        ids: &[EntryId],
        references: References,
    ) -> Outcome {
        let blocks = self.blocks;
        let losses = self.losses(key);
        let Some(stream) = self.state.stream_mut(key)? else {
            return Ok(Reply::Deleted(vec![Deleted::Missing; ids.len()]));
        };
        let mut done = Vec::with_capacity(ids.len());
        let waiting = stream.groups_waiting_for(ids, references);
        for id in ids {
            done.push(stream.delete_with(blocks, *id, references, losses)?);
        }
        waiting.iter().for_each(|name| self.wake_readers(key, name));
        self.note_deleted(key, ids, done.contains(&Deleted::Done));
        Ok(Reply::Deleted(done))
    }

    pub(super) fn ack_delete(
        &mut self,
        key: &Bytes,
        group: &Bytes,
        ids: &[EntryId],
        references: References,
    ) -> Outcome {
        let blocks = self.blocks;
        let losses = self.losses(key);
        let rules = self.state.rules;
        let missing = || Ok(Reply::Deleted(vec![Deleted::Missing; ids.len()]));
        let Some(stream) = self.state.stream_mut(key)? else { return missing() };
        if !stream.groups.contains_key(group) {
            return missing();
        }
        let mut effects = Effects::default();
        let waiting = stream.groups_waiting_for(ids, references);
        let mut done = Vec::with_capacity(ids.len());
        let mut any = false;
        for id in ids {
            let acked = stream.group_mut(group).is_some_and(|group| {
                group.end_job(
                    rules,
                    self.now_ms,
                    *id,
                    Ending::Acknowledged(JobResult::None),
                    &mut effects,
                )
            });
            done.push(if !acked {
                Deleted::Missing
            } else if references == References::Acked && stream.is_referenced(*id) {
                Deleted::Kept
            } else {
                any |= stream.delete_id(blocks, *id, losses)?;
                if references == References::Delete {
                    stream.drop_references(&[*id], losses);
                }
                Deleted::Done
            });
        }
        self.count(key, group, Activity::of_acknowledgements(effects.ended_count));
        self.note_deleted(key, ids, any);
        if effects.ended_count > 0 || effects.wakes_readers {
            waiting.iter().for_each(|name| self.wake_readers(key, name));
        }
        self.carry_out(key, group, effects)?;
        Ok(Reply::Deleted(done))
    }

    fn note_deleted(&mut self, key: &Bytes, named: &[EntryId], any: bool) {
        self.state.note_dirty_bytes(dirty::DELETED_ENTRY_BYTES * named.len());
        if any {
            self.note_deletion(key, named);
        }
    }
}

impl Stream {
    /// XDELEX of one id. A pending entry counts as referenced, and DELREF removes the reference,
    /// even if the entry was deleted before.
    fn delete_with(
        &mut self,
        blocks: &dyn Blocks,
        id: EntryId,
        references: References,
        losses: Losses,
    ) -> Result<Deleted, Fault> {
        if references == References::Acked
            && self.is_referenced(id)
            && (self.is_pending(id) || self.contains(blocks, id)?)
        {
            return Ok(Deleted::Kept);
        }
        let existed = self.delete_id(blocks, id, losses)?;
        if references == References::Delete {
            self.drop_references(&[id], losses);
        }
        Ok(if existed { Deleted::Done } else { Deleted::Missing })
    }

    /// The groups that may deliver more once DELREF has removed `ids` from their pending entries. Each needs
    /// its own event, because deleting entries that are already gone emits no event.
    fn groups_waiting_for(&self, ids: &[EntryId], references: References) -> BTreeSet<Bytes> {
        if references != References::Delete {
            return BTreeSet::new();
        }
        let waits = |group: &Group| {
            group.waits_for_pending() && ids.iter().any(|id| group.pending.get(id).is_some())
        };
        self.names_of_referring(ids, waits)
    }

    /// The names of the groups that may have one of `ids` pending, and for which `refers` holds.
    fn names_of_referring(
        &self,
        ids: &[EntryId],
        refers: impl Fn(&Group) -> bool,
    ) -> BTreeSet<Bytes> {
        let groups = ids
            .iter()
            .max()
            .into_iter()
            .flat_map(|last| self.groups_up_to(Criterion::Unfinished, *last));
        groups.filter(|(_, group)| refers(group)).map(|(name, _)| name.clone()).collect()
    }

    /// The groups that have a pending or blocked entry with an id up to `last`.
    pub(crate) fn unfinished_up_to(&self, last: EntryId) -> impl Iterator<Item = &Group> {
        self.groups_up_to(Criterion::Unfinished, last).map(|(_, group)| group)
    }

    fn is_pending(&self, id: EntryId) -> bool {
        self.unfinished_up_to(id).any(|group| group.pending.get(&id).is_some())
    }

    /// Whether a group refers to an entry.
    pub(super) fn is_referenced(&self, id: EntryId) -> bool {
        self.least(Criterion::Position).is_some_and(|read| read < id)
            || self.unfinished_up_to(id).any(|group| group.is_unfinished(id))
    }

    /// The first id that a group may refer to, and the last id that every group has read.
    pub(crate) fn referenced_from(&self) -> (EntryId, EntryId) {
        let read = self.least(Criterion::Position).unwrap_or(EntryId::MAX);
        let unfinished = self.least(Criterion::Unfinished);
        (unfinished.unwrap_or(EntryId::MAX).min(read.next().unwrap_or(EntryId::MAX)), read)
    }

    /// The ids from `first` to `last` that are pending in any group, without duplicates.
    pub(crate) fn pending_between(&self, first: EntryId, last: EntryId) -> Vec<EntryId> {
        let between = |group: &'_ Group| {
            let ids = group.pending.from(first).map(|(id, _)| *id);
            ids.take_while(|id| *id <= last).collect::<Vec<_>>()
        };
        let mut ids: Vec<EntryId> = self.unfinished_up_to(last).flat_map(between).collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Removes entries from the pending entries of all groups.
    pub(super) fn drop_references(&mut self, ids: &[EntryId], losses: Losses) {
        let refers = |group: &Group| ids.iter().any(|id| group.pending.get(id).is_some());
        for name in self.names_of_referring(ids, refers) {
            let Some(group) = self.group_mut(&name) else { continue };
            for id in ids {
                group.lose_pending(*id, losses);
            }
        }
    }
}
