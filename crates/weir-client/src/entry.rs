//! Entries to append, entries read, and the description of a stream.

use bytes::Bytes;
use weir_proto::v1;
use weir_proto::v1::append_request::Id;
use weir_proto::v1::trim::Keep;

use crate::{EntryId, IntoBytes};

/// The names and values of an entry.
pub(crate) type Fields = Vec<(Bytes, Bytes)>;

/// An entry to append to a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Append {
    /// The stream's key.
    pub stream: Bytes,
    /// Names and values, at least one pair. Names may repeat; the order is kept.
    pub fields: Vec<(Bytes, Bytes)>,
    /// How the new entry gets its id.
    pub id: IdChoice,
    /// Fail with [`crate::Error::NotFound`] instead of creating a missing stream.
    pub must_exist: bool,
    /// Remove the stream's oldest entries in the same atomic step.
    pub trim: Option<Trim>,
}

/// How a new entry gets its id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IdChoice {
    /// The server chooses it from the leader's clock and the stream's last id.
    #[default]
    Auto,
    /// An id with the given milliseconds and the next free sequence number.
    Ms(u64),
    /// This id, which must be greater than the stream's last id.
    Exact(EntryId),
}

/// Which of a stream's oldest entries to remove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trim {
    /// Keep exactly this many of the newest entries.
    Newest(u64),
    /// Keep at least this many of the newest entries. Cheaper than exact trimming, because only whole blocks
    /// are removed.
    NewestAbout(u64),
    /// Keep exactly the entries with this id or a greater one.
    From(EntryId),
    /// Keep at least the entries with this id or a greater one. Cheaper than exact trimming, because only whole
    /// blocks are removed.
    FromAbout(EntryId),
}

impl Append {
    /// Creates an entry for `stream` that has no fields yet.
    pub fn to(stream: impl IntoBytes) -> Self {
        Self { stream: stream.into_bytes(), ..Self::default() }
    }

    /// Adds a field.
    #[must_use]
    pub fn field(mut self, name: impl IntoBytes, value: impl IntoBytes) -> Self {
        self.fields.push((name.into_bytes(), value.into_bytes()));
        self
    }

    /// Sets the entry's id, which must be greater than the stream's last id.
    #[must_use]
    pub fn id(mut self, id: EntryId) -> Self {
        self.id = IdChoice::Exact(id);
        self
    }

    /// Removes the stream's oldest entries in the same atomic step.
    #[must_use]
    pub fn trim(mut self, trim: Trim) -> Self {
        self.trim = Some(trim);
        self
    }

    /// The size of the stream's key, the names and the values, in bytes.
    pub fn bytes(&self) -> usize {
        let fields = self.fields.iter().map(|(name, value)| name.len() + value.len());
        self.stream.len() + fields.sum::<usize>()
    }
}

impl From<Append> for v1::AppendRequest {
    fn from(append: Append) -> Self {
        Self {
            stream: append.stream,
            fields: field_messages(append.fields),
            id: match append.id {
                IdChoice::Auto => None,
                IdChoice::Ms(ms) => Some(Id::Ms(ms)),
                IdChoice::Exact(id) => Some(Id::ExactId(id.into())),
            },
            must_exist: append.must_exist,
            trim: append.trim.map(v1::Trim::from),
            ..Self::default()
        }
    }
}

impl From<Trim> for v1::Trim {
    fn from(trim: Trim) -> Self {
        let (keep, approximate) = match trim {
            Trim::Newest(count) => (Keep::Newest(count), false),
            Trim::NewestAbout(count) => (Keep::Newest(count), true),
            Trim::From(id) => (Keep::From(id.into()), false),
            Trim::FromAbout(id) => (Keep::From(id.into()), true),
        };
        // Without an explicit limit of 0 (none) the server removes only about 10,000 entries.
        Self { keep: Some(keep), approximate, limit: approximate.then_some(0) }
    }
}

/// An entry of a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// Unique within the stream, and greater than that of every earlier entry.
    pub id: EntryId,
    /// Names and values in the order in which they were appended. Names may repeat.
    pub fields: Vec<(Bytes, Bytes)>,
}

impl Entry {
    /// The value of the first field with this name.
    pub fn value(&self, name: impl AsRef<[u8]>) -> Option<&Bytes> {
        let wanted = name.as_ref();
        self.fields.iter().find(|(name, _)| name == wanted).map(|(_, value)| value)
    }
}

impl From<v1::Entry> for Entry {
    fn from(entry: v1::Entry) -> Self {
        Self { id: entry.id.unwrap_or_default().into(), fields: fields_of(entry.fields) }
    }
}

pub(crate) fn field_messages(fields: Vec<(Bytes, Bytes)>) -> Vec<v1::Field> {
    fields.into_iter().map(|(name, value)| v1::Field { name, value }).collect()
}

pub(crate) fn fields_of(messages: Vec<v1::Field>) -> Vec<(Bytes, Bytes)> {
    messages.into_iter().map(|field| (field.name, field.value)).collect()
}

/// The state of a stream and its groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Description {
    /// The number of entries in the stream.
    pub length: u64,
    /// The number of entries ever added.
    pub entries_added: u64,
    /// The first entry's id; `None` if the stream is empty.
    pub first_id: Option<EntryId>,
    /// The greatest id ever added or set.
    pub last_id: EntryId,
    /// The greatest id ever deleted; 0-0 if there was none.
    pub max_deleted_id: EntryId,
    /// The stream's consumer groups.
    pub groups: Vec<Group>,
    /// The shard that owns the stream.
    pub shard: u32,
    /// Producers' request ids that the server dropped early because its table was full. Repeating
    /// such an append adds the entry a second time.
    pub producer_ids_dropped: u64,
}

/// A consumer group of a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// Unique among the groups of the stream.
    pub name: Bytes,
    /// The number of consumers that the group knows, also idle ones.
    pub consumers_count: u64,
    /// The number of entries delivered and not yet acknowledged.
    pub pending_count: u64,
    /// The group's next new entry is the first after this id.
    pub last_delivered_id: EntryId,
    /// The number of entries ever added up to the last delivered one, if known.
    pub entries_read: Option<u64>,
    /// The number of entries not yet delivered to the group, if known.
    pub lag: Option<u64>,
}

impl From<v1::DescribeResponse> for Description {
    fn from(response: v1::DescribeResponse) -> Self {
        Self {
            length: response.length,
            entries_added: response.entries_added,
            first_id: response.first_id.map(EntryId::from),
            last_id: response.last_id.unwrap_or_default().into(),
            max_deleted_id: response.max_deleted_id.unwrap_or_default().into(),
            groups: response.groups.into_iter().map(Group::from).collect(),
            shard: response.shard,
            producer_ids_dropped: response.producer_ids_dropped,
        }
    }
}

impl From<v1::GroupDescription> for Group {
    fn from(response: v1::GroupDescription) -> Self {
        Self {
            name: response.name,
            consumers_count: response.consumers_count,
            pending_count: response.pending_count,
            last_delivered_id: response.last_delivered_id.unwrap_or_default().into(),
            entries_read: response.entries_read,
            lag: response.lag,
        }
    }
}
