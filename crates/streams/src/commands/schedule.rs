//! Scheduled entries.

use bytes::Bytes;

use crate::api::schedule::Schedule;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn schedule(&mut self, _schedule: &Schedule) -> Outcome {
        Err(crate::api::error::Refusal::NoKey.into()) // SKELETON
    }

    pub(super) fn unschedule(&mut self, _key: &Bytes, _name: &Bytes) -> Outcome {
        Err(crate::api::error::Refusal::NoKey.into()) // SKELETON
    }

    pub(super) fn schedule_due(&mut self, _key: &Bytes) -> Outcome {
        Err(crate::api::error::Refusal::NoKey.into()) // SKELETON
    }
}
