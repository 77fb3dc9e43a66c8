//! Parses the replies that an import reads. It does no I/O.

use std::collections::BTreeMap;
use std::fmt;

use base::EntryId;
use bytes::Bytes;
use resp::Value;

/// The most characters of a reply or an entry in a message. An entry may have megabytes.
const SHOWN_CHARS_MAX: usize = 200;

/// A reply does not have the shape that Redis gives it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Malformed {
    #[error("not {expected}: {found}")]
    Shape { expected: &'static str, found: String },
    #[error("no {0}")]
    Missing(&'static str),
}

fn not(expected: &'static str, value: &Value) -> Malformed {
    Malformed::Shape { expected, found: shortened(value) }
}

/// Formats a value for a message.
pub(super) fn shortened(value: impl fmt::Display) -> String {
    let text = value.to_string();
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

/// An element of a list that is ordered by ids.
pub(super) trait Item: Sized {
    fn parse(value: &Value) -> Result<Self, Malformed>;

    fn id(&self) -> EntryId;

    /// The approximate size of this item in a request or a reply, in bytes.
    fn bytes(&self) -> usize;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) id: EntryId,
    /// Names and values alternately.
    pub(super) fields: Vec<Bytes>,
}

impl Entry {
    /// The size of the names and values, as `limits.entry_bytes_max` counts it.
    pub(super) fn text_bytes(&self) -> usize {
        self.fields.iter().map(Bytes::len).sum()
    }
}

impl Item for Entry {
    fn parse(value: &Value) -> Result<Self, Malformed> {
        let [entry_id, fields] = items(value)? else { return Err(not("an entry", value)) };
        let fields = items(fields)?.iter().map(bytes).collect::<Result<_, _>>()?;
        Ok(Self { id: id(entry_id)?, fields })
    }

    fn id(&self) -> EntryId {
        self.id
    }

    fn bytes(&self) -> usize {
        self.text_bytes() + self.fields.len() * size_of::<Bytes>()
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id)?;
        self.fields.iter().try_for_each(|field| write!(f, " \"{}\"", field.escape_ascii()))
    }
}

/// A pending entry of a group.
#[derive(Clone, Debug)]
pub(super) struct Pending {
    pub(super) id: EntryId,
    pub(super) consumer: Bytes,
    pub(super) idle_ms: i64,
    pub(super) deliveries: i64,
}

impl Pending {
    /// Whether XNACK has released this entry. An empty consumer name does not prove that, because a real
    /// consumer may have one, too.
    pub(super) fn is_given_back(&self) -> bool {
        self.idle_ms < 0
    }

    /// Lowers the entry's delivery count to below the target group's `MAXDELIVER`. At that limit the
    /// copy would become a dead letter at once, while a worker of the source may yet acknowledge the
    /// entry.
    pub(super) fn below(mut self, deliveries_max: Option<i64>) -> Self {
        self.deliveries = self.deliveries.min(deliveries_max.map_or(i64::MAX, |most| most - 1));
        self
    }

    /// Whether two pending entries are equal apart from their idle times, which keep growing.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.id == other.id
            && self.consumer == other.consumer
            && self.deliveries == other.deliveries
    }
}

impl Item for Pending {
    fn parse(value: &Value) -> Result<Self, Malformed> {
        let [entry_id, consumer, idle_ms, deliveries] = items(value)? else {
            return Err(not("a pending entry", value));
        };
        Ok(Self {
            id: id(entry_id)?,
            consumer: bytes(consumer)?,
            idle_ms: integer(idle_ms)?,
            deliveries: integer(deliveries)?,
        })
    }

    fn id(&self) -> EntryId {
        self.id
    }

    fn bytes(&self) -> usize {
        self.consumer.len()
    }
}

impl fmt::Display for Pending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let consumer = self.consumer.escape_ascii();
        write!(f, "{} of \"{consumer}\", deliveries {}", self.id, self.deliveries)
    }
}

/// A summary of a stream, without its groups and without the entries between its first and its last.
#[derive(Clone, Debug, Default)]
pub(super) struct Stream {
    pub(super) length: i64,
    /// The greatest id ever added.
    pub(super) last_id: EntryId,
    pub(super) first_entry: Option<Entry>,
    pub(super) last_entry: Option<Entry>,
    /// The number of entries ever added; `None` before Redis 7.0.
    pub(super) entries_added: Option<i64>,
    /// The greatest id ever deleted; `None` before Redis 7.0.
    pub(super) max_deleted_id: Option<EntryId>,
    /// The limits on remembering the request ids of producers; `None` before Redis 8.6.
    pub(super) request_window: Option<RequestWindow>,
    /// The request ids of producers that the stream remembers.
    pub(super) request_ids_count: i64,
}

