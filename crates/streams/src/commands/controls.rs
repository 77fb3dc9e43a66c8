//! The controls of a group.

use bytes::Bytes;

use crate::api::controls::Pause;
use crate::api::policy::Policy;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn set_policy_keeping_controls(
        &mut self,
        _key: &Bytes,
        _group: &Bytes,
        _policy: &Policy,
    ) -> Outcome {
        Err(crate::api::error::Refusal::NoKey.into()) // SKELETON
    }

    pub(super) fn pause(&mut self, _key: &Bytes, _group: &Bytes, _pause: Pause) -> Outcome {
        Err(crate::api::error::Refusal::NoKey.into()) // SKELETON
    }
}
