//! The parts with the request ids of a stream. They are encoded like the other [values](super::values).
//!
//! ```text
//! fingerprint chunk  1 or 2 | count | id ...
//!   id               number | fingerprint, two u64 LE | producer u64 LE | added ms | first entry id
//!                    | in 2: (number of entries | their hash u64 LE?)?
//! ```

pub(super) mod legacy;

use std::num::NonZeroU32;

use bytes::Bytes;

use super::values::{VERSION, version_of};
use crate::api::error::Fault;
use crate::data::idempotence::fingerprints::{EntriesByNumber, Fingerprint, Record};
use crate::data::idempotence::request::Entries;
use crate::encoding::Encoded;
use crate::encoding::primitives::{Decoder, Put};

/// The version of a chunk in which an id has the number of its request's entries.
pub(super) const VERSION_COMPARED: u8 = 2;

pub(super) fn put_fingerprint_chunk(chunk: &[(u64, Record)], entries: &EntriesByNumber) -> Bytes {
    let is_compared = chunk.iter().any(|(number, _)| entries.contains_key(number));
    let mut to = vec![if is_compared { VERSION_COMPARED } else { VERSION }];
    to.put_list(chunk, |to, (number, record)| {
        to.put_number(*number);
        record.fingerprint.0.into_iter().for_each(|half| to.put_u64_le(half));
        to.put_u64_le(record.producer);
        to.put_number(record.added_ms);
        to.put_id(record.entry);
        if is_compared {
            to.put_option(entries.get(number), |to, entries| {
                to.put_number(entries.count.get().into());
                entries.content.put(to);
            });
        }
    });
    Bytes::from(to)
}

/// Adds to `entries` what the chunk says of its requests' entries.
pub(super) fn read_fingerprint_chunk(
    value: &Bytes,
    entries: &mut EntriesByNumber,
) -> Result<Vec<(u64, Record)>, Fault> {
    let version = version_of(value, VERSION_COMPARED);
    Decoder::decode(value, "fingerprint chunk", version, |from| {
        from.list(|from| {
            let number = from.number()?;
            let record = Record {
                fingerprint: Fingerprint([from.u64_le()?, from.u64_le()?]),
                producer: from.u64_le()?,
                added_ms: from.number()?,
                entry: from.id()?,
            };
            if version == VERSION_COMPARED {
                entries.extend(from.option(read_entries)?.map(|it| (number, it)));
            }
            Ok((number, record))
        })
    })
}

fn read_entries(from: &mut Decoder) -> Result<Entries, Fault> {
    let count =
        NonZeroU32::new(from.u32()?).ok_or_else(|| from.damaged("a request without entries"))?;
    Ok(Entries { count, content: Encoded::read(from)? })
}
