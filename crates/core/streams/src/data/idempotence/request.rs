//! Decides whether an append repeats an earlier one, or reuses its request id for other entries.

use std::borrow::Cow;
use std::num::NonZeroU32;

use base::EntryId;
use bytes::Bytes;

use crate::api::command::{Add, AddAll, Producer};
use crate::api::content::ContentHash;
use crate::api::error::Refusal;
use crate::api::rules::{Behaviour, Rules};

/// What a stream remembers of a request's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entries {
    pub(crate) count: NonZeroU32,
    pub(crate) content: Option<ContentHash>,
}

/// An earlier request, as a stream remembers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Earlier {
    pub(crate) first_id: EntryId,
    /// `None` for a request from before rules V18, and for one entry without a hash.
    pub(crate) entries: Option<Entries>,
    pub(crate) is_numbered: bool,
}

/// An append with a request id.
#[derive(Clone, Copy)]
pub(crate) struct Request<'a> {
    pub(crate) producer: &'a Producer,
    /// The number of entries of an atomic append; `None` for XADD.
    atomic_count: Option<usize>,
}

impl Add {
    pub(crate) fn request(&self) -> Option<Request<'_>> {
        self.producer.as_ref().map(Request::single)
    }
}

impl AddAll {
    pub(crate) fn request(&self) -> Option<Request<'_>> {
        Some(Request { producer: self.producer.as_ref()?, atomic_count: Some(self.entries.len()) })
    }
}

impl<'a> Request<'a> {
    pub(crate) fn single(producer: &'a Producer) -> Self {
        Self { producer, atomic_count: None }
    }

    fn count(self) -> usize {
        self.atomic_count.unwrap_or(1)
    }

    /// The producer and the id under which a stream remembers the request. Before rules V18, the id of an atomic append
    /// includes its number of entries.
    pub(super) fn stored_as(self, rules: Rules) -> Cow<'a, Producer> {
        match self.atomic_count.filter(|_| !rules.has(Behaviour::ComparedRequests)) {
            Some(count) => Cow::Owned(with_count(self.producer, &self.producer.id, count)),
            None => Cow::Borrowed(self.producer),
        }
    }

    /// What a stream remembers of the request's entries.
    pub(super) fn entries(self, rules: Rules) -> Option<Entries> {
        let count = NonZeroU32::new(u32::try_from(self.count()).ok()?)?;
        let is_plain = count == NonZeroU32::MIN && self.producer.content.is_none();
        (rules.has(Behaviour::ComparedRequests) && !is_plain)
            .then_some(Entries { count, content: self.producer.content })
    }

    /// The id of the first entry that this request has added before; `None` if the request is new. `find` looks a
    /// producer's id up in the stream.
    pub(crate) fn earlier_id(
        self,
        rules: Rules,
        mut find: impl FnMut(&Producer) -> Option<Earlier>,
    ) -> Result<Option<EntryId>, Refusal> {
        let stored = self.stored_as(rules);
        if !rules.has(Behaviour::ComparedRequests) {
            let earlier = find(&stored).or_else(|| find(&other_form(&stored, rules)?));
            return Ok(earlier.map(|it| it.first_id));
        }
        let found = find(&stored).map(|it| (it, 1)).or_else(|| {
            let (producer, count) = self.former_form()?;
            Some((find(&producer)?, count))
        });
        let Some((Earlier { first_id, entries, is_numbered }, implied_count)) = found else {
            return Ok(None);
        };
        let entries_count = match entries {
            Some(entries) => entries.count.get() as usize,
            // Such an id has only one form, so nothing tells its number of entries.
            None if is_numbered => self.count(),
            None => implied_count,
        };
        let contents = entries
            .and_then(|it| it.content)
            .zip(self.producer.content)
            .filter(|_| !self.producer.first_wins());
        if entries_count == self.count() && contents.is_none_or(|(first, own)| first == own) {
            Ok(Some(first_id))
        } else {
            Err(Refusal::RequestIdReused { first_id, entries_count: entries_count as u64 })
        }
    }

    /// The form in which earlier rules have stored this request as an atomic append, and its number of entries.
    fn former_form(self) -> Option<(Producer, usize)> {
        let Producer { id, former_id, answered, .. } = self.producer;
        let count = self.atomic_count.or(answered.is_none().then_some(1))?;
        Some((with_count(self.producer, former_id.as_deref().unwrap_or(id), count), count))
    }
}

/// The producer with the request id that earlier rules store for an atomic append of `count` entries.
fn with_count(producer: &Producer, id: &[u8], count: usize) -> Producer {
    let id = [id, format!("\0{count}").as_bytes()].concat();
    Producer { id: Bytes::from(id), ..producer.clone() }
}

/// The form in which XADD would have stored the id of an XADDALL with one entry, and the other way round. A numbered
/// id has only one form.
fn other_form(producer: &Producer, rules: Rules) -> Option<Producer> {
    if producer.answered.is_some() || !rules.has(Behaviour::SharedSingleIds) {
        return None;
    }
    Some(match &producer.id[..] {
        [plain @ .., 0, b'1'] => Producer { id: producer.id.slice_ref(plain), ..producer.clone() },
        _ => with_count(producer, &producer.id, 1),
    })
}
