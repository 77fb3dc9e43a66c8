//! Estimates the size of a reply from the index, so that a node can reserve its memory before it is built. It reads
//! nothing from the store. `apply` never uses these figures, so they may change without a new format.
#![deny(clippy::wildcard_enum_match_arm)]

use base::EntryId;
use bytes::Bytes;

use crate::api::collection::{Change, Reading, Shown};
use crate::api::command::costs::Returns;
use crate::api::command::{
    AutoClaim, CollectionCommand, Command, DeliveryCommand, ReadFrom, ReadGroup, Step,
};
use crate::api::limits::SAVED_BYTES_MAX;
use crate::api::limits::{READ_BYTES_MAX, UNRESERVED_BYTES_MAX};
use crate::api::query::Query;
use crate::api::query::reads::QueryReads;
use crate::api::reply_size::{FIELD_BYTES, ITEM_BYTES};
use crate::api::string::StringAttribute;
use crate::data::reading::range::{RangeRead, entries_max};
use crate::shard::listed::Listed;
use crate::shard::state::State;

/// What a node knows about the size of a reply before it is built. No memory depends on this being right: a reply is
/// measured once it is built, and is sent only within its reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplySize {
    About(u64),
    /// Only the reply itself will tell.
    Unknown,
}

impl ReplySize {
    /// The size of a few numbers.
    const LITTLE: Self = Self::About(ITEM_BYTES as u64);

    /// The size of replies that are sent together. If the known ones need a reservation, they get it.
    fn of_all(sizes: impl Iterator<Item = Self>) -> Self {
        let mut known_bytes = 0u64;
        let mut has_unknown = false;
        for size in sizes {
            match size {
                Self::About(bytes) => known_bytes = known_bytes.saturating_add(bytes),
                Self::Unknown => has_unknown = true,
            }
        }
        if has_unknown && known_bytes <= UNRESERVED_BYTES_MAX {
            return Self::Unknown;
        }
        // A transaction ends after the step that crosses its limit.
        Self::About(known_bytes.min(2 * READ_BYTES_MAX))
    }

    /// The expected size, if it is known and above `bytes_max`.
    pub fn above(self, bytes_max: u64) -> Option<u64> {
        match self {
            Self::About(bytes) => Some(bytes).filter(|bytes| *bytes > bytes_max),
            Self::Unknown => None,
        }
    }
}

/// What an entry with one field takes in a reply, beyond its bytes in a block.
const ENTRY_BYTES: u64 = (ITEM_BYTES + 2 * FIELD_BYTES) as u64;

impl Command {
    /// Whether the reply may be much larger than the command.
    pub fn may_return_much(&self) -> bool {
        let Self::Transaction(transaction) = self else { return self.returns_data() };
        transaction.steps.iter().any(|step| match step {
            Step::Command(command) => command.returns_data(),
            Step::Query(query) => query.returns_data(),
        })
    }

    /// Makes a group read or a fetch end at about `bytes_max`. Its client asks for the rest with the next one.
    pub fn limit_delivery(&mut self, bytes_max: u64) {
        if let Self::Delivery(DeliveryCommand::Read(read)) = self {
            read.limits.bytes = Some(read.limits.bytes.map_or(bytes_max, |it| it.min(bytes_max)));
        } else if let Self::Delivery(DeliveryCommand::Fetch(fetch)) = self {
            fetch.bytes_max = fetch.bytes_max.min(bytes_max);
        }
    }

    /// Whether the reply may have several entries, and can't leave any of them for the next request.
    pub fn has_indivisible_reply(&self) -> bool {
        matches!(self, Self::Transaction(_))
            || matches!(self, Self::Delivery(DeliveryCommand::Claim(claim)) if claim.ids.len() > 1)
    }
}

