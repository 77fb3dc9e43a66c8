//! How much of its quotas a group uses, as bytes.

use crate::api::error::Fault;
use crate::api::quotas::QuotaUsage;

use super::primitives::{Decoder, Put};

pub(super) fn positive(from: &mut Decoder) -> Result<u64, Fault> {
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

pub(super) fn read_usage(from: &mut Decoder) -> Result<QuotaUsage, Fault> {
    Ok(QuotaUsage {
        keys_in_line: from.number()?,
        rate_wait_ms: from.number()?,
        backlog: from.option(Decoder::number)?,
        is_full: from.bool()?,
    })
}
