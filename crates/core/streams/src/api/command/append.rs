//! The commands that append entries.

use base::{EntryId, Feature};
use bytes::Bytes;

use super::costs::{Adds, Reads, Visits, Work};
use super::properties::{Properties, grows};
use crate::api::command::{Appends, Trim};
use crate::api::named_keys::Keys::{Many, One};
use crate::api::request_size::{fields_bytes, producer_bytes};
use crate::api::texts::Texts;

/// XADD. `fields` is non-empty and of even length: name, value, name, value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Add {
    pub key: Bytes,
    pub id: AddId,
    pub fields: Texts,
    /// NOMKSTREAM: reply nil if the stream doesn't exist, instead of creating it.
    pub must_exist: bool,
    /// IFLAST: refused unless this is the stream's last id.
    pub last_id: Option<EntryId>,
    pub trim: Option<Trim>,
    /// IDMP: identifies the request, so that a retry adds no duplicate. Only with [`AddId::Auto`].
    pub producer: Option<Producer>,
}

/// XADDALL: entries that are appended to one stream with consecutive ids, all or none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddAll {
    pub key: Bytes,
    /// IFLAST: refused unless this is the stream's last id.
    pub last_id: Option<EntryId>,
    /// One request id for all entries.
    pub producer: Option<Producer>,
    /// The fields of each entry, as in [`Add`]. There is at least one entry.
    pub entries: Vec<Texts>,
}

/// IDMP: the producer of an entry and the producer's id for it. A second entry with the same id is
/// not added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Producer {
    pub name: Bytes,
    pub id: Bytes,
    /// The name that an earlier version of Weir gave this producer. Ids remembered under the former
    /// name also count as duplicates, but no new id is recorded under it.
    pub former_name: Option<Bytes>,
    /// Set by a producer that numbers its requests in the order of sending: it has the answers to all its
    /// requests for this stream up to this number, and will repeat none of them.
    pub answered: Option<u64>,
}

impl Producer {
    /// A producer that never had another name.
    pub fn new(name: Bytes, id: Bytes) -> Self {
        Self { name, id, former_name: None, answered: None }
    }

    /// The id as a number, if it is one. An atomic append puts a zero byte and its size behind the id.
    pub fn number(&self) -> Option<u64> {
        str::from_utf8(self.id.split(|byte| *byte == 0).next()?).ok()?.parse().ok()
    }

    /// The names under which the producer's id may be remembered: the current and the former name.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Bytes> {
        [&self.name].into_iter().chain(&self.former_name)
    }
}

/// How the id of a new entry is chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AddId {
    /// `*`: from the shard clock and the stream's last id.
    #[default]
    Auto,
    /// `ms-*`: these milliseconds and the next free sequence number.
    Ms(u64),
    /// The entry gets exactly the id that the client gave.
    Exact(EntryId),
}

impl Add {
    pub(super) fn properties(&self) -> Properties<'_> {
        let feature = if self.last_id.is_some() { Feature::Policies } else { Feature::Streams };
        let row = grows(feature_with(feature, self.producer.as_ref()), One(&self.key))
            .creating(&self.key)
            .appending(std::slice::from_ref(&self.fields))
            .with_bytes(fields_bytes(&self.fields) + producer_bytes(self.producer.as_ref()))
            .working(Work::Append);
        match &self.trim {
            Some(trim) => row.trimming(&self.key, trim).reading(Reads::TrimAfterAppend(trim)),
            None => row.keeping_entries(),
        }
    }
}

impl Appends {
    pub(super) fn properties(&self) -> Properties<'_> {
        let has_trims = self.options().iter().any(|it| it.trim.is_some());
        // Each append has its own demand.
        grows(self.feature(), Many(self.keys()))
            .with_bytes(joined_bytes(self))
            .adding(Adds::Nothing)
            .reading(if has_trims { Reads::Unknown } else { Reads::Nothing })
            .visiting(Visits::JoinedTrims(self))
    }
}

impl AddAll {
    pub(super) fn properties(&self) -> Properties<'_> {
        grows(feature_with(Feature::AtomicAppends, self.producer.as_ref()), One(&self.key))
            .creating(&self.key)
            .appending(&self.entries)
            .with_list(self)
            .with_bytes(producer_bytes(self.producer.as_ref()))
    }
}

/// The size of the fields and the request ids of joined appends.
fn joined_bytes(appends: &Appends) -> usize {
    let producers = appends.options().iter().map(|it| producer_bytes(it.producer.as_ref()));
    appends.encoded().len() + producers.sum::<usize>()
}

/// The feature that an append needs: `feature`, or a newer one if its producer numbers its requests or has a
/// former name.
fn feature_with(feature: Feature, producer: Option<&Producer>) -> Feature {
    match producer {
        Some(Producer { answered: Some(_), .. }) => Feature::NumberedAppends,
        Some(Producer { former_name: Some(_), .. }) => Feature::FormerProducers,
        Some(_) | None => feature,
    }
}
