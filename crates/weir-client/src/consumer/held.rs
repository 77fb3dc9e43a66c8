//! `Held`: the entries that a consumer has yet to settle, with the signals that they are lost. No I/O.
//!
//! A token is also revoked if this very consumer gets its entry again. So an entry is lost only if no newer delivery has
//! arrived after a short time.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use crate::saved_value::{Save, Saver};
use crate::{EntryId, JobState, Lost, LostBecause, limits};

#[derive(Default)]
pub(super) struct Held {
    by_id: BTreeMap<EntryId, Hold>,
    /// Revoked tokens, and when their entries count as lost.
    revoked: VecDeque<(Instant, HashSet<String>)>,
}

/// The newest delivery of an entry.
pub(super) struct Hold {
    token: String,
    pub(super) lost: Lost,
    pub(super) lease: Lease,
    saves_count: u64,
    /// The saves whose token was refused. They wait for a newer delivery, or are dropped with the entry.
    pub(super) refused_saves: Vec<Save>,
}

/// The time for which the cluster gives a delivered entry to no other consumer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lease {
    ack_wait: Option<Duration>,
    extended_at: Instant,
    /// Whether an earlier extension was confirmed too late.
    was_late: bool,
}

impl Lease {
    fn may_have_ended(&self) -> bool {
        self.was_late || self.ack_wait.is_some_and(|it| self.extended_at.elapsed() >= it)
    }

    /// Why a job was lost that now has this state; `None` stands for a state that could not be read.
    pub(super) fn explain(&self, state: Option<&JobState>) -> LostBecause {
        match state {
            Some(JobState::Cancelled { .. }) => LostBecause::Cancelled,
            // Without outcomes, any job that has ended is unknown. During the lease no other worker can have finished
            // it, so it was cancelled.
            Some(JobState::Unknown) if !self.may_have_ended() => LostBecause::Cancelled,
            _ => LostBecause::Taken,
        }
    }
}

impl Held {
    /// Notes a delivery. Returns its signal, and the saves to repeat with its token.
    pub(super) fn add(
        &mut self,
        id: EntryId,
        token: &str,
        ack_wait: Option<Duration>,
        saver: Saver,
    ) -> (Lost, Vec<Save>) {
        let earlier = self.by_id.remove(&id).filter(|it| !it.lost.is_set());
        let (lost, saves) = earlier
            .map_or_else(|| (Lost::with(saver), Vec::new()), |it| (it.lost, it.refused_saves));
        let lease = Lease { ack_wait, extended_at: Instant::now(), was_late: false };
        let hold = Hold {
            token: token.to_owned(),
            lost: lost.clone(),
            lease,
            saves_count: 0,
            refused_saves: Vec::new(),
        };
        self.by_id.insert(id, hold);
        (lost, saves)
    }

    /// The token and the number for a save. `None` if the delivery that has made it has ended.
    pub(super) fn count_save(&mut self, save: &Save) -> Option<(String, u64)> {
        let hold = self.by_id.get_mut(&save.id).filter(|it| it.lost.is_same(&save.lost))?;
        hold.saves_count += 1;
        Some((hold.token.clone(), hold.saves_count))
    }

    /// Keeps a save whose token was refused. Returns it if a newer delivery has arrived already.
    pub(super) fn refuse_save(&mut self, save: Save, token: &str) -> Option<Save> {
        let hold = self.by_id.get_mut(&save.id)?;
        if hold.token != token {
            return Some(save);
        }
        hold.refused_saves.push(save);
        None
    }

    pub(super) fn note_extension(&mut self, id: EntryId) {
        if let Some(Hold { lease, .. }) = self.by_id.get_mut(&id) {
            lease.was_late = lease.may_have_ended();
            lease.extended_at = Instant::now();
        }
    }

    /// Returns `None` if the entry is lost, or has a newer delivery.
    pub(super) fn remove(&mut self, id: EntryId, token: &str) -> Option<Lease> {
        self.by_id.get(&id).filter(|it| it.token == token)?;
        self.by_id.remove(&id).map(|it| it.lease)
    }

    /// The queue is gone, and its jobs with it.
    pub(super) fn cancel_all(&self) {
        self.by_id.values().for_each(|hold| hold.lost.set(LostBecause::Cancelled));
    }

    pub(super) fn tokens(&self) -> Vec<String> {
        self.by_id.values().take(limits::WATCHED_TOKENS).map(|it| it.token.clone()).collect()
    }

    pub(super) fn revoke(&mut self, tokens: Vec<String>) {
        if !tokens.is_empty() {
            let lost_at = Instant::now() + limits::NEWER_DELIVERY_WITHIN;
            self.revoked.push_back((lost_at, HashSet::from_iter(tokens)));
        }
    }

    /// When [`Held::take_lost`] is due.
    pub(super) fn lost_at(&self) -> Option<Instant> {
        self.revoked.front().map(|(at, _)| *at)
    }

    pub(super) fn take_lost(&mut self) -> Vec<(EntryId, Hold)> {
        let tokens = self.revoked.pop_front().map(|(_, tokens)| tokens).unwrap_or_default();
        self.by_id.extract_if(.., |_, hold| tokens.contains(&hold.token)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_that_comes_again_to_its_consumer_is_not_lost() {
        let mut held = Held::default();
        let cancelled = EntryId::new(1, 0);
        let late = EntryId::new(2, 0);
        held.add(cancelled, "a", None, Saver::default());
        held.add(late, "b", None, Saver::default());
        held.revoke(vec!["a".to_owned(), "b".to_owned()]);
        held.add(late, "c", None, Saver::default());
        held.remove(late, "b");
        assert_eq!(Vec::from_iter(held.take_lost().iter().map(|(id, _)| *id)), [cancelled]);
        assert_eq!(held.tokens(), ["c"]);
    }
}