impl State {
    /// The size of the reply to a query that [`State::answer_within`] answers.
    pub fn query_reply_size(&self, query: &Query, read_bytes_max: Option<u64>) -> ReplySize {
        let bytes_max = read_bytes_max.unwrap_or(READ_BYTES_MAX);
        let entries = |key, range: RangeRead| {
            ReplySize::About(self.entries_bytes(key, range, bytes_max.min(range.bytes_max)))
        };
        match query.reads() {
            QueryReads::Nothing
            | QueryReads::Little
            | QueryReads::Strings(StringAttribute::Length | StringAttribute::Digest) => {
                ReplySize::LITTLE
            }
            QueryReads::Range { key, start, end, count, reverse } => {
                entries(key, RangeRead::range(start, end, reverse, count))
            }
            QueryReads::RestOfRange(rest) => entries(&rest.key, RangeRead::of_rest(rest)),
            QueryReads::Streams { count, limits, streams } => {
                let bytes_max = limits.bytes.map_or(bytes_max, |it| it.clamp(1, bytes_max));
                ReplySize::About(streams.iter().fold(0, |sum, (key, after)| {
                    let range = RangeRead::at(*after, count, streams.len());
                    sum + range
                        .map_or(0, |it| self.entries_bytes(key, it, bytes_max.saturating_sub(sum)))
                }))
            }
            QueryReads::Ends(key) => ReplySize::of_all(
                [RangeRead::oldest(1), RangeRead::newest()]
                    .map(|range| entries(key, range))
                    .into_iter(),
            ),
            QueryReads::EntriesAndGroups { key, count } => ReplySize::of_all(
                [entries(key, RangeRead::oldest(count)), ReplySize::Unknown].into_iter(),
            ),
            QueryReads::Strings(StringAttribute::Value) => {
                ReplySize::About(query.keys().map(|key| self.string_bytes(key)).sum())
            }
            QueryReads::Elements(key, reading) => self.elements_size(key, reading),
            QueryReads::Descriptions
            | QueryReads::Groups { .. }
            | QueryReads::Pending { .. }
            | QueryReads::Holds { .. }
            | QueryReads::Jobs { .. }
            | QueryReads::Scheduled { .. }
            | QueryReads::Sets(_)
            | QueryReads::KeyNames => ReplySize::Unknown,
        }
    }

    /// The mean size of an element says little about those that a client names, or about their names alone.
    fn elements_size(&self, key: &[u8], reading: &Reading) -> ReplySize {
        match reading {
            Reading::Length | Reading::Count(_) | Reading::Rank { .. } => ReplySize::LITTLE,
            Reading::All { shown: Shown::Both } | Reading::Range { shown: Shown::Both, .. } => {
                ReplySize::About(self.with_second_values(key, self.reading_bytes(key, reading)))
            }
            Reading::Range { .. } | Reading::Items { .. } => {
                ReplySize::About(self.reading_bytes(key, reading))
            }
            Reading::All { shown: Shown::Names | Shown::Contents }
            | Reading::One { .. }
            | Reading::Many { .. }
            | Reading::Item { .. }
            | Reading::Scan { .. }
            | Reading::Sample { .. } => ReplySize::Unknown,
        }
    }

    /// Adds an item for the score or the value of each element, to the `bytes` of elements that were counted as one item each.
    fn with_second_values(&self, key: &[u8], bytes: u64) -> u64 {
        bytes + bytes / self.elements_bytes(key, |_| 1).max(1) * ITEM_BYTES as u64
    }

    /// The size of the reply to a command.
    pub fn command_reply_size(&self, command: &Command) -> ReplySize {
        if !command.returns_data() {
            return ReplySize::LITTLE;
        }
        ReplySize::About(match command.costs().returns {
            Returns::Delivered(DeliveryCommand::Read(read)) => self.delivered_bytes(read),
            Returns::Delivered(DeliveryCommand::Fetch(fetch)) => {
                let group = self.loaded(&fetch.key).and_then(|it| it.groups.get(&fetch.group));
                let saved_count = group.map_or(0, |it| it.saved_count().min(fetch.entries_max));
                self.delivered_bytes(&fetch.as_read())
                    + (saved_count * SAVED_BYTES_MAX as u64).min(fetch.bytes_max / 2)
            }
            Returns::Delivered(DeliveryCommand::Claim(claim)) => {
                let of_id = |id: &EntryId| {
                    self.entries_bytes(&claim.key, RangeRead::range(*id, *id, false, 1), 1)
                };
                if claim.just_id { 0 } else { claim.ids.iter().map(of_id).sum() }
            }
            Returns::Delivered(DeliveryCommand::AutoClaim(claim)) => self.claimed_bytes(claim),
            Returns::Strings => self.command_bytes(command),
            Returns::Elements(CollectionCommand::Change { key, change: Change::Pop { .. } }) => {
                self.with_second_values(key, self.command_bytes(command))
            }
            Returns::Elements(_) => self.command_bytes(command),
            Returns::Steps(steps) => {
                return ReplySize::of_all(steps.iter().map(|step| match step {
                    Step::Command(command) => self.command_reply_size(command),
                    Step::Query(query) => self.query_reply_size(query, None),
                }));
            }
            Returns::JobState | Returns::Script(_) | Returns::Little | Returns::WholeKey(_) => {
                return ReplySize::Unknown;
            }
        })
    }

    /// Lowers the COUNT of an XAUTOCLAIM whose reply would exceed `bytes_max`. Its cursor leads the client to the rest.
    pub fn limit_claim(&self, claim: &mut AutoClaim, bytes_max: u64) {
        while claim.count > 1 && self.claimed_bytes(claim) > bytes_max {
            claim.count /= 2;
        }
    }

