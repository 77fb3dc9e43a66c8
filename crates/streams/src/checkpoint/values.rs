//! The values of a checkpoint's parts. Each begins with its version. Numbers are LEB128 unless
//! noted otherwise; names and texts are a length and bytes. `header` has the header, and `index_values`
//! the chunks of the block index.
//!
//! ```text
//! stream          1 to 3 | key | length | last id | greatest deleted id | entries added | rewound
//!                 | next block, group number | from 2 on: idempotence
//!                 | in 3: retention
//!   idempotence   duration ms? | ids a producer? | next number | added | duplicates | dropped
//! string          4 | key | value; in the place of a stream
//! collection      5 | key | type u8; in the place of a stream. `collection` has its elements
//! producer chunk  1 | count | (number | added ms | producer | its id | entry id) ...
//! open block      1 | number | listpack bytes | deletions? | the block as if sealed
//!   retention     age ms? | bytes? | entries?
//! group           1 to 7 | name | last id | entries read? | next consumer number | in 1: its consumers
//!                 | from 3 on: policy? | count | number of a deleted consumer ...
//!                 | from 4 on: lost entries | in 5: the end of its pause, ms
//!                 | in 6: the end of its pause? | key and id of its last dead letter
//!                 | in 7: the end of its pause? | its last dead letter? | entries ahead
//!   policy        as in `encoding/policy_values.rs`
//! consumer chunk  1 | count | consumer ...
//!   consumer      number | name | seen ms | active ms?
//! pending chunk   1 to 3 | count | pending ...
//!   pending       ms − previous | seq (− previous where ms is the same) | from 2 on: flags u8
//!                 | consumer, or turn if released | delivered ms | deliveries
//!                 | in 3: the number in its token, or 0
//!   flags         1: the entry was deleted; 2: XNACK released it. Version 1 has neither
//! expiry          1 | the last millisecond
//! touched         1 | ms
//! watch           1 | number
//! session         1 | incarnation count | random u64 LE | last sequence | count | kept reply ...
//! ```

use std::num::NonZeroU64;
use std::sync::Arc;

use base::{EntryId, Incarnation};
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::id::{BlockNumber, StreamNumber};
use crate::api::limits::BLOCK_ENTRIES_MAX;
use crate::data::block::{Block, OpenBlock};
use crate::data::collection::Collection;
use crate::data::deletions::{put_deletions, read_deletions};
use crate::data::group::{Consumer, ConsumerNumber, Group, GroupNumber, Owner, Pending};
use crate::data::idempotence::{Addition, Idempotence};
use crate::data::key_value::KeyValue;
use crate::data::stream::{Changed, Stream};
use crate::data::tail::Tail;
use crate::encoding::collections::COLLECTION_TYPES;
use crate::encoding::primitives::{Put, Reader};
use crate::encoding::reply::{put_reply, read_reply};
use crate::encoding::{put_policy, put_retention, read_policy, read_retention};
use crate::shard::session::Session;

use super::order_values::{put_id_after, read_id_after};

pub(super) const VERSION: u8 = 1;
/// The version of a stream with producers.
const VERSION_PRODUCERS: u8 = 2;
/// The version of a stream with a retention. It describes producers, too.
const VERSION_RETENTION: u8 = 3;

/// The version of a stream part that describes a string.
const VERSION_STRING: u8 = 4;
/// The version of a stream part that describes a collection.
const VERSION_COLLECTION: u8 = 5;
/// The version of a group whose consumers are in chunks. In version 1 the group contains them.
const VERSION_CHUNKED: u8 = 2;
/// The version of a group with a policy, or with deleted consumers that have entries to give back.
const VERSION_POLICY: u8 = 3;
/// The version of a group that has lost entries. It has the fields for a policy, too.
const VERSION_LOSSES: u8 = 4;
/// The version of a group with a pause. It has the fields of version 4.
const VERSION_PAUSE: u8 = 5;
/// The version of a group that knows its last dead letter.
const VERSION_DEAD_LETTER: u8 = 6;
/// The version of a group with MAXBACKLOG that has entries ahead.
const VERSION_BACKLOG: u8 = 7;
/// The version of a pending chunk in which an entry has a flag.
const VERSION_FLAGS: u8 = 2;

/// The version of a pending chunk in which an entry has a token. It has flags, too.
const VERSION_TOKENS: u8 = 3;

