//! XADDALL.

use crate::api::command::AddAll;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn add_all(&mut self, _add: &AddAll) -> Outcome {
        Err(crate::api::error::Refusal::NoKey.into()) // SKELETON
    }
}
