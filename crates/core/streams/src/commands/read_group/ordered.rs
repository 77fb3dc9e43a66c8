//! The new entries of a read in a group with ORDERBY: first the blocked ones whose keys are free by
//! now, then those ahead of the group. An entry ahead whose key is taken becomes blocked.
//!
//! With FAIRBY or PRIORITYBY the steps are swapped: every entry ahead becomes blocked, and then the keys take
//! turns. In its turn a key delivers a retry, if it has one that is due. NEWESTWINS looks ahead in the same way.
//!
//! After a change of its fields, a group must read the keys of its unfinished jobs again, and delivers nothing new until it
//! has. While memory is short, it reads only the first few keys, and delivers among those.
//!
//! Any group that has cancelled or late jobs ahead of it reads this way, too, and passes over them.

use base::EntryId;

use crate::api::command::ReadGroup;
use crate::api::controls::ObstacleKind;
use crate::api::error::Fault;
use crate::api::limits::{FAIR_SCAN_MAX, ORDER_SCAN_MAX};
use crate::api::rules::Behaviour;
use crate::data::blocks::block::RawEntry;
use crate::data::blocks::section::Section;
use crate::data::by_key::order::Stage;
use crate::data::groups::pending::Pending;
use crate::data::reading::budget::BlockBudget;

use super::outdated::Replacement;
use super::retries::Retried;
use super::{Delivered, ReadingConsumer, first_delivery};

/// The progress and remaining limits of one ORDERBY or FAIRBY read of one stream.
struct OrderedRead<'a> {
    read: &'a ReadGroup,
    delivered: Vec<Delivered>,
    entries_max: u64,
    /// How many more entries the read may look at without delivering them.
    scans_left: u64,
    blocks: BlockBudget,
    /// With NEWESTWINS, the blocked jobs behind which the read has put a later one with the same key.
    followed: Vec<EntryId>,
}

