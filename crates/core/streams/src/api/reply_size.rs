//! The approximate size of replies in memory. The state machine's decisions depend on it, so it is
//! equal on every replica and machine: it uses fixed numbers, never `size_of`.
#![deny(clippy::wildcard_enum_match_arm)]

use bytes::Bytes;

use super::collection::Value;
use super::controls::Holds;
use super::delivery::Fetched;
use super::erasure::Erased;
use super::error::Refusal;
use super::reply::{Claimed, Entry, EntryRef, GroupFullInfo, Reply};
use super::scripting::{Item, ScriptRefusal};
use super::texts::Texts;

/// The bytes charged for each item of a list in addition to its name, and for the reply itself.
pub(crate) const ITEM_BYTES: usize = 24;

/// The bytes charged for a field name or value in addition to its text.
pub(crate) const FIELD_BYTES: usize = 32;

/// What the description of a consumer, or of a job's state or progress, takes beyond an item.
const RECORD_BYTES: usize = 48;

/// What the description of a group, a stream or a job with its fate takes beyond an item.
const LARGE_RECORD_BYTES: usize = 128;

impl<E> Reply<E> {
    /// Calls `visit` for every entry in order, except those inside [`Reply::Resolved`].
    pub(crate) fn each_entry(&self, visit: &mut dyn FnMut(&E)) {
        match self {
            Self::Entries(entries)
            | Self::LongRange { entries, .. }
            | Self::AutoClaimed { claimed: Claimed::Entries(entries), .. } => {
                entries.iter().for_each(visit);
            }
            Self::Streams(streams) => {
                streams.iter().flat_map(|(_, entries)| entries).for_each(visit);
            }
            Self::Deliveries(streams) => {
                let all = streams.iter().flat_map(|(_, deliveries)| deliveries);
                all.map(|delivery| &delivery.entry).for_each(visit);
            }
            Self::Fetched { entries, .. } => entries.iter().map(|it| &it.entry).for_each(visit),
            Self::Stream(info) => info.first.iter().chain(&info.last).for_each(visit),
            Self::StreamFull(info) => info.entries.iter().for_each(visit),
            Self::Transaction(replies) => replies.iter().for_each(|reply| reply.each_entry(visit)),
            Self::AutoClaimed { claimed: Claimed::Ids(_), .. }
            | Self::Ok
            | Self::Nil
            | Self::Count(_)
            | Self::Added(_)
            | Self::Deleted(_)
            | Self::Ids(_)
            | Self::PendingSummary(_)
            | Self::Pending(_)
            | Self::Groups(_)
            | Self::Consumers(_)
            | Self::Policy(_)
            | Self::Settled(_)
            | Self::Redriven(_)
            | Self::StreamPage(_)
            | Self::GroupPage(_)
            | Self::PendingPage(_)
            | Self::Holds(_)
            | Self::Crons(_)
            | Self::Reasons(_)
            | Self::Jobs(_)
            | Self::Job(_)
            | Self::Erased(_)
            | Self::Whereabouts(_)
            | Self::Forecast(_)
            | Self::KeysAhead(_)
            | Self::Script(_)
            | Self::Publishing { .. }
            | Self::Listing(_)
            | Self::Scheduled(_)
            | Self::Type(_)
            | Self::Strings(_)
            | Self::NoKey
            | Self::Signed(_)
            | Self::Watched(_)
            | Self::Resolved(_)
            | Self::Text(_)
            | Self::Keys(_)
            | Self::Scanned { .. }
            | Self::Refused(_) => {}
        }
    }

