//! Estimates in advance whether the steps of a transaction or script may hit a limit. The estimate
//! decides whether a savepoint is set, so it uses only data that all replicas agree on, and reads no
//! block.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::api::collection::Reading;
use crate::api::command::costs::{Adds, Returns, Work};
use crate::api::command::{CollectionCommand, Command, DeliveryCommand, ReadFrom, ReadGroup, Step};
use crate::api::error::Fault;
use crate::api::limits::{
    ELEMENT_BYTES_MAX, ELEMENT_OVERHEAD_BYTES, ELEMENT_SCAN_BYTES, NAME_BYTES_MAX,
    REASON_BYTES_MAX, SCHEDULED_PAGE_BYTES_MAX, STRING_BYTES_MAX,
};
use crate::api::query::reads::QueryReads;
use crate::api::query::{After, Query};
use crate::api::reply_size::ITEM_BYTES;
use crate::api::rules::Behaviour;
use crate::api::scripting::Script;
use crate::api::string::StringCommand;
use crate::data::blocks::block::Blocks;
use crate::data::key::Key;
use crate::data::reading::range::{RangeRead, entries_max};
use crate::data::stream::Stream;
use crate::data::values::charges::Charges;
use crate::data::values::collection::Collection;
use crate::shard::state::State;

const ITEM: u64 = ITEM_BYTES as u64;

/// The estimated bytes that a script in a transaction returns or copies, in addition to its input.
const SCRIPT_BYTES: u64 = 4096;

