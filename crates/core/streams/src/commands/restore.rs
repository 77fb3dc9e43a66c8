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
use crate::data::key::Key;
use crate::data::part_key::pieces_prefix;
use crate::data::stream::Stream;
use crate::data::values::charges::Charges;
use crate::shard::restoring::{RestoredSoFar, Restoring};

impl ApplyContext<'_> {
    pub(super) fn restore(&mut self, attempt: u64, piece: &Piece) -> Outcome {
        let key = &piece.key;
        let state = &mut *self.state;
        let exists = state.key(key).is_some();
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
            state.running.charges_granted = state.charges_with_overshoot();
        }
        state.note_dirty_bytes(piece.bytes());
        state.note_dirty_parts(piece.parts.len());
        match self
            .add_piece(&mut restoring, piece)
            .inspect_err(|_| self.state.discard(&restoring))?
        {
            Some(saved) => self.publish(piece, saved, restoring),
            None => {
                drop(self.state.restoring.insert(bytes::Bytes::copy_from_slice(key), restoring))
            }
        }
        Ok(Reply::Count(1))
    }

    /// Adds a piece to a restore. If it is the last piece, returns the assembled and validated key.
    fn add_piece(&self, restoring: &mut Restoring, piece: &Piece) -> Result<Option<Key>, Stop> {
        if piece.is_too_new_for(self.state.rules) {
            return Err(Refusal::NotRestorable.into());
        }
        restoring.add(self.now_ms, piece).ok_or(Refusal::NotRestorable)?;
        if !piece.is_last {
            return Ok(None);
        }
        let mut key = restoring.assemble().ok_or(Refusal::NotRestorable)?;
        if key.stream().is_some_and(|it| it.is_too_new_for(self.state.rules)) {
            return Err(Refusal::NotRestorable.into());
        }
        if *key.name() != piece.key {
            key.expires_ms.set(None);
            if let Some(stream) = key.stream_mut() {
                stream.remove_policies_and_retention();
                stream.timetable.iter_mut().for_each(|timetable| timetable.clear());
            }
        }
        key.expires_ms.get().map_or(Ok(()), |at_ms| self.check_expiry(at_ms))?;
        let groups = key.stream().into_iter().flat_map(|it| it.groups.values());
        for policy in groups.filter_map(|group| group.meta.policy.as_ref()) {
            policy.check(&piece.key)?;
        }
        self.check_strings(key.string().map(|value| (&piece.key, value.len())))?;
        self.check_room(key.charges_as(&piece.key, self.state.rules), Charges::default())?;
        Ok(Some(key))
    }

    fn publish(&mut self, piece: &Piece, saved: Key, restoring: Restoring) {
        let expires_ms = saved.expires_ms.get();
        let mut key = Key::new(saved.number, &piece.key, saved.into_value().into_unsaved());
        key.expires_ms.set(expires_ms);
        key.is_stored = restoring.is_stored;
        if let Some(stream) = key.stream_mut() {
            stream.resident = restoring.blocks.resident;
            stream.unsaved.sealed = restoring.blocks.unsaved.sealed;
            self.fit_into_shard(stream);
        }
        if key.is_stored {
            self.state.drop_parts(pieces_prefix(key.number));
        }
        self.state.note_dirty_bytes(restoring.pieces.iter().map(|piece| piece.len()).sum());
        self.state.add_key(key);
        self.events.push(Event::Copied { key: piece.key.clone() });
    }

    /// Reconciles the times and the numbers of a restored stream with those of this shard.
    fn fit_into_shard(&mut self, stream: &mut Stream) {
        let state = &mut *self.state;
        if state.rules.has(Behaviour::ClockAheadGuards) {
            // The clock of the backup's shard may have been ahead.
            let clamp = Clamp::for_restore(self.now_ms);
            for time in Vec::from_iter(stream.times_ahead(clamp)) {
                stream.clamp(&time, clamp);
            }
        }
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
    }
}
