//! Tells whether a blocked read is worth repeating, and how many blocked readers could get entries.
//! The blocked reads themselves are not part of the state.

use base::EntryId;

use crate::api::command::{ReadGroup, Stamp};
use crate::api::policy::Fate;
use crate::api::query::{After, Query};
use crate::commands::delivery_preview::would_deliver;
use crate::data::blocks::section::Section;
use crate::data::groups::claim_order::ClaimPosition;
use crate::data::groups::offer::Offer;
use crate::data::groups::rate::Allowance;
use crate::data::groups::reader_view::ReaderView;
use crate::shard::listed::Listed;
use crate::shard::state::State;
use crate::shard::view::View;

/// What a stream has for the blocked readers of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undelivered {
    /// The stream or the group doesn't exist, so reads are refused.
    Gone,
    /// The stream is evicted, so only a read, which loads it, can tell whether it has entries.
    Unknown,
    Entries(Deliverable),
}

/// The numbers of entries that a group would deliver, by kind of delivery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deliverable {
    /// The entries never delivered to the group that its controls may let through. May be too high.
    pub new: u64,
    /// The pending entries that the group's policy delivers again, and not for the last time.
    pub due: u64,
    /// The pending entries due for their last allowed delivery that consumers have only ever given
    /// back.
    pub last: u64,
    /// The pending entries due for their last allowed delivery that have timed out before.
    pub suspects: u64,
    /// The time at which RATE allows more deliveries, if it holds some entries back.
    pub more_ms: Option<u64>,
}

impl Deliverable {
    pub fn is_empty(&self) -> bool {
        self.new == 0 && self.due == 0 && self.last == 0 && self.suspects == 0
    }
}

impl State {
    /// Whether a blocked read would now deliver an entry or be refused. Queries other than
    /// [`Query::Read`], [`Query::WouldDeliver`] and those for jobs by id never block. A group read of an evicted stream
    /// counts as ready. A wait for jobs is ready only if it would certainly end.
    pub fn is_ready(&self, query: &Query) -> bool {
        self.is_ready_at(self.clock, query)
    }

    /// As [`State::is_ready`], at the greater of the shard clock and `stamp`.
    pub fn is_ready_at(&self, stamp: Stamp, query: &Query) -> bool {
        let view = self.as_of(stamp);
        match query {
            Query::Read { streams, .. } => streams.iter().any(|(key, after)| {
                let last = view.listed(key).map_or(EntryId::MIN, |it| it.outline().last_live_id);
                match after {
                    After::Id(id) => last > *id,
                    After::Last => false,
                    After::Newest => last > EntryId::MIN,
                }
            }),
            Query::WouldDeliver(read) => {
                self.names_evicted(read) || would_deliver(view, read) != Ok(false)
            }
            _ => query.named_jobs().is_none_or(|(key, group, ids)| {
                ids.iter().any(|id| is_wait_over(view, key, group, *id, query.seen_version()))
            }),
        }
    }

    /// The greatest id up to which a stream has no entry; `None` unless it is in memory.
    pub fn trimmed_up_to(&self, key: &[u8]) -> Option<EntryId> {
        Some(self.loaded(key)?.trimmed_up_to())
    }

    pub(super) fn names_evicted(&self, read: &ReadGroup) -> bool {
        read.streams.iter().any(|(key, _)| self.is_evicted(key))
    }

    fn is_evicted(&self, key: &[u8]) -> bool {
        self.loaded_number(key).is_none() && self.stub(key).is_some()
    }

    /// Whether a group has an entry at `now_ms` for a reader that takes any.
    pub fn has_entry_for(&self, key: &[u8], group: &[u8], now_ms: u64) -> bool {
        // Time changes nothing in an evicted stream: it has no deadline, no pause, and nothing that waits for RATE.
        let next_ms = self.loaded(key).and_then(|stream| {
            ReaderView::new(stream, stream.groups.get(group)?, self.rules, now_ms).next_ms()
        });
        next_ms.is_some_and(|next_ms| next_ms <= now_ms)
    }

