//! The rest of a long range as bytes, which a reply and a query share.

use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::long_range::RangeRest;

use super::primitives::{Decoder, Put};

pub(super) fn put_range_rest(to: &mut impl Put, rest: &RangeRest) {
    to.put_bytes(&rest.key);
    to.put_number(rest.stream.0);
    to.put_id(rest.start);
    to.put_id(rest.end);
    to.put_bool(rest.reverse);
    to.put_number(rest.count);
}

pub(super) fn read_range_rest(from: &mut Decoder) -> Result<RangeRest, Fault> {
    Ok(RangeRest {
        key: from.bytes()?,
        stream: StreamNumber(from.number()?),
        start: from.id()?,
        end: from.id()?,
        reverse: from.bool()?,
        count: from.number()?,
    })
}
