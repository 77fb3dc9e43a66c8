//! What a reader gets next from a group. Reads, their previews and the waking of blocked readers all ask
//! [`ReaderView::upcoming`], so they can't disagree. Nothing here changes the group or reads a block.

use std::iter::once_with;

use base::EntryId;

use crate::api::limits::CLAIM_DELETED_MAX;
use crate::api::policy::Fate;
use crate::api::read::ReadGroup;
use crate::api::rules::Rules;
use crate::data::stream::Stream;

use super::claim_order::{ClaimPosition, ClaimTier, RetryTurn, merge};
use super::deadlines::{Choice, is_retry};
use super::group::Group;
use super::offer::Offer;

/// One item that a read with `>` would get next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// A pending entry. Its fate says whether it is delivered again, or becomes a dead letter.
    Pending(EntryId, Fate),
    /// Retries that FAIRBY delivers in the turns of their keys.
    RetriesInLine,
    /// Entries that were never delivered. With ORDERBY or FAIRBY, the read may only block them, or free their key.
    NewEntries,
    /// Nothing more until this time, at which a delay, a timeout, a pause or the window of RATE ends.
    Wait { until_ms: u64 },
}

/// Which pending entries a read asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    /// No pending entries: the read has NOACK and no CLAIM.
    None,
    /// The entries that are due by the group's policy.
    Due,
    /// The entries that are idle long enough for the read's CLAIM.
    Idle { min_idle_ms: u64 },
}

/// A group as one reader finds it at one moment.
#[derive(Clone, Copy)]
pub(crate) struct ReaderView<'a> {
    stream: &'a Stream,
    group: &'a Group,
    rules: Rules,
    now_ms: u64,
    wanted: Wanted,
    offer: Offer,
    /// Whether MAXPENDING has a free place.
    has_place: bool,
}

impl<'a> ReaderView<'a> {
    /// The view of a reader that takes whatever the policy delivers.
    pub(crate) fn new(stream: &'a Stream, group: &'a Group, rules: Rules, now_ms: u64) -> Self {
        let has_place = group.free_places(rules, now_ms, 1) > 0;
        Self { stream, group, rules, now_ms, wanted: Wanted::Due, has_place, offer: Offer::ALL }
    }

    /// Adapts the view to the options of `read`, and to the group's offer for its receiver.
    pub(crate) fn of(self, read: &ReadGroup) -> Self {
        self.offered(read, self.group.offer(self.rules, read.receiver, self.now_ms))
    }

    /// The view of a read whose offer is known.
    pub(crate) fn offered(self, read: &ReadGroup, offer: Offer) -> Self {
        let wanted = match read.claim_idle_ms {
            Some(min_idle_ms) => Wanted::Idle { min_idle_ms },
            None if read.no_ack => Wanted::None,
            None => Wanted::Due,
        };
        Self { wanted, offer, ..self }
    }

    /// Everything that the reader would get, in order. Each item is worked out when it is asked for.
    pub(crate) fn upcoming(self) -> impl Iterator<Item = Next> + use<'a> {
        let offer = self.offer;
        let takes = move |fate, it: ClaimPosition| offer.takes(fate, it.is_suspect);
        let is_in_line =
            |it: ClaimPosition| matches!(it.turn, RetryTurn::Awaited | RetryTurn::SetAside);
        // Once a call holds anything else, it can't take a suspect until all of that is settled.
        let goes_first =
            move |fate, it: ClaimPosition| offer.shares_last && offer.isolates(fate, it.is_suspect);

        let pending = [true, false].into_iter().flat_map(move |first| {
            self.ready(move |fate, it| {
                takes(fate, it) && !is_in_line(it) && goes_first(fate, it) == first
            })
        });
        let in_line = once_with(move || {
            let first = self.ready(move |fate, it| takes(fate, it) && is_in_line(it)).next();
            first.map(|_| Next::RetriesInLine)
        });
        let new = once_with(move || {
            let frees_key = || self.frees_key_ms().is_some_and(|at_ms| at_ms <= self.now_ms);
            (self.has_new() || frees_key()).then_some(Next::NewEntries)
        });
        let must_wait = self.group.is_paused_or_throttled(self.now_ms);
        let wait = once_with(move || {
            let until_ms = if must_wait {
                self.group.next_delivery_allowed_ms()
            } else {
                self.next_ready_ms(takes).into_iter().chain(self.frees_key_ms()).min()?
            };
            Some(Next::Wait { until_ms })
        });

