//! The chunks of a group's order, of the cancelled jobs ahead of it and of its marks, in a checkpoint. Numbers are LEB128 unless noted otherwise.
//!
//! ```text
//! key chunk   1 | count | (ms − previous | seq (− previous where ms is the same) | key) ...
//!   key       0: unknown; 1: missing; 2 | hash u64 LE
//! cancelled   1 or 2 | count | (ms − previous | seq (− previous where ms is the same) | in 2: is foreign u8) ...
//! marks       1 | count | (id as above | has begun u8 | value) ...
//!   value     0: none; 1 | count of saves | (token | number of the save)?; 2: stale
//! ```
//! An entry that no pending chunk of the group has is blocked. Cancelled runs are encoded as pending entries are.

use base::EntryId;
use bytes::Bytes;

use super::values::version_of;
use crate::api::error::Fault;
use crate::data::by_key::order::Key;
use crate::data::groups::cancelled::Exclusion;
use crate::data::groups::marks::{LastSave, Mark, Value};
use crate::encoding::Encoded;
use crate::encoding::primitives::{Decoder, Put};

const VERSION: u8 = 1;
/// The version of a chunk of cancelled jobs among which is an entry that was redriven for another group.
pub(super) const VERSION_FOREIGN: u8 = 2;

const UNKNOWN: u8 = 0;
const MISSING: u8 = 1;
const HASH: u8 = 2;

const NO_VALUE: u8 = 0;
const CURRENT_VALUE: u8 = 1;
const STALE_VALUE: u8 = 2;

pub(super) fn put_key_chunk(chunk: &[(EntryId, Key)]) -> Bytes {
    put_chunk(chunk, VERSION, put_key)
}

pub(super) fn read_key_chunk(value: &Bytes) -> Result<Vec<(EntryId, Key)>, Fault> {
    read_chunk(value, "key chunk", VERSION, read_key)
}

pub(super) fn put_cancelled_chunk(chunk: &[(EntryId, Exclusion)]) -> Bytes {
    if chunk.iter().any(|(_, why)| *why == Exclusion::Foreign) {
        put_chunk(chunk, VERSION_FOREIGN, |to, why| to.put_bool(why == Exclusion::Foreign))
    } else {
        put_chunk(chunk, VERSION, |_, _| {})
    }
}

pub(super) fn read_cancelled_chunk(value: &Bytes) -> Result<Vec<(EntryId, Exclusion)>, Fault> {
    let version = version_of(value, VERSION_FOREIGN);
    read_chunk(value, "chunk of cancelled jobs", version, |from| {
        let is_foreign = version == VERSION_FOREIGN && from.bool()?;
        Ok(if is_foreign { Exclusion::Foreign } else { Exclusion::Cancelled })
    })
}

pub(super) fn put_mark_chunk(chunk: &[(EntryId, Mark)]) -> Bytes {
    put_chunk(chunk, VERSION, |to, mark| {
        to.put_bool(mark.has_begun);
        match mark.value {
            Value::None => to.put_u8(NO_VALUE),
            Value::Current(LastSave { count, numbered }) => {
                to.put_u8(CURRENT_VALUE);
                to.put_number(count);
                numbered.put(to);
            }
            Value::Stale => to.put_u8(STALE_VALUE),
        }
    })
}

pub(super) fn read_mark_chunk(value: &Bytes) -> Result<Vec<(EntryId, Mark)>, Fault> {
    read_chunk(value, "chunk of marks", VERSION, |from| {
        let has_begun = from.bool()?;
        let value = match from.u8()? {
            NO_VALUE if has_begun => Value::None,
            CURRENT_VALUE => {
                Value::Current(LastSave { count: from.number()?, numbered: Encoded::read(from)? })
            }
            STALE_VALUE => Value::Stale,
            _ => return Err(from.damaged("form of a mark")),
        };
        Ok(Mark { has_begun, value })
    })
}

fn put_chunk<T: Copy>(chunk: &[(EntryId, T)], version: u8, put: fn(&mut Vec<u8>, T)) -> Bytes {
    let mut to = vec![version];
    let mut previous = EntryId::MIN;
    to.put_list(chunk, |to, (id, value)| {
        put_id_after(to, previous, *id);
        put(to, *value);
        previous = *id;
    });
    Bytes::from(to)
}

fn read_chunk<T>(
    value: &Bytes,
    what: &'static str,
    version: u8,
    read: impl Fn(&mut Decoder) -> Result<T, Fault>,
) -> Result<Vec<(EntryId, T)>, Fault> {
    Decoder::decode(value, what, version, |from| {
        let mut previous = EntryId::MIN;
        from.list(|from| {
            previous = read_id_after(from, previous)?;
            Ok((previous, read(from)?))
        })
    })
}

pub(super) fn put_key(to: &mut Vec<u8>, key: Key) {
    match key {
        Key::Unknown => to.put_u8(UNKNOWN),
        Key::Missing => to.put_u8(MISSING),
        Key::Hash(hash) => {
            to.put_u8(HASH);
            to.put_u64_le(hash);
        }
    }
}

fn read_key(from: &mut Decoder) -> Result<Key, Fault> {
    match from.u8()? {
        UNKNOWN => Ok(Key::Unknown),
        MISSING => Ok(Key::Missing),
        HASH => Ok(Key::Hash(from.u64_le()?)),
        _ => Err(from.damaged("unknown form of a key")),
    }
}

/// Encodes an id of an ascending list as its distance from the previous id.
pub(super) fn put_id_after(to: &mut Vec<u8>, previous: EntryId, id: EntryId) {
    let ms = id.ms - previous.ms;
    to.put_number(ms);
    to.put_number(if ms == 0 { id.seq - previous.seq } else { id.seq });
}

pub(super) fn read_id_after(from: &mut Decoder, previous: EntryId) -> Result<EntryId, Fault> {
    let ms = from.number()?;
    let seq = from.number()?;
    let base = if ms == 0 { previous.seq } else { 0 };
    let id = previous.ms.checked_add(ms).zip(base.checked_add(seq));
    let (ms, seq) = id.ok_or_else(|| from.damaged("id"))?;
    Ok(EntryId { ms, seq })
}