    /// The size of the reply, excluding the entries that [`Reply::each_entry`] visits.
    fn listed_bytes(&self) -> usize {
        let listed = match self {
            Self::Ok
            | Self::Nil
            | Self::NoKey
            | Self::Count(_)
            | Self::Signed(_)
            | Self::Added(_)
            | Self::Type(_)
            | Self::Policy(None)
            | Self::Redriven(_)
            | Self::Entries(_)
            | Self::Stream(_) => 0,
            Self::LongRange { rest, .. } => rest.key.len(),
            Self::Ids(ids) => ids.len() * ITEM_BYTES,
            Self::Watched(numbers) => numbers.len() * ITEM_BYTES,
            Self::Deleted(done) => done.len(),
            Self::Settled(results) => results.len(),
            Self::Fetched { entries, .. } => entries.iter().map(fetched_bytes).sum(),
            Self::StreamPage(page) => named_items(page.items.iter().map(|it| &it.key)),
            Self::GroupPage(page) => named_items(page.items.iter().map(|it| &it.info.name)),
            Self::PendingPage(list) => named_items(list.iter().map(|it| &it.consumer)),
            Self::KeysAhead(page) => named_items(page.keys.iter().map(|(key, _)| key)),
            Self::Crons(crons) => crons.iter().map(|it| ITEM_BYTES + it.bytes()).sum(),
            Self::Reasons(list) => named_items(list.iter().map(|(_, reason)| reason)),
            Self::Erased(erased) => erased_bytes(erased),
            Self::Whereabouts(found) => ITEM_BYTES + found.names_bytes(),
            Self::Forecast(forecast) => forecast.defaults.as_ref().map_or(0, |it| it.prefix.len()),
            Self::Jobs(jobs) => jobs.states.len() * ITEM_BYTES + jobs.text_bytes(),
            Self::Job(job) => ITEM_BYTES + job.text_bytes(),
            Self::Holds(holds) => holds_bytes(holds),
            Self::Scheduled(page) => page.entries.len() * ITEM_BYTES + page.text_bytes(),
            Self::AutoClaimed { claimed, deleted, .. } => {
                let ids = if let Claimed::Ids(ids) = claimed { ids.len() } else { 0 };
                (ids + deleted.len()) * ITEM_BYTES
            }
            Self::Streams(streams) => named_items(streams.iter().map(|(key, _)| key)),
            Self::Deliveries(streams) => {
                let previous = streams.iter().map(|(_, deliveries)| deliveries.len() * ITEM_BYTES);
                named_items(streams.iter().map(|(key, _)| key)) + previous.sum::<usize>()
            }
            Self::Pending(lines) => named_items(lines.iter().map(|line| &line.consumer)),
            Self::PendingSummary(summary) => {
                named_items(summary.consumers.iter().map(|(name, _)| name))
            }
            Self::Groups(groups) => named_items(groups.iter().map(|group| &group.name)),
            Self::Consumers(consumers) => {
                named_items(consumers.iter().map(|consumer| &consumer.name))
            }
            Self::StreamFull(info) => info.groups.iter().map(group_bytes).sum(),
            Self::Policy(Some(policy)) => {
                ITEM_BYTES * (1 + policy.backoff_ms.len()) + policy.names_bytes()
            }
            Self::Script(items) => items_bytes(items),
            Self::Publishing { items, messages } => {
                let texts = messages.iter().flat_map(|it| [&it.channel, &it.payload]);
                items_bytes(items) + named_items(texts)
            }
            Self::Listing(listing) => listing.values.iter().map(Value::approximate_bytes).sum(),
            Self::Text(text) => text.len(),
            Self::Strings(values) => {
                values.len() * ITEM_BYTES + values.iter().flatten().map(Bytes::len).sum::<usize>()
            }
            Self::Keys(keys) | Self::Scanned { keys, .. } => named_items(keys.iter()),
            Self::Transaction(replies) => replies.iter().map(Self::listed_bytes).sum(),
            Self::Resolved(reply) => reply.text_bytes(),
            Self::Refused(refusal) => refusal_bytes(refusal),
        };
        ITEM_BYTES + listed
    }

