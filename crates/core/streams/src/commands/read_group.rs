//! XREADGROUP: delivers new entries, or the consumer's own pending ones. Before new entries come
//! pending ones that another consumer let lie: with CLAIM those that have been pending for long, in
//! a group with a policy those that are due. A paused group delivers nothing, and one with RATE
//! only what that allows.

mod ordered;
mod outdated;
mod retries;

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::command::{ReadFrom, ReadGroup};
use crate::api::error::{Fault, Stop};
use crate::api::event::Event;
use crate::api::reply::{Delivery, EntryRef, PreviousDelivery, Reply};
use crate::api::restriction::Intake;
use crate::api::rules::{Behaviour, Rules};
use crate::data::blocks::block::Blocks;
use crate::data::groups::ending::Effects;
use crate::data::groups::group::Group;
use crate::data::groups::late_jobs::LateIds;
use crate::data::groups::offer::Offer;
use crate::data::groups::pending::{ConsumerNumber, Ownership, Pending};
use crate::data::groups::reader_view::ReaderView;
use crate::data::reading::budget::ReadBudget;
use crate::data::reading::range::{RangeRead, entries_max};
use crate::data::reading::resp_size;
use crate::data::stream::Stream;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};
use super::dead_letter::GivenUp;
use super::delivery_preview::{check_groups, stream_with_last};

/// An entry to deliver, and with CLAIM its previous delivery.
type Delivered = (EntryId, Option<PreviousDelivery>);

/// What a read delivers from one stream.
#[derive(Default)]
pub(super) struct Portion {
    pub(super) entries: Vec<Delivered>,
    /// Whether `entries` is a single entry on its last allowed delivery, which must be alone in the
    /// reply.
    pub(super) is_last: bool,
}

impl ApplyContext<'_> {
    pub(super) fn read_group(&mut self, read: &ReadGroup) -> Outcome {
        let view = self.state.at(self.now_ms);
        check_groups(view, read)?;
        // A last delivery needs an empty reply. Behind a busy stream it would never get one.
        let first = if read.streams.len() > 1 { stream_with_last(view, read) } else { None };
        let others = (0..read.streams.len()).filter(|at| Some(*at) != first);
        let mut budget = ReadBudget::of_group_read(read);
        let mut has_last = false;
        let mut found = Vec::new();
        for at in first.into_iter().chain(others) {
            if budget.is_spent() && !has_last {
                break;
            }
            let (key, from) = &read.streams[at];
            let mut portion = Portion::default();
            if !has_last {
                budget.start_stream(key);
                portion = self.read_one(read, key, *from, &mut budget)?;
                has_last = portion.is_last;
            }
            self.state.note_dirty_bytes(dirty::PENDING_ENTRY_BYTES * portion.entries.len());
            if let Some(stream) = self.state.stream(key)?
                && (*from != ReadFrom::New || !portion.entries.is_empty())
            {
                found.push((at, stream.key.clone(), deliveries(stream, portion.entries)));
            }
        }
        found.sort_by_key(|(at, ..)| *at);
        let streams = found.into_iter().map(|(_, key, list)| (key, list));
        Ok(match read.claim_idle_ms {
            _ if streams.len() == 0 => Reply::Nil,
            Some(_) => Reply::Deliveries(streams.collect()),
            None => {
                let entry = |delivery: Delivery<EntryRef>| delivery.entry;
                let all = |list: Vec<_>| list.into_iter().map(entry).collect();
                Reply::Streams(streams.map(|(key, list)| (key, all(list))).collect())
            }
        })
    }

    pub(super) fn read_one(
        &mut self,
        read: &ReadGroup,
        key: &Bytes,
        from: ReadFrom,
        budget: &mut ReadBudget,
    ) -> Result<Portion, Stop> {
        let Self { blocks, now_ms, .. } = *self;
        let rules = self.state.rules;
        let intake = self.intake_of(key);
        let may_look_ahead = self.state.running.may_look_ahead();
        let ahead_ms = self.state.clock_ahead_ms(self.stamp);
        let Some(stream) = self.state.stream_mut(key)? else { return Ok(Portion::default()) };
        let Some(mut group) = stream.take_group(&read.group) else { return Ok(Portion::default()) };
        let (consumer, created) = group.consumer_or_new(&read.consumer, now_ms);
        group.see(consumer, now_ms);
        let mut reader = ReadingConsumer {
            offer: group.offer(rules, read.receiver, now_ms),
            late: group.late_ids(now_ms, ahead_ms),
            effects: Effects::default(),
            is_round: false,
            free_places: 0,
            intake,
            may_look_ahead,
            stream,
            group: &mut group,
            blocks,
            budget,
            streams: read.streams.len(),
            consumer,
            rules,
            now_ms,
            exhausted: Vec::new(),
            has_last: false,
            redelivered: 0,
            keys_read: 0,
        };
        let entries = match from {
            _ if reader.group.is_paused_or_throttled(now_ms) => Vec::new(),
            ReadFrom::New => reader.deliver_new(read)?,
            ReadFrom::History(after) => {
                reader.end_own_cancelled_runs(after);
                reader.deliver_history(read, after)?
            }
        };
        let ReadingConsumer { exhausted, has_last, redelivered, keys_read, intake, .. } = reader;
        let mut effects = reader.effects;
        let uncounted = if is_planted(Bug::RateIgnoresRetries) { redelivered } else { 0 };
        group.charge_rate(now_ms, entries.len() - uncounted);
        let handed_out = if read.no_ack && from == ReadFrom::New { &entries[..] } else { &[] };
        group.end_read(rules, now_ms, handed_out.iter().map(|(id, _)| *id), &mut effects);
        stream.put_group(&read.group, group);
        self.carry_out(key, &read.group, effects)?;
        self.note_changed(key, &read.group, entries.iter().map(|(id, _)| *id));
        self.note_intake_left(key, intake);
        self.state.note_dirty_bytes(dirty::ORDERED_ENTRY_BYTES * keys_read);
        self.state.running.handled_items += (entries.len() + keys_read) as u64;
        self.count(key, &read.group, Activity::of_deliveries(entries.len(), redelivered));
        if created {
            self.note_new_reader(key, read);
        }
        self.give_up(key, &read.group, &exhausted)?;
        Ok(Portion { entries, is_last: has_last })
    }

    fn intake_of(&self, key: &Bytes) -> Intake {
        self.state.running.restriction.as_ref().map_or(Intake::UNLIMITED, |it| it.intake_of(key))
    }

    fn note_intake_left(&mut self, key: &Bytes, intake: Intake) {
        let restriction = self.state.running.restriction.as_mut();
        if let Some(left) = restriction.and_then(|it| it.intakes.get_mut(key)) {
            *left = intake;
        }
    }

    fn note_new_reader(&mut self, key: &Bytes, read: &ReadGroup) {
        self.state.note_dirty_bytes(dirty::RECORD_BYTES + read.consumer.len());
        self.events.push(Event::ConsumerCreated { key: key.clone(), group: read.group.clone() });
    }
}

