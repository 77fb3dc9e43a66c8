//! XCLAIM and XAUTOCLAIM: pending entries change their owner. XCLAIM names its entries, and
//! overrides the group's policy, its bounds and its pause; XAUTOCLAIM follows them.

use std::collections::BTreeSet;

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::command::{AutoClaim, Claim, Delivered};
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::event::Event;
use crate::api::limits::{AUTO_CLAIM_SCAN_FACTOR, READ_ENTRIES_MAX};
use crate::api::policy::Fate;
use crate::api::reply::{Claimed, Reply};
use crate::api::rules::{Behaviour, Rules};
use crate::data::blocks::block::Blocks;
use crate::data::groups::group::Group;
use crate::data::groups::losses::Losses;
use crate::data::groups::pending::{ConsumerNumber, Ownership, Pending};
use crate::data::reading::budget::BlockBudget;
use crate::data::stream::Stream;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};
use super::dead_letter::GivenUp;

impl ApplyContext<'_> {
    pub(super) fn claim(&mut self, claim: &Claim) -> Outcome {
        let budget = if self.state.rules.has(Behaviour::WholeReplies) {
            self.check_claim(claim)?;
            BlockBudget::of_bytes(u64::MAX)
        } else {
            BlockBudget::default()
        };
        let taken = self.with_group(&claim.key, &claim.group, &claim.consumer, |claimer| {
            claimer.claim(claim, budget)
        })?;
        self.note_changed(&claim.key, &claim.group, taken.iter().copied());
        if claim.force {
            self.remove_outcomes(&claim.key, &claim.group, &taken)?;
        }
        let Some(stream) = self.state.stream(&claim.key)? else { return Ok(Reply::Nil) };
        if claim.just_id {
            return Ok(Reply::Ids(taken));
        }
        Ok(Reply::Entries(taken.into_iter().map(|id| stream.entry_ref(id)).collect()))
    }

    /// Refuses a claim that would exceed the read budget. The reply has no cursor, so a partial result would
    /// look complete.
    fn check_claim(&self, claim: &Claim) -> Result<(), Stop> {
        let Some(stream) = self.state.stream(&claim.key)? else { return Ok(()) };
        let Some(group) = stream.groups.get(&claim.group) else { return Ok(()) };
        let mut budget = BlockBudget::of_bytes(self.state.budgets.read_bytes);
        let mut named = BTreeSet::new();
        for id in &claim.ids {
            let is_read = match group.pending.get(id) {
                None => claim.force,
                Some(it) if !claim.just_id && it.is_idle_for(claim.min_idle_ms, self.now_ms) => {
                    true
                }
                // Only the block can tell whether the entry still exists.
                Some(_) => stream.locate(self.blocks, *id)?.is_some_and(|span| {
                    !span.is_edge(*id) && (span.deletions.is_some() || stream.meta.rewound)
                }),
            };
            if is_read && !admits_named(stream, self.blocks, *id, &mut named, &mut budget)? {
                return Err(Refusal::ReadTooLarge.into());
            }
        }
        Ok(())
    }

    pub(super) fn auto_claim(&mut self, claim: &AutoClaim) -> Outcome {
        let found = self.with_group(&claim.key, &claim.group, &claim.consumer, |claimer| {
            claimer.auto_claim(claim)
        })?;
        self.note_changed(&claim.key, &claim.group, found.claimed.iter().copied());
        self.give_up(&claim.key, &claim.group, &found.exhausted)?;
        let Some(stream) = self.state.stream(&claim.key)? else { return Ok(Reply::Nil) };
        let claimed = if claim.just_id {
            Claimed::Ids(found.claimed)
        } else {
            Claimed::Entries(found.claimed.into_iter().map(|id| stream.entry_ref(id)).collect())
        };
        Ok(Reply::AutoClaimed { next: found.next, claimed, deleted: found.deleted })
    }

    /// Calls `run` with the group taken out of its stream. Creates the consumer if it doesn't
    /// exist.
    fn with_group<T>(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        who: &Bytes,
        run: impl FnOnce(&mut Claimer<'_>) -> Result<T, Fault>,
    ) -> Result<T, Stop> {
        let now_ms = self.now_ms;
        let rules = self.state.rules;
        let stream = self.state.find_stream_mut(key).ok_or_else(|| Refusal::no_group(key, name))?;
        let mut group = stream.take_group(name).ok_or_else(|| Refusal::no_group(key, name))?;
        let (consumer, created) = group.consumer_or_new(who, now_ms);
        group.see(consumer, now_ms);
        let position = group.meta.last_id;
        let mut claimer = Claimer {
            stream,
            group: &mut group,
            blocks: self.blocks,
            consumer,
            rules,
            now_ms,
            touched: 0,
            redelivered: 0,
        };
        let result = run(&mut claimer)?;
        let Claimer { touched, redelivered, .. } = claimer;
        // The claim may have dropped an entry that is gone, or have moved the group.
        let is_awaited = group.waits_for_pending();
        let has_moved = group.meta.last_id != position;

        stream.put_group(name, group);
        if has_moved {
            stream.recount_ahead(self.blocks, name)?;
        }
        if is_awaited {
            self.wake_readers(key, name);
        }
        self.count(key, name, Activity::of_deliveries(redelivered, redelivered));
        self.state.note_dirty_bytes(dirty::RECORD_BYTES + dirty::PENDING_ENTRY_BYTES * touched);
        self.state.running.handled_items += touched as u64;
        if created {
            self.state.note_dirty_bytes(who.len());
            let key = key.clone();
            let group = name.clone();
            self.events.push(Event::ConsumerCreated { key, group });
        }
        Ok(result)
    }
}

