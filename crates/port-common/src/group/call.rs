//! What every call about a group has.

use bytes::Bytes;
use streams::reply::GroupStatus;

use crate::backend::Backend;
use crate::deadline::Deadline;
use crate::failure::CallFailure;

/// A call about one group.
#[derive(Clone)]
pub struct GroupCall {
    pub backend: Backend,
    pub key: Bytes,
    pub group: Bytes,
    pub deadline: Option<Deadline>,
}

impl GroupCall {
    /// The group's policy and state. Fails if it doesn't exist.
    pub async fn status(&self) -> Result<GroupStatus, CallFailure> {
        self.backend.group(&self.key, &self.group).await
    }
}
