//! Tells the state of one job. What the group has now comes before an outcome.

use std::num::NonZeroU64;

use base::EntryId;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::cancelled::Exclusion;
use super::group::Group;
use super::pending::Pending;
use crate::api::delivery::cut_reason;
use crate::api::error::Fault;
use crate::api::jobs::{End, JobState, Progress, WaitsFor};
use crate::api::policy::Fate;
use crate::api::rules::{Behaviour, Rules};
use crate::data::blocks::block::Blocks;
use crate::data::containers::checksum::hash_of;
use crate::data::stream::Stream;

impl Stream {
    /// Reads at most the block of the entry, and the page and the text of its outcome.
    pub(crate) fn job_state(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        rules: Rules,
        now_ms: u64,
        id: EntryId,
    ) -> Result<JobState, Fault> {
        let is_ahead = id > group.meta.last_id;
        if let Some(pending) = group.pending.get(&id) {
            // A worker can still finish an entry that the stream has lost, but nobody gets it again.
            let state = group.state_of_pending(rules, now_ms, id, pending);
            if matches!(state, JobState::Running { .. })
                || !is_ahead && self.still_contains(blocks, id)?
            {
                return Ok(state);
            }
        } else if group.exclusion(id) == Some(Exclusion::Foreign) {
            return Ok(JobState::Unknown);
        } else if group.is_cancelled(id) {
            return Ok(match self.outcome(blocks, group, now_ms, id)? {
                Some(kept @ JobState::Ended { end: End::Cancelled { .. }, .. }) => kept,
                _ => {
                    JobState::Ended { end: End::Cancelled { reason: Bytes::new() }, ended_ms: None }
                }
            });
        } else if group.is_unfinished(id) {
            return Ok(JobState::Waiting(group.waits_for(rules, now_ms, id)));
        }
        if is_ahead && self.contains(blocks, id)? {
            return Ok(JobState::Waiting(group.waits_for(rules, now_ms, id)));
        }
        Ok(self.outcome(blocks, group, now_ms, id)?.unwrap_or(JobState::Unknown))
    }

    /// The version and the saved value of a job in this state.
    pub(crate) fn progress(
        &self,
        blocks: &dyn Blocks,
        group: &Group,
        id: EntryId,
        state: &JobState,
    ) -> Result<Progress, Fault> {
        if !state.is_open() {
            return Ok(Progress::default());
        }
        Ok(Progress {
            version: Some(group.version(id, state)),
            saved: self.saved_value(blocks, group, id)?,
        })
    }

    /// The greatest id up to which the stream has no entry, and will get none.
    pub(crate) fn trimmed_up_to(&self) -> EntryId {
        match self.meta.length {
            0 => self.meta.last_id,
            _ => self.first_id().previous().unwrap_or(EntryId::MIN),
        }
    }

    /// Whether [`Stream::job_state`] would certainly find the job ended or unknown. It reads no block, so it misses a job
    /// whose entry was deleted by id.
    pub(crate) fn has_left(&self, group: &Group, rules: Rules, now_ms: u64, id: EntryId) -> bool {
        let is_trimmed = id <= self.trimmed_up_to();
        if let Some(pending) = group.pending.get(&id) {
            let state = || group.state_of_pending(rules, now_ms, id, pending);
            return is_trimmed && !matches!(state(), JobState::Running { .. });
        }
        group.is_cancelled(id)
            || !group.is_unfinished(id) && (is_trimmed || id <= group.meta.last_id)
    }
}

impl Group {
    /// The version of a job that is open.
    pub(crate) fn version_of_open(&self, rules: Rules, now_ms: u64, id: EntryId) -> u64 {
        let pending = self.pending.get(&id).map(|it| self.state_of_pending(rules, now_ms, id, it));
        // As in `job_state`, a job that is ahead of the group waits, unless a worker has it.
        let pending =
            pending.filter(|it| id <= self.meta.last_id || matches!(it, JobState::Running { .. }));
        self.version(id, &pending.unwrap_or(JobState::Waiting(WaitsFor::Turn)))
    }

    /// Uses only what is in memory, so that a replica can check its watches without a read.
    fn version(&self, id: EntryId, state: &JobState) -> u64 {
        let pending = self.pending.get(&id);
        version_of([
            xxh3_64(state.name().as_bytes()),
            pending.map_or(0, Pending::deliveries),
            pending.and_then(Pending::token).map_or(0, NonZeroU64::get),
            self.last_save(id).map_or(0, |it| it.count),
        ])
    }

    fn state_of_pending(
        &self,
        rules: Rules,
        now_ms: u64,
        id: EntryId,
        pending: &Pending,
    ) -> JobState {
        let deliveries = pending.deliveries();
        let reason = self.reason(id).cloned().unwrap_or_default();
        let position = pending.position(id);
        let deadlines = self.deadlines(rules).filter(|it| !it.is_held(position, now_ms));
        match deadlines.and_then(|it| it.of(position)) {
            Some((due_ms, Fate::DeliverAgain | Fate::DeliverLast)) => {
                let due_in_ms = due_ms.saturating_sub(now_ms);
                if pending.is_snoozed() && rules.has(Behaviour::DetailedStates) {
                    JobState::Snoozed { deliveries, due_in_ms, reason }
                } else {
                    JobState::Retrying { deliveries, due_in_ms, reason }
                }
            }
            // After its last timeout, the owner can settle the job until that has become a dead letter.
            Some((_, Fate::GiveUp)) | None if pending.is_owned() => {
                JobState::Running { consumer: cut_reason(&self.owner_name(pending)), deliveries }
            }
            Some((_, Fate::GiveUp)) | None => JobState::Parked { reason },
        }
    }

    fn waits_for(&self, rules: Rules, now_ms: u64, id: EntryId) -> WaitsFor {
        match self.order.as_ref().and_then(|order| order.blocker_of(id)) {
            _ if self.is_paused(now_ms) => WaitsFor::Resume,
            Some(pending) => WaitsFor::Job(pending),
            None if self.names.is_empty() => WaitsFor::Consumer,
            None if self.is_paused_or_throttled(now_ms) => WaitsFor::Rate,
            None if self.room(rules, now_ms, 1) == 0 => WaitsFor::Place,
            None => WaitsFor::Turn,
        }
    }
}

/// A version is never 0, which a client sends before it has seen any. It has 48 bits, so JavaScript keeps it exact.
pub(crate) fn version_of<const N: usize>(numbers: [u64; N]) -> u64 {
    hash_of(numbers) >> 16 | 1
}