/// The version of a value, if it is one up to `newest`; else the first one, with which decoding
/// fails.
pub(super) fn version_of(value: &Bytes, newest: u8) -> u8 {
    let version = value.first().copied();
    version.filter(|version| (VERSION..=newest).contains(version)).unwrap_or(VERSION)
}

pub(crate) fn put_stream(stream: &Stream) -> Bytes {
    if let Some(value) = &stream.value {
        return put_key_value(&stream.key, value);
    }
    let retention = stream.retention.is_set();
    let producers = retention || stream.idempotence.is_used();
    let mut to = vec![match (retention, producers) {
        (true, _) => VERSION_RETENTION,
        (false, true) => VERSION_PRODUCERS,
        (false, false) => VERSION,
    }];
    to.put_bytes(&stream.key);
    to.put_number(stream.length);
    to.put_id(stream.last_id);
    to.put_id(stream.max_deleted_id);
    to.put_number(stream.entries_added);
    to.put_bool(stream.rewound);
    to.put_number(stream.block_next);
    to.put_number(stream.group_next);
    if producers {
        let idempotence = &stream.idempotence;
        to.put_option(idempotence.duration_ms, Put::put_number);
        to.put_option(idempotence.ids_max, Put::put_number);
        [idempotence.number_next, idempotence.added, idempotence.duplicates, idempotence.dropped]
            .into_iter()
            .for_each(|number| to.put_number(number));
    }
    if retention {
        put_retention(&mut to, stream.retention);
    }
    Bytes::from(to)
}

fn put_key_value(key: &Bytes, value: &KeyValue) -> Bytes {
    let mut to = Vec::new();
    match value {
        KeyValue::String(value) => to.put_tagged(VERSION_STRING, &[key, value]),
        KeyValue::Collection(collection) => {
            to.put_tagged(VERSION_COLLECTION, &[key]);
            to.put_choice(&COLLECTION_TYPES, &collection.of_type);
        }
    }
    to.into()
}

pub(crate) fn read_stream(number: StreamNumber, value: &Bytes) -> Result<Stream, Fault> {
    let version = version_of(value, VERSION_COLLECTION);
    Reader::decode(value, "stream", version, |from| {
        let key = Bytes::copy_from_slice(&from.bytes()?);
        let changed = Changed { stored: true, ..Changed::default() };
        if version >= VERSION_STRING {
            let value = Some(match version {
                VERSION_STRING => KeyValue::String(Bytes::copy_from_slice(&from.bytes()?)),
                _ => KeyValue::Collection(Collection::new(from.choice(&COLLECTION_TYPES)?).into()),
            });
            return Ok(Stream { number, key, changed, value, ..Stream::default() });
        }
        let mut stream = Stream {
            number,
            key,
            changed,
            length: from.number()?,
            last_id: from.id()?,
            max_deleted_id: from.id()?,
            entries_added: from.number()?,
            rewound: from.bool()?,
            block_next: from.number()?,
            group_next: from.number()?,
            ..Stream::default()
        };
        if version >= VERSION_PRODUCERS {
            stream.idempotence = read_idempotence(from)?;
        }
        if version >= VERSION_RETENTION {
            stream.retention = read_retention(from)?;
        }
        Ok(stream)
    })
}

fn read_idempotence(from: &mut Reader) -> Result<Idempotence, Fault> {
    let mut idempotence = Idempotence::default();
    idempotence.duration_ms = from.option(Reader::number)?;
    idempotence.ids_max = from.option(Reader::number)?;
    idempotence.number_next = from.number()?;
    idempotence.added = from.number()?;
    idempotence.duplicates = from.number()?;
    idempotence.dropped = from.number()?;
    Ok(idempotence)
}

pub(crate) fn put_producer_chunk(chunk: &[(u64, Addition)]) -> Bytes {
    let mut to = vec![VERSION];
    to.put_list(chunk, |to, (number, addition)| {
        to.put_number(*number);
        to.put_number(addition.added_ms);
        to.put_bytes(&addition.producer);
        to.put_bytes(&addition.id);
        to.put_id(addition.entry);
    });
    Bytes::from(to)
}