    /// Which kinds of delivery the group would allow the reader of `read` from the stream `key` at
    /// `now_ms`.
    pub fn offer(&self, key: &[u8], read: &ReadGroup, now_ms: u64) -> Offer {
        let group = self.loaded(key).and_then(|stream| stream.groups.get(&read.group));
        let of_group = group.map(|group| group.offer(self.rules, read.receiver, now_ms));
        of_group.unwrap_or(Offer::without_calls(read.receiver))
    }

    /// How many of `count` entries a group would probably deliver if they were appended now.
    pub fn deliverable(&self, key: &[u8], group: &[u8], count: u64) -> u64 {
        let group = self.loaded(key).and_then(|stream| stream.groups.get(group));
        let now_ms = self.clock.now_ms;
        let running = group.filter(|group| !group.is_paused(now_ms));
        running.map_or(0, |it| it.allowance(now_ms, it.room(self.rules, now_ms, count)).count)
    }

    /// Counts the entries of a stream that the readers of a group would get at `now_ms`, up to `max`
    /// of each kind. If a sealed block or a folded index page was delivered in part, all its entries
    /// count as new, so that nothing has to be fetched.
    pub fn undelivered(&self, key: &[u8], group: &[u8], now_ms: u64, max: u64) -> Undelivered {
        let stream = match self.at(self.clock.now_ms).listed(key) {
            Some(Listed::Loaded(key)) if let Some(stream) = key.stream() => stream,
            Some(Listed::Evicted(_)) => return Undelivered::Unknown,
            Some(Listed::Loaded(_)) | None => return Undelivered::Gone,
        };
        let Some(group) = stream.groups.get(group) else { return Undelivered::Gone };
        if group.is_paused(now_ms) {
            return Undelivered::Entries(Deliverable::default());
        }
        let places =
            usize::try_from(group.free_places(self.rules, now_ms, max)).unwrap_or(usize::MAX);
        let reader_view = ReaderView::new(stream, group, self.rules, now_ms);
        let count_due = |choice: fn(Fate, ClaimPosition) -> bool| {
            reader_view.ready(choice).take(places).count() as u64
        };
        let due = count_due(|fate, _| fate == Fate::DeliverAgain);
        let last = count_due(|fate, it| fate == Fate::DeliverLast && !it.is_suspect);
        let suspects = count_due(|fate, it| fate == Fate::DeliverLast && it.is_suspect);
        let mut entries = 0;
        for section in stream.walk_from(group.meta.last_id) {
            if entries >= max {
                break;
            }
            entries += match (section, &*stream.tail) {
                _ if section.first() > group.meta.last_id => section.live(),
                _ if section.last() <= group.meta.last_id => 0,
                (Section::Block(span), Some(tail)) if span.sealed.is_none() => {
                    let new = tail.open.entries().filter(|entry| entry.id > group.meta.last_id);
                    new.filter(|entry| !span.is_deleted(entry.position)).count() as u64
                }
                _ => section.live(),
            };
        }
        let new = group.new_count(self.rules, now_ms, entries).min(max);
        // Not every reader takes every kind, so each gets the whole allowance.
        let Allowance { count, grows_ms } = group.allowance(now_ms, new + due + last + suspects);
        Undelivered::Entries(Deliverable {
            new: new.min(count),
            due: due.min(count),
            last: last.min(count),
            suspects: suspects.min(count),
            more_ms: grows_ms,
        })
    }
}

/// Whether a job has certainly ended, can get no outcome, or has another version than `seen`.
fn is_wait_over(view: View<'_>, key: &[u8], group: &[u8], id: EntryId, seen: Option<u64>) -> bool {
    match view.listed(key) {
        Some(Listed::Loaded(key)) if let Some(stream) = key.stream() => {
            let group = stream.groups.get(group).filter(|it| it.meta.outcomes.is_some());
            group.is_none_or(|group| {
                stream.has_left(group, view.rules(), view.now_ms(), id)
                    || seen.is_some_and(|seen| {
                        seen != group.version_of_open(view.rules(), view.now_ms(), id)
                    })
            })
        }
        Some(Listed::Evicted(_)) => false,
        Some(Listed::Loaded(_)) | None => true,
    }
}
