//! Refuses what is invalid whatever the state of its stream is. No I/O.

use bytes::Bytes;
use streams::Texts;
use streams::limits::{POLICY_DELIVERIES_MAX, POLICY_MS_MAX, POLICY_STEPS_MAX};
use streams::policy::{DeadLetter, Policy};

use super::failure::CallFailure;

/// Fails if `value` is above `max`. The error names `what`.
pub(crate) fn at_most(what: &str, value: u64, max: u64) -> Result<(), CallFailure> {
    if value > max {
        let message = format!("{what} is {value}; at most {max} is allowed");
        return Err(CallFailure::invalid("ABOVE_LIMIT", message));
    }
    Ok(())
}

/// The fields of a new entry, from their names and values.
pub(crate) fn fields<'a>(
    fields: impl Iterator<Item = [&'a Bytes; 2]> + Clone,
    entry_bytes_max: usize,
) -> Result<Texts, CallFailure> {
    let texts = fields.flatten();
    let bytes: usize = texts.clone().map(Bytes::len).sum();
    if bytes > entry_bytes_max {
        let message = format!("the entry has {bytes} bytes; at most {entry_bytes_max} are allowed");
        return Err(CallFailure::invalid("ENTRY_TOO_BIG", message));
    }
    if texts.clone().next().is_none() {
        return Err(CallFailure::invalid("NO_FIELDS", "an entry needs at least one field"));
    }
    Ok(Texts::of(texts))
}

/// A policy as callers state it: 0 and empty stand for what it lacks.
pub(crate) struct StatedPolicy {
    pub(crate) ack_wait_ms: u64,
    pub(crate) backoff_ms: Vec<u64>,
    pub(crate) deliveries_max: u64,
    pub(crate) dead_letter_key: Bytes,
    pub(crate) protect: bool,
}

impl StatedPolicy {
    pub(crate) fn checked(self) -> Result<Box<Policy>, CallFailure> {
        let Self { ack_wait_ms, backoff_ms, deliveries_max, dead_letter_key: key, protect } = self;
        at_most("`ack_wait_ms`", ack_wait_ms, POLICY_MS_MAX)?;
        at_most("`deliveries_max`", deliveries_max, POLICY_DELIVERIES_MAX)?;
        at_most("the length of `backoff_ms`", backoff_ms.len() as u64, POLICY_STEPS_MAX as u64)?;
        at_most("`backoff_ms`", backoff_ms.iter().copied().max().unwrap_or(0), POLICY_MS_MAX)?;
        if key.is_empty() != (deliveries_max == 0) {
            let message = "`deliveries_max` and `dead_letter_stream` belong together";
            return Err(CallFailure::invalid("DEAD_LETTER_INCOMPLETE", message));
        }
        let dead_letter = (deliveries_max > 0).then_some(DeadLetter { deliveries_max, key });
        let ack_wait_ms = (ack_wait_ms > 0).then_some(ack_wait_ms);
        Ok(Box::new(Policy {
            ack_wait_ms,
            backoff_ms,
            dead_letter,
            protect,
            controls: Default::default(),
        }))
    }
}
