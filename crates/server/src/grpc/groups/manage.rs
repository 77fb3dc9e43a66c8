//! Creating, changing and deleting groups.

use base::EntryId;
use streams::command::{Command, GroupStart};
use streams::policy::Policy;
use weir_proto::v1;
use weir_proto::v1::update_group_request::Change;

use super::call::GroupCall;
use super::messages;
use crate::service::failure::{CallFailure, Code};

impl GroupCall {
    pub(super) async fn create(
        self,
        request: v1::CreateGroupRequest,
    ) -> Result<v1::CreateGroupResponse, CallFailure> {
        let policy = messages::policy(request.policy.unwrap_or_default())?;
        let start = match request.position {
            Some(position) => messages::start(position)?,
            None => GroupStart::After(EntryId::MIN),
        };
        // Workers state their policy at each start, also those whose user may only consume.
        if !self.backend.permit.may_set_policy(&self.key, &policy) && self.has(&policy).await? {
            return Ok(v1::CreateGroupResponse { created: false });
        }
        let Self { backend, key, group, deadline } = self;
        let created = backend.count(Command::GroupEnsure { key, group, start, policy }, deadline);
        Ok(v1::CreateGroupResponse { created: created.await? > 0 })
    }

    /// Whether the group exists with this policy.
    async fn has(&self, policy: &Policy) -> Result<bool, CallFailure> {
        match self.status().await {
            Ok(status) => Ok(status.policy.as_ref() == Some(policy)),
            Err(failure) if failure.code() == Code::NotFound => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    pub(super) async fn update(
        self,
        request: v1::UpdateGroupRequest,
    ) -> Result<v1::UpdateGroupResponse, CallFailure> {
        let Self { backend, key, group, deadline } = self;
        let policy = match request.change {
            Some(Change::Policy(policy)) => Some(messages::policy(policy)?),
            Some(Change::RemovePolicy(true)) => None,
            _ => return Err(CallFailure::invalid("NO_CHANGE", "set `policy` or `remove_policy`")),
        };
        backend.write(Command::SetPolicy { key, group, policy }, deadline).await?;
        Ok(v1::UpdateGroupResponse {})
    }

    pub(super) async fn seek(
        self,
        request: v1::SeekGroupRequest,
    ) -> Result<v1::SeekGroupResponse, CallFailure> {
        let Self { backend, key, group, deadline } = self;
        let start = messages::start(request.position.unwrap_or_default())?;
        backend
            .write(Command::GroupSetId { key, group, start, entries_read: None }, deadline)
            .await?;
        Ok(v1::SeekGroupResponse {})
    }

    pub(super) async fn delete(self) -> Result<v1::DeleteGroupResponse, CallFailure> {
        let Self { backend, key, group, deadline } = self;
        let removed = backend.count(Command::GroupDestroy { key, group }, deadline).await?;
        Ok(v1::DeleteGroupResponse { existed: removed > 0 })
    }
}
