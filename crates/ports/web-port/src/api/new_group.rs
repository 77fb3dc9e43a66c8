//! The body that creates a group. Its members have the names that they have in gRPC. No I/O.

use base::EntryId;
use port_common::failure::CallFailure;
use port_common::group::create::ACK_WAIT_MS_DEFAULT;
use serde::Deserialize;
use streams::command::GroupStart;
use streams::policy::{PolicyOption, PolicyPatch, Value};

use crate::params;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct NewGroup {
    policy: Policy,
    after: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Policy {
    ack_wait_ms: Option<u64>,
    backoff_ms: Vec<u64>,
    deliveries_max: u64,
    dead_letter_stream: String,
    protect: bool,
    no_protect: Option<bool>,
    start_within_ms: Option<u64>,
    newest_wins: Option<bool>,
    controls: Option<Controls>,
    quotas: Option<Quotas>,
    job_options: Option<JobOptions>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Controls {
    order_by: String,
    pending_max: u64,
    jitter_percent: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Quotas {
    fair_by: String,
    per_key: u64,
    rate_deliveries: u64,
    rate_window_ms: u64,
    backlog_max: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct JobOptions {
    priority_by: String,
    keep_outcomes_ms: u64,
}

impl NewGroup {
    pub(super) fn checked(self) -> Result<(PolicyPatch, GroupStart), CallFailure> {
        let start = match self.after.as_deref() {
            None => GroupStart::After(EntryId::MIN),
            Some("$") => GroupStart::Last,
            Some(id) => GroupStart::After(params::id("after", id)?),
        };
        Ok((self.policy.checked()?, start))
    }
}

impl Policy {
    fn checked(self) -> Result<PolicyPatch, CallFailure> {
        let number = |number| Some(Value::Number(number));
        let name = |name: String| Some(Value::Name(name.into()));
        let mut stated = vec![
            (PolicyOption::AckWait, number(self.ack_wait_ms.unwrap_or(ACK_WAIT_MS_DEFAULT))),
            (PolicyOption::Backoff, Some(Value::Steps(self.backoff_ms))),
            (PolicyOption::MaxDeliver, number(self.deliveries_max)),
            (PolicyOption::DeadLetter, name(self.dead_letter_stream)),
            (PolicyOption::Protect, self.protect.then_some(Value::Flag)),
        ];
        stated
            .extend(self.no_protect.map(|it| (PolicyOption::NoProtect, it.then_some(Value::Flag))));
        stated.extend(self.start_within_ms.map(|ms| (PolicyOption::StartWithin, number(ms))));
        stated.extend(
            self.newest_wins.map(|it| (PolicyOption::NewestWins, it.then_some(Value::Flag))),
        );
        if let Some(controls) = self.controls {
            stated.extend([
                (PolicyOption::OrderBy, name(controls.order_by)),
                (PolicyOption::MaxPending, number(controls.pending_max)),
                (PolicyOption::Jitter, number(controls.jitter_percent)),
            ]);
        }
        if let Some(quotas) = self.quotas {
            stated.extend([
                (PolicyOption::FairBy, name(quotas.fair_by)),
                (PolicyOption::PerKey, number(quotas.per_key)),
                (PolicyOption::RateDeliveries, number(quotas.rate_deliveries)),
                (PolicyOption::RateWindow, number(quotas.rate_window_ms)),
                (PolicyOption::MaxBacklog, number(quotas.backlog_max)),
            ]);
        }
        if let Some(options) = self.job_options {
            stated.extend([
                (PolicyOption::PriorityBy, name(options.priority_by)),
                (PolicyOption::KeepOutcomes, number(options.keep_outcomes_ms)),
            ]);
        }
        port_common::policy::patch(stated)
    }
}
