//! `GroupCall`: a call about one group.

use bytes::Bytes;
use port_common::backend::Backend;
use port_common::deadline::Deadline;
use port_common::failure::CallFailure;
use streams::reply::GroupStatus;

use crate::convert;

#[derive(Clone)]
pub(super) struct GroupCall {
    pub(super) backend: Backend,
    pub(super) key: Bytes,
    pub(super) group: Bytes,
    pub(super) deadline: Option<Deadline>,
}

impl GroupCall {
    /// Each name comes as text and as bytes, of which one must be set.
    pub(super) fn new(
        backend: &Backend,
        stream: (String, Bytes),
        group: (String, Bytes),
        deadline: Option<Deadline>,
    ) -> Result<Self, CallFailure> {
        let key = convert::key_with_bytes_twin(stream.0, stream.1)?;
        let group = convert::name_with_bytes_twin("group", "TWO_GROUPS", group.0, group.1)?;
        if group.is_empty() {
            return Err(CallFailure::invalid("NO_GROUP", "`group` is empty"));
        }
        Ok(Self { backend: backend.clone(), key, group, deadline })
    }

    /// The group's policy and state. Fails if it doesn't exist.
    pub(super) async fn status(&self) -> Result<GroupStatus, CallFailure> {
        self.backend.group(&self.key, &self.group).await
    }
}