    fn claimed_bytes(&self, claim: &AutoClaim) -> u64 {
        let range = self
            .unfinished(&claim.key, &claim.group, claim.start, claim.count)
            .filter(|_| !claim.just_id);
        range.map_or(0, |range| self.entries_bytes(&claim.key, range, READ_BYTES_MAX))
    }

    fn delivered_bytes(&self, read: &ReadGroup) -> u64 {
        let count = entries_max(read.count, read.streams.len())
            .min(read.limits.entries.unwrap_or(u64::MAX));
        let bytes_max = read.limits.bytes.map_or(READ_BYTES_MAX, |it| it.clamp(1, READ_BYTES_MAX));
        read.streams.iter().fold(0, |sum, (key, from)| {
            let group = self.loaded(key).and_then(|it| it.groups.get(&read.group));
            let (new, again) = match from {
                ReadFrom::History(id) => (None, self.unfinished(key, &read.group, *id, count)),
                ReadFrom::New => {
                    let redelivers = read.claim_idle_ms.is_some()
                        || group.is_some_and(|it| it.meta.policy.is_some() || it.is_ordered());
                    let again =
                        redelivers.then(|| self.unfinished(key, &read.group, EntryId::MIN, count));
                    (
                        RangeRead::after(
                            group.map_or(EntryId::MIN, |it| it.meta.last_id),
                            count,
                            1,
                        ),
                        again.flatten(),
                    )
                }
            };
            let of_range = |range| self.entries_bytes(key, range, bytes_max.saturating_sub(sum));
            // The read has only new entries, or else unfinished ones and as many new ones as its COUNT leaves room for.
            let beside = |again: RangeRead| {
                let rest = new.map(|it| RangeRead {
                    entries_max: count - again.entries_max.min(count),
                    ..it
                });
                of_range(again) + rest.map_or(0, of_range)
            };
            sum + new.map_or(0, of_range).max(again.map_or(0, beside))
        })
    }

    /// A range whose entries stand for up to `count` pending or blocked entries of a group.
    fn unfinished(
        &self,
        key: &Bytes,
        group: &Bytes,
        from: EntryId,
        count: u64,
    ) -> Option<RangeRead> {
        let Some(stream) = self.loaded(key) else {
            return Some(RangeRead::range(from, EntryId::MAX, false, count));
        };
        let group = stream.groups.get(group)?;
        let count = count.min(group.pending.len() as u64 + group.blocked_count());
        Some(RangeRead::range(group.first_unfinished_from(from)?, EntryId::MAX, false, count))
    }

    /// The size of a range's entries, up to the entry that reaches `bytes_max`.
    fn entries_bytes(&self, key: &[u8], range: RangeRead, bytes_max: u64) -> u64 {
        let mut sum = EntriesSum { bytes: 0, bytes_max, entries_left: range.entries_max };
        match self.listed(key).filter(|_| range.start <= range.end) {
            None => {}
            Some(Listed::Evicted(stub)) => {
                let outline = stub.outline();
                let is_whole =
                    range.start <= EntryId::new(0, 1) && range.end >= outline.last_live_id;
                let count = if is_whole {
                    outline.length
                } else {
                    (range.start <= outline.last_live_id).into()
                };
                sum.add(count, outline.bytes / outline.length.max(1));
            }
            Some(Listed::Loaded(key)) => {
                let Some(stream) = key.stream() else { return 0 };
                let mut walk = stream.walk_along(range.start, range.end, range.reverse);
                while sum.has_room()
                    && let Some(section) = walk.next_within(range.start, range.end)
                {
                    // Only its entries would tell how much of a section at an end of the range belongs to it.
                    let count =
                        match (range.contains(section.first()), range.contains(section.last())) {
                            (true, true) => section.live(),
                            (false, false) => 1,
                            _ => section.live().div_ceil(2),
                        };
                    sum.add(count, section.bytes() / section.live().max(1));
                }
            }
        }
        sum.bytes
    }
}

/// Adds up entries within the limits of a read.
struct EntriesSum {
    bytes: u64,
    bytes_max: u64,
    entries_left: u64,
}

impl EntriesSum {
    fn has_room(&self) -> bool {
        self.entries_left > 0 && self.bytes < self.bytes_max
    }

    fn add(&mut self, count: u64, stored_bytes_each: u64) {
        let bytes_each = stored_bytes_each + ENTRY_BYTES;
        let count =
            count.min(self.entries_left).min((self.bytes_max - self.bytes).div_ceil(bytes_each));
        self.entries_left -= count;
        self.bytes += count * bytes_each;
    }
}