    /// What the records of a description take beyond [`Reply::listed_bytes`], which charges each like a plain item.
    pub(crate) fn records_bytes(&self) -> usize {
        let pending_count = |group: &GroupFullInfo| {
            group.pending.len() + group.consumers.iter().map(|it| it.pending.len()).sum::<usize>()
        };
        let of_group = |group: &GroupFullInfo| {
            LARGE_RECORD_BYTES + RECORD_BYTES * (group.consumers.len() + pending_count(group))
        };
        match self {
            Self::Pending(lines) => lines.len() * RECORD_BYTES,
            Self::PendingPage(lines) => lines.len() * LARGE_RECORD_BYTES,
            Self::Consumers(consumers) => consumers.len() * RECORD_BYTES,
            Self::Erased(erased) => erased.ids.len() * ITEM_BYTES,
            Self::Whereabouts(found) => found.records_count() * RECORD_BYTES,
            Self::Forecast(_) => LARGE_RECORD_BYTES,
            Self::Jobs(jobs) => (jobs.states.len() + jobs.progress.len()) * RECORD_BYTES,
            Self::Job(_) => 2 * RECORD_BYTES,
            Self::Groups(groups) => groups.len() * LARGE_RECORD_BYTES,
            Self::StreamPage(page) => page.items.len() * LARGE_RECORD_BYTES,
            // Each also has a policy and counters.
            Self::GroupPage(page) => page.items.len() * 3 * LARGE_RECORD_BYTES,
            Self::StreamFull(info) => info.groups.iter().map(of_group).sum(),
            Self::Transaction(replies) => replies.iter().map(Self::records_bytes).sum(),
            Self::Resolved(reply) => reply.records_bytes(),
            Self::Ok
            | Self::Nil
            | Self::NoKey
            | Self::Count(_)
            | Self::Signed(_)
            | Self::Added(_)
            | Self::Type(_)
            | Self::Policy(_)
            | Self::Redriven(_)
            | Self::Entries(_)
            | Self::Stream(_)
            | Self::LongRange { .. }
            | Self::Ids(_)
            | Self::Watched(_)
            | Self::Deleted(_)
            | Self::Settled(_)
            | Self::Fetched { .. }
            | Self::KeysAhead(_)
            | Self::Crons(_)
            | Self::Reasons(_)
            | Self::Holds(_)
            | Self::Scheduled(_)
            | Self::AutoClaimed { .. }
            | Self::Streams(_)
            | Self::Deliveries(_)
            | Self::PendingSummary(_)
            | Self::Script(_)
            | Self::Publishing { .. }
            | Self::Listing(_)
            | Self::Text(_)
            | Self::Strings(_)
            | Self::Keys(_)
            | Self::Scanned { .. }
            | Self::Refused(_) => 0,
        }
    }
}

impl Reply<Entry> {
    /// The approximate size of the reply, its entries included.
    pub fn approximate_bytes(&self) -> usize {
        self.text_bytes() + self.records_bytes()
    }

    /// The size of the reply without [`Reply::records_bytes`]. The limits of scripts and kept replies go by this.
    pub(crate) fn text_bytes(&self) -> usize {
        let mut bytes = self.listed_bytes();
        self.each_entry(&mut |entry| bytes += entry_bytes(entry));
        bytes
    }

    /// The part of [`Reply::approximate_bytes`] that is not entries, and that no limit on reading bounds.
    pub fn bytes_beside_entries(&self) -> usize {
        if matches!(self, Self::Scheduled(_)) { 0 } else { self.listed_bytes() }
    }

    /// Leaves out the entries past about `bytes_max` bytes, as if COUNT had been smaller. Returns
    /// `false`, and changes nothing, unless this is the reply to XREAD, whose client reads on.
    pub fn truncate(&mut self, bytes_max: usize) -> bool {
        let Self::Streams(streams) = self else { return false };
        let mut bytes = 0;
        for (_, entries) in &mut *streams {
            entries.retain(|entry| {
                bytes += entry_bytes(entry);
                bytes <= bytes_max
            });
        }
        streams.retain(|(_, entries)| !entries.is_empty());
        true
    }
}

impl Reply<EntryRef> {
    /// The size of the reply while it is kept for a repeated request.
    pub fn kept_bytes(&self) -> usize {
        let mut bytes = self.listed_bytes();
        self.each_entry(&mut |_| bytes += ITEM_BYTES);
        bytes
    }
}

impl Value {
    /// The approximate number of bytes that the value adds to the size of its reply.
    pub(crate) fn approximate_bytes(&self) -> usize {
        ITEM_BYTES + self.text_bytes()
    }
}

fn items_bytes(items: &[Item]) -> usize {
    items.iter().map(|item| ITEM_BYTES + item.text_bytes()).sum()
}

fn entry_bytes(entry: &Entry) -> usize {
    let fields = entry.fields.iter().flat_map(Texts::iter);
    ITEM_BYTES + fields.map(|field| FIELD_BYTES + field.len()).sum::<usize>()
}

/// The size of a list of items with these names.
fn named_items<'a>(names: impl Iterator<Item = &'a Bytes>) -> usize {
    names.map(|name| ITEM_BYTES + name.len()).sum()
}

