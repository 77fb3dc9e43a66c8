//! XADDALL and XADDMULTI. Everything that could refuse an entry is checked before the first is added.

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::command::{Add, AddAll, AddId, AddMulti, Producer};
use crate::api::error::Refusal;
use crate::api::reply::Reply;
use crate::api::rules::{Behaviour, Rules};

use super::add::next_id;
use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// Applies XADDALL: appends all entries or none.
    pub(super) fn add_all(&mut self, all: &AddAll) -> Outcome {
        if let Some(ids) = self.earlier_ids(all)? {
            return Ok(Reply::Ids(ids));
        }
        if is_planted(Bug::AppendTorn) && self.new_ids(all).is_err() {
            all.singles().skip(1).try_for_each(|add| self.add(&add).map(drop))?;
        }
        let ids = self.new_ids(all)?;
        all.singles().try_for_each(|add| self.add(&add).map(drop))?;
        Ok(Reply::Ids(ids))
    }

    /// Applies XADDMULTI. Each stream remembers the request id by itself, so one may forget it before another.
    pub(super) fn add_multi(&mut self, multi: &AddMulti) -> Outcome {
        let earlier: Vec<_> =
            multi.appends().map(|all| self.earlier_ids(all)).collect::<Result<_, _>>()?;
        if earlier.iter().any(Option::is_some) {
            let of_all: Option<Vec<_>> = earlier.into_iter().collect();
            return Ok(Reply::Ids(of_all.ok_or(Refusal::PartlyRepeated)?.concat()));
        }
        let mut ids = Vec::new();
        for all in multi.appends() {
            ids.extend(self.new_ids(all).map_err(|refusal| match refusal {
                Refusal::LastIdDiffers(last_id) => {
                    Refusal::LastIdDiffersIn { key: all.key.clone(), last_id }
                }
                other => other,
            })?);
        }
        multi.appends().flat_map(AddAll::singles).try_for_each(|add| self.add(&add).map(drop))?;
        Ok(Reply::Ids(ids))
    }

    /// The ids that the same request has got before. They are consecutive, so the stream remembers only the first.
    fn earlier_ids(&mut self, all: &AddAll) -> Result<Option<Vec<EntryId>>, Refusal> {
        let Some(first) = all.singles().next() else { return Ok(Some(Vec::new())) };
        self.added_before(&first).map(|id| consecutive(id, all.entries.len())).transpose()
    }

    /// The ids that the entries will get, if their condition holds.
    fn new_ids(&self, all: &AddAll) -> Result<Vec<EntryId>, Refusal> {
        let last_id = self.last_id(&all.key);
        if all.last_id.is_some_and(|expected| expected != last_id) {
            return Err(Refusal::LastIdDiffers(last_id));
        }
        consecutive(next_id(last_id, self.now_ms, AddId::Auto)?, all.entries.len())
    }
}

impl AddAll {
    /// One append for each entry. The first has the request id.
    fn singles(&self) -> impl Iterator<Item = Add> {
        let mut producer = self.producer.as_ref().map(|it| for_count(it, self.entries.len()));
        self.entries.iter().map(move |fields| Add {
            key: self.key.clone(),
            fields: fields.clone(),
            producer: producer.take(),
            ..Add::default()
        })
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
