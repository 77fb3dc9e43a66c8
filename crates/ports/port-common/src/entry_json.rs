//! The JSON form of an entry, for the HTTP API, `weir read --json` and `weir append --json`.
//!
//! ```text
//! {"id": "1526919030474-0", "fields": {"name": "value", "photo": {"base64": "/9j/4A=="}}}
//! {"id": "1526919030474-1", "fields": [["name", "one"], ["name", "two"]]}
//! {"name": "value"}
//! ```
//!
//! A name or value that is not UTF-8 is `{"base64": "..."}`. The order of the fields is kept. A
//! field whose value is `null` is left out. Any other object, and a list, is stored as its JSON text.
//!
//! The second form is written only if names repeat or are not UTF-8, and is always accepted. The
//! third form is accepted but never written: in any object that has neither of the first two forms, with
//! or without the id, every member is a field, `id` and `fields` too.

use std::fmt::{self, Display};
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::de::{Deserialize, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::value::RawValue;
use streams::Texts;
use streams::reply::Entry;

/// Names and values in the order of the entry.
pub type Fields = Vec<(Bytes, Bytes)>;

/// Writes an entry as a line without its line end.
pub fn line(id: impl Display, fields: &[(Bytes, Bytes)]) -> String {
    serde_json::to_string(&Line { id: id.to_string(), fields })
        .expect("strings and lists of strings are valid JSON")
}

/// As [`line()`], for an entry of a reply.
pub fn line_of(entry: &Entry) -> String {
    let mut texts = entry.fields.iter().flat_map(Texts::slices);
    let fields: Fields = std::iter::from_fn(|| texts.next().zip(texts.next())).collect();
    line(entry.id, &fields)
}

/// Parses the JSON form of an entry. Errors have their line and column in `text`.
pub fn parse<I: FromStr<Err: Display>>(text: &str) -> Result<Parsed<I>, serde_json::Error> {
    if serde_json::from_str::<FullEntry<I, &RawValue>>(text)
        .is_ok_and(|it| has_form_of_fields(it.fields))
    {
        let FullEntry { id, fields: ParsedFields(fields) } = serde_json::from_str(text)?;
        return Ok(Parsed { form: Form::Entry { id: id.map(|Id(id)| id) }, fields });
    }
    let ParsedFields(fields) = serde_json::from_str(text)?;
    let has_fields_member = fields.iter().any(|(name, _)| name == "fields");
    let form = if has_fields_member { Form::PlainWithFieldsMember } else { Form::Plain };
    Ok(Parsed { form, fields })
}

/// Parses the fields alone: an object, or a list of pairs.
pub(crate) fn parse_fields(text: &str) -> Result<Fields, serde_json::Error> {
    serde_json::from_str(text).map(|ParsedFields(fields)| fields)
}

/// An error in a part of the input. Its text leaves out the position within that part, so that the
/// caller can add the position within the whole.
#[derive(Debug, thiserror::Error)]
pub struct WithoutPosition(#[source] pub serde_json::Error);

impl Display for WithoutPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // serde_json offers its message only with the position.
        let text = self.0.to_string();
        let position = format!(" at line {} column {}", self.0.line(), self.0.column());
        f.write_str(text.strip_suffix(&position).unwrap_or(&text))
    }
}

/// A parsed entry.
#[derive(Debug, PartialEq, Eq)]
pub struct Parsed<I> {
    pub form: Form<I>,
    pub fields: Fields,
}

/// Which of the JSON forms a parsed entry had.
#[derive(Debug, PartialEq, Eq)]
pub enum Form<I> {
    /// One of the two forms that Weir writes, with or without the id.
    Entry { id: Option<I> },
    /// An object in which every member is a field, even one that is named `id`.
    Plain,
    /// A plain object with a member named `fields`. It may be the log record of another program, or an
    /// exported entry that is damaged.
    PlainWithFieldsMember,
}

struct Line<'a> {
    id: String,
    fields: &'a [(Bytes, Bytes)],
}

impl Serialize for Line<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("id", &self.id)?;
        map.serialize_entry("fields", &WrittenFields(self.fields))?;
        map.end()
    }
}

/// The fields of an entry: an object, or a list of pairs if names repeat or are not text.
pub struct WrittenFields<'a>(pub &'a [(Bytes, Bytes)]);

