//! XADD. It chooses the id from the shard clock and the stream's last id.

use crate::api::command::{Add, AddId};
use crate::api::error::Refusal;
use crate::api::event::Event;
use crate::api::reply::Reply;
use crate::data::idempotence::request::Request;
use crate::shard::dirty;
use base::EntryId;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// XADD. With IFLAST, an entry that its producer added before gets its id again, whatever the last id is.
    pub(super) fn add_if_conditions_hold(&mut self, add: &Add) -> Outcome {
        if let Some(producer) = add.producer.as_ref().filter(|it| it.follows.is_some()) {
            self.state.load_key(self.blocks, &add.key)?;
            let stream = self.state.find_stream(&add.key);
            if stream.and_then(|it| it.idempotence.floor_of(producer)) < producer.follows {
                return Err(Refusal::OutOfTurn.into());
            }
        }
        self.check_not_scheduled(&add.key, add.producer.as_ref())?;
        let Some(expected) = add.last_id else { return self.add(add) };
        self.state.load_key(self.blocks, &add.key)?;
        let last_id = self.last_id(&add.key);
        if last_id == expected {
            return self.add(add);
        }
        match self.added_before(&add.key, add.request())? {
            Some(id) => Ok(Reply::Added(id)),
            None => Err(Refusal::LastIdDiffers(last_id).into()),
        }
    }

    /// The last id of the stream under `key`; 0-0 for a missing stream.
    pub(super) fn last_id(&self, key: &[u8]) -> EntryId {
        self.state.find_stream(key).map_or(EntryId::MIN, |stream| stream.meta.last_id)
    }

    /// The id of the first entry that the same request has added before, if any.
    pub(super) fn added_before(
        &mut self,
        key: &[u8],
        request: Option<Request<'_>>,
    ) -> Result<Option<EntryId>, Refusal> {
        // This marks the stream as changed even without a request id, and released rules count that as a cost.
        let stream = self.state.find_stream_mut(key);
        let Some((stream, request)) = stream.zip(request) else { return Ok(None) };
        let number = stream.number;
        self.state.change_ids(number, |ids| ids.find_duplicate(request))
    }

    /// Appends an entry, whatever its IFLAST and its producer's `follows` say.
    pub(super) fn add(&mut self, add: &Add) -> Outcome {
        self.add_for(add, add.request())
    }

    /// As [`Self::add`], for an entry that may be the first of several in `request`.
    pub(super) fn add_for(&mut self, add: &Add, request: Option<Request<'_>>) -> Outcome {
        let settings = self.state.settings;
        let rules = self.state.rules;
        // Looks for a stub only after a miss, so that a stream in memory costs one lookup.
        let mut number = self.state.loaded_number(&add.key);
        if number.is_none() {
            self.state.load_key(self.blocks, &add.key)?;
            number = self.state.loaded_number(&add.key);
        }
        let trim = add.trim.map(|trim| (self.in_effect(&add.key, &trim), self.trimming(&add.key)));
        if let Some((trim, _)) = &trim
            && let Err(stop) = self.check_trim(&add.key, trim, 1)
        {
            // A repeated request trims nothing.
            return self.added_before(&add.key, request)?.map(Reply::Added).ok_or(stop);
        }
        let number = match number {
            Some(number) => number,
            None if add.must_exist => return Ok(Reply::Nil),
            None => {
                // Checked here, so that a refusal doesn't create the key.
                next_id(EntryId::MIN, self.now_ms, add.id)?;
                self.state.add_stream(&add.key)
            }
        };
        if let Some(request) = request
            && let Some(id) = self.state.change_ids(number, |ids| ids.find_duplicate(request))?
        {
            return Ok(Reply::Added(id));
        }
        let stream = self.state.numbered_mut(number).ok_or(Refusal::WrongType)?;
        if request.is_some_and(|it| stream.idempotence.is_overtaken(it.producer)) {
            return Err(Refusal::Overtaken.into());
        }
        let id = next_id(stream.meta.last_id, self.now_ms, add.id)?;
        let sealed = stream.append(id, &add.fields, &settings, rules);
        let trimmed = match trim.filter(|(trim, _)| !stream.postpones(trim, rules)) {
            Some((trim, trimming)) => stream.trim(self.blocks, &trim, trimming)?,
            None => 0,
        };
        if let Some(request) = request {
            let id_bytes = self.state.change_ids(number, |ids| ids.remember(request, id));
            self.state.note_dirty_bytes(dirty::PRODUCER_ID_BYTES + id_bytes);
        }
        self.events.push(Event::Added { key: add.key.clone(), id });
        if trimmed > 0 {
            self.note_trimmed(&add.key, trimmed);
        }
        self.state.note_dirty_bytes(dirty::ADDED_ENTRY_BYTES + add.fields.encoded_bytes());
        if sealed {
            self.state.note_dirty_parts(dirty::SEALED_BLOCK_PARTS);
        }
        Ok(Reply::Added(id))
    }
}

pub(crate) fn next_id(last: EntryId, now_ms: u64, wanted: AddId) -> Result<EntryId, Refusal> {
    let after_last = last.next().ok_or(Refusal::IdsExhausted)?;
    let id = match wanted {
        AddId::Auto if now_ms > last.ms => EntryId::new(now_ms, 0),
        AddId::Auto => after_last,
        AddId::Ms(ms) if ms == last.ms => {
            EntryId::new(ms, last.seq.checked_add(1).ok_or(Refusal::IdNotAbove)?)
        }
        AddId::Ms(ms) => EntryId::new(ms, 0),
        AddId::Exact(id) => id,
    };
    if id > last { Ok(id) } else { Err(Refusal::IdNotAbove) }
}
