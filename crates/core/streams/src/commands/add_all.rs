//! XADDALL and XADDMULTI. Everything that could refuse an entry is checked before the first is added.

use base::EntryId;
use base::planted::{Bug, is_planted};

use crate::api::command::{Add, AddAll, AddId, AddMulti};
use crate::api::error::{Refusal, Stop};
use crate::api::reply::Reply;

use super::add::next_id;
use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// Applies XADDALL: appends all entries or none.
    pub(super) fn add_all(&mut self, all: &AddAll) -> Outcome {
        if let Some(ids) = self.earlier_ids(all)? {
            return Ok(Reply::Ids(ids));
        }
        self.check_not_scheduled(&all.key, all.producer.as_ref())?;
        if is_planted(Bug::AppendTorn) && self.new_ids(all).is_err() {
            all.singles().skip(1).try_for_each(|add| self.add(&add).map(drop))?;
        }
        let ids = self.new_ids(all)?;
        self.add_entries(all)?;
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
            self.check_not_scheduled(&all.key, all.producer.as_ref())?;
            ids.extend(self.new_ids(all).map_err(|refusal| refusal.in_stream(&all.key))?);
        }
        multi.appends().try_for_each(|all| self.add_entries(all))?;
        Ok(Reply::Ids(ids))
    }

    fn add_entries(&mut self, all: &AddAll) -> Result<(), Stop> {
        let mut request = all.request();
        all.singles().try_for_each(|add| self.add_for(&add, request.take()).map(drop))
    }

    /// The ids that the same request has got before. They are consecutive, so the stream remembers only the first.
    fn earlier_ids(&mut self, all: &AddAll) -> Result<Option<Vec<EntryId>>, Refusal> {
        if all.entries.is_empty() {
            return Ok(Some(Vec::new()));
        }
        self.added_before(&all.key, all.request())?
            .map(|id| consecutive(id, all.entries.len()))
            .transpose()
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
    /// One append for each entry, without the request id.
    fn singles(&self) -> impl Iterator<Item = Add> {
        self.entries.iter().map(|fields| Add {
            key: self.key.clone(),
            fields: fields.clone(),
            ..Add::default()
        })
    }
}

fn consecutive(first: EntryId, count: usize) -> Result<Vec<EntryId>, Refusal> {
    let ids: Vec<EntryId> =
        std::iter::successors(Some(first), |id| id.next()).take(count).collect();
    if ids.len() == count { Ok(ids) } else { Err(Refusal::IdsExhausted) }
}