fn deliveries(stream: &Stream, delivered: Vec<Delivered>) -> Vec<Delivery<EntryRef>> {
    let delivery = |(id, previous)| Delivery { entry: stream.entry_ref(id), previous };
    delivered.into_iter().map(delivery).collect()
}

fn first_delivery(read: &ReadGroup, id: EntryId) -> Delivered {
    (id, read.claim_idle_ms.map(|_| PreviousDelivery::default()))
}

/// A consumer that reads one stream.
struct ReadingConsumer<'a> {
    stream: &'a Stream,
    /// Taken out of the stream.
    group: &'a mut Group,
    blocks: &'a dyn Blocks,
    /// The budget of the whole read.
    budget: &'a mut ReadBudget,
    /// The number of streams in the read, which share its limits.
    streams: usize,
    consumer: ConsumerNumber,
    offer: Offer,
    /// With STARTWITHIN, the ids of the jobs that the read ends instead of delivering them.
    late: Option<LateIds>,
    /// The effects of the jobs that the read has ended.
    effects: Effects,
    /// Whether the read skips entries that must be alone in a reply. This gives other entries a turn (a
    /// *round*) between two such deliveries.
    is_round: bool,
    /// How many more entries workers may hold under MAXPENDING.
    free_places: u64,
    /// How many more entries the read may make pending or blocked, under the leader's memory restriction.
    intake: Intake,
    /// Whether that restriction lets the group read the keys of all its unfinished jobs.
    may_look_ahead: bool,
    rules: Rules,
    now_ms: u64,
    /// The pending entries found by this read that have had their last allowed delivery. The caller moves them
    /// to the dead-letter stream.
    exhausted: Vec<GivenUp>,
    /// Whether the read has delivered an entry that must be alone in the reply.
    has_last: bool,
    /// The number of entries in this read that are redeliveries.
    redelivered: usize,
    /// How many entries the read has put into the group's order.
    keys_read: usize,
}

