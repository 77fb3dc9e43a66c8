//! XEXTEND.

use base::EntryId;
use bytes::Bytes;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn extend(
        &mut self,
        _key: &Bytes,
        _group: &Bytes,
        _consumer: &Bytes,
        _ids: &[EntryId],
    ) -> Outcome {
        Err(crate::api::error::Refusal::NoKey.into()) // SKELETON
    }
}
