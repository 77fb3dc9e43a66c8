//! A group's policy and a stream's retention as bytes, in commands, replies and checkpoints alike.
//!
//! ```text
//! policy     ack wait ms? | count | step ms ... | (deliveries | dead-letter stream)? | flags u8
//!            | controls, quotas and further options, each if flagged
//! controls   field of ORDERBY? | greatest number of pending entries? | jitter u8
//! quotas     (field of FAIRBY | per key?)? | (deliveries | window ms)? | greatest backlog?
//! further    count | (option u8 | value) ...
//! patch      count | (option u8 | value?) ...
//! ```
//! Formats up to 13 fixed the places of their options. Whatever has no place is a further option, so a
//! new option needs no change here. Options are listed in the order of their table.

use base::Feature;

use crate::api::error::Fault;
use crate::api::limits::POLICY_STEPS_MAX;
use crate::api::policy::{Policy, PolicyOption, PolicyPatch, Range, Retention, Value};

use super::encoded::{Encoded, records};
use super::primitives::{Decoder, Put};

records! {
    Retention { age_ms, bytes, entries }
}

/// The flags in an encoded policy. In formats without controls, the flags byte was just the boolean for
/// PROTECT.
const PROTECTS: u8 = 1;
const CONTROLS_FOLLOW: u8 = 2;
const QUOTAS_FOLLOW: u8 = 4;
const FURTHER_FOLLOW: u8 = 8;

/// The policy's options that have no fixed position in the encoding. They are written as a list at its end.
fn further_options(policy: &Policy) -> Vec<(PolicyOption, Value)> {
    let is_further = |option: PolicyOption| match option {
        PolicyOption::DeadLetter => policy.has_lone_dead_letter(),
        _ => option.row().feature.since() > Feature::Quotas.since(),
    };
    policy.options().filter(|(option, _)| is_further(*option)).collect()
}

fn flags_of(policy: &Policy) -> u8 {
    let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
    flag(policy.protect, PROTECTS)
        | flag(policy.uses(Feature::Controls), CONTROLS_FOLLOW)
        | flag(policy.uses(Feature::Quotas), QUOTAS_FOLLOW)
        | flag(!further_options(policy).is_empty(), FURTHER_FOLLOW)
}

impl Encoded for Policy {
    fn put(&self, to: &mut impl Put) {
        to.put_option(self.ack_wait_ms, Put::put_number);
        to.put_list(&self.backoff_ms, |to, step_ms| to.put_number(*step_ms));
        let limit = self.deliveries_max.zip(self.dead_letter_stream.as_ref());
        to.put_option(limit, |to, (deliveries_max, stream)| {
            to.put_number(deliveries_max);
            to.put_bytes(stream);
        });
        let flags = flags_of(self);
        to.put_u8(flags);
        if flags & CONTROLS_FOLLOW != 0 {
            to.put_option(self.order_by.as_deref(), Put::put_bytes);
            to.put_option(self.pending_max, Put::put_number);
            to.put_u8(u8::try_from(self.jitter_percent.unwrap_or(0)).unwrap_or(u8::MAX));
        }
        if flags & QUOTAS_FOLLOW != 0 {
            to.put_option(self.fair_by.as_ref(), |to, field| {
                to.put_bytes(field);
                to.put_option(self.per_key, Put::put_number);
            });
            to.put_option(self.rate(), |to, rate| {
                to.put_number(rate.deliveries);
                to.put_number(rate.window_ms);
            });
            to.put_option(self.backlog_max, Put::put_number);
        }
        if flags & FURTHER_FOLLOW != 0 {
            to.put_list(&further_options(self), |to, (option, value)| {
                option.put(to);
                put_value(to, value);
            });
        }
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let mut policy = Policy {
            ack_wait_ms: from.option(Decoder::number)?,
            backoff_ms: from.list(Decoder::number)?,
            ..Policy::default()
        };
        if policy.backoff_ms.len() > POLICY_STEPS_MAX {
            return Err(from.damaged("steps of a policy"));
        }
        if from.bool()? {
            policy.deliveries_max = Some(from.number()?);
            policy.dead_letter_stream = Some(from.bytes()?);
        }
        let flags = from.u8()?;
        if flags > PROTECTS | CONTROLS_FOLLOW | QUOTAS_FOLLOW | FURTHER_FOLLOW {
            return Err(from.damaged("unknown flags of a policy"));
        }
        policy.protect = flags & PROTECTS != 0;
        if flags & CONTROLS_FOLLOW != 0 {
            read_controls(from, &mut policy)?;
        }
        if flags & QUOTAS_FOLLOW != 0 {
            read_quotas(from, &mut policy)?;
        }
        if flags & FURTHER_FOLLOW != 0 {
            read_further(from, &mut policy)?;
        }
        if flags == flags_of(&policy) { Ok(policy) } else { Err(from.damaged("flags of a policy")) }
    }
}