/// For how long a stream remembers the request ids of a producer, and how many: see `XCFGSET`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RequestWindow {
    pub(super) seconds: i64,
    pub(super) ids_max: i64,
}

impl RequestWindow {
    /// Redis's default window.
    const DEFAULT: Self = Self { seconds: 100, ids_max: 100 };
}

impl fmt::Display for RequestWindow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} s, {} ids", self.seconds, self.ids_max)
    }
}

impl Stream {
    /// The stream's limits on remembering request ids, if they differ from the default. With `None`, the
    /// copy gets the target's default.
    pub(super) fn chosen_window(&self) -> Option<RequestWindow> {
        self.request_window.filter(|window| *window != RequestWindow::DEFAULT)
    }
}

pub(super) fn stream(value: &Value) -> Result<Stream, Malformed> {
    let number = |name| field(value, name).map(integer).transpose();
    let window = number("idmp-duration")?.zip(number("idmp-maxsize")?);
    Ok(Stream {
        length: integer(required(value, "length")?)?,
        last_id: id(required(value, "last-generated-id")?)?,
        first_entry: field(value, "first-entry").map(Entry::parse).transpose()?,
        last_entry: field(value, "last-entry").map(Entry::parse).transpose()?,
        entries_added: number("entries-added")?,
        max_deleted_id: field(value, "max-deleted-entry-id").map(id).transpose()?,
        request_window: window.map(|(seconds, ids_max)| RequestWindow { seconds, ids_max }),
        request_ids_count: number("iids-tracked")?.unwrap_or(0),
    })
}

/// The position of a group.
#[derive(Clone, Copy, Debug)]
pub(super) struct GroupPosition {
    pub(super) last_delivered_id: EntryId,
    /// The number of entries that the group has read; `None` if the server does not know it.
    pub(super) entries_read: Option<i64>,
}

/// The groups of a stream by name.
pub(super) type Groups = BTreeMap<Bytes, GroupPosition>;

pub(super) fn groups(value: &Value) -> Result<Groups, Malformed> {
    let mut groups = Groups::new();
    for row in items(value)? {
        let group = GroupPosition {
            last_delivered_id: id(required(row, "last-delivered-id")?)?,
            entries_read: field(row, "entries-read").map(integer).transpose()?,
        };
        groups.insert(name(row)?, group);
    }
    Ok(groups)
}

/// The name in the description of a group or a consumer.
pub(super) fn name(row: &Value) -> Result<Bytes, Malformed> {
    bytes(required(row, "name")?)
}

/// The next cursor of a scan, and the keys of this page.
pub(super) fn scanned(value: &Value) -> Result<(Bytes, Vec<Bytes>), Malformed> {
    let [cursor, found] = items(value)? else { return Err(not("a page of keys", value)) };
    let mut keys = Vec::new();
    for key in items(found)? {
        // A copy, because a slice would keep the connection's whole buffer in memory.
        keys.push(Bytes::copy_from_slice(&bytes(key)?));
    }
    Ok((bytes(cursor)?, keys))
}

/// A value in a list of names and values, unless it is missing or null.
pub(super) fn field<'a>(list: &'a Value, name: &str) -> Option<&'a Value> {
    let (pairs, _) = list.as_items()?.as_chunks::<2>();
    let [_, value] = pairs.iter().find(|[found, _]| found.as_text() == Some(name))?;
    (!value.is_null()).then_some(value)
}

fn required<'a>(list: &'a Value, name: &'static str) -> Result<&'a Value, Malformed> {
    field(list, name).ok_or(Malformed::Missing(name))
}

pub(super) fn items(value: &Value) -> Result<&[Value], Malformed> {
    value.as_items().ok_or_else(|| not("a list", value))
}

pub(super) fn bytes(value: &Value) -> Result<Bytes, Malformed> {
    value.as_bytes().cloned().ok_or_else(|| not("a string", value))
}

pub(super) fn integer(value: &Value) -> Result<i64, Malformed> {
    value.as_integer().ok_or_else(|| not("a number", value))
}

pub(super) fn id_of_text(text: &str) -> Option<EntryId> {
    let (ms, seq) = text.split_once('-')?;
    Some(EntryId::new(ms.parse().ok()?, seq.parse().ok()?))
}

fn id(value: &Value) -> Result<EntryId, Malformed> {
    value.as_text().and_then(id_of_text).ok_or_else(|| not("an id", value))
}
