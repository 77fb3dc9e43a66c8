//! `Permit`: a caller and its operation. It checks each step against the caller's newest rules, since
//! they may change while the operation runs, and writes the audit log.
//!
//! *Invariant:* a [`Backend`](super::backend::Backend) admits each step before it sends it to a shard,
//! so no port checks permissions by itself.
//!
//! *Example:* `Consume` gets its permit when the call begins, which shows only that the user may read
//! some group. Each fetch is then admitted as a step with its key. If an administrator takes that key
//! from the user, the next fetch fails.

use std::sync::Arc;

use acl::{Object, Permission};
use bytes::Bytes;
use shard_api::MemberChange;
use shard_api::Members;
use streams::command::{Command, StreamCommand};
use streams::policy::Policy;

use super::audit_line;
use super::failure::{CallFailure, Code};
use super::rights::{self, Demands, Operation, Step};
use crate::access::audit;
use crate::access::caller::Caller;

/// What a request may do. There is no default, so that no request gets all rights by an omission.
#[derive(Clone, Debug)]
pub struct Permit(Option<(Arc<Caller>, Operation)>);

impl Permit {
    /// Allows everything, and writes no audit log: for calls from inside the process, and for those that
    /// every user may make.
    pub fn unrestricted() -> Self {
        Self(None)
    }

    /// Fails if the caller may not use the operation on any key.
    pub fn new(caller: Arc<Caller>, operation: Operation) -> Result<Self, CallFailure> {
        let permit = Self(Some((caller, operation)));
        permit.check(operation, [])?;
        Ok(permit)
    }

    /// Returns a permit for the same caller and another operation. Unlike `Permit::new`, it checks nothing yet:
    /// permissions are checked at each step.
    pub(crate) fn for_operation(&self, operation: Operation) -> Self {
        Self(self.0.as_ref().map(|(caller, _)| (Arc::clone(caller), operation)))
    }

    /// Checks a step's permissions before the step is due. A denial is written to the audit log as if
    /// the step itself had been denied.
    pub fn foresee(
        caller: Arc<Caller>,
        operation: Operation,
        step: Step<'_>,
    ) -> Result<(), CallFailure> {
        Self(Some((caller, operation))).admit(step).map(drop)
    }

    /// Checks a step. Returns its line for the audit log, if it gets one.
    pub fn admit(&self, step: Step<'_>) -> Result<Option<String>, CallFailure> {
        let Some((caller, operation)) = &self.0 else { return Ok(None) };
        // Programs trim and acknowledge too often for a log.
        let is_administration = matches!(
            step,
            Step::ChangeNodes(_)
                | Step::ChangeDefaults(_)
                | Step::Write(Command::Stream(StreamCommand::Erase(_)))
        );
        let is_audited = caller.is_person() || is_administration;
        let line = if is_audited { audit_line::of(*operation, step) } else { None };
        let checked = if caller.may_do_everything() {
            self.check(*operation, [])
        } else {
            self.check_all(rights::demands(*operation, step))
        };
        if let (Err(_), Some(line)) = (&checked, &line) {
            self.audit(line, audit::DENIED);
        }
        checked.map(|()| line)
    }

    fn check_all(&self, demands: Demands<'_>) -> Result<(), CallFailure> {
        assert!(!demands.rights.is_empty(), "no step is admitted without a check");
        demands
            .rights
            .into_iter()
            .try_for_each(|(operation, objects)| self.check(operation, objects))
    }

    /// Checks that the caller may use `operation` on `objects`, for a permission that belongs to no
    /// step.
    pub fn check<'a>(
        &self,
        operation: Operation,
        objects: impl IntoIterator<Item = Object<'a>>,
    ) -> Result<(), CallFailure> {
        let Some((caller, _)) = &self.0 else { return Ok(()) };
        if !caller.access.is_current() {
            return Err(CallFailure::users_not_current());
        }
        if caller.may_do_everything() {
            return Ok(());
        }
        Ok(caller.check(operation.command(), objects)?)
    }

    /// Checks that the caller may access these keys in the way that the permit's operation does.
    pub fn check_keys<'a>(&self, keys: impl Iterator<Item = &'a Bytes>) -> Result<(), CallFailure> {
        let Some((_, operation)) = &self.0 else { return Ok(()) };
        self.check(*operation, keys.map(|key| operation.key(key)))
    }

    /// Whether the caller may give a group of the stream `key` this policy. It logs no denial.
    pub fn may_set_policy(&self, key: &Bytes, policy: &Policy) -> bool {
        let Some((caller, _)) = &self.0 else { return true };
        caller.may(Operation::SetPolicy.command(), rights::of_policy(key, policy))
    }

    /// Whether the caller may use a key as the operation does. It logs no denial.
    pub fn may_use(&self, key: &Bytes) -> bool {
        self.0.as_ref().is_none_or(|(caller, it)| caller.may(it.command(), [it.key(key)]))
    }

    /// Whether a list may show this key.
    pub fn sees(&self, key: &[u8]) -> bool {
        self.0.as_ref().is_none_or(|(caller, _)| caller.sees(Object::Key(key, Permission::ANY)))
    }

    /// Where a list that has come to the key `from` should go on; `None` if it may show no later key.
    pub(crate) fn skip_hidden(&self, from: Bytes) -> Option<Bytes> {
        match &self.0 {
            Some((caller, _)) => caller.first_key_from(&from),
            None => Some(from),
        }
    }

    pub async fn change_nodes(
        &self,
        members: &dyn Members,
        change: MemberChange,
    ) -> Result<(), CallFailure> {
        let line = self.admit(Step::ChangeNodes(&change))?.unwrap_or_default();
        self.audited(&line, async { Ok(super::members::change(members, change).await?) }).await
    }

    pub fn audit(&self, action: &str, result: &str) {
        if let Some((caller, _)) = &self.0 {
            caller.audit(action, result);
        }
    }

    /// Runs an action, with its start and its result in the audit log.
    pub async fn audited<T>(
        &self,
        action: &str,
        work: impl Future<Output = Result<T, CallFailure>>,
    ) -> Result<T, CallFailure> {
        self.audited_as(action, work, |_| audit::OK).await
    }

    /// As [`Permit::audited`], for an action whose response says how it went.
    pub async fn audited_as<T>(
        &self,
        action: &str,
        work: impl Future<Output = Result<T, CallFailure>>,
        outcome: fn(&T) -> &'static str,
    ) -> Result<T, CallFailure> {
        self.audit(action, audit::STARTED);
        let result = work.await;
        let text = match &result {
            Ok(response) => outcome(response),
            // The message may repeat a password.
            Err(failure) if failure.code() == Code::InvalidArgument => audit::INVALID,
            Err(failure) => failure.message(),
        };
        self.audit(action, text);
        result
    }
}