impl ReadingConsumer<'_> {
    /// Delivers up to `entries_max` entries, at most one or PERKEY of each key unless the
    /// read has NOACK.
    pub(super) fn deliver_in_order(
        &mut self,
        read: &ReadGroup,
        entries_max: u64,
    ) -> Result<Vec<Delivered>, Fault> {
        let mut blocks = BlockBudget::of_streams(self.streams);
        let scans_max = (ORDER_SCAN_MAX / self.streams as u64).max(1);
        let scans = if self.may_look_ahead {
            self.group.read_unknown_keys(self.stream, self.blocks, &mut blocks, scans_max)?
        } else {
            let needed = self.group.needed_keys().into_iter().take(scans_max as usize);
            self.group.read_keys(self.stream, self.blocks, &mut blocks, needed)?
        };
        self.keys_read += scans as usize;
        let mut progress = OrderedRead {
            read,
            delivered: Vec::new(),
            entries_max,
            scans_left: scans_max - scans,
            blocks,
            followed: Vec::new(),
        };
        if self.group.has_unknown_keys() {
            if !self.may_look_ahead {
                self.deliver_among_known_keys(&mut progress)?;
            }
        } else if self.group.is_fair() {
            self.deliver_in_turns(&mut progress)?;
        } else if self.group.has_newest_wins() {
            self.deliver_newest(&mut progress)?;
        } else {
            self.deliver_ready(&mut progress)?;
            if self.group.order_mut().ready_count() == 0 {
                self.read_ahead(&mut progress)?;
            }
        }
        if let Some(id) = self.stopped_at() {
            self.group.warn(ObstacleKind::LookAheadStopped, id, self.now_ms);
        }
        self.budget.charge_blocks(progress.blocks.bytes);
        Ok(progress.delivered)
    }

    /// The entry at which the leader's restriction keeps the group from looking further.
    fn stopped_at(&self) -> Option<EntryId> {
        let last_id = self.group.meta.last_id;
        let is_stopped = self.intake.blocked == 0
            && self.group.has_keys()
            && self.stream.last_live_id() > last_id;
        self.group
            .first_unknown_key()
            .or(is_stopped.then_some(last_id))
            .filter(|_| !self.may_look_ahead)
    }

    /// Delivers although the group doesn't know all keys. Any pending entry whose key is unknown may hold that of a
    /// blocked one, so only retries are delivered beside it.
    fn deliver_among_known_keys(&mut self, progress: &mut OrderedRead<'_>) -> Result<(), Fault> {
        if !self.group.knows_pending_keys() {
            if progress.read.no_ack {
                return Ok(());
            }
            self.intake.pending = 0;
        }
        self.deliver_ready(progress)
    }

    /// Blocks the next entries ahead of the group. Returns the jobs that those follow.
    fn look_ahead(&mut self, progress: &OrderedRead<'_>) -> Result<Vec<EntryId>, Fault> {
        // The search has its own budget, so that it leaves some for the delivery.
        let mut search = OrderedRead {
            delivered: Vec::new(),
            scans_left: progress
                .scans_left
                .max(progress.entries_max.min(FAIR_SCAN_MAX / self.streams as u64)),
            blocks: BlockBudget::of_streams(self.streams),
            followed: Vec::new(),
            ..*progress
        };
        self.read_ahead(&mut search)?;
        Ok(search.followed)
    }

    fn deliver_newest(&mut self, progress: &mut OrderedRead<'_>) -> Result<(), Fault> {
        // A job that this budget doesn't reach is replaced when its turn comes.
        let mut blocks = BlockBudget::of_streams(self.streams);
        for id in self.look_ahead(progress)? {
            if !self.stream.admits_entry(self.blocks, id, &mut blocks)?
                || self.replace_if_outdated(id, &mut blocks)? == Replacement::Undecided
            {
                break;
            }
        }
        self.deliver_ready(progress)
    }

    fn deliver_in_turns(&mut self, progress: &mut OrderedRead<'_>) -> Result<(), Fault> {
        self.look_ahead(progress)?;
        if self.stream.last_live_id() > self.group.meta.last_id
            && self.group.may_block()
            && self.intake.blocked > 0
        {
            // The next read may find further keys, so each of the known ones gets a single turn.
            let keys_count = self.group.order_mut().turns.line.len() as u64;
            progress.entries_max = progress.entries_max.min(keys_count.max(1));
        }
        self.deliver_ready(progress)
    }

    fn may_go_on(&self, progress: &OrderedRead<'_>) -> bool {
        let has_enough = progress.delivered.len() as u64 >= progress.entries_max;
        !has_enough && progress.scans_left > 0 && !self.budget.is_spent()
    }

    /// Delivers blocked entries whose keys are free, and retries whose turn has come.
    fn deliver_ready(&mut self, progress: &mut OrderedRead<'_>) -> Result<(), Fault> {
        // A budget of its own, so that the first job of a read gets a decision whatever its size.
        let mut successors = BlockBudget::of_streams(self.streams);
        while self.may_go_on(progress)
            && let Some(id) = self.next_ready(progress)
            && self.stream.admits_entry(self.blocks, id, &mut progress.blocks)?
        {
            if let Some(pending) = self.group.pending.get(&id).copied() {
                self.retry_in_turn(progress, id, &pending)?;
                continue;
            }
            // An earlier entry whose key is unknown may have the same one.
            let may_overtake = self.group.first_unknown_key().is_some_and(|unknown| unknown < id);
            if self.new_entries_max(progress.read) == 0 || may_overtake {
                if !self.group.is_fair() {
                    break;
                }
                // A key further back in the line may have a retry, which needs no memory.
                self.group.order_mut().end_turn();
                progress.scans_left -= 1;
                continue;
            }
            // Under rules V1 a removal leaves its blocked entries in the order.
            if !self.stream.still_contains(self.blocks, id)? {
                self.group.lose_blocked(&[id]);
                progress.scans_left -= 1;
                continue;
            }
            if self.expire_if_late(id) {
                progress.scans_left -= 1;
                continue;
            }
            match self.replace_if_outdated(id, &mut successors)? {
                Replacement::Done => {
                    progress.scans_left -= 1;
                    continue;
                }
                Replacement::None if self.admit(id, 0)? => {}
                Replacement::None | Replacement::Undecided => break,
            }
            self.group.order_mut().end_turn();
            if progress.read.no_ack {
                self.group.order_mut().remove(id, Stage::Blocked)
            } else {
                self.make_pending(id)
            }
            progress.delivered.push(first_delivery(progress.read, id));
        }
        Ok(())
    }

    fn next_ready(&mut self, progress: &mut OrderedRead<'_>) -> Option<EntryId> {
        if self.group.priority_field().is_some() && self.new_entries_max(progress.read) == 0 {
            // The restriction allows no new pending entry, but a retry needs no memory. Turns rotate only within
            // the highest level, so search the whole line for a retry.
            let (id, passed) =
                self.group.order_mut().first_retry_in_line(progress.scans_left as usize)?;
            progress.scans_left -= passed as u64;
            return Some(id);
        }
        let blocked = self.group.order_mut().first_ready();
        match self.group.order_mut().first_retry() {
            Some(retry)
                if blocked.is_none()
                    || !(self.is_round || self.group.yield_once(self.rules, retry)) =>
            {
                Some(retry)
            }
            Some(_) | None => blocked,
        }
    }

    /// Retries the pending entry `id` in the turn of its FAIRBY key. If this read can't deliver the entry, a
    /// later read does.
    fn retry_in_turn(
        &mut self,
        progress: &mut OrderedRead<'_>,
        id: EntryId,
        pending: &Pending,
    ) -> Result<(), Fault> {
        let Self { rules, now_ms, .. } = *self;
        let fate = self.reader_view().offered(progress.read, self.offer).fate(pending.position(id));
        let place = self.group.order_mut().turns.first_place();
        self.free_places = self.group.free_places(rules, now_ms, 1);
        match fate.map_or(Ok(Retried::NoRoom), |fate| self.retry(progress.read, id, fate))? {
            Retried::Delivered(entry) => progress.delivered.push(entry),
            Retried::Removed => progress.scans_left -= 1,
            // The reply is full, so the key keeps its turn for the next read.
            Retried::NoRoom if self.budget.is_spent() => return Ok(()),
            Retried::NoRoom => {
                self.group.pass_over(id);
                // A read with NOACK takes no retry, so keeping a place for this one would only hide new jobs.
                if progress.read.no_ack && rules.has(Behaviour::NoAckPassesRetries) {
                    progress.scans_left -= 1;
                } else {
                    progress.entries_max -= 1;
                }
            }
        }
        // A key that had nothing else to deliver has left the line already.
        if self.group.order_mut().turns.first_place() == place {
            self.group.order_mut().end_turn();
        }
        Ok(())
    }

    /// Moves the group on, and delivers or blocks each entry that it passes.
    fn read_ahead(&mut self, progress: &mut OrderedRead<'_>) -> Result<(), Fault> {
        let Self { stream, blocks, .. } = *self;
        let Some(start) = self.group.meta.last_id.next() else { return Ok(()) };
        let mut passed = Vec::new();
        let mut walk = stream.walk_from(start);
        while self.may_read_ahead(progress)
            && let Some(span) = walk.next_span_within(blocks, start, EntryId::MAX)?
        {
            if self.passes_cancelled_freely() && self.group.has_cancelled_all(&Section::Block(span))
            {
                passed.extend(self.group.forget_cancelled_within(&(span.first()..=span.last())));
                continue;
            }
            if !progress.blocks.admit(&span) {
                break;
            }
            stream.visit(blocks, &span, false, |entry| {
                if entry.id >= start && self.pass(entry, progress) {
                    passed.push(entry.id);
                }
                self.may_read_ahead(progress)
            })?;
        }
        self.stream.move_past(self.group, &passed);
        self.keys_read += passed.len();
        Ok(())
    }

    /// Whether the read passes any number of cancelled jobs. It then reads no block that has nothing else, and each job
    /// is passed only once.
    fn passes_cancelled_freely(&self) -> bool {
        self.rules.has(Behaviour::CancelledMeansEnded)
    }

    fn may_read_ahead(&self, progress: &OrderedRead<'_>) -> bool {
        let has_intake = self.intake.blocked > 0 && self.new_entries_max(progress.read) > 0;
        has_intake && self.may_go_on(progress) && self.group.may_block()
    }

    /// Delivers, blocks or skips the next entry. Returns `false` if the reply has no room for it, which
    /// spends the read's budget.
    fn pass(&mut self, entry: &RawEntry<'_>, progress: &mut OrderedRead<'_>) -> bool {
        let id = entry.id;
        if self.group.pass_cancelled(id) {
            progress.scans_left -= u64::from(!self.passes_cancelled_freely());
            return true;
        }
        if self.expire_if_late(id) {
            progress.scans_left -= 1;
            return true;
        }
        if self.group.has_invalid_level(entry) {
            self.group.warn(ObstacleKind::InvalidLevel, id, self.now_ms);
        }
        let key = self.group.key_of(entry);
        if self.group.has_newest_wins() {
            progress.followed.extend(self.group.order_mut().blocked_from_newest(key).next());
        }
        if self.group.looks_ahead() || self.group.order_mut().is_taken(key) {
            // The entry may be pending already, if the group was moved back. It starts anew.
            self.group.put_back(self.rules, id);
            self.group.order_mut().insert(id, key, Stage::Blocked);
            self.intake.blocked -= 1;
            progress.scans_left -= 1;
            return true;
        }
        if !self.budget.admit(|| entry.resp_bytes()) {
            return false;
        }
        self.budget.charge_texts(entry.texts_count as u64);
        if !progress.read.no_ack {
            self.make_pending(id);
        }
        if !progress.read.no_ack || self.group.pending.get(&id).is_some() {
            self.group.order_mut().insert(id, key, Stage::Pending);
        }
        progress.delivered.push(first_delivery(progress.read, id));
        true
    }
}
