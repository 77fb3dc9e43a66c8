//! The parts with the texts of request ids, which rules without fingerprints write.
//!
//! ```text
//! producer chunk  1 | count | (number | added ms | producer | its id | entry id) ...
//! ```

use bytes::Bytes;

use crate::api::error::Fault;
use crate::data::idempotence::legacy::Addition;
use crate::encoding::primitives::{Decoder, Put};
use crate::shard::checkpoint::values::VERSION;

pub(crate) fn put_addition(to: &mut Vec<u8>, number: u64, addition: &Addition) {
    to.put_number(number);
    to.put_number(addition.added_ms);
    to.put_bytes(&addition.producer);
    to.put_bytes(&addition.id);
    to.put_id(addition.entry);
}

pub(crate) fn put_producer_chunk(chunk: &[(u64, Addition)]) -> Bytes {
    let mut to = vec![VERSION];
    to.put_list(chunk, |to, (number, addition)| put_addition(to, *number, addition));
    Bytes::from(to)
}

pub(crate) fn read_producer_chunk(value: &Bytes) -> Result<Vec<(u64, Addition)>, Fault> {
    Decoder::decode(value, "producer chunk", VERSION, |from| {
        from.list(|from| {
            let number = from.number()?;
            let addition = Addition {
                added_ms: from.number()?,
                producer: from.copied_bytes()?,
                id: from.copied_bytes()?,
                entry: from.id()?,
            };
            Ok((number, addition))
        })
    })
}
