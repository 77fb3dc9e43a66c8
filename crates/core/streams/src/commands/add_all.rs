//! XADDALL. Everything that could refuse an entry is checked before the first is added.

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::command::{Add, AddAll, AddId, Producer};
use crate::api::error::Refusal;
use crate::api::reply::Reply;
use crate::api::rules::{Behaviour, Rules};
use crate::api::texts::Texts;

use super::add::next_id;
use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// Applies XADDALL: appends all entries or none. Their ids are consecutive, so the stream remembers
    /// only the first id to answer a repeated request.
    pub(super) fn add_all(&mut self, all: &AddAll) -> Outcome {
        let Some((first, others)) = all.entries.split_first() else {
            return Ok(Reply::Ids(Vec::new()));
        };
        let count = all.entries.len();
        let entry =
            |fields: &Texts| Add { key: all.key.clone(), fields: fields.clone(), ..Add::default() };
        let producer = all.producer.as_ref().map(|producer| for_count(producer, count));
        let first = Add { producer, ..entry(first) };
        if let Some(id) = self.added_before(&first) {
            return Ok(Reply::Ids(consecutive(id, count)?));
        }

        let last_id = self.last_id(&all.key);
        if all.last_id.is_some_and(|expected| expected != last_id) {
            if is_planted(Bug::AppendTorn) {
                others.iter().try_for_each(|fields| self.add(&entry(fields)).map(drop))?;
            }
            return Err(Refusal::LastIdDiffers(last_id).into());
        }
        let ids = consecutive(next_id(last_id, self.now_ms, AddId::Auto)?, count)?;
        self.add(&first)?;
        for fields in others {
            self.add(&entry(fields))?;
        }
        Ok(Reply::Ids(ids))
    }
}

/// The producer with `count`, the number of entries, appended to its request id. The same id with
/// another number of entries is thus a new request: as a duplicate, it would get the wrong entry ids.
pub(super) fn for_count(producer: &Producer, count: usize) -> Producer {
    let id = [&producer.id[..], format!("\0{count}").as_bytes()].concat();
    Producer { id: Bytes::from(id), ..producer.clone() }
}

/// The form in which XADD would have stored the id of an XADDALL with one entry, and the other way round. A numbered
/// id has only one form.
pub(super) fn other_form(producer: &Producer, rules: Rules) -> Option<Producer> {
    if producer.answered.is_some() || !rules.has(Behaviour::SharedSingleIds) {
        return None;
    }
    Some(match &producer.id[..] {
        [plain @ .., 0, b'1'] => Producer { id: producer.id.slice_ref(plain), ..producer.clone() },
        _ => for_count(producer, 1),
    })
}

fn consecutive(first: EntryId, count: usize) -> Result<Vec<EntryId>, Refusal> {
    let ids: Vec<EntryId> =
        std::iter::successors(Some(first), |id| id.next()).take(count).collect();
    if ids.len() == count { Ok(ids) } else { Err(Refusal::IdsExhausted) }
}
