//! Declaring a group: creating it, or setting some of its options. It writes only what differs.
//!
//! A declaration never lowers the age at which a stream loses entries, or a group its outcomes: other programs may rely on that history.

use std::time::Duration;

use bytes::Bytes;
use streams::command::{Command, GroupStart, StreamCommand};
use streams::policy::{Policy, PolicyOption, PolicyPatch, Retention, Value};

use super::call::GroupCall;
use super::create::ACK_WAIT_MS_DEFAULT;
use crate::backend::Answer;
use crate::failure::{CallFailure, Code, if_found, name_shown};
use crate::policy::{difference, value_text};
use crate::rights::Operation;

/// What a worker states about its group at each start.
pub struct Declaration {
    pub patch: PolicyPatch,
    /// Where a new group begins.
    pub start: GroupStart,
    /// The age at which the stream loses entries that no group needs. 0 removes that limit. A higher age that is in
    /// force stays.
    pub keep_finished_ms: Option<u64>,
}

pub struct Declared {
    pub is_new: bool,
    pub warnings: Vec<String>,
}

/// A new group gets a dead-letter stream by default. If that is refused for one of these reasons, the
/// group is created without one.
const NO_DEAD_LETTER_STREAM: [&str; 2] = ["NO_PERMISSION", "DEAD_LETTER_ELSEWHERE"];

const REJECTED_STAY: &str = "the group has no dead-letter stream, so rejected entries stay pending";

impl GroupCall {
    pub async fn declare(&self, declaration: Declaration) -> Result<Declared, CallFailure> {
        let Declaration { mut patch, start, keep_finished_ms } = declaration;
        let retention = self.retention().await?;
        let mut warnings = Vec::new();
        let new_age_ms = self.new_age(retention, keep_finished_ms, &mut warnings).await?;

        if keep_finished_ms.is_some_and(|ms| ms > 0) {
            patch = protecting(&patch)?;
        }

        let status = if_found(self.status().await)?;
        let is_new = status.is_none() && self.create_new(&patch, start, &mut warnings).await?;
        if !is_new {
            let present = match status {
                Some(status) => status.policy,
                // Another worker has just created the group.
                None => self.status().await?.policy,
            };
            let patch = sparing_outcomes(present.as_ref(), patch, &mut warnings);
            let policy = self.adapt(present.clone(), &patch).await?;
            warnings.extend(changes(&present.unwrap_or_default(), &policy));
            warnings.extend(risks(&policy, &patch, retention));
        }
        if let Some(new_age_ms) = new_age_ms {
            self.set_age(new_age_ms).await.map_err(CallFailure::after_changes)?;
            if !is_new || retention.age_ms.is_some() {
                warnings.push(format!(
                    "changed the stream's age limit from {} to {}",
                    age_text(retention.age_ms),
                    age_text(Some(new_age_ms))
                ));
            }
        }
        Ok(Declared { is_new, warnings })
    }

    async fn retention(&self) -> Result<Retention, CallFailure> {
        let stream = if_found(self.backend.stream(&self.key).await)?;
        match stream {
            Some(stream) => Ok(stream.retention),
            None => self.retention_of_prefix().await,
        }
    }

    /// The retention that the stream has without one of its own.
    async fn retention_of_prefix(&self) -> Result<Retention, CallFailure> {
        let all = self.backend.list_defaults().await?;
        let longest = all
            .iter()
            .filter(|it| self.key.starts_with(&it.prefix))
            .max_by_key(|it| it.prefix.len());
        Ok(longest.map(|it| it.retention).unwrap_or_default())
    }

    /// The age that the stream must get; `None` if it has the wanted one, or a higher one that stays.
    async fn new_age(
        &self,
        retention: Retention,
        wanted_ms: Option<u64>,
        warnings: &mut Vec<String>,
    ) -> Result<Option<u64>, CallFailure> {
        let Some(wanted_ms) = wanted_ms.filter(|ms| *ms != retention.age_ms.unwrap_or(0)) else {
            return Ok(None);
        };
        let Some(age_ms) = retention.age_ms else { return Ok(Some(wanted_ms)) };
        // A stream that loses its only limit gets the retention of its prefix.
        let is_only_limit = retention.bytes.or(retention.entries).is_none();
        let resulting_ms = match wanted_ms {
            0 if is_only_limit => self.retention_of_prefix().await?.age_ms,
            0 => None,
            ms => Some(ms),
        };
        match resulting_ms {
            Some(resulting_ms) if resulting_ms <= age_ms => {
                let remedy = match wanted_ms {
                    0 => {
                        "Its prefix has an age, too; `weir stream defaults` changes that".to_owned()
                    }
                    _ => format!(
                        "To remove older entries, run `weir stream set --stream {} --keep-for {wanted_ms}ms`",
                        name_shown(&self.key)
                    ),
                };
                warnings.push(format!("`keep_finished` is not applied: the stream keeps entries for {}, and a declaration never lowers that. {remedy}", age_text(Some(age_ms))));
                Ok(None)
            }
            Some(_) | None => Ok(Some(wanted_ms)),
        }
    }

    async fn set_age(&self, age_ms: u64) -> Answer {
        let command = Command::Stream(StreamCommand::Configure {
            key: self.key.clone(),
            retention: Some(Retention { age_ms: Some(age_ms), ..Retention::default() }),
            duration_ms: None,
            ids_max: None,
        });
        self.write_as(Operation::SetRetention, command).await
    }

