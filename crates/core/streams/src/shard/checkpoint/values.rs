//! The values of a checkpoint's parts. Each begins with its version. Numbers are LEB128 unless
//! noted otherwise; names and texts are a length and bytes. `header` has the header, `index_values`
//! the chunks of the block index, `group_values` the groups, and `request_ids` the ids of producers.
//!
//! ```text
//! stream          1 to 3, 6, 7 | key | length | last id | greatest deleted id | entries added | rewound
//!                 | next block, group number | from 2 on: idempotence
//!                 | from 3 on: retention | in 6: greatest trimmed id | in 7: that id? | links, as in `link_values`
//!   idempotence   duration ms? | ids a producer? | next number | added | duplicates | dropped
//! string          4 | key | value; in the place of a stream
//! collection      5 | key | type u8; in the place of a stream. `collection` has its elements
//! open block      1 | number | listpack bytes | deletions? | the block as if sealed
//!   retention     age ms? | bytes? | entries?
//! expiry          1 | the last millisecond
//! touched         1 | ms
//! watch           1 | number
//! session         1 | incarnation count | random u64 LE | last sequence | count | kept reply ...
//! ```

use base::Incarnation;
use bytes::Bytes;

use super::link_values::{put_links, read_links};
use crate::api::error::Fault;
use crate::api::id::{BlockNumber, StreamNumber};
use crate::api::limits::BLOCK_ENTRIES_MAX;
use crate::data::blocks::block::{Block, OpenBlock};
use crate::data::blocks::deletions::{put_deletions, read_deletions};
use crate::data::blocks::tail::Tail;
use crate::data::idempotence::Idempotence;
use crate::data::key::{Key, KeyValue};
use crate::data::stream::{Stream, StreamMeta};
use crate::data::tracked::{Tracked, TrackedNumber};
use crate::data::values::collection::Collection;
use crate::encoding::Encoded;
use crate::encoding::primitives::{Decoder, Put};
use crate::shard::session::Session;

/// The bound on the counters in a restored backup. No real counter reaches it, and a counter below it
/// cannot overflow.
pub(super) const COUNTER_MAX: u64 = 1 << 62;

pub(super) const VERSION: u8 = 1;
/// The encoding version of a stream part that includes the settings and counters for producers' ids.
const VERSION_PRODUCERS: u8 = 2;
/// The encoding version of a stream part that includes a retention, after the fields of `VERSION_PRODUCERS`.
const VERSION_RETENTION: u8 = 3;

/// The version of a stream part that describes a string.
const VERSION_STRING: u8 = 4;
/// The version of a stream part that describes a collection.
const VERSION_COLLECTION: u8 = 5;
/// The encoding version of a stream part that includes the greatest trimmed id, after the fields of
/// `VERSION_RETENTION`.
const VERSION_TRIMMED: u8 = 6;
/// The encoding version of a stream part that includes links, after the fields of `VERSION_TRIMMED`.
pub(super) const VERSION_LINKS: u8 = 7;

/// The version byte of an encoded value, if it is a known version up to `newest`. Otherwise returns the
/// first version, so that decoding the value fails.
pub(super) fn version_of(value: &Bytes, newest: u8) -> u8 {
    let version = value.first().copied();
    version.filter(|version| (VERSION..=newest).contains(version)).unwrap_or(VERSION)
}

pub(crate) fn put_key(key: &Key) -> Bytes {
    let mut to = Vec::new();
    match key.value() {
        KeyValue::Stream(stream) => put_stream(&mut to, stream),
        KeyValue::String(value) => to.put_tagged(VERSION_STRING, &[key.name(), value]),
        KeyValue::Collection(collection) => {
            to.put_tagged(VERSION_COLLECTION, &[key.name()]);
            collection.of_type.put(&mut to);
        }
    }
    to.into()
}

fn put_stream(to: &mut Vec<u8>, stream: &Stream) {
    let version = if stream.links().is_some() {
        VERSION_LINKS
    } else if stream.meta.max_trimmed_id.is_some() {
        VERSION_TRIMMED
    } else if stream.meta.retention.is_set() {
        VERSION_RETENTION
    } else if stream.idempotence.is_used() {
        VERSION_PRODUCERS
    } else {
        VERSION
    };
    to.put_tagged(version, &[&stream.key]);
    to.put_number(stream.meta.length);
    to.put_id(stream.meta.last_id);
    to.put_id(stream.meta.max_deleted_id);
    to.put_number(stream.meta.entries_added);
    to.put_bool(stream.meta.rewound);
    to.put_number(stream.meta.block_next);
    to.put_number(stream.meta.group_next);
    if version >= VERSION_PRODUCERS {
        let idempotence = &stream.idempotence;
        to.put_option(idempotence.duration_ms, Put::put_number);
        to.put_option(idempotence.ids_max, Put::put_number);
        [idempotence.number_next, idempotence.added, idempotence.duplicates, idempotence.dropped]
            .into_iter()
            .for_each(|number| to.put_number(number));
    }
    if version >= VERSION_RETENTION {
        stream.meta.retention.put(to);
    }
    if let Some(links) = stream.links() {
        to.put_option(stream.meta.max_trimmed_id, Put::put_id);
        put_links(to, links);
    } else if let Some(id) = stream.meta.max_trimmed_id {
        to.put_id(id);
    }
}

