//! `GroupCall`: the data and helpers that all API calls on a consumer group share.

use bytes::Bytes;
use streams::command::{Command, GroupCommand, GroupStart};
use streams::policy::{Policy, PolicyPatch};
use streams::reply::GroupStatus;

use crate::backend::Backend;
use crate::deadline::Deadline;
use crate::failure::CallFailure;
use crate::policy::complete;

/// An API call on one consumer group: its backend, the names of stream and group, and its deadline.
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

/// Builds the commands that create the group or change its policy. The methods that take a whole policy fail if
/// it is incomplete.
impl GroupCall {
    pub(super) fn ensure_command(
        &self,
        policy: Policy,
        start: GroupStart,
    ) -> Result<Command, CallFailure> {
        let key = self.key.clone();
        let group = self.group.clone();
        let policy = complete(policy)?.into();
        Ok(Command::Group(GroupCommand::Ensure { key, group, start, policy }))
    }

    /// The command that replaces the whole policy, or removes it.
    pub fn policy_command(&self, policy: Option<Policy>) -> Result<Command, CallFailure> {
        let key = self.key.clone();
        let group = self.group.clone();
        let policy = policy.map(complete).transpose()?.map(Box::new);
        Ok(Command::Group(GroupCommand::SetPolicy { key, group, policy }))
    }

    /// The command that changes some options of the policy, and keeps the others.
    pub fn patch_command(&self, patch: PolicyPatch) -> Command {
        let key = self.key.clone();
        let group = self.group.clone();
        Command::Group(GroupCommand::UpdatePolicy { key, group, patch: patch.into() })
    }
}
