//! Conversions between gRPC messages and the types of `streams`. Requests that are invalid whatever
//! the stream's state is are refused here.

use base::EntryId;
use bytes::Bytes;
use port_common::checks;
use port_common::failure::CallFailure;
use port_common::search::{Conditions, Matching};
use streams::Texts;
use streams::command::{Add, AddId, Command, Keep, Producer, References, Trim};
use streams::jobs::JobRequest;
use streams::policy::Retention;
use streams::reply::Entry;
use weir_proto::v1;
use weir_proto::v1::append_request::Id;
use weir_proto::v1::trim;

use super::limits::{APPEND_ROOM_BYTES, ITEMS_MAX};

/// Converts an append into a command, or returns why it is invalid.
pub(super) fn append(
    request: v1::AppendRequest,
    entry_bytes_max: usize,
) -> Result<Command, CallFailure> {
    let key = key_with_text_twin(request.stream, request.stream_text)?;
    let id = match request.id {
        None => AddId::Auto,
        Some(Id::Ms(ms)) => AddId::Ms(ms),
        Some(Id::ExactId(id)) if (id.ms, id.seq) == (0, 0) => {
            return Err(CallFailure::invalid("ID_ZERO", "an entry's id must be at least 0-1"));
        }
        Some(Id::ExactId(id)) => AddId::Exact(entry_id(id)),
    };
    let fields = fields(request.fields, request.fields_text, entry_bytes_max)?;
    let trim = request.trim.map(trim).transpose()?;
    let producer = producer(request.producer, request.request_id, id)?;
    let producer = numbered(producer, request.answered)?;
    let producer = following(producer, request.follows)?;
    let producer =
        producer.map(|it| it.comparing(std::slice::from_ref(&fields), request.first_wins));
    let last_id = request.last_id.map(entry_id);
    Ok(Command::Add(Add {
        key,
        id,
        fields,
        must_exist: request.must_exist,
        last_id,
        trim,
        producer,
    }))
}

/// The fields of a new entry, which has them as bytes or as text.
pub(super) fn fields(
    bytes: Vec<v1::Field>,
    text: Vec<v1::TextField>,
    entry_bytes_max: usize,
) -> Result<Texts, CallFailure> {
    if !bytes.is_empty() && !text.is_empty() {
        return Err(CallFailure::invalid("TWO_FIELDS", "`fields` and `fields_text` are both set"));
    }
    let field = |it: v1::TextField| v1::Field { name: it.name.into(), value: it.value.into() };
    let fields = if text.is_empty() { bytes } else { text.into_iter().map(field).collect() };
    checks::fields(fields.iter().map(|it| [&it.name, &it.value]), entry_bytes_max)
}

pub(super) fn producer(
    name: String,
    request_id: String,
    id: AddId,
) -> Result<Option<Producer>, CallFailure> {
    match (name.is_empty(), request_id.is_empty()) {
        (true, true) => Ok(None),
        (false, false) if id == AddId::Auto => {
            Ok(Some(Producer::new(name.into(), request_id.into())))
        }
        (false, false) => {
            let message = "an append with `producer` can't have an id of its own";
            Err(CallFailure::invalid("PRODUCER_WITH_ID", message))
        }
        _ => {
            let message = "`producer` and `request_id` belong together";
            Err(CallFailure::invalid("PRODUCER_INCOMPLETE", message))
        }
    }
}

/// `None` if both texts are empty.
pub(super) fn job_request(
    name: String,
    request_id: String,
) -> Result<Option<JobRequest>, CallFailure> {
    Ok(producer(name, request_id, AddId::Auto)?.map(|it| JobRequest::new(it.name, it.id)))
}

/// Refuses a request with more than `count_max` of these `items`.
pub(super) fn check_count(
    count: usize,
    count_max: usize,
    items: &str,
    reason: &'static str,
) -> Result<(), CallFailure> {
    if count > count_max {
        return Err(CallFailure::invalid(
            reason,
            format!("a request may have at most {count_max} {items}"),
        ));
    }
    Ok(())
}

pub(super) fn required_id(id: Option<v1::EntryId>) -> Result<EntryId, CallFailure> {
    id.map(entry_id).ok_or_else(|| CallFailure::invalid("NO_ID", "`id` is missing"))
}

/// The entries that these fields of a request select.
pub(super) fn matching(
    after: Option<v1::EntryId>,
    end: Option<v1::EntryId>,
    filter: &str,
    having: &str,
) -> Matching {
    let start = after.map_or(EntryId::MIN, |id| entry_id(id).next().unwrap_or(EntryId::MAX));
    let conditions = Conditions::new(filter.as_bytes(), having.as_bytes());
    Matching { ids: start..=end.map_or(EntryId::MAX, entry_id), conditions }
}

/// Copies a request's `answered` into its producer. Fails if `answered` is set and the request id is not a
/// greater number.
pub(super) fn numbered(
    producer: Option<Producer>,
    answered: Option<u64>,
) -> Result<Option<Producer>, CallFailure> {
    if answered.is_some() && producer.as_ref().and_then(Producer::number) <= answered {
        let message = "with `answered`, `request_id` must be a greater number";
        return Err(CallFailure::invalid("NOT_NUMBERED", message));
    }
    Ok(producer.map(|producer| Producer { answered, ..producer }))
}

/// Copies a request's `follows` into its producer.
fn following(
    producer: Option<Producer>,
    follows: Option<u64>,
) -> Result<Option<Producer>, CallFailure> {
    if follows.is_none() {
        return Ok(producer);
    }
    match producer.filter(|it| it.answered.is_some() && it.number() > follows) {
        Some(producer) => Ok(Some(Producer { follows, ..producer })),
        None => Err(CallFailure::invalid(
            "NOT_NUMBERED",
            "`follows` needs `answered`, and a greater `request_id`",
        )),
    }
}

