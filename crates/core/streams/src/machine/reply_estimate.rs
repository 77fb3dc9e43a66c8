//! Estimates the size of a reply from the index, so that a node can reserve its memory before it is built. It reads
//! nothing from the store. `apply` never uses these figures, so they may change without a new format.

use base::EntryId;
use bytes::Bytes;

use crate::api::command::costs::Returns;
use crate::api::command::{
    AutoClaim, CollectionCommand, Command, DeliveryCommand, ReadFrom, ReadGroup, Step,
};
use crate::api::limits::READ_BYTES_MAX;
use crate::api::query::{After, Query};
use crate::api::reply_size::{FIELD_BYTES, ITEM_BYTES};
use crate::data::blocks::block::NoBlocks;
use crate::data::reading::range::{RangeRead, entries_max};
use crate::shard::listed::Listed;
use crate::shard::state::State;

/// What an entry with one field takes in a reply, beyond its bytes in a block.
const ENTRY_BYTES: u64 = (ITEM_BYTES + 2 * FIELD_BYTES) as u64;

impl Command {
    /// Whether the reply may be much larger than the command.
    pub fn may_return_much(&self) -> bool {
        match self {
            Self::Transaction(transaction) => transaction.steps.iter().any(|step| match step {
                Step::Command(command) => command.returns_data(),
                Step::Query(query) => query.returns_data(),
            }),
            _ => self.returns_data(),
        }
    }

    /// Makes a group read end at about `bytes_max`. Its client asks for the rest with the next read.
    pub fn limit_delivery(&mut self, bytes_max: u64) {
        if let Self::Delivery(DeliveryCommand::Read(read)) = self {
            read.limits.bytes = Some(read.limits.bytes.map_or(bytes_max, |it| it.min(bytes_max)));
        }
    }

    /// Whether the reply may have several entries, and can't leave any of them for the next request.
    pub fn has_indivisible_reply(&self) -> bool {
        match self {
            Self::Transaction(_) => true,
            Self::Delivery(DeliveryCommand::Claim(claim)) => claim.ids.len() > 1,
            _ => false,
        }
    }
}

impl State {
    /// About the size of the entries in the reply to a query that [`State::answer_within`] answers. Other replies
    /// share their texts with the state, so building them tells their size cheaply.
    pub fn expected_query_bytes(&self, query: &Query, read_bytes_max: Option<u64>) -> u64 {
        let bytes_max = read_bytes_max.unwrap_or(READ_BYTES_MAX);
        let newest = RangeRead::range(EntryId::MIN, EntryId::MAX, true, 1);
        match query {
            Query::Range { count: Some(0), .. } => 0,
            Query::Range { key, start, end, count, reverse, .. } => self.entries_bytes(
                key,
                RangeRead::range(*start, *end, *reverse, count.unwrap_or(0)),
                bytes_max,
            ),
            Query::StreamFull { key, count } => self.entries_bytes(
                key,
                RangeRead::range(EntryId::MIN, EntryId::MAX, false, *count),
                bytes_max,
            ),
            Query::Read { count, limits, streams } => {
                let bytes_max = limits.bytes.map_or(bytes_max, |it| it.clamp(1, bytes_max));
                let ranges = streams.iter().filter_map(|(key, after)| match after {
                    After::Id(id) => Some((key, RangeRead::after(*id, *count, streams.len())?)),
                    After::Newest => Some((key, newest)),
                    After::Last => None,
                });
                ranges.fold(0, |sum, (key, range)| {
                    sum + self.entries_bytes(key, range, bytes_max.saturating_sub(sum))
                })
            }
            _ => 0,
        }
    }

    /// About the size of the reply to a command; 0 for a script, whose calls are unknown.
    pub fn expected_command_bytes(&self, command: &Command) -> u64 {
        match command.costs().returns {
            Returns::Delivered(DeliveryCommand::Read(read)) => self.delivered_bytes(read),
            Returns::Delivered(DeliveryCommand::Fetch(fetch)) => {
                self.delivered_bytes(&fetch.as_read())
            }
            Returns::Delivered(DeliveryCommand::Claim(claim)) => {
                let of_id = |id: &EntryId| {
                    self.entries_bytes(&claim.key, RangeRead::range(*id, *id, false, 1), 1)
                };
                if claim.just_id { 0 } else { claim.ids.iter().map(of_id).sum() }
            }
            Returns::Delivered(DeliveryCommand::AutoClaim(claim)) => self.claimed_bytes(claim),
            Returns::Steps(steps) => {
                let each = steps.iter().map(|step| self.expected_step_bytes(step));
                each.sum::<u64>().min(2 * READ_BYTES_MAX)
            }
            Returns::Strings | Returns::Elements(CollectionCommand::MoveItem(_)) => {
                self.command_bytes(command)
            }
            Returns::Little | Returns::Elements(_) | Returns::WholeKey(_) | Returns::Script(_) => 0,
        }
    }

    /// Lowers the COUNT of an XAUTOCLAIM whose reply would exceed `bytes_max`. Its cursor leads the client to the rest.
    pub fn limit_claims(&self, command: &mut Command, bytes_max: u64) {
        let Command::Delivery(DeliveryCommand::AutoClaim(claim)) = command else { return };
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

    fn expected_step_bytes(&self, step: &Step) -> u64 {
        match step {
            Step::Command(command) => self.expected_command_bytes(command),
            Step::Query(query @ (Query::String { .. } | Query::Strings { .. })) => {
                self.query_bytes(&NoBlocks, query).unwrap_or(0)
            }
            Step::Query(query) => self.expected_query_bytes(query, None),
        }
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
                        || group.is_some_and(|it| it.meta.policy.is_some());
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
            sum + new.into_iter().chain(again).map(of_range).max().unwrap_or(0)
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
