//! The chunks of a group's turns, rate and reasons in a checkpoint. Numbers are LEB128.
//!
//! ```text
//! turn chunk     1 | count | (place | hash of a key) ...
//! rate chunk     1 | count | (place | ms of a delivery) ...
//! reason chunk   1 | count | (id | text) ...
//! ```

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;
use crate::encoding::primitives::{Decoder, Put};
use crate::encoding::{put_reasons, read_reasons};

const VERSION: u8 = 1;

/// The highest valid place in a loaded queue. No real queue reaches it, and a queue that starts below it
/// never overflows.
const PLACE_MAX: u64 = u64::MAX / 2;

pub(super) fn put_number_chunk(chunk: &[(u64, u64)]) -> Bytes {
    let mut to = vec![VERSION];
    to.put_list(chunk, |to, (place, number)| {
        to.put_number(*place);
        to.put_number(*number);
    });
    Bytes::from(to)
}

pub(super) fn read_number_chunk(value: &Bytes) -> Result<Vec<(u64, u64)>, Fault> {
    Decoder::decode(value, "chunk of a queue", VERSION, |from| {
        from.list(|from| match from.number()? {
            place @ ..=PLACE_MAX => Ok((place, from.number()?)),
            _ => Err(from.damaged("place")),
        })
    })
}

pub(super) fn put_reason_chunk(chunk: &[(EntryId, Bytes)]) -> Bytes {
    let mut to = vec![VERSION];
    put_reasons(&mut to, chunk);
    Bytes::from(to)
}

pub(super) fn read_reason_chunk(value: &Bytes) -> Result<Vec<(EntryId, Bytes)>, Fault> {
    Decoder::decode(value, "reason chunk", VERSION, read_reasons)
}
