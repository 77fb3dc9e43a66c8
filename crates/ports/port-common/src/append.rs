//! Appending entries that come as JSON.

use base::EntryId;
use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use streams::Texts;
use streams::command::{Add, AddAll, Command, Producer, ScheduleCommand, Terms};
use streams::reply::Reply;
use streams::schedule::{Naming, Schedule};

use super::backend::Backend;
use super::checks;
use super::deadline::Deadline;
use super::failure::{CallFailure, Code, REQUEST_ID_REUSED, SCHEDULED_DIFFERS};
use super::limits::ITEMS_MAX;
use crate::entry_json::{self, WithoutPosition};

/// The fields of new entries.
#[derive(Debug)]
pub struct Entries {
    pub all: Vec<Texts>,
    /// Whether the JSON was a list of entries. If it was not, `all` has exactly one entry.
    pub is_list: bool,
}

impl Entries {
    /// Parses an object of fields, or a list of them. Fails unless all are valid.
    pub fn of_json(json: &[u8], entry_bytes_max: usize) -> Result<Self, CallFailure> {
        let text = str::from_utf8(json).map_err(|_| malformed("the JSON is not UTF-8"))?;
        let text = text.trim_start_matches('\u{feff}');
        let is_list = text.trim_start().starts_with('[');
        if !is_list {
            let object = serde_json::from_str(text).map_err(no_json)?;
            return Ok(Self { all: vec![fields(object, entry_bytes_max)?], is_list });
        }
        // Counting takes no memory, whereas the list of a body `[0,0,..]` is eight times its size.
        let counted: Vec<IgnoredAny> = serde_json::from_str(text).map_err(no_json)?;
        checks::at_most("the number of entries", counted.len() as u64, ITEMS_MAX.into())?;
        let objects: Vec<&RawValue> = serde_json::from_str(text).map_err(no_json)?;
        let mut all = Vec::new();
        for (at, object) in objects.into_iter().enumerate() {
            let placed = |failure: CallFailure| {
                CallFailure::invalid(failure.reason(), format!("entry {at}: {}", failure.message()))
            };
            all.push(fields(object, entry_bytes_max).map_err(placed)?);
        }
        Ok(Self { all, is_list })
    }

    /// Returns the fields of the single entry to schedule. Fails unless there is exactly one entry.
    pub fn into_scheduled(self) -> Result<Texts, CallFailure> {
        match <[Texts; 1]>::try_from(self.all) {
            Ok([fields]) => Ok(fields),
            Err(_) => Err(malformed("schedule one entry at a time, not a list")),
        }
    }
}

fn fields(object: &RawValue, entry_bytes_max: usize) -> Result<Texts, CallFailure> {
    let parsed = entry_json::parse_fields(object.get());
    let pairs = parsed.map_err(|error| malformed(WithoutPosition(error).to_string()))?;
    checks::fields(pairs.iter().map(|(name, value)| [name, value]), entry_bytes_max)
}

fn no_json(error: serde_json::Error) -> CallFailure {
    malformed(format!("expected JSON such as {{\"item\": \"7\"}}: {error}"))
}

fn malformed(why: impl Into<String>) -> CallFailure {
    CallFailure::invalid("MALFORMED", why)
}

/// The producer name under which one request is deduplicated, so that a retry of it appends nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestName {
    pub name: Bytes,
    /// The name that an earlier version of Weir gave this producer; see [`Producer::former_name`].
    pub former_name: Option<Bytes>,
    /// Whether a repeat succeeds although its fields differ.
    pub first_wins: bool,
    /// The name under which the same request schedules an entry.
    pub scheduled_name: Option<Bytes>,
}

/// The request id of a request with one entry. Each request has a producer of its own.
pub const SINGLE_ID: Bytes = Bytes::from_static(b"0");

impl RequestName {
    fn producer(&self, entries: &[Texts]) -> Producer {
        let producer = Producer {
            former_name: self.former_name.clone(),
            terms: self
                .scheduled_name
                .clone()
                .map(|name| Terms { first_wins: false, scheduled_name: Some(name) }.into()),
            ..Producer::new(self.name.clone(), SINGLE_ID)
        };
        producer.comparing(entries, self.first_wins)
    }

    /// The producer of an atomic append. It has the request id of a single entry, so that a request with another number of
    /// entries is noticed. A stream may still remember the request under the id that earlier releases gave it.
    fn of_list(&self, entries: &[Texts]) -> Producer {
        Producer { former_id: Some(b"all"[..].into()), ..self.producer(entries) }
    }
}

/// Appends entries in their order, all or none, and returns their ids. With `last_id`, none is appended unless that is
/// the stream's last id.
pub async fn run(
    backend: &Backend,
    key: &Bytes,
    mut entries: Vec<Texts>,
    producer: Option<RequestName>,
    last_id: Option<EntryId>,
) -> Result<Vec<EntryId>, CallFailure> {
    let key = key.clone();
    let command = match entries.len() {
        0 => return Ok(Vec::new()),
        1 => {
            let producer = producer.map(|it| it.producer(&entries));
            Command::Add(Add {
                key,
                fields: entries.remove(0),
                last_id,
                producer,
                ..Add::default()
            })
        }
        _ => {
            let producer = producer.map(|it| it.of_list(&entries));
            Command::AddAll(AddAll { key, last_id, producer, entries })
        }
    };
    match backend.write(command, None).await? {
        Reply::Added(id) => Ok(vec![id]),
        Reply::Ids(ids) => Ok(ids),
        _ => Err(CallFailure::unexpected_reply("an append")),
    }
}

/// Schedules an entry, and returns its name.
pub async fn schedule(
    backend: &Backend,
    schedule: Schedule,
    deadline: Option<Deadline>,
) -> Result<Bytes, CallFailure> {
    schedule.when.check()?;
    if schedule.when.repeat().is_some() && schedule.naming == Naming::Made {
        return Err(CallFailure::invalid("NO_NAME", "`repeat` needs a `name`"));
    }
    let is_request = schedule.naming.request_name().is_some();
    if schedule.when.repeat().is_some()
        && (is_request || matches!(schedule.naming, Naming::Debouncing { .. }))
    {
        let message = "an entry that repeats can have neither a request id nor a longest wait";
        return Err(CallFailure::invalid("BAD_REPEAT", message));
    }
    let reused = |failure: CallFailure| match failure.reason() {
        SCHEDULED_DIFFERS if is_request => {
            let message = "this request id has already scheduled another entry; give each request an id of its own";
            CallFailure::refused(Code::FailedPrecondition, REQUEST_ID_REUSED, message)
        }
        _ => failure,
    };
    match backend
        .write(Command::Schedule(ScheduleCommand::Add(schedule)), deadline)
        .await
        .map_err(reused)?
    {
        Reply::Text(name) => Ok(name),
        _ => Err(CallFailure::unexpected_reply("a scheduled entry")),
    }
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
            (r#"[{"a": 1}, {"b": {"base64": "!"}}]"#, "entry 1: `b`: Invalid"),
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