impl ReadingConsumer<'_> {
    fn reader_view(&self) -> ReaderView<'_> {
        ReaderView::new(self.stream, self.group, self.rules, self.now_ms)
    }

    /// Which deliveries the group allows this read now. With `is_round`, excludes those that must be alone in a
    /// reply.
    fn current_offer(&self, read: &ReadGroup) -> Offer {
        let offer = self.group.offer(self.rules, read.receiver, self.now_ms);
        if self.is_round { offer.without_isolated() } else { offer }
    }

    fn end_own_cancelled_runs(&mut self, after: EntryId) {
        for id in
            Vec::from_iter(self.group.cancelled_runs_in_history(self.rules, self.consumer, after))
        {
            self.group.end_cancelled_run(id);
        }
    }

    /// Serves a read with `>`. An entry that is delivered alone keeps a whole worker busy, so new entries get
    /// a round after each such delivery.
    fn deliver_new(&mut self, read: &ReadGroup) -> Result<Vec<Delivered>, Fault> {
        if let Some(min_idle_ms) = read.claim_idle_ms {
            self.group.claim_cancelled_runs(self.rules, self.now_ms, min_idle_ms);
        }
        let mut delivered = Vec::new();
        if self.group.meta.owes_round && self.reader_view().has_new() {
            delivered = self.deliver_offered(read, true)?;
        }
        if delivered.is_empty() {
            delivered = self.deliver_offered(read, false)?;
        }
        if !delivered.is_empty() && self.rules.has(Behaviour::RoundBetweenIsolated) {
            self.group.meta.change().owes_round = self.has_last;
        }
        Ok(delivered)
    }

    fn deliver_offered(
        &mut self,
        read: &ReadGroup,
        is_round: bool,
    ) -> Result<Vec<Delivered>, Fault> {
        if std::mem::replace(&mut self.is_round, is_round) != is_round {
            self.offer = self.current_offer(read);
        }
        let wanted = entries_max(read.count, self.streams).min(self.offer.entries_max);
        let entries_max = self.limit_to(wanted);
        let mut delivered = self.deliver_again(read, entries_max)?;
        let new_max =
            self.group.room(self.rules, self.now_ms, entries_max - delivered.len() as u64);
        let may_skip = self.group.cancelled_ahead_count() > 0
            || self.late.as_ref().is_some_and(|late| late.last() > self.group.meta.last_id);
        let further = if self.group.is_ordered() || may_skip {
            self.deliver_in_order(read, new_max)?
        } else {
            self.deliver_next(read, new_max)?
                .into_iter()
                .map(|id| first_delivery(read, id))
                .collect()
        };
        if !read.no_ack && !further.is_empty() {
            self.group.set_active(self.consumer, self.now_ms);
        }
        delivered.extend(further);
        Ok(delivered)
    }

    /// Delivers the entries that follow the group's position.
    fn deliver_next(&mut self, read: &ReadGroup, entries_max: u64) -> Result<Vec<EntryId>, Fault> {
        let Some(range) = RangeRead::after(self.group.meta.last_id, read.count, self.streams)
        else {
            return Ok(Vec::new());
        };
        let entries_max = entries_max.min(self.new_entries_max(read));
        let ids = RangeRead { entries_max, ..range }.ids(self.stream, self.blocks, self.budget)?;
        self.stream.move_past(self.group, &ids);
        if !read.no_ack {
            for id in &ids {
                // An entry may be pending already, if the group was moved back. Its count starts
                // anew.
                self.make_pending(*id);
            }
        }
        Ok(ids)
    }

    /// How many more new entries the intake lets the read deliver.
    fn new_entries_max(&self, read: &ReadGroup) -> u64 {
        if read.no_ack { u64::MAX } else { self.intake.pending }
    }

    /// Records the first delivery of an entry.
    fn make_pending(&mut self, id: EntryId) {
        self.intake.pending -= 1;
        let pending = Pending::delivered(Ownership::new(self.consumer, self.now_ms, 1));
        let may_expire = self.group.start_within_ms().is_some() && self.group.may_expire(id);
        let pending = if may_expire { pending.put_under_start_within() } else { pending };
        self.group.set_pending(id, pending);
    }

    /// Returns how many of the `wanted` entries RATE allows. Also sets `free_places` to how many of them
    /// MAXPENDING allows.
    fn limit_to(&mut self, wanted: u64) -> u64 {
        self.free_places = self.group.free_places(self.rules, self.now_ms, wanted);
        self.group.allowance(self.now_ms, wanted).count
    }

    /// Whether the reply has room for this entry plus `more_bytes`. If so, charges both to the read's budget.
    fn admit(&mut self, id: EntryId, more_bytes: u64) -> Result<bool, Fault> {
        let bytes = if self.budget.limits_bytes() {
            self.stream.resp_bytes(self.blocks, id)?.unwrap_or(resp_size::deleted(id))
        } else {
            0
        };
        Ok(self.budget.admit(|| bytes + more_bytes))
    }
}
