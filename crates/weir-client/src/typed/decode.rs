//! Reads a payload from fields. The type of each member decides whether `7` is a text or a number.
//!
//! For flattened members, and for those of an enum that has an internal tag or none, serde reads the value before it knows the
//! type. So a field that looks like JSON is *guessed* to be JSON. If the type then refuses the payload, it is read again, with as
//! few of those fields as possible taken for text. So it is if the type leaves out a field: after a wrong guess, an untagged enum
//! may take a later variant with fewer members.

use std::cell::Cell;
use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use serde::Deserializer;
use serde::de::value::{MapAccessDeserializer, MapDeserializer};
use serde::de::{DeserializeOwned, Error as _, IgnoredAny, IntoDeserializer, Visitor};
use serde_json::de::SliceRead;
use serde_json::{Error, Result};

use super::{EMPTY, Payload, encode};

/// The fields that are not part of a payload: those of a trace, and a dead letter's metadata.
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

/// Bound the work for an entry that fits no reading: its attempts, and the bytes that they read together.
const ATTEMPTS_MAX: usize = 4096;
const ATTEMPTED_BYTES_MAX: usize = 256 << 20;

/// Fewer attempts look for a reading that leaves out fewer fields, since most such fields are new to the reader's type.
const ATTEMPTS_FOR_MORE_MAX: usize = 256;

pub(super) fn data_of<T: Payload>(fields: &[(Bytes, Bytes)]) -> Result<T> {
    // Of fields with the same name, the first counts.
    let mut skipped = BTreeSet::from(HIDDEN.map(str::as_bytes));
    let visible = Vec::from_iter(fields.iter().filter(|(name, _)| skipped.insert(name)));
    let has_guessed = Cell::new(false);
    match read(&visible, &[], &has_guessed) {
        result if !has_guessed.get() => result,
        Ok(data) => Ok(most_complete(data, &visible)),
        Err(error) => match readings_with_texts(&visible, ATTEMPTS_MAX).next() {
            Some(data) => Ok(most_complete(data, &visible)),
            None => Err(error),
        },
    }
}

/// Returns `first`, unless another reading leaves out fewer of the fields.
fn most_complete<T: Payload>(first: T, fields: &[&(Bytes, Bytes)]) -> T {
    let left_out_count = |data: &T| {
        let kept = encode::fields_of(data).unwrap_or_default();
        let kept = BTreeSet::from_iter(kept.iter().map(|(name, _)| name));
        fields.iter().filter(|(name, _)| !kept.contains(name)).count()
    };
    let mut best = (left_out_count(&first), first);
    if best.0 > 0 {
        for other in readings_with_texts(fields, ATTEMPTS_FOR_MORE_MAX) {
            match left_out_count(&other) {
                0 => return other,
                count if count < best.0 => best = (count, other),
                _ => {}
            }
        }
    }
    best.1
}

/// The readings that take some fields for text although they look like JSON, beginning with the fewest such fields.
fn readings_with_texts<T: DeserializeOwned>(
    fields: &[&(Bytes, Bytes)],
    attempts_max: usize,
) -> impl Iterator<Item = T> {
    let unclear = Vec::from_iter((0..fields.len()).filter(|at| looks_like_json(&fields[*at].1)));
    let bytes: usize = fields.iter().map(|(name, value)| name.len() + value.len()).sum();
    // A flattened map of texts may have any number of them.
    let all = Some(unclear.clone()).filter(|all| !all.is_empty());
    let mut choices = VecDeque::from_iter(unclear.iter().map(|at| vec![*at]));
    let next_choice = move || {
        let texts = choices.pop_front()?;
        let later = unclear.iter().filter(|at| Some(*at) > texts.last());
        let room = attempts_max.saturating_sub(choices.len());
        choices.extend(later.take(room).map(|at| [&texts[..], &[*at]].concat()));
        Some(texts)
    };
    std::iter::from_fn(next_choice)
        .take(attempts_max.min(ATTEMPTED_BYTES_MAX / bytes.max(1)))
        .chain(all)
        .filter_map(|texts| read(fields, &texts, &Cell::default()).ok())
}

/// `texts` has the positions of the fields that are no JSON, in ascending order.
fn read<T: DeserializeOwned>(
    fields: &[&(Bytes, Bytes)],
    texts: &[usize],
    has_guessed: &Cell<bool>,
) -> Result<T> {
    let mut unread = fields.iter().enumerate();
    let current = Cell::new(None);
    let members = std::iter::from_fn(|| {
        current.set(unread.next());
        current.get().map(|(at, (name, value))| {
            let field = |bytes, is_text| Field { bytes, is_text, has_guessed };
            (field(name, false), field(value, texts.binary_search(&at).is_ok()))
        })
    });
    T::deserialize(MapAccessDeserializer::new(MapDeserializer::new(members))).map_err(|error| {
        match current.get() {
            Some((_, (name, _))) => {
                Error::custom(format!("{}: {error}", String::from_utf8_lossy(name)))
            }
            None => error,
        }
    })
}

/// A name or a value.
#[derive(Clone, Copy)]
struct Field<'de> {
    bytes: &'de [u8],
    /// Whether it is text, even if it looks like JSON.
    is_text: bool,
    has_guessed: &'de Cell<bool>,
}

/// Texts and nulls are never stored as JSON.
fn looks_like_json(bytes: &[u8]) -> bool {
    !matches!(bytes.trim_ascii(), [b'"', ..] | b"null")
        && serde_json::from_slice::<IgnoredAny>(bytes).is_ok()
}

/// The methods of `Deserializer` for the types that take no text, so that nothing is guessed.
macro_rules! read_by_looks {
    ($($method:ident($($argument:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $(_: $argument,)* visitor: V) -> Result<V::Value> {
            self.by_looks(visitor)
        }
    )*};
}

impl<'de> Field<'de> {
    fn text(self) -> Result<&'de str> {
        str::from_utf8(self.bytes).map_err(Error::custom)
    }

    fn is_json(self) -> bool {
        !self.is_text && looks_like_json(self.bytes)
    }

    fn by_looks<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.text() {
            Ok(_) if self.is_json() => self.as_json(|json| json.deserialize_any(visitor)),
            Ok(text) => visitor.visit_borrowed_str(text),
            Err(_) => visitor.visit_borrowed_bytes(self.bytes),
        }
    }

    fn as_json<T>(
        self,
        read: impl FnOnce(&mut serde_json::Deserializer<SliceRead<'de>>) -> Result<T>,
    ) -> Result<T> {
        let mut json = serde_json::Deserializer::from_slice(self.bytes);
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
        self.has_guessed.set(true);
        self.by_looks(visitor)
    }

    read_by_looks! {
        deserialize_bool() deserialize_f32() deserialize_f64()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64()
        deserialize_unit() deserialize_unit_struct(&'static str) deserialize_seq()
        deserialize_tuple(usize) deserialize_tuple_struct(&'static str, usize)
        deserialize_map() deserialize_struct(&'static str, &'static [&'static str])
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
        visitor.visit_borrowed_bytes(self.bytes)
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
        if self.bytes.starts_with(b"{") {
            self.as_json(|json| json.deserialize_enum(name, variants, visitor))
        } else {
            visitor.visit_enum(self.text()?.into_deserializer())
        }
    }
}