pub(crate) fn read_producer_chunk(value: &Bytes) -> Result<Vec<(u64, Addition)>, Fault> {
    Reader::decode(value, "producer chunk", VERSION, |from| {
        from.list(|from| {
            let number = from.number()?;
            let addition = Addition {
                added_ms: from.number()?,
                producer: Bytes::copy_from_slice(&from.bytes()?),
                id: Bytes::copy_from_slice(&from.bytes()?),
                entry: from.id()?,
            };
            Ok((number, addition))
        })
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
    Reader::decode(value, "open block", VERSION, |from| {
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

pub(crate) fn put_group(name: &Bytes, group: &Group) -> Bytes {
    let version = if group.ahead_count > 0 {
        VERSION_BACKLOG
    } else if group.last_dead_letter.is_some() {
        VERSION_DEAD_LETTER
    } else if group.paused_until_ms.is_some() {
        VERSION_PAUSE
    } else if group.lost_count > 0 {
        VERSION_LOSSES
    } else if group.policy.is_some() || !group.leaving.is_empty() {
        VERSION_POLICY
    } else {
        VERSION_CHUNKED
    };
    let mut to = vec![version];
    to.put_bytes(name);
    to.put_id(group.last_id);
    to.put_option(group.entries_read, Put::put_number);
    to.put_number(group.consumer_next);
    if version >= VERSION_POLICY {
        to.put_option(group.policy.as_deref(), put_policy);
        let leaving: Vec<ConsumerNumber> = group.leaving.iter().copied().collect();
        to.put_list(&leaving, |to, number| to.put_number(number.0));
    }
    if version >= VERSION_LOSSES {
        to.put_number(group.lost_count);
    }
    if version == VERSION_BACKLOG {
        to.put_option(group.paused_until_ms, Put::put_number);
        to.put_option(group.last_dead_letter.as_deref(), put_dead_letter);
        to.put_number(group.ahead_count);
    } else if let Some(letter) = &group.last_dead_letter {
        to.put_option(group.paused_until_ms, Put::put_number);
        put_dead_letter(&mut to, letter);
    } else if let Some(until_ms) = group.paused_until_ms {
        to.put_number(until_ms);
    }
    Bytes::from(to)
}

pub(crate) fn read_group(number: GroupNumber, value: &Bytes) -> Result<(Bytes, Group), Fault> {
    let version = version_of(value, VERSION_BACKLOG);
    Reader::decode(value, "group", version, |from| {
        let name = Bytes::copy_from_slice(&from.bytes()?);
        let mut group = Group {
            number,
            last_id: from.id()?,
            entries_read: from.option(Reader::number)?,
            consumer_next: from.number()?,
            stored: true,
            ..Group::default()
        };
        if version >= VERSION_POLICY {
            group.policy = from.option(read_policy)?.map(Arc::new);
            let leaving = from.list(|from| from.number().map(ConsumerNumber))?;
            group.leaving = leaving.into_iter().collect();
        }
        if version >= VERSION_LOSSES {
            group.lost_count = from.number()?;
        }
        if version == VERSION_BACKLOG {
            group.paused_until_ms = from.option(Reader::number)?;
            group.last_dead_letter = from.option(read_dead_letter)?;
            group.ahead_count = from.number()?;
        } else if version == VERSION_DEAD_LETTER {
            group.paused_until_ms = from.option(Reader::number)?;
            group.last_dead_letter = Some(read_dead_letter(from)?);
        } else if version == VERSION_PAUSE {
            group.paused_until_ms = Some(from.number()?);
        } else if version == VERSION_LOSSES && group.lost_count == 0 {
            return Err(from.damaged("a group with losses has none"));
        }
        if version < VERSION_CHUNKED {
            // Group and consumers count as changed, so the next checkpoint writes both in the new
            // version.
            group.changed = true;
            for (number, consumer) in from.list(read_consumer)? {
                let new = group.names.insert(consumer.name.clone(), number).is_none();
                if group.consumers.insert(number, consumer).is_some() || !new {
                    return Err(from.damaged("consumer twice"));
                }
            }
        }
        Ok((name, group))
    })
}

fn put_dead_letter(to: &mut Vec<u8>, (key, id): &(Bytes, EntryId)) {
    to.put_bytes(key);
    to.put_id(*id);
}

fn read_dead_letter(from: &mut Reader) -> Result<Box<(Bytes, EntryId)>, Fault> {
    Ok(Box::new((Bytes::copy_from_slice(&from.bytes()?), from.id()?)))
}

pub(crate) fn put_consumer_chunk(chunk: &[(ConsumerNumber, Consumer)]) -> Bytes {
    let mut to = vec![VERSION];
    to.put_list(chunk, |to, (number, consumer)| {
        to.put_number(number.0);
        to.put_bytes(&consumer.name);
        to.put_number(consumer.seen_ms);
        to.put_option(consumer.active_ms, Put::put_number);
    });
    Bytes::from(to)
}

pub(crate) fn read_consumer_chunk(value: &Bytes) -> Result<Vec<(ConsumerNumber, Consumer)>, Fault> {
    Reader::decode(value, "consumer chunk", VERSION, |from| from.list(read_consumer))
}

fn read_consumer(from: &mut Reader) -> Result<(ConsumerNumber, Consumer), Fault> {
    let number = ConsumerNumber(from.number()?);
    let consumer = Consumer {
        name: Bytes::copy_from_slice(&from.bytes()?),
        seen_ms: from.number()?,
        active_ms: from.option(Reader::number)?,
        ..Consumer::default()
    };
    Ok((number, consumer))
}

/// The flags of a pending entry, in chunks that have any.
const DELETED: u8 = 1;
const RELEASED: u8 = 2;

fn flags_of(pending: &Pending) -> u8 {
    let is_released = matches!(pending.owner, Owner::Released { .. });
    u8::from(pending.entry_deleted) * DELETED + u8::from(is_released) * RELEASED
}

pub(crate) fn put_pending_chunk(chunk: &[(EntryId, Pending)]) -> Bytes {
    let needed = |(_, pending): &(EntryId, Pending)| match (pending.token, flags_of(pending)) {
        (Some(_), _) => VERSION_TOKENS,
        (None, 0) => VERSION,
        (None, _) => VERSION_FLAGS,
    };
    let version = chunk.iter().map(needed).max().unwrap_or(VERSION);
    let mut to = vec![version];
    let mut previous = EntryId::MIN;
    to.put_list(chunk, |to, (id, pending)| {
        put_id_after(to, previous, *id);
        if version >= VERSION_FLAGS {
            to.put_u8(flags_of(pending));
        }
        to.put_number(match pending.owner {
            Owner::Consumer(number) => number.0,
            Owner::Released { turn } => turn,
        });
        to.put_number(pending.delivered_ms);
        to.put_number(pending.deliveries);
        if version >= VERSION_TOKENS {
            to.put_number(pending.token.map_or(0, NonZeroU64::get));
        }
        previous = *id;
    });
    Bytes::from(to)
}

pub(crate) fn read_pending_chunk(value: &Bytes) -> Result<Vec<(EntryId, Pending)>, Fault> {
    let version = version_of(value, VERSION_TOKENS);
    Reader::decode(value, "pending chunk", version, |from| {
        let mut previous = EntryId::MIN;
        let items = from.list(|from| {
            previous = read_id_after(from, previous)?;
            let flags = if version >= VERSION_FLAGS { from.u8()? } else { 0 };
            if flags > DELETED + RELEASED {
                return Err(from.damaged("flags of a pending entry"));
            }
            let number = from.number()?;
            let pending = Pending {
                owner: match flags & RELEASED {
                    0 => Owner::Consumer(ConsumerNumber(number)),
                    _ => Owner::Released { turn: number },
                },
                delivered_ms: from.number()?,
                deliveries: from.number()?,
                entry_deleted: flags & DELETED != 0,
                token: NonZeroU64::new(if version >= VERSION_TOKENS { from.number()? } else { 0 }),
            };
            Ok((previous, pending))
        })?;
        Ok(items)
    })
}

/// An expiry, a number for WATCH, or when a stream was touched.
pub(crate) fn put_lone_number(number: u64) -> Bytes {
    let mut to = vec![VERSION];
    to.put_number(number);
    Bytes::from(to)
}

pub(crate) fn read_lone_number(value: &Bytes, what: &'static str) -> Result<u64, Fault> {
    Reader::decode(value, what, VERSION, Reader::number)
}

pub(crate) fn put_session(session: &Session) -> Bytes {
    let mut to = vec![VERSION];
    to.put_number(session.incarnation.count);
    to.put_u64_le(session.incarnation.random);
    to.put_number(session.last_applied);
    to.put_size(session.kept.len());
    for reply in &session.kept {
        put_reply(&mut to, reply);
    }
    Bytes::from(to)
}

pub(crate) fn read_session(value: &Bytes) -> Result<Session, Fault> {
    Reader::decode(value, "session", VERSION, |from| {
        let incarnation = Incarnation { count: from.number()?, random: from.u64_le()? };
        let mut session =
            Session { incarnation, last_applied: from.number()?, ..Session::default() };
        for reply in from.list(read_reply)? {
            session.push(reply);
        }
        if session.kept.len() as u64 > session.last_applied {
            return Err(from.damaged("last sequence number"));
        }
        Ok(session)
    })
}
