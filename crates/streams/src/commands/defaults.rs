//! Defaults by key prefix.

use crate::api::defaults::Defaults;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn set_defaults(&mut self, _defaults: &Defaults) -> Outcome {
        Err(crate::api::error::Refusal::NoKey.into()) // SKELETON
    }
}
