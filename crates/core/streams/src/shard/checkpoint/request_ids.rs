//! The parts with the request ids of a stream. They are encoded like the other [values](super::values).
//!
//! ```text
//! fingerprint chunk  1 | count | (number | fingerprint, two u64 LE | producer u64 LE | added ms | entry id) ...
//! ```

pub(super) mod legacy;

use bytes::Bytes;

use super::values::VERSION;
use crate::api::error::Fault;
use crate::data::idempotence::fingerprints::{Fingerprint, Record};
use crate::encoding::primitives::{Decoder, Put};

pub(super) fn put_fingerprint_chunk(chunk: &[(u64, Record)]) -> Bytes {
    let mut to = vec![VERSION];
    to.put_list(chunk, |to, (number, record)| {
        to.put_number(*number);
        record.fingerprint.0.into_iter().for_each(|half| to.put_u64_le(half));
        to.put_u64_le(record.producer);
        to.put_number(record.added_ms);
        to.put_id(record.entry);
    });
    Bytes::from(to)
}

pub(super) fn read_fingerprint_chunk(value: &Bytes) -> Result<Vec<(u64, Record)>, Fault> {
    Decoder::decode(value, "fingerprint chunk", VERSION, |from| {
        from.list(|from| {
            let number = from.number()?;
            let record = Record {
                fingerprint: Fingerprint([from.u64_le()?, from.u64_le()?]),
                producer: from.u64_le()?,
                added_ms: from.number()?,
                entry: from.id()?,
            };
            Ok((number, record))
        })
    })
}