/// The stream key of a request type from the first release, which has the key as bytes in `stream` or as text
/// in `stream_text`.
pub(super) fn key_with_text_twin(bytes: Bytes, text: String) -> Result<Bytes, CallFailure> {
    let both = || CallFailure::invalid("TWO_STREAMS", "`stream` and `stream_text` are both set");
    stream_key(one_of(text, bytes).ok_or_else(both)?)
}

/// The stream key of a request type added after the first release, which has the key as text in `stream` or as
/// bytes in `stream_bytes`.
pub(super) fn key_with_bytes_twin(text: String, bytes: Bytes) -> Result<Bytes, CallFailure> {
    stream_key(name_with_bytes_twin("stream", "TWO_STREAMS", text, bytes)?)
}

/// A name that a request gives either as text in `field`, or in the matching bytes field. If both are set,
/// fails with `reason`.
pub(super) fn name_with_bytes_twin(
    field: &str,
    reason: &'static str,
    text: String,
    bytes: Bytes,
) -> Result<Bytes, CallFailure> {
    let both =
        || CallFailure::invalid(reason, format!("`{field}` and `{field}_bytes` are both set"));
    // A slice would keep the whole received message in memory for as long as the call waits.
    one_of(text, Bytes::copy_from_slice(&bytes)).ok_or_else(both)
}

/// The value of whichever field is set, `text` or `bytes`; `None` if both are set.
fn one_of(text: String, bytes: Bytes) -> Option<Bytes> {
    if text.is_empty() {
        Some(bytes)
    } else if bytes.is_empty() {
        Some(text.into())
    } else {
        None
    }
}

/// A name for a response: as text if it is UTF-8, otherwise as bytes.
pub(super) fn text_or_bytes(name: Bytes) -> (String, Bytes) {
    match std::str::from_utf8(&name) {
        Ok(text) => (text.to_owned(), Bytes::new()),
        Err(_) => (String::new(), name),
    }
}

/// The largest response that a client accepts, from the `message_bytes_max` of its request.
pub(super) fn message_bytes_max(requested: u64, default: usize) -> usize {
    match requested {
        0 => default,
        bytes => usize::try_from(bytes).unwrap_or(usize::MAX),
    }
}

/// The number of items in a page of a list.
pub(super) fn page_size(requested: u32) -> u64 {
    u64::from(if requested == 0 { ITEMS_MAX } else { requested.min(ITEMS_MAX) })
}

pub(super) fn retention(v1::Retention { age_ms, bytes, entries }: v1::Retention) -> Retention {
    Retention { age_ms, bytes, entries }
}

pub(super) fn retention_message(Retention { age_ms, bytes, entries }: Retention) -> v1::Retention {
    v1::Retention { age_ms, bytes, entries }
}

/// Checks the key of a stream.
fn stream_key(key: Bytes) -> Result<Bytes, CallFailure> {
    if key.is_empty() {
        return Err(CallFailure::invalid("NO_STREAM", "`stream` is empty"));
    }
    Ok(key)
}

/// Converts a trim, or returns why it is invalid.
pub(super) fn trim(trim: v1::Trim) -> Result<Trim, CallFailure> {
    let keep = match trim.keep {
        Some(trim::Keep::Newest(count)) => Keep::Newest(count),
        Some(trim::Keep::From(id)) => Keep::From(entry_id(id)),
        None => return Err(CallFailure::invalid("NO_KEEP", "`trim` needs `newest` or `from`")),
    };
    if trim.limit.is_some() && !trim.approximate {
        return Err(CallFailure::invalid("LIMIT_EXACT", "`limit` needs `approximate` in `trim`"));
    }
    Ok(Trim {
        keep,
        approximate: trim.approximate,
        limit: trim.limit,
        references: References::Keep,
    })
}

/// The approximate memory that an unanswered append uses, in bytes.
pub(super) fn append_bytes(request: &v1::AppendRequest) -> usize {
    let text_bytes = |it: &v1::TextField| size_of::<v1::Field>() + it.name.len() + it.value.len();
    APPEND_ROOM_BYTES
        + request.stream.len()
        + request.stream_text.len()
        + request.fields_text.iter().map(text_bytes).sum::<usize>()
        + request.producer.len()
        + request.request_id.len()
        + fields_bytes(&request.fields)
        + request.fields.len() * size_of::<v1::Field>()
}

pub(super) fn fields_bytes(fields: &[v1::Field]) -> usize {
    fields.iter().map(|field| field.name.len() + field.value.len()).sum()
}

pub(super) fn entry_id(id: v1::EntryId) -> EntryId {
    EntryId::new(id.ms, id.seq)
}

pub(super) fn id_message(id: EntryId) -> v1::EntryId {
    v1::EntryId { ms: id.ms, seq: id.seq }
}

/// Converts an entry into a message; `None` if the entry has been deleted.
pub(super) fn entry_message(entry: Entry) -> Option<v1::Entry> {
    let fields = field_messages(&entry.fields?);
    Some(v1::Entry { id: Some(id_message(entry.id)), fields })
}

pub(super) fn field_messages(texts: &Texts) -> Vec<v1::Field> {
    let mut parts = texts.slices();
    let mut fields = Vec::with_capacity(texts.count() / 2);
    while let (Some(name), Some(value)) = (parts.next(), parts.next()) {
        fields.push(v1::Field { name, value });
    }
    fields
}
