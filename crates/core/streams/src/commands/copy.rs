//! COPY: a stream with its groups and pending entries, under another key, but without policies,
//! retention, saved values and scheduled entries: a copy is often meant to stay as it is. All its blocks are in
//! memory at once, so a stream that is too large for that is refused, and so are further copies in a
//! transaction once they are too large together.

use std::sync::Arc;

use bytes::Bytes;

use crate::api::error::{Fault, Refusal};
use crate::api::event::Event;
use crate::api::policy::Retention;
use crate::api::reply::Reply;
use crate::api::rules::{Behaviour, Rules};
use crate::data::blocks::block::Blocks;
use crate::data::key::{Key, KeyValue};
use crate::data::stream::Stream;
use crate::data::tracked::TrackedNumber;

use super::context::{ApplyContext, Outcome};

/// The approximate size of a pending entry, a consumer or a group, without its name.
const ITEM_BYTES: u64 = 400;

/// The approximate size of a blocked entry.
const BLOCKED_BYTES: u64 = 70;

impl ApplyContext<'_> {
    pub(super) fn copy(&mut self, key: &Bytes, to: &Bytes, replace: bool) -> Outcome {
        let Some(source) = self.state.key(key) else { return Ok(Reply::Count(0)) };
        if !replace && self.state.key(to).is_some() {
            return Ok(Reply::Count(0));
        }
        self.check_replacing(source, to)?;
        self.check_room(source.charges_as(to, self.state.rules), self.charges_of(to))?;
        let copied = self.state.running.copied_bytes;
        let bytes_max = self.state.budgets.copy_bytes;
        // The blocks alone limit the first stream; a second one must fit with everything it
        // contains.
        let fits = |bytes: &u64| copied == 0 || copied + bytes <= bytes_max;
        let blocks_bytes = Some(source.stream().map_or(0, Stream::blocks_bytes))
            .filter(|bytes| *bytes <= bytes_max);
        let bytes =
            blocks_bytes.map(|bytes| bytes + other_bytes(source, self.state.rules)).filter(fits);
        let Some(bytes) = bytes else { return Err(Refusal::TooBigToCopy.into()) };
        let value = match source.value() {
            KeyValue::Stream(stream) => {
                KeyValue::Stream(stream.copy(self.blocks, self.state.rules)?.into())
            }
            other => other.clone().into_unsaved(),
        };
        let expires_ms = source.expires_ms.get();
        self.state.drop_key(to);
        let mut copy = Key::new(self.state.take_number(), to, value);
        copy.expires_ms.set(expires_ms);
        self.state.add_key(copy);
        self.state.running.copied_bytes += bytes;
        self.state.note_dirty_bytes(usize::try_from(bytes).unwrap_or(usize::MAX));
        self.events.push(Event::Copied { key: to.clone() });
        Ok(Reply::Count(1))
    }
}

/// The approximate size of everything in a key except its blocks.
fn other_bytes(key: &Key, rules: Rules) -> u64 {
    let Some(stream) = key.stream() else { return key.charges(rules).total() as u64 };
    let mut bytes = stream.idempotence.bytes();
    for (name, group) in stream.groups.iter() {
        let names: usize = group.consumers.iter().map(|(_, consumer)| consumer.name.len()).sum();
        let count = 1 + group.pending.len() + group.consumers.len();
        bytes += (group.blocked_count() + group.cancelled_count() as u64) * BLOCKED_BYTES;
        bytes += group.reasons.as_ref().map_or(0, |reasons| reasons.bytes as u64);
        bytes += (name.len() + names) as u64 + count as u64 * ITEM_BYTES;
    }
    bytes
}

impl KeyValue {
    /// Lets the next checkpoint write the whole value, except for sealed blocks and their index.
    pub(super) fn into_unsaved(mut self) -> Self {
        match &mut self {
            Self::Stream(stream) => stream.mark_unsaved(),
            Self::String(_) => {}
            Self::Collection(collection) => collection.mark_unsaved(),
        }
        self
    }
}

impl Stream {
    /// A copy of the stream with all its blocks in memory.
    fn copy(&self, blocks: &dyn Blocks, rules: Rules) -> Result<Self, Fault> {
        // Not a clone of the whole: no limit counts the timetable, which may be huge.
        let mut copy = Self {
            meta: self.meta.clone(),
            index: self.loose_index(blocks)?,
            counted: self.counted.clone(),
            tail: self.tail.clone(),
            groups: self.groups.clone(),
            idempotence: self.idempotence.clone(),
            bounds: self.bounds.clone(),
            group_index: self.group_index.clone(),
            ..Self::default()
        };
        copy.mark_unsaved();
        copy.remove_policies_and_retention();
        let blanks = rules.has(Behaviour::BlankCopies);
        if let Some(tail) = copy.tail.change().as_mut().filter(|_| blanks) {
            tail.blank();
        }
        for entry in Vec::from_iter(copy.index.loose_entries()) {
            let number = entry.meta.number;
            let block = self.block(blocks, number)?;
            copy.unsaved.sealed.push(number);
            let blanked = entry.deletions.filter(|_| blanks).and_then(|it| block.blanked(it.bits));
            copy.resident.insert(number, blanked.map_or(block, Arc::new));
        }
        Ok(copy)
    }

    pub(super) fn remove_policies_and_retention(&mut self) {
        self.meta.change().retention = Retention::default();
        self.meta.change().links = None;
        for name in Vec::from_iter(self.groups.keys().cloned()) {
            let Some(group) = self.group_mut(&name) else { continue };
            group.set_policy(None);
            group.meta.change().last_dead_letter = None;
            group.meta.change().saved_values = None;
            group.marks = None;
            self.follow_keep_outcomes(&name);
        }
    }

    fn mark_unsaved(&mut self) {
        for group in self.groups.values_mut() {
            group.pending = group.pending.copy();
            group.consumers = group.consumers.copy();
            if let Some(order) = &mut group.order {
                order.keys = order.keys.copy();
                order.turns.line = order.turns.line.copy();
            }
            if let Some(times) = &mut group.delivery_times {
                **times = times.copy();
            }
            if let Some(reasons) = &mut group.reasons {
                reasons.texts = reasons.texts.copy();
            }
            if let Some(cancelled) = &mut group.cancelled {
                **cancelled = cancelled.copy();
            }
            if let Some(marks) = &mut group.marks {
                marks.by_job = marks.by_job.copy();
            }
            group.meta.mark_changed();
            group.listed = true;
            group.stored = false;
        }
        self.idempotence.change().mark_unsaved();
        self.tail.mark_changed();
        self.has_stored_tail = false;
        // The stream is new here, whenever its entries were appended.
        self.touched_ms = TrackedNumber::default();
        self.unsaved.groups = self.groups.keys().cloned().collect();
    }
}