        let at_once =
            pending.map(|(id, fate)| Next::Pending(id, fate)).chain(in_line.chain(new).flatten());
        at_once.take_while(move |_| !must_wait).chain(wait.flatten())
    }

    /// The first item that would justify a Raft log entry for the read, or else the time until which to wait.
    /// `None` if only another command can give the reader anything.
    pub(crate) fn next(self) -> Option<Next> {
        // Without a policy, a pending id that XSETID has left above the last one stays, and yields nothing.
        let stays = |next: &Next| {
            matches!(next, Next::Pending(id, _) if *id > self.stream.meta.last_id)
                && self.wanted != Wanted::Due
                && self.group.claim_deadlines(self.rules).is_none()
        };
        let first = self.upcoming().take(CLAIM_DELETED_MAX as usize).find(|next| !stays(next));
        first.or_else(|| self.has_new().then_some(Next::NewEntries))
    }

    /// The time from which a read is worth its log entry.
    pub(crate) fn next_ms(self) -> Option<u64> {
        self.next().map(|next| match next {
            Next::Wait { until_ms } => until_ms,
            Next::Pending(..) | Next::RetriesInLine | Next::NewEntries => self.now_ms,
        })
    }

    /// The pending entries with which [`ReaderView::upcoming`] begins.
    pub(crate) fn pending(self) -> impl Iterator<Item = (EntryId, Fate)> + use<'a> {
        self.upcoming().map_while(|next| match next {
            Next::Pending(id, fate) => Some((id, fate)),
            Next::RetriesInLine | Next::NewEntries | Next::Wait { .. } => None,
        })
    }

    /// Whether the reader may get an entry that was never delivered.
    pub(crate) fn has_new(self) -> bool {
        let Self { stream, group, rules, now_ms, .. } = self;
        let has_unread = stream.meta.length > 0 && stream.last_live_id() > group.meta.last_id;
        self.offer.entries_max > 0 && group.new_count(rules, now_ms, has_unread.into()) > 0
    }

    /// Up to `count` retries that the read puts into the queues of their FAIRBY keys, and the oldest one
    /// that was set aside and that the reader can take. If all of those were queued, other readers would
    /// have to pass over each one again.
    pub(crate) fn unqueued(self, count: usize) -> Vec<EntryId> {
        if !self.group.lines_up_retries(self.rules) {
            return Vec::new();
        }
        let unqueued = self.ready(|fate, it| is_retry(fate, it) && it.turn == RetryTurn::None);
        let set_aside = self.ready(|fate, it| {
            it.turn == RetryTurn::SetAside && self.offer.takes(fate, it.is_suspect)
        });
        unqueued.take(count).chain(set_aside.take(1)).map(|(id, _)| id).collect()
    }

    /// The chosen entries that the read reaches now: with CLAIM in Redis's order, otherwise the longest
    /// overdue first.
    pub(crate) fn ready<C: Choice>(
        self,
        choice: C,
    ) -> impl Iterator<Item = (EntryId, Fate)> + use<'a, C> {
        let reached = self.tiers(choice).filter(move |tier| self.fate(tier.first).is_some());
        let tiers = reached.map(move |tier| {
            tier.behind(move |it| self.lacks_place(it))
                .take_while(move |it| self.fate(*it).is_some())
        });
        let order = move |position: ClaimPosition| {
            let by_deadline = self.reach(position).filter(|_| self.wanted == Wanted::Due);
            (by_deadline.map(|(due_ms, _)| (due_ms, position)), position.rank())
        };
        merge(tiers, order).filter_map(move |position| Some((position.id, self.fate(position)?)))
    }

    /// What the read does with a pending entry now; `None` if it doesn't reach the entry.
    pub(crate) fn fate(self, position: ClaimPosition) -> Option<Fate> {
        let (from_ms, fate) = self.reach(position)?;
        (from_ms <= self.now_ms).then_some(fate)
    }

    /// From when the read reaches a pending entry, and what it then does with it; `None` is never.
    fn reach(self, position: ClaimPosition) -> Option<(u64, Fate)> {
        match self.wanted {
            Wanted::None => None,
            Wanted::Due => self.group.deadlines(self.rules)?.of(position),
            Wanted::Idle { min_idle_ms } => match self.group.claim_deadlines(self.rules) {
                Some(deadlines) => deadlines.of_claim(position, min_idle_ms),
                None => Some((position.claimable_ms(min_idle_ms), Fate::DeliverAgain)),
            },
        }
    }

    /// The time from which the read's CLAIM frees the key of a cancelled job.
    fn frees_key_ms(self) -> Option<u64> {
        let Wanted::Idle { min_idle_ms } = self.wanted else { return None };
        self.group.cancelled_run_claimable_ms(self.rules, min_idle_ms)
    }

    /// The earliest time at which the read can take an entry that `choice` selects and that it can't take yet.
    fn next_ready_ms(self, choice: impl Choice) -> Option<u64> {
        let firsts = self.tiers(choice).filter_map(|tier| {
            tier.behind(|it| self.lacks_place(it) || self.fate(it).is_some()).next()
        });
        firsts.filter_map(|position| self.reach(position)).map(|(from_ms, _)| from_ms).min()
    }

    /// The chosen tiers of the claim order that the read will ever reach. Only a claim makes dead letters
    /// here: those that fall due are left to the leader's upkeep.
    fn tiers<C: Choice>(self, choice: C) -> impl Iterator<Item = ClaimTier<'a>> + use<'a, C> {
        let may_get = move |fate| self.wanted != Wanted::Due || fate != Fate::GiveUp;
        self.group.claim_order.tiers().filter(move |tier| {
            self.reach(tier.first)
                .is_some_and(|(_, fate)| may_get(fate) && choice(fate, tier.first))
        })
    }

    /// Whether MAXPENDING withholds an entry. An entry that a worker holds already counts against MAXPENDING,
    /// so it can still be claimed.
    fn lacks_place(self, position: ClaimPosition) -> bool {
        !self.has_place
            && self.group.deadlines(self.rules).is_some_and(|it| !it.is_held(position, self.now_ms))
    }
}
