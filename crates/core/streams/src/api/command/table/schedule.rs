//! The rows of the commands on scheduled entries.

use base::Feature;
use bytes::Bytes;

use crate::api::command::ScheduleCommand;
use crate::api::command::costs::{Adds, CallSteps, Returns, Visits};
use crate::api::command::properties::{Properties, Role, changes, grows};
use crate::api::limits::CRON_BYTES_MAX;
use crate::api::named_keys::Keys::One;

impl ScheduleCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Add(schedule) => grows(schedule.naming.feature(), One(&schedule.key))
                .costing(Returns::Little, Adds::Scheduled, Visits::Nothing)
                .in_role(Role::MayAppend)
                .creating(&schedule.key)
                .appending(std::slice::from_ref(&schedule.fields))
                .with_bytes(schedule.naming.name().map_or(0, Bytes::len))
                .with_bytes(schedule.when.repeat().map_or(0, |it| it.bytes()))
                .with_bytes(schedule.fields.encoded_bytes())
                .in_scripts(CallSteps::Timetable),
            Self::Remove { key, name } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Pages(1), Visits::Nothing)
                .with(name)
                .in_scripts(CallSteps::Timetable),
            Self::Due { key, times } => grows(Feature::Released, One(key))
                .costing(Returns::Little, Adds::DueEntries, Visits::Nothing)
                .with_bytes(times.len() * CRON_BYTES_MAX)
                .in_role(Role::MayAppend),
        }
    }
}
