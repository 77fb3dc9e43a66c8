//! Refuses what is invalid whatever the state of its stream is. No I/O.

use bytes::Bytes;
use streams::Texts;
use streams::controls::{Controls, Pause};
use streams::limits::{
    JITTER_PERCENT_MAX, ORDER_FIELD_BYTES_MAX, POLICY_DELIVERIES_MAX, POLICY_MS_MAX,
    POLICY_STEPS_MAX, RATE_DELIVERIES_MAX,
};
use streams::policy::{DeadLetter, Policy};
use streams::quotas::{FairBy, Quotas, Rate};

use super::failure::CallFailure;
use super::limits::{ATOMIC_BYTES_ROOM, ITEMS_MAX, PENDING_LIMIT_MAX};

/// Fails if `value` is above `max`. The error names `what`.
pub fn at_most(what: &str, value: u64, max: u64) -> Result<(), CallFailure> {
    if value > max {
        let message = format!("{what} is {value}; at most {max} is allowed");
        return Err(CallFailure::invalid("ABOVE_LIMIT", message));
    }
    Ok(())
}

/// The fields of a new entry, from their names and values.
pub fn fields<'a>(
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

/// Fails unless these entries, each from [`fields`], fit into one atomic append.
pub fn atomic(entries: &[Texts], entry_bytes_max: usize) -> Result<(), CallFailure> {
    if entries.is_empty() {
        return Err(CallFailure::invalid(
            "NO_ENTRIES",
            "an atomic append needs at least one entry",
        ));
    }
    at_most("the number of entries", entries.len() as u64, ITEMS_MAX.into())?;
    let bytes: usize = entries.iter().map(Texts::encoded_bytes).sum();
    let bytes_max = entry_bytes_max.saturating_add(ATOMIC_BYTES_ROOM);
    at_most("the size of all entries in bytes", bytes as u64, bytes_max as u64)
}

/// A pause of `ms`; 0 lasts until the group is resumed.
pub fn pause(ms: u64) -> Result<Pause, CallFailure> {
    at_most("the pause in milliseconds", ms, POLICY_MS_MAX)?;
    Ok(if ms == 0 { Pause::UntilResumed } else { Pause::ForMs(ms) })
}

/// A policy as callers state it: 0 and empty stand for what it lacks.
pub struct StatedPolicy {
    pub ack_wait_ms: u64,
    pub backoff_ms: Vec<u64>,
    pub deliveries_max: u64,
    pub dead_letter_key: Bytes,
    pub protect: bool,
    pub controls: StatedControls,
    pub quotas: StatedQuotas,
}

/// The controls of a [`StatedPolicy`].
#[derive(Default)]
pub struct StatedControls {
    pub order_by: Bytes,
    pub pending_max: u64,
    pub jitter_percent: u64,
}

impl StatedControls {
    fn checked(self) -> Result<Controls, CallFailure> {
        let Self { order_by, pending_max, jitter_percent } = self;
        at_most("the length of `order_by`", order_by.len() as u64, ORDER_FIELD_BYTES_MAX as u64)?;
        at_most("`pending_max`", pending_max, PENDING_LIMIT_MAX)?;
        at_most("`jitter_percent`", jitter_percent, JITTER_PERCENT_MAX.into())?;
        Ok(Controls {
            order_by: (!order_by.is_empty()).then_some(order_by),
            pending_max: (pending_max > 0).then_some(pending_max),
            jitter_percent: u8::try_from(jitter_percent).expect("it is at most 100"),
        })
    }
}

/// The quotas of a [`StatedPolicy`].
pub struct StatedQuotas {
    pub fair_by: Bytes,
    pub per_key: u64,
    pub rate_deliveries: u64,
    pub rate_window_ms: u64,
    pub backlog_max: u64,
}

impl StatedQuotas {
    fn checked(self) -> Result<Quotas, CallFailure> {
        let Self {
            fair_by: field,
            per_key,
            rate_deliveries: deliveries,
            rate_window_ms: window_ms,
            backlog_max,
        } = self;
        at_most("the length of `fair_by`", field.len() as u64, ORDER_FIELD_BYTES_MAX as u64)?;
        at_most("`per_key`", per_key, PENDING_LIMIT_MAX)?;
        at_most("`rate_deliveries`", deliveries, RATE_DELIVERIES_MAX)?;
        at_most("`rate_window_ms`", window_ms, POLICY_MS_MAX)?;
        at_most("`backlog_max`", backlog_max, PENDING_LIMIT_MAX)?;
        if field.is_empty() && per_key > 0 {
            return Err(CallFailure::invalid("PER_KEY_ALONE", "`per_key` needs `fair_by`"));
        }
        if (deliveries == 0) != (window_ms == 0) {
            return Err(CallFailure::invalid(
                "RATE_INCOMPLETE",
                "`rate_deliveries` and `rate_window_ms` belong together",
            ));
        }
        let per_key = (per_key > 0).then_some(per_key);
        Ok(Quotas {
            fair_by: (!field.is_empty()).then_some(FairBy { field, per_key }),
            rate: (deliveries > 0).then_some(Rate { deliveries, window_ms }),
            backlog_max: (backlog_max > 0).then_some(backlog_max),
        })
    }
}

impl StatedPolicy {
    pub fn checked(self) -> Result<Box<Policy>, CallFailure> {
        let Self {
            ack_wait_ms,
            backoff_ms,
            deliveries_max,
            dead_letter_key: key,
            protect,
            controls,
            quotas,
        } = self;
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
            controls: controls.checked()?,
            quotas: quotas.checked()?,
        }))
    }
}
