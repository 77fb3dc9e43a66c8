//! Creating, changing and deleting groups.

use base::EntryId;
use port_common::failure::{CallFailure, Code};
use streams::command::{Command, GroupStart};
use streams::policy::{Policy, Unstated};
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
        let policy = stated.policy.clone();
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
            // Options that an operator has added must not keep workers from starting.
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
            Ok(status) => Ok(status.policy.is_some_and(|present| stated.matches(&present))),
            Err(failure) if failure.code() == Code::NotFound => Ok(false),
            Err(failure) => Err(failure),
        }
    }

    pub(super) async fn update(
        self,
        request: v1::UpdateGroupRequest,
    ) -> Result<v1::UpdateGroupResponse, CallFailure> {
        let command = match request.change {
            Some(Change::Policy(policy)) => self.updating(messages::policy(policy)?).await?,
            Some(Change::RemovePolicy(true)) => self.set_policy(None),
            _ => return Err(CallFailure::invalid("NO_CHANGE", "set `policy` or `remove_policy`")),
        };
        self.backend.write(command, self.deadline).await?;
        Ok(v1::UpdateGroupResponse {})
    }

    fn set_policy(&self, policy: Option<Box<Policy>>) -> Command {
        Command::SetPolicy { key: self.key.clone(), group: self.group.clone(), policy }
    }

    /// The command that sets a policy and leaves its unstated parts as they are.
    async fn updating(&self, requested: RequestedPolicy) -> Result<Command, CallFailure> {
        let RequestedPolicy { policy, unstated } = requested;
        Ok(match unstated {
            Some(unstated) if self.may_have(unstated).await? => Command::UpdatePolicy {
                key: self.key.clone(),
                group: self.group.clone(),
                policy,
                unstated,
            },
            Some(_) | None => self.set_policy(Some(policy)),
        })
    }

    /// A node may learn of a new format after another has set its options. Its command is then refused,
    /// instead of removing them.
    async fn may_have(&self, unstated: Unstated) -> Result<bool, CallFailure> {
        if self.backend.shards.format().has(unstated.feature()) {
            return Ok(true);
        }
        let present = self.backend.policy(&self.key, &self.group).await?.unwrap_or_default();
        Ok(Policy::default().completed(Some(unstated), &present) != Policy::default())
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
