//! Appending entries that come as JSON.

use base::EntryId;
use bytes::Bytes;
use serde_json::value::RawValue;
use streams::Texts;
use streams::command::{Add, Command, Producer};
use streams::reply::Reply;

use super::backend::Backend;
use super::checks;
use super::failure::CallFailure;
use super::limits::ITEMS_MAX;
use crate::entry_json::{self, WithoutPosition};

/// The fields of new entries.
#[derive(Debug)]
pub(crate) struct Entries {
    pub(crate) all: Vec<Texts>,
    /// If not, there is exactly one.
    pub(crate) is_list: bool,
}

impl Entries {
    /// Parses an object of fields, or a list of them. Fails unless all are valid.
    pub(crate) fn of_json(json: &[u8], entry_bytes_max: usize) -> Result<Self, CallFailure> {
        let malformed = |why: String| CallFailure::invalid("MALFORMED", why);
        let text =
            str::from_utf8(json).map_err(|_| malformed("the JSON is not UTF-8".to_owned()))?;
        let text = text.trim_start_matches('\u{feff}');
        let no_json =
            |error| malformed(format!("expected JSON such as {{\"item\": \"7\"}}: {error}"));
        let is_list = text.trim_start().starts_with('[');
        let objects: Vec<&RawValue> = match is_list {
            true => serde_json::from_str(text).map_err(no_json)?,
            false => vec![serde_json::from_str(text).map_err(no_json)?],
        };
        checks::at_most("the number of entries", objects.len() as u64, ITEMS_MAX.into())?;
        let entry = |(at, object): (usize, &RawValue)| {
            let place = if is_list { format!("entry {at}: ") } else { String::new() };
            let fields = entry_json::parse_fields(object.get());
            let fields =
                fields.map_err(|error| malformed(format!("{place}{}", WithoutPosition(error))))?;
            let checked =
                checks::fields(fields.iter().map(|(name, value)| [name, value]), entry_bytes_max);
            checked
                .map_err(|it| CallFailure::invalid(it.reason(), format!("{place}{}", it.message())))
        };
        Ok(Self {
            all: objects.into_iter().enumerate().map(entry).collect::<Result<_, _>>()?,
            is_list,
        })
    }
}

/// Proposes entries in their order, each by itself. With a `producer`, their positions are their
/// request ids.
pub(crate) fn propose(
    backend: &Backend,
    key: &Bytes,
    entries: Vec<Texts>,
    producer: Option<&Bytes>,
) -> Vec<impl Future<Output = Result<EntryId, CallFailure>> + use<>> {
    let propose = |(at, fields): (usize, Texts)| {
        let producer =
            producer.map(|name| Producer { name: name.clone(), id: at.to_string().into() });
        let add = Add { key: key.clone(), fields, producer, ..Add::default() };
        let answer = backend.write(Command::Add(add), None);
        async {
            match answer.await? {
                Reply::Added(id) => Ok(id),
                _ => Err(CallFailure::unexpected_reply("an append")),
            }
        }
    };
    entries.into_iter().enumerate().map(propose).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_in_the_json_is_named_with_its_entry() {
        for (json, words) in [
            ("", "expected JSON such as"),
            ("item=7", "expected JSON such as"),
            ("{\"a\": 1}\n{\"a\": 2}", "trailing characters at line 2"),
            ("{}", "at least one field"),
            (r#"[{"a": 1}, {"b": {"c": 1}}]"#, "entry 1: `b`: a value may only be"),
            (r#"[{"a": "0123456789"}]"#, "entry 0: the entry has 11 bytes; at most 10"),
        ] {
            let failure = Entries::of_json(json.as_bytes(), 10).unwrap_err();
            assert!(failure.message().contains(words), "{json}: {}", failure.message());
        }
    }

    #[test]
    fn numbers_keep_their_digits_and_a_byte_order_mark_is_ignored() {
        let entries =
            Entries::of_json("\u{feff}{\"n\": 18446744073709551617}".as_bytes(), 99).unwrap();
        assert_eq!(entries.all, [Texts::of(["n", "18446744073709551617"])]);
    }
}