impl State {
    /// Whether the steps of a transaction may return or copy at least `large_transaction_bytes`, or have an
    /// argument that is too long.
    pub(super) fn are_large(&self, blocks: &dyn Blocks, steps: &[Step]) -> Result<bool, Fault> {
        let mut bytes = 0u64;
        for step in steps {
            bytes = bytes.saturating_add(match step {
                Step::Command(command) if self.is_too_long(command) => return Ok(true),
                Step::Command(command) => self.command_bytes(command),
                Step::Query(query) => self.query_bytes(blocks, query)?,
            });
            if bytes >= self.budgets.large_transaction_bytes {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the steps of a transaction may reach its limit by the pages that they rewrite.
    pub(super) fn may_rewrite_much(&self, steps: &[Step]) -> bool {
        let bytes_max = self.budgets.transaction_reply_bytes;
        let mut bytes = 0;
        let mut timetables = BTreeMap::new();
        for step in steps.iter().filter(|_| self.rules.has(Behaviour::PagesCount)) {
            if let Step::Command(command) = step
                && let Some(stream) = command.keys().next().and_then(|key| self.loaded(key))
                && let Some(timetable) = &stream.timetable
            {
                let count = if let Work::Named(count) = command.costs().work { count } else { 1 };
                // An outcome and a named entry are in two maps each.
                bytes += (2 * count * SCHEDULED_PAGE_BYTES_MAX) as u64;
                timetables.insert(stream.number, timetable.parts.bytes);
            }
        }
        bytes >= bytes_max && timetables.values().sum::<u64>() >= bytes_max
    }

    fn is_too_long(&self, command: &Command) -> bool {
        let has_long_value = match command {
            Command::String(StringCommand::Append { key, suffix }) => {
                self.string_bytes(key) as usize + suffix.len() > STRING_BYTES_MAX
            }
            Command::String(StringCommand::Set { pairs, .. }) => {
                pairs.iter().any(|(_, value)| value.len() > STRING_BYTES_MAX)
            }
            // An element has up to two texts.
            Command::Collection(CollectionCommand::Change { change, .. }) => {
                change.texts().into_iter().any(|text| text.len() > ELEMENT_BYTES_MAX / 2)
            }
            _ => false,
        };
        has_long_value
            || command.keys().chain(command.new_names()).any(|name| name.len() > NAME_BYTES_MAX)
    }

    /// An approximate upper bound of the memory that a step adds to the shard's strings and collections;
    /// nothing for a script.
    pub(super) fn growth(&self, step: &Step) -> Charges {
        let Step::Command(command) = step else { return Charges::default() };
        match command.costs().adds {
            Adds::Strings(command) => {
                let keys = command.keys().into_iter().map(|key| Charges::of_string(key, 0).strings);
                let values = command.values().into_iter().map(Bytes::len);
                Charges { strings: keys.chain(values).sum(), collections: 0 }
            }
            Adds::Elements(_, command) | Adds::MovedElements(command) => command.charges(self),
            Adds::Copy { key, to } => self
                .loaded_key(key)
                .map(|source| source.charges_as(to, self.rules))
                .unwrap_or_default(),
            Adds::Nothing
            | Adds::Arguments
            | Adds::Appends
            | Adds::Scheduled
            | Adds::DueEntries
            | Adds::Redriven(_)
            | Adds::Outcomes(..)
            | Adds::Saved
            | Adds::Settled(..)
            | Adds::Released(_)
            | Adds::Upkeep(..)
            | Adds::Pages(_)
            | Adds::Moves(_)
            | Adds::Removal(_)
            | Adds::Group { .. }
            | Adds::Consumer(_)
            | Adds::Delivered(_)
            | Adds::Policy { .. }
            | Adds::Pause(_)
            | Adds::Retention(_)
            | Adds::Cancelled { .. }
            | Adds::Piece(_) => Charges::default(),
        }
    }

    /// An estimate of the bytes that a command returns or copies.
    pub(super) fn command_bytes(&self, command: &Command) -> u64 {
        match command.costs_under(self.rules).returns {
            // A result may be eight times as long, but a savepoint is set far below the limits.
            Returns::JobState => REASON_BYTES_MAX as u64,
            Returns::Delivered(DeliveryCommand::Read(read)) => {
                let each =
                    read.streams.iter().map(|(key, from)| self.group_read_bytes(read, key, *from));
                each.fold(0, u64::saturating_add)
            }
            // Each entry may be in another block.
            Returns::Delivered(DeliveryCommand::Claim(claim)) => self.of_key(&claim.key, |it| {
                times_mean(claim.ids.len() as u64, it.blocks_bytes(), it.blocks_count())
            }),
            Returns::Delivered(DeliveryCommand::AutoClaim(claim)) => self
                .of_key(&claim.key, |it| {
                    entries_bytes(it, claim.count.min(pending_count(it, &claim.group)))
                }),
            Returns::Elements(command) => command.handled_bytes(self),
            Returns::Strings => command.keys().map(|key| self.string_bytes(key)).sum(),
            Returns::WholeKey(key) => self.loaded_key(key).map_or(0, |it| {
                it.stream().map_or(it.charges(self.rules).total() as u64, Stream::blocks_bytes)
            }),
            // Its calls are unknown.
            Returns::Script(script) => SCRIPT_BYTES + script.input_bytes(),
            // No client can make a step of a fetch or a transaction.
            Returns::Little | Returns::Delivered(DeliveryCommand::Fetch(_)) | Returns::Steps(_) => {
                0
            }
        }
    }

    fn group_read_bytes(&self, read: &ReadGroup, key: &[u8], from: ReadFrom) -> u64 {
        self.of_key(key, |stream| {
            let Some(group) = stream.groups.get(&read.group) else { return 0 };
            let new = stream.lag(group).unwrap_or(stream.meta.length);
            let unfinished = group.pending.len() as u64 + group.blocked_count();
            let available = match from {
                ReadFrom::History(_) => unfinished,
                ReadFrom::New if read.claim_idle_ms.is_none() && group.meta.policy.is_none() => new,
                ReadFrom::New => new.saturating_add(unfinished),
            };
            entries_bytes(stream, available.min(entries_max(read.count, 1)))
        })
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    pub(super) fn query_bytes(&self, blocks: &dyn Blocks, query: &Query) -> Result<u64, Fault> {
        Ok(match query.reads() {
            QueryReads::Nothing => 0,
            QueryReads::Range { key, start, end, count, reverse } => {
                self.range_bytes(blocks, key, RangeRead::range(start, end, reverse, count))?
            }
            QueryReads::Streams { count, streams, .. } => {
                let ranges = streams.iter().filter_map(|(key, after)| match after {
                    After::Id(id) => Some((key, RangeRead::after(*id, count, streams.len())?)),
                    After::Last | After::Newest => None,
                });
                ranges
                    .map(|(key, range)| self.range_bytes(blocks, key, range))
                    .sum::<Result<_, _>>()?
            }
            QueryReads::EntriesAndGroups { key, count } => {
                self.range_bytes(blocks, key, RangeRead::oldest(count))?
            }
            QueryReads::Ends(key) => {
                self.of_key(key, |it| times_mean(2, it.blocks_bytes(), it.blocks_count()))
            }
            QueryReads::Pending { key, group, count } => {
                self.of_key(key, |it| ITEM * pending_count(it, group).min(count))
            }
            QueryReads::Strings(_) => query.keys().map(|key| self.string_bytes(key)).sum(),
            QueryReads::Elements(key, reading) => self.reading_bytes(key, reading),
            QueryReads::Sets(keys) => keys.iter().map(|key| self.searched_bytes(key)).sum(),
            QueryReads::KeyNames => ITEM * self.keys_count(),
            QueryReads::Little
            | QueryReads::Descriptions
            | QueryReads::RestOfRange(_)
            | QueryReads::Groups { .. }
            | QueryReads::Holds { .. }
            | QueryReads::Jobs { .. }
            | QueryReads::Scheduled { .. } => ITEM,
        })
    }

    /// The size of the blocks that a range reads. Counting stops once it reaches `large_transaction_bytes`.
    fn range_bytes(&self, blocks: &dyn Blocks, key: &[u8], range: RangeRead) -> Result<u64, Fault> {
        let Some(stream) = self.loaded(key).filter(|_| range.start <= range.end) else {
            return Ok(0);
        };
        let mut walk = stream.walk_along(range.start, range.end, range.reverse);
        let mut entries = 0;
        let mut bytes = 0;
        while entries < range.entries_max
            && bytes < self.budgets.large_transaction_bytes.min(range.bytes_max)
            && let Some(span) = walk.next_span_within(blocks, range.start, range.end)?
        {
            entries += u64::from(span.live);
            bytes += span.bytes;
        }
        Ok(bytes)
    }

    pub(super) fn reading_bytes(&self, key: &[u8], reading: &Reading) -> u64 {
        match reading {
            Reading::Length | Reading::Count(_) | Reading::Rank { .. } => ITEM,
            Reading::One { .. } | Reading::Item { .. } => self.elements_bytes(key, |_| 1),
            Reading::Many { names, .. } => self.elements_bytes(key, |_| names.len() as u64),
            Reading::All { .. } => self.elements_bytes(key, |it| it.len() as u64),
            Reading::Range { range, from, count, .. } => {
                self.elements_bytes(key, |it| (it.ranks_of(*from, range).len() as u64).min(*count))
            }
            Reading::Items { first, last } => {
                self.elements_bytes(key, |it| it.ranks_between(*first, *last).len() as u64)
            }
            Reading::Scan { .. } => ELEMENT_SCAN_BYTES as u64,
            Reading::Sample { count, .. } => {
                self.elements_bytes(key, |_| count.map_or(1, i64::unsigned_abs))
            }
        }
    }

    /// The size of `count` elements in a reply, estimated from the collection's mean element size.
    pub(super) fn elements_bytes(&self, key: &[u8], count: impl FnOnce(&Collection) -> u64) -> u64 {
        let Some(collection) = self.loaded_collection(key) else { return 0 };
        let all_bytes = collection.size().bytes + collection.len() * ITEM_BYTES;
        times_mean(count(collection), all_bytes as u64, collection.len() as u64)
    }

    /// The bytes that a search through all elements under `key` is charged as having read.
    pub(super) fn searched_bytes(&self, key: &[u8]) -> u64 {
        let size = self.loaded_collection(key).map(Collection::size).unwrap_or_default();
        (size.bytes + size.count * ELEMENT_OVERHEAD_BYTES) as u64
    }

    pub(super) fn string_bytes(&self, key: &[u8]) -> u64 {
        self.loaded_key(key).and_then(Key::string).map_or(0, Bytes::len) as u64
    }

    fn of_key(&self, key: &[u8], bytes: impl FnOnce(&Stream) -> u64) -> u64 {
        self.loaded(key).map_or(0, bytes)
    }
}

impl Script {
    /// The size of a script's `KEYS` and `ARGV`, counted like the reply to one of its calls.
    pub(super) fn input_bytes(&self) -> u64 {
        ITEM + self.keys.iter().chain(&self.args).map(|word| ITEM + word.len() as u64).sum::<u64>()
    }
}

fn pending_count(stream: &Stream, group: &[u8]) -> u64 {
    stream.groups.get(group).map_or(0, |group| group.pending.len() as u64)
}

/// The size of `count` entries in a reply, estimated from the stream's mean entry size.
fn entries_bytes(stream: &Stream, count: u64) -> u64 {
    times_mean(count, stream.blocks_bytes() + ITEM * stream.meta.length, stream.meta.length)
}

fn times_mean(count: u64, all_bytes: u64, all_count: u64) -> u64 {
    count.saturating_mul(all_bytes / all_count.max(1))
}
