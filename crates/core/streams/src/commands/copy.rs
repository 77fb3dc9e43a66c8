//! COPY: a stream with its groups and pending entries, under another key, but without policies,
//! retention and scheduled entries: a copy is often meant to stay as it is. All its blocks are in
//! memory at once, so a stream that is too large for that is refused, and so are further copies in a
//! transaction once they are too large together.

use bytes::Bytes;

use crate::api::error::{Fault, Refusal};
use crate::api::event::Event;
use crate::api::policy::Retention;
use crate::api::reply::Reply;
use crate::api::rules::Rules;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::residents::Residents;
use crate::data::stream::{Body, Changed, Stream, Unsaved};

use super::context::{ApplyContext, Outcome};

/// The approximate size of a pending entry, a consumer or a group, without its name.
const ITEM_BYTES: u64 = 400;

/// The approximate size of a blocked entry.
const BLOCKED_BYTES: u64 = 70;

impl ApplyContext<'_> {
    pub(super) fn copy(&mut self, key: &Bytes, to: &Bytes, replace: bool) -> Outcome {
        let Some(stream) = self.state.stream(key) else { return Ok(Reply::Count(0)) };
        if !replace && self.state.stream(to).is_some() {
            return Ok(Reply::Count(0));
        }
        self.check_replacing(stream, to)?;
        self.check_room(stream.charges_as(to, self.state.rules), self.charges_of(to))?;
        let copied = self.state.copied_bytes;
        let bytes_max = self.state.budgets.copy_bytes;
        // The blocks alone limit the first stream; a second one must fit with everything it
        // contains.
        let fits = |bytes: &u64| copied == 0 || copied + bytes <= bytes_max;
        let blocks_bytes = Some(stream.blocks_bytes()).filter(|bytes| *bytes <= bytes_max);
        let bytes =
            blocks_bytes.map(|bytes| bytes + other_bytes(stream, self.state.rules)).filter(fits);
        let Some(bytes) = bytes else { return Err(Refusal::TooBigToCopy.into()) };
        let copy = stream.copy(self.blocks)?;
        self.state.drop_stream(to);
        self.state.put_stream(to, copy);
        self.state.copied_bytes += bytes;
        self.state.dirty.bytes += usize::try_from(bytes).unwrap_or(usize::MAX);
        self.events.push(Event::Copied { key: to.clone() });
        Ok(Reply::Count(1))
    }
}

/// The approximate size of everything in a stream except its blocks.
fn other_bytes(stream: &Stream, rules: Rules) -> u64 {
    let mut bytes = stream.idempotence.bytes() + stream.charges(rules).total() as u64;
    for (name, group) in stream.groups.iter() {
        let names: usize = group.consumers.iter().map(|(_, consumer)| consumer.name.len()).sum();
        let count = 1 + group.pending.len() + group.consumers.len();
        bytes += group.blocked_count() * BLOCKED_BYTES;
        bytes += group.reasons.as_ref().map_or(0, |reasons| reasons.bytes as u64);
        bytes += (name.len() + names) as u64 + count as u64 * ITEM_BYTES;
    }
    bytes
}

impl Stream {
    /// A copy of the stream that no checkpoint contains yet.
    fn copy(&self, blocks: &dyn Blocks) -> Result<Self, Fault> {
        let Some(body) = &self.body else { return Ok(self.clone().unsaved()) };
        // Not a clone of the whole: no limit counts the timetable, which may be huge.
        let body = Body {
            index: self.loose_index(blocks)?,
            resident: Residents::default(),
            counted: self.counted.clone(),
            tail: self.tail.clone(),
            groups: self.groups.clone(),
            idempotence: self.idempotence.clone(),
            timetable: None,
            unsaved: Unsaved::default(),
            bounds: self.bounds.clone(),
            group_index: self.group_index.clone(),
            ..**body
        };
        let kept = Self {
            key: self.key.clone(),
            value: self.value.clone(),
            body: Some(body.into()),
            changed: Changed::default(),
            ..*self
        };
        let mut copy = kept.unsaved();
        copy.remove_policies_and_retention();
        for entry in Vec::from_iter(copy.index.loose_entries()) {
            let number = entry.meta.number;
            let block = self.block(blocks, number)?;
            copy.unsaved.sealed.push(number);
            copy.resident.insert(number, block);
        }
        Ok(copy)
    }

    /// Marks the whole stream as not yet saved, so that the next checkpoint writes it. The caller must
    /// do that for the sealed blocks and their index.
    pub(super) fn unsaved(mut self) -> Self {
        if let Some(body) = &mut self.body {
            body.mark_unsaved();
        }
        if let Some(collection) = self.collection_mut() {
            collection.mark_unsaved();
        }

        let changed = Changed { meta: true, tail: true, expiry: true, ..Changed::default() };
        Self { watched: None, changed, ..self }
    }

    pub(super) fn remove_policies_and_retention(&mut self) {
        let Some(body) = &mut self.body else { return };
        body.retention = Retention::default();
        for name in Vec::from_iter(self.groups.keys().cloned()) {
            let Some(group) = self.group_mut(&name) else { continue };
            group.set_policy(None);
            group.last_dead_letter = None;
        }
    }
}

impl Body {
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
            group.changed = true;
            group.listed = true;
            group.stored = false;
        }
        self.idempotence.mark_unsaved();
        self.unsaved =
            Unsaved { groups: self.groups.keys().cloned().collect(), ..Unsaved::default() };
    }
}
