//! Restores a key from the pieces of a backup, and never replaces an existing key. A key restored
//! under another name than in the backup does not change by itself: it gets no policies, retention,
//! expiry or scheduled entries.

use super::context::{ApplyContext, Outcome};
use crate::api::error::{Refusal, Stop};
use crate::api::event::Event;
use crate::api::reply::Reply;
use crate::api::restore::Piece;
use crate::api::rules::Behaviour;
use crate::data::clamp::Clamp;
use crate::data::part_key::pieces_prefix;
use crate::data::stream::Stream;
use crate::data::values::key_value::Charges;
use crate::shard::restoring::{RestoredSoFar, Restoring};

impl ApplyContext<'_> {
    pub(super) fn restore(&mut self, attempt: u64, piece: &Piece) -> Outcome {
        let key = &piece.key;
        let state = &mut *self.state;
        let exists = state.stream(key).is_some();
        if (exists || piece.number == 0)
            && let Some(earlier) = state.restoring.remove(key)
        {
            state.discard(&earlier);
        }
        if exists {
            return Ok(Reply::Count(0));
        }
        let is_next = state.restoring.get(key).map_or(piece.number == 0, |it| {
            (it.attempt, it.pieces_count()) == (attempt, piece.number)
        });
        if !is_next {
            return Err(Refusal::NotRestorable.into());
        }
        let mut restoring = state.restoring.remove(key).unwrap_or_else(|| {
            let blocks = Box::new(Stream { number: state.take_number(), ..Stream::default() });
            let progress = state.rules.has(Behaviour::PagedIndex).then(RestoredSoFar::default);
            Restoring { attempt, blocks, progress, ..Restoring::default() }
        });
        if state.rules.has(Behaviour::RestoreMayOvershoot) {
            // The shard of the backup may have been above its limits.
            state.charges_granted = state.charges_with_overshoot();
        }
        state.dirty.bytes += piece.bytes();
        state.dirty.parts += piece.parts.len();
        match self
            .add_piece(&mut restoring, piece)
            .inspect_err(|_| self.state.discard(&restoring))?
        {
            Some(stream) => self.publish(piece, stream, restoring),
            None => {
                drop(self.state.restoring.insert(bytes::Bytes::copy_from_slice(key), restoring))
            }
        }
        Ok(Reply::Count(1))
    }

    /// Adds a piece to a restore. If it is the last piece, returns the assembled and validated stream.
    fn add_piece(&self, restoring: &mut Restoring, piece: &Piece) -> Result<Option<Stream>, Stop> {
        if piece.is_too_new_for(self.state.rules) {
            return Err(Refusal::NotRestorable.into());
        }
        restoring.add(self.now_ms, piece).ok_or(Refusal::NotRestorable)?;
        if !piece.is_last {
            return Ok(None);
        }
        let mut stream = restoring.assemble().ok_or(Refusal::NotRestorable)?;
        if stream.is_too_new_for(self.state.rules) {
            return Err(Refusal::NotRestorable.into());
        }
        if stream.key != piece.key {
            stream.remove_policies_and_retention();
            stream.expires_ms = None;
            stream.timetable.iter_mut().for_each(|timetable| timetable.clear());
        }
        stream.expires_ms.map_or(Ok(()), |at_ms| self.check_expiry(at_ms))?;
        for policy in stream.groups.values().filter_map(|group| group.policy.as_ref()) {
            policy.check(&piece.key)?;
        }
        self.check_strings(stream.string().map(|value| (&piece.key, value.len())))?;
        self.check_room(stream.charges_as(&piece.key, self.state.rules), Charges::default())?;
        Ok(Some(stream))
    }

    fn publish(&mut self, piece: &Piece, stream: Stream, restoring: Restoring) {
        let state = &mut *self.state;
        let mut stream = stream.unsaved();
        if state.rules.has(Behaviour::ClockAheadGuards) {
            // The clock of the backup's shard may have been ahead.
            let clamp = Clamp::for_restore(self.now_ms);
            for time in Vec::from_iter(stream.times_ahead(clamp)) {
                stream.clamp(&time, clamp);
            }
        }
        let is_stored = restoring.is_stored();
        if let Some((body, blocks)) = stream.body.as_mut().zip(restoring.blocks.body) {
            body.resident = blocks.resident;
            body.unsaved.sealed = blocks.unsaved.sealed;
        }
        stream.changed.stored = is_stored;
        state.dropped_prefixes.extend(is_stored.then(|| pieces_prefix(stream.number)));
        state.dirty.bytes += restoring.pieces.iter().map(|piece| piece.len()).sum::<usize>();
        // No later delivery may get the token of a restored one.
        let tokens = stream
            .groups
            .values()
            .flat_map(|it| it.pending.iter())
            .filter_map(|(_, it)| it.token());
        state.stream_next = tokens.map(|token| token.get() + 1).fold(state.stream_next, u64::max);
        // Nor may a later scheduled entry get the position of a restored one.
        let sequence_next = stream.timetable.as_ref().map_or(0, |it| it.sequence_max + 1);
        state.stream_next = state.stream_next.max(sequence_next);
        state.insert_stream(&piece.key, stream);
        self.events.push(Event::Copied { key: piece.key.clone() });
    }
}
