//! A group's policy and a stream's retention as bytes, in commands, replies and checkpoints alike.

use crate::api::error::Fault;
use crate::api::limits::POLICY_STEPS_MAX;
use crate::api::policy::{DeadLetter, Policy, Retention};

use super::primitives::{Put, Reader};

pub(crate) fn put_policy(to: &mut impl Put, policy: &Policy) {
    to.put_option(policy.ack_wait_ms, Put::put_number);
    to.put_list(&policy.backoff_ms, |to, step_ms| to.put_number(*step_ms));
    to.put_option(policy.dead_letter.as_ref(), |to, dead_letter| {
        to.put_number(dead_letter.deliveries_max);
        to.put_bytes(&dead_letter.key);
    });
    to.put_bool(policy.protect);
}

pub(crate) fn read_policy(from: &mut Reader) -> Result<Policy, Fault> {
    let policy = Policy {
        ack_wait_ms: from.option(Reader::number)?,
        backoff_ms: from.list(Reader::number)?,
        dead_letter: from
            .option(|from| Ok(DeadLetter { deliveries_max: from.number()?, key: from.bytes()? }))?,
        protect: from.bool()?,
    };
    match policy.backoff_ms.len() > POLICY_STEPS_MAX {
        true => Err(from.damaged("steps of a policy")),
        false => Ok(policy),
    }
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