impl Serialize for WrittenFields<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let fields = self.0;
        let Some(names) = names(fields) else {
            let pairs = fields.iter().map(|(name, value)| (Text(name), Text(value)));
            return serializer.collect_seq(pairs);
        };
        serializer.collect_map(names.into_iter().zip(fields.iter().map(|(_, value)| Text(value))))
    }
}

/// The names, if they can be the keys of an object: UTF-8 and all different.
fn names(fields: &[(Bytes, Bytes)]) -> Option<Vec<&str>> {
    let names: Option<Vec<&str>> =
        fields.iter().map(|(name, _)| std::str::from_utf8(name).ok()).collect();
    let names = names?;
    let mut sorted = names.clone();
    sorted.sort_unstable();
    sorted.dedup();
    (sorted.len() == names.len()).then_some(names)
}

/// A name or a value: a string, or `{"base64": "..."}`.
pub struct Text<'a>(pub &'a Bytes);

impl Serialize for Text<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match std::str::from_utf8(self.0) {
            Ok(text) => serializer.serialize_str(text),
            Err(_) => serializer.collect_map([("base64", STANDARD.encode(self.0))]),
        }
    }
}

/// Whether a value is an object, or a list of pairs.
fn has_form_of_fields(value: &RawValue) -> bool {
    value.get().starts_with('{')
        || serde_json::from_str::<Vec<[IgnoredAny; 2]>>(value.get()).is_ok()
}

#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields, bound = "I: FromStr<Err: Display>, F: Deserialize<'de>")]
struct FullEntry<I, F> {
    id: Option<Id<I>>,
    fields: F,
}

struct Id<I>(I);

impl<'de, I: FromStr<Err: Display>> Deserialize<'de> for Id<I> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map(Self).map_err(D::Error::custom)
    }
}

struct ParsedFields(Fields);

impl<'de> Deserialize<'de> for ParsedFields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(FieldsVisitor).map(Self)
    }
}

struct FieldsVisitor;

impl<'de> Visitor<'de> for FieldsVisitor {
    type Value = Fields;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of names and values, or a list of [name, value]")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fields, A::Error> {
        let mut fields = Vec::new();
        while let Some(name) = map.next_key::<String>()? {
            let value = map.next_value::<Option<Box<RawValue>>>()?;
            let value = value.map(|value| blob(value.get())).transpose();
            let value = value.map_err(|error| A::Error::custom(format!("`{name}`: {error}")))?;
            fields.push((name.into(), value));
        }
        without_nulls(fields)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Fields, A::Error> {
        let mut fields = Vec::new();
        while let Some((Blob(name), value)) = list.next_element::<(Blob, Option<Blob>)>()? {
            fields.push((name, value.map(|Blob(value)| value)));
        }
        without_nulls(fields)
    }
}

/// Leaves out the fields whose value is `null`. Fails if that leaves none.
fn without_nulls<E: serde::de::Error>(fields: Vec<(Bytes, Option<Bytes>)>) -> Result<Fields, E> {
    if !fields.is_empty() && fields.iter().all(|(_, value)| value.is_none()) {
        return Err(E::custom("an entry needs at least one field that is not null"));
    }
    Ok(fields.into_iter().filter_map(|(name, value)| Some((name, value?))).collect())
}

struct Blob(Bytes);

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        blob(raw.get()).map(Self).map_err(D::Error::custom)
    }
}

#[derive(serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct Binary {
    base64: String,
}

