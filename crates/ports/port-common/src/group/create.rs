//! Creating a group, which every worker may ask for at each start.

use streams::command::GroupStart;
use streams::policy::{Policy, PolicyPatch};

use super::call::GroupCall;
use crate::failure::{CallFailure, Code, if_found};
use crate::policy;

/// The default time that a group waits for a delivery's acknowledgement. Without a limit, the entries of
/// a lost response would stay pending for ever.
pub const ACK_WAIT_MS_DEFAULT: u64 = 30_000;

/// Describes how the group's `present` policy differs from the requested one, if it does. Options that the
/// request doesn't name don't count: an operator who adds them must not keep workers from starting.
fn difference(requested: &PolicyPatch, present: Option<Policy>) -> Option<String> {
    let Some(present) = present else { return Some("the group has none".to_owned()) };
    let requested = requested.applied_to(&present);
    (requested != present).then(|| policy::difference(&present, &requested))
}

impl GroupCall {
    /// Creates the group unless it exists, and returns whether it is new. Fails if the group exists with
    /// another policy.
    pub async fn create(
        &self,
        requested: &PolicyPatch,
        start: GroupStart,
    ) -> Result<bool, CallFailure> {
        let policy = requested.values();
        let ensure = self.ensure_command(policy.clone(), start)?;
        // Workers state their policy at each start, also those whose user may only consume.
        if !self.backend.permit.may_set_policy(&self.key, policy) && self.has(requested).await? {
            return Ok(false);
        }
        let exists = match self.backend.count(ensure, self.deadline).await {
            Ok(count) => return Ok(count > 0),
            Err(failure) if failure.code() == Code::AlreadyExists => failure,
            Err(failure) => return Err(failure),
        };
        match difference(requested, self.status().await?.policy) {
            None => Ok(false),
            Some(difference) => Err(exists.explained(&format!(
                "{difference}; change it with UpdateGroup or `weir group policy`"
            ))),
        }
    }

    /// Whether the group exists with this policy.
    async fn has(&self, requested: &PolicyPatch) -> Result<bool, CallFailure> {
        let status = if_found(self.status().await)?;
        Ok(status.is_some_and(|status| difference(requested, status.policy).is_none()))
    }
}
