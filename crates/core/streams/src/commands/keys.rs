//! DEL and UNLINK, RENAME and RENAMENX, FLUSHALL and FLUSHDB.

use bytes::Bytes;

use crate::api::error::Refusal;
use crate::api::event::Event;
use crate::api::reply::Reply;
use crate::data::groups::group::Group;
use crate::data::key::Key;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn delete_keys(&mut self, keys: &[Bytes]) -> Outcome {
        let mut removed = 0;
        for key in keys {
            if self.state.drop_key(key) {
                removed += 1;
                self.events.push(Event::Removed { key: key.clone() });
            }
        }
        Ok(Reply::Count(removed))
    }

    pub(super) fn rename(&mut self, key: &Bytes, to: &Bytes, only_new: bool) -> Outcome {
        if self.state.key(key).is_none() {
            return Err(Refusal::NoKey.into());
        }
        let reply = |renamed| if only_new { Reply::Count(u64::from(renamed)) } else { Reply::Ok };
        if key == to || (only_new && self.state.key(to).is_some()) {
            return Ok(reply(false));
        }
        if self.state.slots.departs(key) != self.state.slots.departs(to) {
            return Err(Refusal::Misplaced.into());
        }
        let names_dead_letter = |group: &Group| group.dead_letter_key().is_some();
        let groups = || self.state.find_stream(key).into_iter().flat_map(|it| it.groups.values());
        if base::slot_of(key) != base::slot_of(to) && groups().any(names_dead_letter) {
            return Err(Refusal::DeadLetterElsewhere.into());
        }
        if let Some(source) = self.state.key(key) {
            self.check_replacing(source, to)?;
            self.check_room(
                source.charges_as(to, self.state.rules),
                source.charges(self.state.rules) + self.charges_of(to),
            )?;
        }
        let relinking = self.plan_relinking(key, to)?;
        self.state.drop_key(to);
        self.state.rename_key(key, to);
        self.relink(key, to, relinking);
        self.events.push(Event::RenamedFrom { key: key.clone() });
        self.events.push(Event::RenamedTo { key: to.clone() });
        Ok(reply(true))
    }

    /// Refuses to replace a stream under the key `to` with a collection, so that a mistyped key can't
    /// delete a queue.
    pub(super) fn check_replacing(&self, source: &Key, to: &[u8]) -> Result<(), Refusal> {
        let replaces_stream = self.state.find_stream(to).is_some();
        if replaces_stream && source.collection().is_some() {
            return Err(Refusal::WrongType);
        }
        Ok(())
    }

    pub(super) fn flush(&mut self) -> Outcome {
        let keys = self.state.drop_all();
        self.events.extend(keys.into_iter().map(|key| Event::Flushed { key }));
        Ok(Reply::Ok)
    }
}