/// A consumer that claims pending entries of its group.
struct Claimer<'a> {
    stream: &'a Stream,
    /// Taken out of the stream.
    group: &'a mut Group,
    blocks: &'a dyn Blocks,
    consumer: ConsumerNumber,
    rules: Rules,
    now_ms: u64,
    /// The number of pending entries changed.
    touched: usize,
    /// The number of entries whose delivery count was raised. JUSTID raises none.
    redelivered: usize,
}

/// The result of XAUTOCLAIM.
#[derive(Default)]
struct Found {
    next: EntryId,
    claimed: Vec<EntryId>,
    deleted: Vec<EntryId>,
    /// The idle entries that have had their last allowed delivery. The caller moves them to the dead-letter
    /// stream.
    exhausted: Vec<GivenUp>,
}

impl Claimer<'_> {
    fn claim(&mut self, claim: &Claim, mut budget: BlockBudget) -> Result<Vec<EntryId>, Fault> {
        if let Some(last_id) = claim.last_id.filter(|id| *id > self.group.meta.last_id) {
            self.group.move_to(last_id);
        }
        let now = self.now_ms;
        // A time before 0 or in the future counts as now, as in Redis.
        let delivered_ms = match claim.delivered {
            None => now,
            Some(Delivered::IdleMs(idle)) => now.checked_sub(idle).unwrap_or(now),
            Some(Delivered::AtMs(at)) => {
                if at <= now {
                    at
                } else {
                    now
                }
            }
        };
        let mut taken = Vec::new();
        let mut named = BTreeSet::new();
        for id in &claim.ids {
            if self.rules.has(Behaviour::CancelledMeansEnded)
                && self
                    .group
                    .cancelled_run(*id)
                    .is_some_and(|run| run.is_idle_for(claim.min_idle_ms, now))
            {
                self.group.end_cancelled_run(*id);
            }
            let before = self.group.pending.get(id).copied();
            if before.is_none() && !claim.force {
                continue;
            }
            if !admits_named(self.stream, self.blocks, *id, &mut named, &mut budget)? {
                continue;
            }
            if !self.exists(*id, before.is_some())? {
                self.lose(*id);
                continue;
            }
            if before.is_some_and(|before| !before.is_idle_for(claim.min_idle_ms, self.now_ms)) {
                continue;
            }
            let counted = before.map_or(1, |before| before.deliveries());
            let next = if claim.just_id { counted } else { counted.saturating_add(1) };
            let deliveries = claim.deliveries.unwrap_or(next);
            if !is_planted(Bug::ClaimDropped) {
                self.take(*id, delivered_ms, deliveries);
            }
            taken.push(*id);
        }
        if !claim.just_id {
            self.group.charge_rate(now, taken.len());
        }
        Ok(taken)
    }

    fn auto_claim(&mut self, claim: &AutoClaim) -> Result<Found, Fault> {
        self.group.claim_cancelled_runs(self.rules, self.now_ms, claim.min_idle_ms);
        let mut found = Found::default();
        let mut count = claim.count.clamp(1, READ_ENTRIES_MAX);
        if !claim.just_id {
            count = self.group.allowance(self.now_ms, count).count;
        }
        if count == 0 || self.group.is_paused(self.now_ms) {
            return Ok(found);
        }
        let mut free_places = self.group.free_places(self.rules, self.now_ms, count);
        let mut scans = scans_max(claim);
        let mut budget = BlockBudget::default();
        let mut from = Some(claim.start);
        while let Some((id, pending)) = from.and_then(|from| next_pending(self.group, from)) {
            if scans == 0
                || count == 0
                || !self.stream.admits_entry(self.blocks, id, &mut budget)?
            {
                found.next = id;
                return Ok(found);
            }
            scans -= 1;
            from = id.next();
            if !self.exists(id, true)? {
                self.lose(id);
                found.deleted.push(id);
                count -= 1;
                continue;
            }
            let Some(fate) =
                self.group.fate_on_claim(self.rules, id, &pending, claim.min_idle_ms, self.now_ms)
            else {
                continue;
            };
            if fate == Fate::GiveUp {
                found.exhausted.push(self.group.exhaust(id, pending.deliveries(), self.now_ms));
                continue;
            }
            // JUSTID delivers nothing, and doesn't count.
            let is_last = fate == Fate::DeliverLast && !claim.just_id;
            if is_last && !found.claimed.is_empty() {
                found.next = id;
                return Ok(found);
            }
            if !self.group.take_place(self.rules, id, self.now_ms, &mut free_places) {
                continue;
            }
            let more = u64::from(!claim.just_id);
            self.take(id, self.now_ms, pending.counted_deliveries().saturating_add(more));
            self.group.charge_rate(self.now_ms, more as usize);
            found.claimed.push(id);
            count = if is_last { 0 } else { count - 1 };
        }
        Ok(found)
    }

    /// Whether the entry exists. A pending entry is known to have existed, so its block seldom has to be
    /// read.
    fn exists(&self, id: EntryId, pending: bool) -> Result<bool, Fault> {
        if pending {
            return self.stream.still_contains(self.blocks, id);
        }
        self.stream.contains(self.blocks, id)
    }

    fn lose(&mut self, id: EntryId) {
        self.touched += usize::from(self.group.lose_pending(id, Losses::under(self.rules)));
    }

    fn take(&mut self, id: EntryId, delivered_ms: u64, deliveries: u64) {
        let consumer = self.consumer;
        let before = self.group.pending.get(&id).map_or(0, |pending| pending.deliveries());
        self.redelivered += usize::from(deliveries > before);
        self.group.hand_over(self.rules, id, Ownership::new(consumer, delivered_ms, deliveries));
        self.group.set_active(consumer, self.now_ms);
        self.touched += 1;
    }
}

fn next_pending(group: &Group, from: EntryId) -> Option<(EntryId, Pending)> {
    group.pending.from(from).next().map(|(id, pending)| (*id, *pending))
}

/// Whether the budget allows reading the block that contains `id`, for a command that may name an id twice.
/// `named` collects the ids seen so far, and a repeated id is charged again.
fn admits_named(
    stream: &Stream,
    blocks: &dyn Blocks,
    id: EntryId,
    named: &mut BTreeSet<EntryId>,
    budget: &mut BlockBudget,
) -> Result<bool, Fault> {
    if named.insert(id) {
        return stream.admits_entry(blocks, id, budget);
    }
    Ok(stream.locate(blocks, id)?.is_none_or(|span| budget.admit_again(&span)))
}

fn scans_max(claim: &AutoClaim) -> u64 {
    claim.count.clamp(1, READ_ENTRIES_MAX) * AUTO_CLAIM_SCAN_FACTOR
}
