//! The quotas of a group and their usage, as bytes.
//!
//! ```text
//! quotas   (field | per key?)? | (deliveries | window ms)? | greatest backlog?
//! ```

use crate::api::error::Fault;
use crate::api::limits::RATE_DELIVERIES_MAX;
use crate::api::quotas::{FairBy, QuotaUsage, Quotas, Rate};

use super::primitives::{Put, Reader};

pub(super) fn put_quotas(to: &mut impl Put, quotas: &Quotas) {
    to.put_option(quotas.fair_by.as_ref(), |to, fair_by| {
        to.put_bytes(&fair_by.field);
        to.put_option(fair_by.per_key, Put::put_number);
    });
    to.put_option(quotas.rate, |to, rate| {
        to.put_number(rate.deliveries);
        to.put_number(rate.window_ms);
    });
    to.put_option(quotas.backlog_max, Put::put_number);
}

pub(super) fn read_quotas(from: &mut Reader) -> Result<Quotas, Fault> {
    let fair_by =
        |from: &mut Reader| Ok(FairBy { field: from.bytes()?, per_key: from.option(positive)? });
    let rate =
        |from: &mut Reader| Ok(Rate { deliveries: positive(from)?, window_ms: positive(from)? });
    let quotas = Quotas {
        fair_by: from.option(fair_by)?,
        rate: from.option(rate)?,
        backlog_max: from.option(positive)?,
    };
    if quotas.is_set() && quotas.rate.is_none_or(|rate| rate.deliveries <= RATE_DELIVERIES_MAX) {
        Ok(quotas)
    } else {
        Err(from.damaged("quotas of a policy"))
    }
}

pub(super) fn positive(from: &mut Reader) -> Result<u64, Fault> {
    match from.number()? {
        0 => Err(from.damaged("0 in place of a positive number")),
        number => Ok(number),
    }
}

pub(super) fn put_usage(to: &mut impl Put, usage: QuotaUsage) {
    to.put_number(usage.keys_in_line);
    to.put_number(usage.rate_wait_ms);
    to.put_option(usage.backlog, Put::put_number);
    to.put_bool(usage.is_full);
}

pub(super) fn read_usage(from: &mut Reader) -> Result<QuotaUsage, Fault> {
    Ok(QuotaUsage {
        keys_in_line: from.number()?,
        rate_wait_ms: from.number()?,
        backlog: from.option(Reader::number)?,
        is_full: from.bool()?,
    })
}