/// Converts a JSON value into the bytes of a field.
fn blob(text: &str) -> Result<Bytes, WithoutPosition> {
    let invalid = |why: &dyn Display| WithoutPosition(serde_json::Error::custom(why));
    if text == "null" {
        return Err(invalid(&"a name cannot be null"));
    }
    if text.starts_with('"') {
        return serde_json::from_str::<String>(text).map(Bytes::from).map_err(WithoutPosition);
    }
    // serde would take a list with one string for that struct, too.
    if text.starts_with('{')
        && let Ok(Binary { base64 }) = serde_json::from_str(text)
    {
        return STANDARD.decode(base64).map(Bytes::from).map_err(|error| invalid(&error));
    }
    // All else stays as written: 10.10 may be a price, and an account number may have thirty digits.
    Ok(Bytes::copy_from_slice(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Parsed<u64>, serde_json::Error> {
        super::parse(text)
    }

    #[track_caller]
    fn check(fields: &[(&[u8], &[u8])], expected: &str) {
        let copied = |bytes: &[u8]| Bytes::copy_from_slice(bytes);
        let fields: Fields =
            fields.iter().map(|(name, value)| (copied(name), copied(value))).collect();
        let line = line(15, &fields);
        assert_eq!(line, expected);
        assert_eq!(parse(&line).unwrap(), Parsed { form: Form::Entry { id: Some(15) }, fields });
    }

    #[test]
    fn a_written_entry_parses_to_the_same_bytes_in_the_same_order() {
        check(
            &[(b"b", b"1"), (b"a", b"\xc3\xa4\n\"")],
            r#"{"id":"15","fields":{"b":"1","a":"ä\n\""}}"#,
        );
        check(&[(b"n", b"\xff\x00")], r#"{"id":"15","fields":{"n":{"base64":"/wA="}}}"#);
        check(&[(b"", b"")], r#"{"id":"15","fields":{"":""}}"#);
    }

    #[test]
    fn repeated_and_binary_names_are_kept() {
        check(&[(b"n", b"1"), (b"n", b"2")], r#"{"id":"15","fields":[["n","1"],["n","2"]]}"#);
        check(&[(b"\xff", b"1")], r#"{"id":"15","fields":[[{"base64":"/w=="},"1"]]}"#);
    }

    #[test]
    fn numbers_and_booleans_keep_their_text() {
        let plain = r#"{"a": 7, "b": -1, "c": 10.10, "d": 123456789012345678901, "e": true}"#;
        for line in [plain, &format!(r#"{{"fields": {plain}}}"#)] {
            let fields = parse(line).unwrap().fields;
            let values: Vec<_> = fields.iter().map(|(_, value)| value.as_ref()).collect();
            let expected = [b"7".as_slice(), b"-1", b"10.10", b"123456789012345678901", b"true"];
            assert_eq!(values, expected);
        }
    }

    #[test]
    fn in_an_object_that_is_no_export_every_member_is_a_field() {
        for (line, expected) in [
            (
                r#"{"level": "INFO", "fields": {"a": 1}}"#,
                vec![("level", "INFO"), ("fields", r#"{"a": 1}"#)],
            ),
            (r#"{"id": "rec7", "fields": {}}"#, vec![("id", "rec7"), ("fields", "{}")]),
            (r#"{"fields": ["a", "b"]}"#, vec![("fields", r#"["a", "b"]"#)]),
            (r#"{"order": 7}"#, vec![("order", "7")]),
            (r#"{"id": "1-1", "name": "ann"}"#, vec![("id", "1-1"), ("name", "ann")]),
            (r#"{"fields": "wheat", "photo": {"base64": "/w=="}}"#, vec![("fields", "wheat")]),
        ] {
            let parsed = parse(line).unwrap();
            assert!(!matches!(parsed.form, Form::Entry { .. }), "{line}");
            for (at, (name, value)) in expected.into_iter().enumerate() {
                assert_eq!(parsed.fields[at], (name.into(), value.into()), "{line}");
            }
        }
    }

    #[test]
    fn a_field_whose_value_is_null_is_left_out() {
        for line in [
            r#"{"a": null, "b": "null", "c": null}"#,
            r#"{"fields": null, "b": "null"}"#,
            r#"{"id": null, "fields": {"a": null, "b": "null"}}"#,
            r#"{"fields": [["b", null], ["b", "null"]]}"#,
        ] {
            assert_eq!(parse(line).unwrap().fields, [("b".into(), "null".into())], "{line}");
        }
    }

    #[test]
    fn errors_name_the_problem() {
        for (line, word) in [
            ("", "EOF"),
            ("{", "EOF"),
            ("7", "invalid type"),
            (r#"{"fields": {"a": null}}"#, "at least one field that is not null"),
            (r#"{"a": null}"#, "at least one field that is not null"),
            (r#"{"fields": [[null, 1]]}"#, "a name cannot be null"),
            (r#"{"fields": {"a": {"base64": "!"}}}"#, "Invalid"),
        ] {
            let error = parse(line).unwrap_err().to_string();
            assert!(error.contains(word), "{line}: {error}");
        }
    }

    #[test]
    fn a_nested_value_is_stored_as_it_was_written() {
        for value in [
            "{}",
            r#"{"b": 1.10, "a": null}"#,
            r#"["/w=="]"#,
            r#"{"base64": "/w==", "n": 1}"#,
            r#"{"base64": true}"#,
        ] {
            let parsed = parse(&format!(r#"{{"data": {value}}}"#)).unwrap();
            assert_eq!(parsed.fields, [("data".into(), value.into())]);
        }
    }
}
