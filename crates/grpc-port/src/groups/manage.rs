//! Creating, changing and deleting groups.

use base::{EntryId, Feature};
use port_common::failure::{CallFailure, Code};
use streams::command::{Command, GroupStart};
use streams::policy::Policy;
use weir_proto::v1;
use weir_proto::v1::update_group_request::Change;

use super::call::GroupCall;
use super::messages::{self, RequestedPolicy};

impl GroupCall {
    pub(super) async fn create(
        self,
        request: v1::CreateGroupRequest,
    ) -> Result<v1::CreateGroupResponse, CallFailure> {
        let stated = messages::policy(request.policy.unwrap_or_default())?;
        let policy = Box::new(stated.policy().clone());
        let start = match request.position {
            Some(position) => messages::start(position)?,
            None => GroupStart::After(EntryId::MIN),
        };
        // Workers state their policy at each start, also those whose user may only consume.
        if !self.backend.permit.may_set_policy(&self.key, &policy) && self.has(&stated).await? {
            return Ok(v1::CreateGroupResponse { created: false });
        }
        let key = self.key.clone();
        let group = self.group.clone();
        let ensure = Command::GroupEnsure { key, group, start, policy };
        let created = match self.backend.count(ensure, self.deadline).await {
            Ok(count) => count > 0,
            // Controls that an operator has added must not keep workers from starting.
            Err(failure) if failure.code() == Code::AlreadyExists && self.has(&stated).await? => {
                false
            }
            Err(failure) => return Err(failure),
        };
        Ok(v1::CreateGroupResponse { created })
    }

    /// Whether the group exists with this policy.
    async fn has(&self, stated: &RequestedPolicy) -> Result<bool, CallFailure> {
        match self.status().await {
            Ok(status) => Ok(status.policy.is_some_and(|present| stated.matches(present))),
            Err(failure) if failure.code() == Code::NotFound => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    pub(super) async fn update(
        self,
        request: v1::UpdateGroupRequest,
    ) -> Result<v1::UpdateGroupResponse, CallFailure> {
        let command = match request.change {
            Some(Change::Policy(policy)) => match messages::policy(policy)? {
                RequestedPolicy::Whole(policy) => self.set_policy(Some(policy)),
                RequestedPolicy::WithoutControls(policy) => self.keeping_controls(policy).await?,
            },
            Some(Change::RemovePolicy(true)) => self.set_policy(None),
            _ => return Err(CallFailure::invalid("NO_CHANGE", "set `policy` or `remove_policy`")),
        };
        self.backend.write(command, self.deadline).await?;
        Ok(v1::UpdateGroupResponse {})
    }

    fn set_policy(&self, policy: Option<Box<Policy>>) -> Command {
        Command::SetPolicy { key: self.key.clone(), group: self.group.clone(), policy }
    }

    /// The command that sets a policy and leaves the group's controls as they are.
    async fn keeping_controls(&self, policy: Box<Policy>) -> Result<Command, CallFailure> {
        // A node may learn of the new format after another has set controls. Its command is then
        // refused, instead of removing them.
        let may_have_controls =
            self.backend.shards.format().has(Feature::Controls) || self.has_controls().await?;
        if !may_have_controls {
            return Ok(self.set_policy(Some(policy)));
        }
        let key = self.key.clone();
        let group = self.group.clone();
        Ok(Command::SetPolicyKeepingControls { key, group, policy })
    }

    async fn has_controls(&self) -> Result<bool, CallFailure> {
        let present = self.backend.policy(&self.key, &self.group).await?;
        Ok(present.is_some_and(|policy| policy.controls.is_set()))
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
