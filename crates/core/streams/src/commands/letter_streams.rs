//! Keeps a stream tied to its dead letters when a group stops naming their stream, or when either stream is renamed. A command
//! that would strand letters is refused.

use std::collections::BTreeMap;

use base::{EntryId, slot_of};
use bytes::Bytes;

use super::context::ApplyContext;
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::letters::{Renaming, Renamings};
use crate::api::limits::{FORMER_STREAMS_MAX, LINKED_NAMES_BYTES_MAX};
use crate::api::rules::Behaviour;
use crate::data::stream::Stream;
use crate::shard::dirty;

/// The former dead-letter streams of a stream, with their last ids.
type Former = BTreeMap<Bytes, EntryId>;

/// What a RENAME changes in other streams.
#[derive(Default)]
pub(super) struct Relinking {
    /// The dead-letter streams of the renamed stream, with their new renamings.
    renamings: Vec<(Bytes, Renamings)>,
    /// The streams whose letters the renamed stream has, with their new former streams.
    origins: Vec<(Bytes, Former)>,
}

impl ApplyContext<'_> {
    /// Lets the stream remember the dead-letter streams of a group that is about to be removed, or to name only `next`.
    pub(super) fn remember_letter_streams(
        &mut self,
        key: &Bytes,
        name: &[u8],
        next: Option<&Bytes>,
    ) -> Result<(), Stop> {
        let group =
            self.find_group(key, name).filter(|_| self.state.rules.has(Behaviour::LinkedLetters));
        let left = group.into_iter().flat_map(|it| it.letter_keys()).filter(|it| Some(*it) != next);
        let left = Vec::from_iter(left.cloned());
        if !left.is_empty() {
            let mut former = self.former_streams(key)?;
            former.extend(self.with_letters_of(key, left)?);
            self.set_former_streams(key, checked(former)?);
        }
        Ok(())
    }

    /// Plans what a RENAME must change in other streams, or refuses it.
    pub(super) fn plan_relinking(&mut self, key: &Bytes, to: &Bytes) -> Result<Relinking, Stop> {
        let stream =
            self.state.find_stream(key).filter(|_| self.state.rules.has(Behaviour::LinkedLetters));
        let Some(stream) = stream else { return Ok(Relinking::default()) };
        let letter_keys = stream.letter_keys(None);
        let mut relinking =
            Relinking { origins: self.plan_for_origins(key, to)?, ..Relinking::default() };
        for (dead_key, up_to) in
            self.with_letters_of(key, letter_keys.into_iter().filter(|it| it != to))?
        {
            let live =
                self.state.find_stream(&dead_key).into_iter().flat_map(Stream::live_renamings);
            let [from, to] = [key, to].map(|name| Bytes::copy_from_slice(name));
            let renamings =
                Renamings(live.cloned().chain([Renaming { from, to, up_to }]).collect());
            if renamings.names_bytes() + size_of_val(&renamings.0[..]) > LINKED_NAMES_BYTES_MAX {
                return Err(Refusal::TooManyLinks.into());
            }
            relinking.renamings.push((dead_key, renamings));
        }
        let has_links = !relinking.renamings.is_empty() || !relinking.origins.is_empty();
        if has_links && slot_of(key) != slot_of(to) {
            return Err(Refusal::DeadLetterElsewhere.into());
        }
        Ok(relinking)
    }

    /// For a dead-letter stream that is to be renamed: the streams that find their letters in it, and what each must remember then.
    fn plan_for_origins(&mut self, key: &Bytes, to: &Bytes) -> Result<Vec<(Bytes, Former)>, Stop> {
        if let Some(stream) = self.state.find_stream(key)
            && stream.is_dead_letter_stream(self.blocks)?
        {
            self.index_next(key)?;
        }
        let dead = self.state.find_stream(key).filter(|it| it.meta.length > 0);
        let Some((dead, index)) = dead.zip(dead.and_then(Stream::letter_index)) else {
            return Ok(Vec::new());
        };
        if dead.first_unindexed().is_some() {
            return Err(Refusal::LettersUnindexed.into());
        } else if index.has_more_origins {
            return Err(Refusal::TooManyLinks.into());
        }
        let last_id = dead.meta.last_id;
        // Any client can append a letter that names a stream of another shard.
        let origins = index
            .origins
            .iter()
            .filter(|it| slot_of(it) == slot_of(key) && *it != key && *it != to);
        let mut plans = Vec::new();
        for origin in Vec::from_iter(origins.cloned()) {
            self.state.load_key(self.blocks, &origin)?;
            let stream = self.state.at(self.now_ms).find_stream(&origin);
            if stream.is_some_and(|it| it.letter_keys(None).contains(key)) {
                let mut former = self.former_streams(&origin)?;
                former.remove(key);
                former.insert(Bytes::copy_from_slice(to), last_id);
                plans.push((origin, checked(former)?));
            }
        }
        Ok(plans)
    }

    /// Carries out the plan for the RENAME of `key`.
    pub(super) fn relink(&mut self, key: &Bytes, to: &Bytes, relinking: Relinking) {
        for (dead_key, renamings) in relinking.renamings {
            self.state.note_dirty_bytes(dirty::KEY_BYTES + renamings.names_bytes());
            if let Some(dead) = self.state.find_stream_mut(&dead_key) {
                dead.links_mut().renamings = renamings;
                let index = dead.letter_index_mut();
                index.origins.remove(key);
                index.add_origin(to);
            }
            self.state.update_upkeep(&dead_key);
        }
        for (origin, former) in relinking.origins {
            self.set_former_streams(&origin, former);
        }
    }

    /// Those former dead-letter streams of a stream that may still have letters of it.
    fn former_streams(&mut self, key: &Bytes) -> Result<Former, Fault> {
        let all = self.state.find_stream(key).into_iter().flat_map(Stream::former_streams);
        let mut former = Former::from_iter(all.map(|(key, id)| (key.clone(), *id)));
        let needed = self.with_letters_of(key, Vec::from_iter(former.keys().cloned()))?;
        former.retain(|key, _| needed.contains_key(key));
        Ok(former)
    }

    fn set_former_streams(&mut self, key: &Bytes, former: Former) {
        let is_same = |stream: &Stream| stream.former_streams().eq(&former);
        if self.state.find_stream(key).is_none_or(is_same) {
            return;
        }
        self.state
            .note_dirty_bytes(dirty::KEY_BYTES + former.keys().map(Bytes::len).sum::<usize>());
        if let Some(stream) = self.state.find_stream_mut(key) {
            stream.links_mut().former_streams = former;
        }
    }

    /// Loads some dead-letter streams. Returns those that may have letters of the stream `key`, with their last ids.
    fn with_letters_of(
        &mut self,
        key: &[u8],
        dead_keys: impl IntoIterator<Item = Bytes>,
    ) -> Result<Former, Fault> {
        let mut found = Former::new();
        for dead_key in dead_keys {
            self.state.load_key(self.blocks, &dead_key)?;
            self.state.running.handled_items += 1;
            let dead = self.state.at(self.now_ms).find_stream(&dead_key);
            found.extend(
                dead.filter(|it| it.may_have_letters_of(key))
                    .map(|it| (it.key.clone(), it.meta.last_id)),
            );
        }
        Ok(found)
    }
}

fn checked(former: Former) -> Result<Former, Refusal> {
    if former.len() <= FORMER_STREAMS_MAX { Ok(former) } else { Err(Refusal::TooManyLinks) }
}