fn read_controls(from: &mut Decoder, policy: &mut Policy) -> Result<(), Fault> {
    policy.order_by = from.option(Decoder::bytes)?;
    policy.pending_max = from.option(Decoder::number)?;
    let jitter = Value::Number(from.u8()?.into());
    policy.set(PolicyOption::Jitter, Some(in_range(from, PolicyOption::Jitter, jitter)?));
    Ok(())
}

fn read_quotas(from: &mut Decoder, policy: &mut Policy) -> Result<(), Fault> {
    if from.bool()? {
        policy.fair_by = Some(from.bytes()?);
        policy.per_key = from.option(Decoder::positive)?;
    }
    if from.bool()? {
        let deliveries = read_value(from, PolicyOption::RateDeliveries)?;
        policy.set(PolicyOption::RateDeliveries, Some(deliveries));
        policy.rate_window_ms = Some(from.positive()?);
    }
    policy.backlog_max = from.option(Decoder::positive)?;
    Ok(())
}

fn read_further(from: &mut Decoder, policy: &mut Policy) -> Result<(), Fault> {
    let further = from.list(|from| {
        let option = PolicyOption::read(from)?;
        Ok((option, read_value(from, option)?))
    })?;
    further.iter().for_each(|(option, value)| policy.set(*option, Some(value.clone())));
    if further == further_options(policy) {
        Ok(())
    } else {
        Err(from.damaged("further options of a policy"))
    }
}

pub(super) fn put_patch(to: &mut impl Put, patch: &PolicyPatch) {
    to.put_list(&Vec::from_iter(patch.changes()), |to, (option, value)| {
        option.put(to);
        to.put_option(value.as_ref(), put_value);
    });
}

pub(super) fn read_patch(from: &mut Decoder) -> Result<PolicyPatch, Fault> {
    let changes = from.list(|from| {
        let option = PolicyOption::read(from)?;
        Ok((option, from.option(|from| read_value(from, option))?))
    })?;
    let patch = PolicyPatch::from_iter(changes.clone());
    if patch.changes().eq(changes) && patch.as_released().is_none() {
        Ok(patch)
    } else {
        Err(from.damaged("patch of a policy"))
    }
}

fn put_value(to: &mut impl Put, value: &Value) {
    match value {
        Value::Flag => {}
        Value::Number(number) => to.put_number(*number),
        Value::Steps(steps) => to.put_list(steps, |to, step_ms| to.put_number(*step_ms)),
        Value::Name(name) => to.put_bytes(name),
    }
}

fn read_value(from: &mut Decoder, option: PolicyOption) -> Result<Value, Fault> {
    let value = match option.row().range {
        Range::Flag => Value::Flag,
        Range::Count(_) | Range::Percent | Range::Millis => Value::Number(from.number()?),
        Range::Steps => Value::Steps(from.list(Decoder::number)?),
        Range::Field | Range::Key => Value::Name(from.bytes()?),
    };
    in_range(from, option, value)
}

fn in_range(from: &Decoder, option: PolicyOption, value: Value) -> Result<Value, Fault> {
    let row = option.row();
    row.range.check(&value).map(|()| value).map_err(|_| from.damaged(row.name))
}

impl Encoded for PolicyOption {
    fn put(&self, to: &mut impl Put) {
        to.put_choice(Self::ALL, self);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        from.choice(Self::ALL)
    }
}
