//! A group's policy and a stream's retention as bytes, in commands, replies and checkpoints alike.

use crate::api::controls::Controls;
use crate::api::error::Fault;
use crate::api::limits::POLICY_STEPS_MAX;
use crate::api::policy::{DeadLetter, Policy, Retention};
use crate::api::quotas::Quotas;

use super::controls::{put_controls, read_controls};
use super::primitives::{Put, Reader};
use super::quotas::{put_quotas, read_quotas};

/// The flags in a policy's last byte. Before controls, that byte was the truth value of PROTECT.
const PROTECTS: u8 = 1;
const CONTROLS_FOLLOW: u8 = 2;
const QUOTAS_FOLLOW: u8 = 4;

pub(crate) fn put_policy(to: &mut impl Put, policy: &Policy) {
    to.put_option(policy.ack_wait_ms, Put::put_number);
    to.put_list(&policy.backoff_ms, |to, step_ms| to.put_number(*step_ms));
    to.put_option(policy.dead_letter.as_ref(), |to, dead_letter| {
        to.put_number(dead_letter.deliveries_max);
        to.put_bytes(&dead_letter.key);
    });
    let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
    let Policy { protect, controls, quotas, .. } = policy;
    to.put_u8(
        flag(*protect, PROTECTS)
            | flag(controls.is_set(), CONTROLS_FOLLOW)
            | flag(quotas.is_set(), QUOTAS_FOLLOW),
    );
    if controls.is_set() {
        put_controls(to, controls);
    }
    if quotas.is_set() {
        put_quotas(to, quotas);
    }
}

pub(crate) fn read_policy(from: &mut Reader) -> Result<Policy, Fault> {
    let ack_wait_ms = from.option(Reader::number)?;
    let backoff_ms = from.list(Reader::number)?;
    if backoff_ms.len() > POLICY_STEPS_MAX {
        return Err(from.damaged("steps of a policy"));
    }
    let dead_letter =
        from.option(|from| Ok(DeadLetter { deliveries_max: from.number()?, key: from.bytes()? }))?;
    let flags = from.u8()?;
    if flags > PROTECTS | CONTROLS_FOLLOW | QUOTAS_FOLLOW {
        return Err(from.damaged("unknown flags of a policy"));
    }
    let controls =
        if flags & CONTROLS_FOLLOW == 0 { Controls::default() } else { read_controls(from)? };
    let quotas = if flags & QUOTAS_FOLLOW == 0 { Quotas::default() } else { read_quotas(from)? };
    Ok(Policy {
        ack_wait_ms,
        backoff_ms,
        dead_letter,
        protect: flags & PROTECTS != 0,
        controls,
        quotas,
    })
}

pub(crate) fn put_retention(to: &mut impl Put, retention: Retention) {
    for limit in [retention.age_ms, retention.bytes, retention.entries] {
        to.put_option(limit, Put::put_number);
    }
}

pub(crate) fn read_retention(from: &mut Reader) -> Result<Retention, Fault> {
    let mut limit = || from.option(Reader::number);
    Ok(Retention { age_ms: limit()?, bytes: limit()?, entries: limit()? })
}
