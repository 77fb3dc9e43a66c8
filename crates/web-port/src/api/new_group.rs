//! The body that creates a group. Its members have the names that they have in gRPC. No I/O.

use base::EntryId;
use port_common::checks::{StatedControls, StatedPolicy, StatedQuotas};
use port_common::failure::CallFailure;
use port_common::group::create::{ACK_WAIT_MS_DEFAULT, RequestedPolicy};
use serde::Deserialize;
use streams::command::GroupStart;
use streams::policy::Unstated;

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
    controls: Option<Controls>,
    quotas: Option<Quotas>,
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

impl NewGroup {
    pub(super) fn checked(self) -> Result<(RequestedPolicy, GroupStart), CallFailure> {
        let start = match self.after.as_deref() {
            None => GroupStart::After(EntryId::MIN),
            Some("$") => GroupStart::Last,
            Some(id) => GroupStart::After(params::id("after", id)?),
        };
        Ok((self.policy.checked()?, start))
    }
}

impl Policy {
    fn checked(self) -> Result<RequestedPolicy, CallFailure> {
        let unstated = Unstated::of(self.controls.is_some(), self.quotas.is_some());
        let Controls { order_by, pending_max, jitter_percent } = self.controls.unwrap_or_default();
        let Quotas { fair_by, per_key, rate_deliveries, rate_window_ms, backlog_max } =
            self.quotas.unwrap_or_default();
        let stated = StatedPolicy {
            ack_wait_ms: self.ack_wait_ms.unwrap_or(ACK_WAIT_MS_DEFAULT),
            backoff_ms: self.backoff_ms,
            deliveries_max: self.deliveries_max,
            dead_letter_key: self.dead_letter_stream.into(),
            protect: self.protect,
            controls: StatedControls { order_by: order_by.into(), pending_max, jitter_percent },
            quotas: StatedQuotas {
                fair_by: fair_by.into(),
                per_key,
                rate_deliveries,
                rate_window_ms,
                backlog_max,
            },
        };
        Ok(RequestedPolicy { policy: stated.checked()?, unstated })
    }
}
