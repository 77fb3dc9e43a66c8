//! Writes a payload as JSON, and makes a field of each member.

use std::{fmt, io};

use bytes::Bytes;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserializer as _, Serialize};
use serde_json::ser::{CompactFormatter, Formatter};
use serde_json::value::RawValue;
use serde_json::{Deserializer, Serializer};

use super::EMPTY;
use crate::entry::Fields;

/// How an array of bytes begins. Compact JSON has no spaces, so this tells it from a list of numbers.
const BYTES_START: &str = "[ ";

pub(super) fn fields_of(data: &impl Serialize) -> serde_json::Result<Fields> {
    let mut json = Vec::new();
    data.serialize(&mut Serializer::with_formatter(&mut json, MarkingBytes))?;
    let fields = Deserializer::from_slice(&json).deserialize_map(Members)?;
    Ok(if fields.is_empty() { vec![(EMPTY.into(), Bytes::new())] } else { fields })
}

struct MarkingBytes;

impl Formatter for MarkingBytes {
    fn write_byte_array<W: io::Write + ?Sized>(
        &mut self,
        writer: &mut W,
        bytes: &[u8],
    ) -> io::Result<()> {
        let mut array = Vec::new();
        CompactFormatter.write_byte_array(&mut array, bytes)?;
        writer.write_all(BYTES_START.as_bytes())?;
        writer.write_all(&array[1..])
    }
}

struct Members;

impl<'de> Visitor<'de> for Members {
    type Value = Fields;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a struct or a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Fields, A::Error> {
        let mut fields = Vec::new();
        while let Some((name, json)) = members.next_entry::<String, &RawValue>()? {
            let value = match json.get() {
                "null" => continue,
                text if text.starts_with('"') => serde_json::from_str(text).map(String::into_bytes),
                bytes if bytes.starts_with(BYTES_START) => serde_json::from_str(bytes),
                other => Ok(other.into()),
            };
            fields.push((name.into(), value.map_err(Error::custom)?.into()));
        }
        Ok(fields)
    }
}
