//! The commands on scheduled entries.

use base::Feature;
use bytes::Bytes;

use super::costs::{Adds, CallSteps};
use super::properties::{Properties, changes, grows};
use crate::api::limits::CRON_BYTES_MAX;
use crate::api::named_keys::Keys::One;
use crate::api::schedule::{CronTime, Schedule};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScheduleCommand {
    /// XSCHEDULE.
    Add(Schedule),
    /// XUNSCHEDULE. The reply is 1, or 0 if no entry is scheduled under the name.
    Remove { key: Bytes, name: Bytes },
    /// Proposed by the leader to append the first scheduled entries of a stream that are due. The reply
    /// is their number, or [`Reply::Crons`](crate::api::reply::Reply::Crons) if the command stopped at an
    /// entry with CRON whose next time is not in `times`.
    Due { key: Bytes, times: Vec<CronTime> },
}

impl ScheduleCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Add(schedule) => grows(schedule.feature(), One(&schedule.key))
                .creating(&schedule.key)
                .appending(std::slice::from_ref(&schedule.fields))
                .with_bytes(schedule.naming.name().map_or(0, Bytes::len))
                .with_bytes(schedule.when.repeat().map_or(0, |it| it.bytes()))
                .with_bytes(schedule.fields.encoded_bytes())
                .in_scripts(CallSteps::Timetable),
            Self::Remove { key, name } => {
                changes(Feature::Schedules, One(key)).with(name).in_scripts(CallSteps::Timetable)
            }
            Self::Due { key, times } => {
                let feature = if times.is_empty() { Feature::Schedules } else { Feature::Repeats };
                grows(feature, One(key))
                    .with_bytes(times.len() * CRON_BYTES_MAX)
                    .adding(Adds::DueEntries)
            }
        }
    }
}
