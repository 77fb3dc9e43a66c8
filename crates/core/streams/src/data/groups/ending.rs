//! The one transition that ends a job. Every command that ends jobs goes through [`Group::end_job`], and then
//! carries out the [`Effects`].

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;

use super::cancelling::Remembered;
use super::group::Group;
use crate::api::activity::Activity;
use crate::api::jobs::{End, JobResult};
use crate::api::rules::Rules;

/// How a job ends.
pub(crate) enum Ending {
    /// A worker acknowledges the job. That ends it only if it is pending.
    Acknowledged(JobResult),
    /// A read with NOACK has delivered the job, which never became pending.
    HandedOut,
    /// The job's dead letter has been appended.
    GivenUp {
        reason: Bytes,
    },
    Cancelled {
        reason: Bytes,
        remembered: Remembered,
    },
    /// STARTWITHIN is over for a job that is blocked or unsent, or that the group is passing.
    Expired,
    /// NEWESTWINS drops a blocked job for a later one.
    Replaced {
        by: EntryId,
    },
}

/// What follows from the ends of jobs, outside their group. One value collects the effects of a whole command.
#[derive(Default)]
#[must_use]
pub(crate) struct Effects {
    pub(crate) ended_count: usize,
    /// The jobs that have ended by themselves.
    pub(crate) activity: Activity,
    /// The outcomes to record. Empty unless the group keeps outcomes.
    pub(crate) outcomes: BTreeMap<EntryId, End>,
    /// Whether blocked readers may get more now: a key, a place under MAXPENDING or a `Consume` call is free.
    pub(crate) wakes_readers: bool,
}

impl Group {
    /// Adds the effects of a read that has delivered the jobs `handed_out` with NOACK.
    pub(crate) fn end_read(
        &mut self,
        rules: Rules,
        now_ms: u64,
        handed_out: impl Iterator<Item = EntryId>,
        effects: &mut Effects,
    ) {
        // The read may have dropped a pending entry, which frees its key and its room.
        effects.wakes_readers |= self.waits_for_pending();
        for id in handed_out {
            // With CLAIM, the read may also have delivered entries that stay pending.
            if self.pending.get(&id).is_none() {
                self.end_job(rules, now_ms, id, Ending::HandedOut, effects);
            }
        }
    }

    /// Takes a job out of the group, frees its key, and adds what follows from that to `effects`. Returns whether the
    /// job has ended by this call.
    pub(crate) fn end_job(
        &mut self,
        rules: Rules,
        now_ms: u64,
        id: EntryId,
        ending: Ending,
        effects: &mut Effects,
    ) -> bool {
        let end = match ending {
            Ending::Acknowledged(result) => {
                // The job may have been cancelled while it ran. It then only frees its key.
                effects.wakes_readers |=
                    self.note_settlement(rules, id, now_ms) | self.end_cancelled_run(id);
                if !self.drop_pending(id) {
                    return false;
                }
                effects.wakes_readers |= self.waits_for_pending();
                End::Done(result)
            }
            Ending::HandedOut => End::DONE,
            Ending::GivenUp { reason } => {
                self.note_time_out(id);
                self.drop_pending(id);
                effects.wakes_readers |= self.waits_for_pending();
                End::Dead { reason }
            }
            Ending::Cancelled { reason, remembered } => {
                self.take_cancelled(id, remembered);
                effects.wakes_readers = true;
                End::Cancelled { reason }
            }
            Ending::Expired => {
                if self.drop_pending(id) {
                    effects.wakes_readers |= self.waits_for_pending();
                } else {
                    self.drop_blocked(id, effects);
                }
                effects.activity.expired += 1;
                End::Cancelled { reason: Bytes::from_static(b"expired") }
            }
            Ending::Replaced { by } => {
                self.drop_blocked(id, effects);
                effects.activity.replaced += 1;
                End::Cancelled { reason: format!("replaced by {by}").into() }
            }
        };
        self.unmark(id);
        effects.ended_count += 1;
        if self.meta.outcomes.is_some() {
            effects.outcomes.insert(id, end);
        }
        true
    }

    fn drop_blocked(&mut self, id: EntryId, effects: &mut Effects) {
        self.order.iter_mut().for_each(|order| order.remove_blocked(&[id]));
        // A group at its limit of blocked jobs can now read further.
        effects.wakes_readers |= self.has_keys();
    }
}
