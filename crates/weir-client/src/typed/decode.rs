//! Reads a payload from fields. The type of each member decides whether `7` is a text or a number.

use std::cell::Cell;
use std::collections::BTreeSet;

use bytes::Bytes;
use serde::de::value::{MapAccessDeserializer, MapDeserializer};
use serde::de::{DeserializeOwned, Error as _, IgnoredAny, IntoDeserializer, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};
use serde_json::de::SliceRead;
use serde_json::{Error, Result};

use super::EMPTY;

/// The fields that are not part of a payload: those of a trace, and a dead letter's story.
const HIDDEN: [&str; 9] = [
    EMPTY,
    "traceparent",
    "tracestate",
    "weir-stream",
    "weir-id",
    "weir-group",
    "weir-consumer",
    "weir-deliveries",
    "weir-reason",
];

pub(super) fn data_of<T: DeserializeOwned>(fields: &[(Bytes, Bytes)]) -> Result<T> {
    // Of fields with the same name, the first counts.
    let mut skipped = BTreeSet::from(HIDDEN.map(str::as_bytes));
    let mut visible = fields.iter().filter(|(name, _)| skipped.insert(name));
    let current = Cell::new(None);
    let members = std::iter::from_fn(|| {
        current.set(visible.next());
        current.get().map(|(name, value)| (Field(name), Field(value)))
    });
    T::deserialize(MapAccessDeserializer::new(MapDeserializer::new(members))).map_err(|error| {
        match current.get() {
            Some((name, _)) => Error::custom(format!("{}: {error}", String::from_utf8_lossy(name))),
            None => error,
        }
    })
}

/// A name or a value.
#[derive(Clone, Copy)]
struct Field<'de>(&'de [u8]);

impl<'de> Field<'de> {
    fn text(self) -> Result<&'de str> {
        str::from_utf8(self.0).map_err(Error::custom)
    }

    /// Texts and nulls are never stored as JSON.
    fn is_json(self) -> bool {
        !matches!(self.0.trim_ascii(), [b'"', ..] | b"null")
            && serde_json::from_slice::<IgnoredAny>(self.0).is_ok()
    }

    fn as_json<T>(
        self,
        read: impl FnOnce(&mut serde_json::Deserializer<SliceRead<'de>>) -> Result<T>,
    ) -> Result<T> {
        let mut json = serde_json::Deserializer::from_slice(self.0);
        let value = read(&mut json)?;
        json.end().map(|()| value)
    }
}

impl<'de> IntoDeserializer<'de, Error> for Field<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Field<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.text() {
            Ok(_) if self.is_json() => self.as_json(|json| json.deserialize_any(visitor)),
            Ok(text) => visitor.visit_borrowed_str(text),
            Err(_) => visitor.visit_borrowed_bytes(self.0),
        }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 unit unit_struct seq tuple tuple_struct map struct
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.as_json(|json| json.deserialize_i128(visitor))
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.as_json(|json| json.deserialize_u128(visitor))
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_borrowed_str(self.text()?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_borrowed_bytes(self.0)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_some(self)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        if self.0.starts_with(b"{") {
            self.as_json(|json| json.deserialize_enum(name, variants, visitor))
        } else {
            visitor.visit_enum(self.text()?.into_deserializer())
        }
    }
}
