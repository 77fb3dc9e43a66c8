//! The arguments of the commands on streams and groups.

use base::{EntryId, Feature};
use bytes::Bytes;

use crate::api::content::ContentHash;
use crate::api::jobs::JobRequest;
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
    /// The number of an earlier request for this stream that is still unanswered. This append is refused unless that
    /// one is stored.
    pub follows: Option<u64>,
    /// The hash of the request's entries. If the first request with this id had one, too, the two must be equal.
    pub content: Option<ContentHash>,
    /// The id that an earlier format gave this request. It is looked up like `former_name`, and never recorded.
    pub former_id: Option<Box<[u8]>>,
    /// `None` is the same as the default terms, which nearly all requests have.
    pub terms: Option<Box<Terms>>,
}

/// What a request says about its id beyond the hash of its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// Whether a repeat succeeds although its fields differ. The hash is still stored, for later requests without this.
    pub first_wins: bool,
    /// The name under which the same request id schedules an entry, if that is not the one of [`JobRequest::new`].
    pub scheduled_name: Option<Bytes>,
}

impl Producer {
    /// A producer that never had another name.
    pub fn new(name: Bytes, id: Bytes) -> Self {
        Self {
            name,
            id,
            former_name: None,
            answered: None,
            follows: None,
            content: None,
            former_id: None,
            terms: None,
        }
    }

    /// Makes the request fail if the stream remembers its id with other entries than these, unless the client has asked that
    /// the first request wins. Numbered ids are a library's own, which never gives one to two requests.
    #[must_use]
    pub fn comparing(self, entries: &[Texts], first_wins: bool) -> Self {
        if self.answered.is_some() {
            return self;
        }
        let mut compared = Self { content: Some(ContentHash::of(entries)), ..self };
        if first_wins {
            compared.terms.get_or_insert_default().first_wins = true;
        }
        compared
    }

    pub(crate) fn first_wins(&self) -> bool {
        self.terms.as_ref().is_some_and(|it| it.first_wins)
    }

    /// The name under which the same request id schedules an entry.
    pub(crate) fn scheduled_name(&self) -> Bytes {
        let stated = self.terms.as_ref().and_then(|it| it.scheduled_name.clone());
        stated.unwrap_or_else(|| JobRequest::new(self.name.clone(), self.id.clone()).scheduled_name)
    }

    /// Leaves out the terms, for a cluster whose format lacks them. There, only a request without a hash lets the first one win.
    pub(crate) fn drop_terms(&mut self) {
        self.content = self.content.filter(|_| !self.first_wins());
        self.terms = None;
    }

    /// The id as a number, if it is one. An atomic append puts a zero byte and its size behind the id.
    pub fn number(&self) -> Option<u64> {
        str::from_utf8(self.id.split(|byte| *byte == 0).next()?).ok()?.parse().ok()
    }

    /// The feature that an append with this producer needs.
    pub(crate) fn feature(&self) -> Feature {
        if self.terms.is_some() { Feature::RulesV19 } else { Feature::Released }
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

/// What to remove from the head of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trim {
    pub keep: Keep,
    /// `~`: whole blocks only.
    pub approximate: bool,
    /// LIMIT: the most entries to remove, only with `approximate`. `None` is Redis's default of 100
    /// blocks' worth, `Some(0)` is no limit.
    pub limit: Option<u64>,
    pub references: References,
}

/// What happens to groups' references when an entry is deleted. A group refers to an entry that it
/// has yet to read, or that is pending in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum References {
    /// KEEPREF: the references stay.
    #[default]
    Keep,
    /// DELREF: the references are removed with the entry.
    Delete,
    /// ACKED: an entry that any group refers to is not deleted.
    Acked,
}

/// The entries that a trim keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// MAXLEN: this many of the newest entries.
    Newest(u64),
    /// MINID: entries with this id or a greater one.
    From(EntryId),
}

/// Where a group starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupStart {
    /// `$`: after the last entry.
    Last,
    /// After this id.
    After(EntryId),
}

/// XNACK: pending entries are released. They then have no consumer, and are the first to be
/// claimed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nack {
    pub key: Bytes,
    pub group: Bytes,
    pub mode: NackMode,
    pub ids: Vec<EntryId>,
    /// RETRYCOUNT: the new delivery count, whatever the mode.
    pub deliveries: Option<u64>,
    /// FORCE: releases entries that are not pending, too, if they exist.
    pub force: bool,
    /// DELAY: how long a group with a policy waits before it delivers the entries again.
    pub delay_ms: Option<u64>,
    /// REASON; empty if there is none.
    pub reason: Bytes,
}

/// How releasing an entry changes its delivery count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NackMode {
    /// SILENT: the latest delivery is not included in the entry's delivery count.
    Silent,
    /// FAIL: the latest delivery stays in the entry's delivery count.
    Fail,
    /// FATAL: the entry's delivery count is set to the maximum, because further deliveries are pointless.
    Fatal,
}

/// XCLAIM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub key: Bytes,
    pub group: Bytes,
    pub consumer: Bytes,
    pub min_idle_ms: u64,
    pub ids: Vec<EntryId>,
    /// The delivery time to record; `None` is now.
    pub delivered: Option<Delivered>,
    /// RETRYCOUNT.
    pub deliveries: Option<u64>,
    pub force: bool,
    pub just_id: bool,
    /// LASTID: moves the group's last delivered id forward, never back.
    pub last_id: Option<EntryId>,
}

/// The delivery time that XCLAIM records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivered {
    /// IDLE: this many milliseconds ago.
    IdleMs(u64),
    /// TIME: at this Unix time in milliseconds.
    AtMs(u64),
}

/// XAUTOCLAIM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AutoClaim {
    pub key: Bytes,
    pub group: Bytes,
    pub consumer: Bytes,
    pub min_idle_ms: u64,
    pub start: EntryId,
    /// The most entries to claim, deleted ones included; at least 1.
    pub count: u64,
    pub just_id: bool,
}