pub(crate) fn read_key(number: StreamNumber, value: &Bytes) -> Result<Key, Fault> {
    let version = version_of(value, VERSION_LINKS);
    Decoder::decode(value, "stream", version, |from| {
        let name = from.bytes()?;
        let value = match version {
            VERSION_STRING => KeyValue::String(from.copied_bytes()?),
            VERSION_COLLECTION => {
                KeyValue::Collection(Collection::new(Encoded::read(from)?).into())
            }
            _ => KeyValue::Stream(read_stream(from, version)?.into()),
        };
        Ok(Key::saved(number, &name, value))
    })
}

fn read_stream(from: &mut Decoder, version: u8) -> Result<Stream, Fault> {
    let mut meta = StreamMeta {
        length: from.number()?,
        last_id: from.id()?,
        max_deleted_id: from.id()?,
        entries_added: from.number()?,
        rewound: from.bool()?,
        block_next: from.number()?,
        group_next: from.number()?,
        ..StreamMeta::default()
    };
    let idempotence =
        if version >= VERSION_PRODUCERS { read_idempotence(from)? } else { Idempotence::default() };
    if version >= VERSION_RETENTION {
        meta.retention = Encoded::read(from)?;
    }
    if version == VERSION_LINKS {
        meta.max_trimmed_id = from.option(Decoder::id)?;
        meta.links = Some(read_links(from)?.into());
    } else if version == VERSION_TRIMMED {
        meta.max_trimmed_id = Some(from.id()?);
    }
    Ok(Stream {
        meta: Tracked::saved(meta),
        idempotence: Tracked::saved(idempotence),
        ..Stream::default()
    })
}

fn read_idempotence(from: &mut Decoder) -> Result<Idempotence, Fault> {
    Ok(Idempotence {
        duration_ms: from.option(Decoder::number)?,
        ids_max: from.option(Decoder::number)?,
        number_next: from.number()?,
        added: from.number()?,
        duplicates: from.number()?,
        dropped: from.number()?,
        ..Idempotence::default()
    })
}

pub(crate) fn put_tail(tail: &mut Tail) -> Bytes {
    let mut to = vec![VERSION];
    to.put_number(tail.number.0);
    to.put_number(u64::from(tail.listpack_bytes));
    to.put_option(tail.deletions.as_ref(), put_deletions);
    to.put_bytes(&tail.open.snapshot());
    Bytes::from(to)
}

pub(crate) fn read_tail(value: &Bytes) -> Result<Tail, Fault> {
    Decoder::decode(value, "open block", VERSION, |from| {
        let number = BlockNumber(from.number()?);
        let listpack_bytes = from.u32()?;
        // The deletions can only be checked against the block, which follows them.
        let mut deletions = from.clone();
        read_deletions(from, u16::try_from(BLOCK_ENTRIES_MAX).unwrap_or(u16::MAX))?;
        let block = Block::decode(&from.bytes()?)?;
        let open = OpenBlock::reopen(&block);
        let (deletions, live) = read_deletions(&mut deletions, open.entries_count())?;
        Ok(Tail { number, open, live, deletions, listpack_bytes })
    })
}

/// Encodes a value that is a single number: an expiry, a number for WATCH, or the time at which a stream
/// was last touched.
pub(crate) fn put_lone_number(number: u64) -> Bytes {
    let mut to = vec![VERSION];
    to.put_number(number);
    Bytes::from(to)
}

pub(crate) fn read_lone_number(value: &Bytes, what: &'static str) -> Result<TrackedNumber, Fault> {
    Decoder::decode(value, what, VERSION, Decoder::number).map(TrackedNumber::saved)
}

pub(crate) fn put_session(session: &Session) -> Bytes {
    let mut to = vec![VERSION];
    to.put_number(session.incarnation.count);
    to.put_u64_le(session.incarnation.random);
    to.put_number(session.last_applied);
    to.put_size(session.kept.len());
    for reply in &session.kept {
        reply.put(&mut to);
    }
    Bytes::from(to)
}

pub(crate) fn read_session(value: &Bytes) -> Result<Session, Fault> {
    Decoder::decode(value, "session", VERSION, |from| {
        let incarnation = Incarnation { count: from.number()?, random: from.u64_le()? };
        let mut session =
            Session { incarnation, last_applied: from.number()?, ..Session::default() };
        for reply in from.list(Encoded::read)? {
            session.push(reply);
        }
        if session.kept.len() as u64 > session.last_applied {
            return Err(from.damaged("last sequence number"));
        }
        Ok(session)
    })
}
