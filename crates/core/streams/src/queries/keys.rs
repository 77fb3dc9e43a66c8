//! Queries about keys of any type: SCAN, KEYS, RANDOMKEY, TTL, OBJECT and MEMORY USAGE. They read
//! no block.

use bytes::Bytes;

use crate::api::collection::CollectionType;
use crate::api::error::Refusal;
use crate::api::glob;
use crate::api::key::KeyType;
use crate::api::query::KeyAttribute;
use crate::api::reply::{EntryRef, Reply};
use crate::data::key::{Key, KeyValue};
use crate::data::stream::Stream;
use crate::data::values::string::integer;
use crate::shard::listed::Listed;
use crate::shard::scan_index::SCAN_POSITION_BITS;
use crate::shard::view::View;

/// The approximate size in memory of a stream, a group, a consumer and a pending entry. Not
/// `size_of`, so that all builds give the same reply.
const STREAM_BYTES: u64 = 512;
const GROUP_BYTES: u64 = 256;
const CONSUMER_BYTES: u64 = 128;
const PENDING_BYTES: u64 = 96;
/// The approximate size of a block's index entry.
const BLOCK_BYTES: u64 = 64;

pub(super) fn scan(
    view: View<'_>,
    position: u64,
    count: u64,
    pattern: Option<&[u8]>,
    only: Option<KeyType>,
) -> Result<Reply<EntryRef>, Refusal> {
    let mut keys = Vec::new();
    let count = count.max(1);
    let mut last = None;
    for (examined, (position, listed)) in (0..).zip(view.keys_from(position)) {
        // Keys at the same position stay together: the next step can't start between them.
        if examined >= count && last != Some(position) {
            return Ok(Reply::Scanned { next: position, keys });
        }
        last = Some(position);
        if only.is_none_or(|only| only == listed.key_type()) && matches(view, pattern, listed)? {
            keys.push(listed.to_key());
        }
    }
    Ok(Reply::Scanned { next: 0, keys })
}

pub(super) fn all(view: View<'_>, pattern: &[u8]) -> Result<Reply<EntryRef>, Refusal> {
    let mut keys = Vec::new();
    for listed in view.keys(&[], &[]) {
        if matches(view, Some(pattern), listed)? {
            keys.push(listed.to_key());
        }
    }
    Ok(Reply::Keys(keys))
}

fn matches(view: View<'_>, pattern: Option<&[u8]>, listed: Listed<'_>) -> Result<bool, Refusal> {
    let Some(pattern) = pattern else { return Ok(true) };
    glob::selects(pattern, listed.key(), view.rules()).map(|(is_match, _)| is_match)
}

pub(super) fn at(view: View<'_>, position: u64) -> Reply<EntryRef> {
    let position = position & ((1 << SCAN_POSITION_BITS) - 1);
    let mut around = view.keys_from(position).chain(view.keys_from(0));
    around.next().map_or(Reply::NoKey, |(_, listed)| Reply::Text(listed.to_key()))
}

pub(super) fn lifetime(
    view: View<'_>,
    key: &Bytes,
    absolute: bool,
    in_ms: bool,
) -> Reply<EntryRef> {
    let Some(listed) = view.listed(key) else { return Reply::Signed(-2) };
    let Some(expires_ms) = listed.outline().expires_ms else { return Reply::Signed(-1) };
    let ms = if absolute { expires_ms } else { expires_ms.saturating_sub(view.now_ms()) };
    let remaining = if in_ms { ms } else { ms.saturating_add(500) / 1000 };
    Reply::Signed(i64::try_from(remaining).unwrap_or(i64::MAX))
}

pub(super) fn object(
    view: View<'_>,
    key: &Bytes,
    attribute: KeyAttribute,
) -> Result<Reply<EntryRef>, Refusal> {
    let Some(key) = view.key(key) else { return Ok(Reply::NoKey) };
    Ok(match attribute {
        KeyAttribute::Encoding => Reply::Text(encoding(key).into()),
        KeyAttribute::References => Reply::Count(1),
        // Accesses are not recorded.
        KeyAttribute::IdleTime => Reply::Count(0),
        KeyAttribute::Frequency => return Err(Refusal::NoFrequency),
        KeyAttribute::Bytes => {
            Reply::Count(key.stream().map_or(key.charges(view.rules()).total() as u64, bytes_of))
        }
    })
}

/// The encoding that Redis 7 typically has for such a value.
fn encoding(key: &Key) -> &'static str {
    const EMBEDDED_BYTES_MAX: usize = 44;
    const LISTPACK_ELEMENTS_MAX: usize = 128;
    match key.value() {
        KeyValue::Stream(_) => "stream",
        KeyValue::String(value) if value.len() > EMBEDDED_BYTES_MAX => "raw",
        KeyValue::String(value) if integer(value).is_some() => "int",
        KeyValue::String(_) => "embstr",
        KeyValue::Collection(it) if it.len() <= LISTPACK_ELEMENTS_MAX => "listpack",
        KeyValue::Collection(it) => match it.of_type {
            CollectionType::Hash | CollectionType::Set => "hashtable",
            CollectionType::SortedSet => "skiplist",
            CollectionType::List => "quicklist",
        },
    }
}

/// The approximate size of a stream: its entries, in memory or in the store, and everything in
/// memory.
fn bytes_of(stream: &Stream) -> u64 {
    let blocks = stream.blocks_bytes() + stream.blocks_count() * BLOCK_BYTES;
    let groups = stream.groups.iter().map(|(name, group)| {
        let consumers = group.names.keys().map(|name| CONSUMER_BYTES + 2 * name.len() as u64);
        let pending = group.pending.len() as u64 * PENDING_BYTES;
        GROUP_BYTES + name.len() as u64 + consumers.sum::<u64>() + pending
    });
    STREAM_BYTES + 2 * stream.key.len() as u64 + blocks + groups.sum::<u64>()
}
