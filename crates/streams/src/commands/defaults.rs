//! Defaults by key prefix.

use crate::api::defaults::Defaults;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn set_defaults(&mut self, _defaults: &Defaults) -> Outcome {
        Err(crate::api::error::Refusal::NoKey.into()) // SKELETON
    }

    pub(super) fn remove_idle(&mut self, _key: &bytes::Bytes) -> Outcome {
        Err(crate::api::error::Refusal::NoKey.into()) // SKELETON
    }
}

impl crate::State {
    /// The revision of the defaults in effect.
    pub fn defaults_revision(&self) -> u64 {
        0 // SKELETON
    }

    /// The streams that were deleted for IDLE-MS since the state was loaded.
    pub fn idle_deleted_count(&self) -> u64 {
        0 // SKELETON
    }
}
