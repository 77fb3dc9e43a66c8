//! Applies joined appends. Each key is looked up once. An append to a stream that needs no check goes
//! straight into its block; any other takes the way of a single XADD.

use base::EntryId;
use bytes::Bytes;

use crate::api::appends::PerKey;
use crate::api::command::{Add, AddId, AddOptions, Appends, Command, Stamp};
use crate::api::error::Fault;
use crate::api::event::Event;
use crate::api::id::StreamNumber;
use crate::api::limits::NAME_BYTES_MAX;
use crate::api::reply::Reply;
use crate::api::texts::Texts;
use crate::commands::add::next_id;
use crate::data::blocks::block::Blocks;
use crate::shard::dirty;
use crate::shard::state::State;

use super::step::Done;

impl State {
    pub(super) fn add_each(
        &mut self,
        blocks: &dyn Blocks,
        stamp: Stamp,
        appends: &Appends,
    ) -> Result<Done, Fault> {
        self.clock = self.clock.max(stamp);
        let mut ready: PerKey<_> =
            appends.keys().iter().map(|key| self.ready_stream(key)).collect();
        let mut ids = Vec::with_capacity(appends.count());
        let mut refusals = Vec::new();
        let mut events = Vec::with_capacity(appends.count());
        for (turn, (place, fields)) in appends.by_place().enumerate() {
            let key = appends.keys()[place].clone();
            let options = appends.options_at(turn);
            if let Some(id) = ready[place].and_then(|it| self.append_to(it, &fields, options)) {
                ids.push(id);
                events.push(Event::Added { key, id });
                continue;
            }
            let alone = match options.clone() {
                AddOptions { is_damaged: true, .. } => Command::Damaged,
                AddOptions { trim, producer, is_damaged: false } => {
                    let fields = appends.share(&fields);
                    Command::Add(Add { key, fields, trim, producer, ..Add::default() })
                }
            };
            let done = self.apply_uncounted(None, blocks, stamp, &alone)?;
            events.extend(done.events);
            match done.reply {
                Reply::Added(id) => ids.push(id),
                refusal => refusals.push((turn, refusal)),
            }
            ready[place] = self.ready_stream(&appends.keys()[place]);
        }
        self.touch_changed(&events);
        if refusals.is_empty() {
            return Ok(Done { reply: Reply::Ids(ids), events });
        }
        let mut replies = Vec::from_iter(ids.into_iter().map(Reply::Added));
        refusals.into_iter().for_each(|(turn, refusal)| replies.insert(turn, refusal));
        Ok(Done { reply: Reply::Transaction(replies), events })
    }

    /// The number of a key's stream, if an append to it needs no further check. The stream must be in memory,
    /// not expired, not closed by the leader's restriction and not watched, and must have no `bounds`.
    fn ready_stream(&self, key: &Bytes) -> Option<StreamNumber> {
        let found = self.loaded_key(key)?;
        let stream = found.stream()?;
        let needs_check = found.is_expired(self.clock.now_ms)
            || stream.bounds.is_some()
            || self.running.restriction.as_ref().is_some_and(|it| it.closed_keys.contains(key))
            || found.watched.get().is_some()
            || key.len() > NAME_BYTES_MAX;
        (!needs_check).then_some(stream.number)
    }

    /// Appends an entry without any further check. Returns `None` and appends nothing if the options need more
    /// than a plain append, such as a trim that may remove entries, or if the stream has no id left.
    fn append_to(
        &mut self,
        number: StreamNumber,
        fields: &Texts<&[u8]>,
        options: &AddOptions,
    ) -> Option<EntryId> {
        let settings = self.settings;
        let rules = self.rules;
        let now_ms = self.clock.now_ms;
        let AddOptions { trim, producer: None, is_damaged: false } = options else { return None };
        let stream = self.numbered_mut(number)?;
        if trim.is_some_and(|trim| !stream.is_untouched_after_append(&trim)) {
            return None;
        }
        let id = next_id(stream.meta.last_id, now_ms, AddId::Auto).ok()?;
        if stream.append(id, fields, &settings, rules) {
            self.note_dirty_parts(dirty::SEALED_BLOCK_PARTS);
        }
        self.note_dirty_bytes(dirty::ADDED_ENTRY_BYTES + fields.encoded_bytes());
        Some(id)
    }
}