    /// Returns false if another worker has created the group meanwhile.
    async fn create_new(
        &self,
        patch: &PolicyPatch,
        start: GroupStart,
        warnings: &mut Vec<String>,
    ) -> Result<bool, CallFailure> {
        let needed = patched(&self.key, &first_policy(), patch);
        if needed.dead_letter_stream.is_some() || patch.names(PolicyOption::DeadLetter) {
            return self.ensure(needed, start).await;
        }
        let dead_letter_stream = Some(usual_dead_letter_stream(&self.key));
        match self.ensure(Policy { dead_letter_stream, ..needed.clone() }, start).await {
            Err(failure) if NO_DEAD_LETTER_STREAM.contains(&failure.reason()) => {
                warnings.push(format!("{REJECTED_STAY}: {}", failure.message()));
                self.ensure(needed, start).await
            }
            outcome => outcome,
        }
    }

    async fn ensure(&self, policy: Policy, start: GroupStart) -> Result<bool, CallFailure> {
        let command = self.ensure_command(policy, start)?;
        match self.backend.doing(Operation::CreateGroup).count(command, self.deadline).await {
            Err(failure) if failure.code() == Code::AlreadyExists => Ok(false),
            outcome => outcome.map(|count| count > 0),
        }
    }

    /// Sets the options in which a group that exists differs from the patch. Returns its policy.
    async fn adapt(
        &self,
        present: Option<Policy>,
        patch: &PolicyPatch,
    ) -> Result<Policy, CallFailure> {
        let wanted = patched(&self.key, &present.clone().unwrap_or_else(first_policy), patch);
        if present.as_ref() == Some(&wanted) {
            return Ok(wanted);
        }
        let present = present.unwrap_or_default();
        let changed = PolicyPatch::of(&wanted, |it| wanted.get(it) != present.get(it));
        let command = self.patch_command(changed);
        match self.write_as(Operation::SetPolicy, command).await {
            Err(failure) if failure.code() == Code::PermissionDenied => {
                Err(failure.explained(&difference(&present, &wanted)))
            }
            outcome => outcome.map(|_| wanted),
        }
    }

    async fn write_as(&self, operation: Operation, command: Command) -> Answer {
        self.backend.doing(operation).write(command, self.deadline).await
    }
}

fn age_text(age_ms: Option<u64>) -> String {
    age_ms.filter(|ms| *ms > 0).map_or("none".to_owned(), |ms| {
        humantime::format_duration(Duration::from_millis(ms)).to_string()
    })
}

/// The patch without a `keep_outcomes` that would remove outcomes which the group keeps now.
fn sparing_outcomes(
    present: Option<&Policy>,
    patch: PolicyPatch,
    warnings: &mut Vec<String>,
) -> PolicyPatch {
    let kept_ms = present.and_then(|it| it.keep_outcomes_ms);
    if !patch.names(PolicyOption::KeepOutcomes) || patch.values().keep_outcomes_ms >= kept_ms {
        return patch;
    }
    warnings.push(format!(
        "`keep_outcomes` is not applied: the group keeps outcomes for {}, and a declaration never lowers that. To remove them sooner, run `weir group policy --keep-outcomes`",
        age_text(kept_ms)
    ));
    patch.changes().filter(|(option, _)| *option != PolicyOption::KeepOutcomes).collect()
}

/// A line for each option that a declaration has changed. Another worker or an operator may have set the old value.
fn changes(before: &Policy, after: &Policy) -> impl Iterator<Item = String> {
    let changed = PolicyOption::ALL.iter().filter(move |it| before.get(**it) != after.get(**it));
    changed.map(move |option| {
        let [old, new] = [before, after]
            .map(|it| it.get(*option).map_or("none".to_owned(), |value| value_text(&value)));
        format!("changed `{}` from {old} to {new}", option.row().name)
    })
}

/// Warnings about the options that an existing group lacks and a new group would have. An option that the
/// patch names gets no warning.
fn risks(policy: &Policy, patch: &PolicyPatch, retention: Retention) -> Vec<String> {
    let lacks = |option| policy.get(option).is_none() && !patch.names(option);
    let mut warnings = Vec::new();
    if lacks(PolicyOption::DeadLetter) {
        warnings.push(REJECTED_STAY.to_owned());
    }
    if lacks(PolicyOption::Protect) && retention.is_set() && policy.no_protect {
        warnings.push(
            "the group lacks `protect`, so the stream's retention may remove unfinished entries"
                .into(),
        );
    }
    warnings
}

/// The options of a group that has no policy yet, before the patch.
fn first_policy() -> Policy {
    Policy { ack_wait_ms: Some(ACK_WAIT_MS_DEFAULT), ..Policy::default() }
}

/// Returns `patch` with PROTECT added. Fails if `patch` sets NOPROTECT.
fn protecting(patch: &PolicyPatch) -> Result<PolicyPatch, CallFailure> {
    if patch.values().no_protect {
        let message = "removing only finished entries needs `protect`";
        return Err(CallFailure::invalid("GROUP_NOT_PROTECTED", message));
    }
    Ok(patch.changes().chain([(PolicyOption::Protect, Some(Value::Flag))]).collect())
}

/// The policy after the patch, with the dead-letter stream that MAXDELIVER needs.
fn patched(key: &Bytes, base: &Policy, patch: &PolicyPatch) -> Policy {
    let mut policy = patch.applied_to(base);
    if policy.deliveries_max.is_some() && !patch.names(PolicyOption::DeadLetter) {
        policy.dead_letter_stream.get_or_insert_with(|| usual_dead_letter_stream(key));
    }
    policy
}

/// The default dead-letter stream for the stream `key`. It is in the slot of `key`, which may have a tag
/// in braces already.
pub fn usual_dead_letter_stream(key: &[u8]) -> Bytes {
    let parts: &[&[u8]] =
        if key.contains(&b'}') { &[key, b":dead"] } else { &[b"{", key, b"}:dead"] };
    parts.concat().into()
}