fn erased_bytes(erased: &Erased) -> usize {
    erased.ids.len() * ITEM_BYTES + erased.next.as_ref().map_or(0, |it| it.group.len())
}

fn fetched_bytes<E>(fetched: &Fetched<E>) -> usize {
    ITEM_BYTES + fetched.saved.as_ref().map_or(0, |it| it.len())
}

fn holds_bytes(holds: &Holds) -> usize {
    let largest = holds.largest.iter().flatten().map(|it| &it.value);
    named_items(holds.blocking.iter().map(|it| &it.value).chain(largest))
}

fn group_bytes(group: &GroupFullInfo) -> usize {
    let of_consumer = group.consumers.iter().flat_map(|consumer| &consumer.pending);
    let pending = group.pending.iter().chain(of_consumer).map(|detail| &detail.consumer);
    let consumers = group.consumers.iter().map(|consumer| &consumer.name);
    named_items(pending.chain(consumers).chain([&group.info.name]))
}

#[expect(clippy::too_many_lines, reason = "a table that names each refusal")]
fn refusal_bytes(refusal: &Refusal) -> usize {
    match refusal {
        Refusal::NoGroupForRead { key, group }
        | Refusal::NoGroup { key, group }
        | Refusal::BacklogFull { key, group }
        | Refusal::NoGroupForKey { key, group } => key.len() + group.len(),
        Refusal::LastIdDiffersIn { key, .. } => key.len(),
        Refusal::StillScheduled { name } => name.len(),
        Refusal::Script(ScriptRefusal::UndeclaredKey(key) | ScriptRefusal::CommandDenied(key)) => {
            key.len()
        }
        Refusal::Script(ScriptRefusal::OverLimit(error)) => error.len(),
        Refusal::Interrupted(limit) => refusal_bytes(limit),
        // Its names are not counted, and replicas of all versions must agree on a size.
        Refusal::RedriveNeedsPolicy { .. } => 0,
        Refusal::IdNotAbove
        | Refusal::ProtectBesideNoProtect
        | Refusal::DeadlineBesideNewest
        | Refusal::RequestIdReused { .. }
        | Refusal::LettersUnindexed
        | Refusal::TooManyLinks
        | Refusal::RequestIdOfOtherKind
        | Refusal::RequestRepeats
        | Refusal::ScheduledDiffers
        | Refusal::IdsExhausted
        | Refusal::NoKey
        | Refusal::GroupNeedsKey
        | Refusal::GroupExists
        | Refusal::SetIdBelowLast
        | Refusal::SetIdBelowDeleted
        | Refusal::SetIdBelowGivenDeleted
        | Refusal::SetIdAddedBelowLength
        | Refusal::Stale
        | Refusal::TooManyKept
        | Refusal::TooBigToCopy
        | Refusal::TransactionReadsTooMuch
        | Refusal::ReadTooLarge
        | Refusal::TrimReadsTooMuch
        | Refusal::ClockAhead
        | Refusal::PatternTooSlow
        | Refusal::NameTooLong
        | Refusal::AnswerTooLarge
        | Refusal::ArchiveDamaged
        | Refusal::OutOfMemory(_)
        | Refusal::TooManyIds(_)
        | Refusal::ReplyNeedsMemory(_)
        | Refusal::Overtaken
        | Refusal::OutOfTurn
        | Refusal::StringsFull { .. }
        | Refusal::CollectionsFull { .. }
        | Refusal::NotRestorable
        | Refusal::NoFrequency
        | Refusal::LastIdDiffers(_)
        | Refusal::PartlyRepeated
        | Refusal::DeadLetterIsSource
        | Refusal::DeadLetterElsewhere
        | Refusal::NoPolicy
        | Refusal::FairBesideOrder
        | Refusal::PriorityBesideOrder
        | Refusal::TooManyCancelled
        | Refusal::RedriveTooLarge
        | Refusal::DeletionTooWide
        | Refusal::TooMuchWork
        | Refusal::PolicyIncomplete(_)
        | Refusal::CronWithoutTime
        | Refusal::IdsAreNoTimes
        | Refusal::ScheduledNameInvalid
        | Refusal::ScheduledTooFarAhead
        | Refusal::WrongType
        | Refusal::Script(_)
        | Refusal::String(_)
        | Refusal::Collection(_)
        | Refusal::Misplaced
        | Refusal::ShardSplit => 0,
    }
}
