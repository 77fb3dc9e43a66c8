//! Encodes the queries and outcomes that a gateway and a leader exchange. They are never stored on
//! disk. The encoding of a single query or reply is defined in `streams`.
//!
//! ```text
//! queries   count u32, each: length u32, query; then, unless it is 0 and no bounds follow, splits u16;
//!           then, for a leader on another node, the bounds of each reply: reserved bytes u32, most bytes to read u32 (0: none)
//! outcome   0, count u32, each: length u32, reply
//!           | a `RequestError` as Borsh lays it out
//! in place of the reply to a command:   254 withheld, bytes u64 | 255 lost
//! collection   incarnation's count u64, its random number u64, sequence number u64, reserved bytes u64
//!
//! follower's read   a `Follower` as Borsh lays it out, queries
//! reply to a read   outcome | 3 delegated, index u64, stamp u64
//! ```

use base::{Fields, Incarnation, NodeId};
use borsh::BorshDeserialize;
use bytes::{BufMut, Bytes};
use replica::runtime::types::RunReply;
use shard_api::ReplyBounds;
use streams::Origin;
use streams::command::Stamp;
use streams::query::Query;
use streams::reply::{Entry, Reply};

use crate::peers::layout::encode;
use crate::requests::queued::{CollectRequest, Follower, Queries, ReadReply, RequestError};

/// The tag of an outcome with replies. The others are those of [`RequestError`].
const REPLIES: u8 = 0;

/// These stand in place of the reply to a command. An encoded reply begins with its version, which is far lower.
const REPLY_WITHHELD: u8 = 254;
const REPLY_LOST: u8 = 255;

/// The tag of a reply that leaves the queries to the follower.
const DELEGATED: u8 = 3;

/// A message from a peer doesn't decode.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot decode a gateway's message")]
pub struct Malformed;

/// A reply to a query or to a command, as an item of an outcome.
pub trait OutcomeItem: Sized {
    fn approximate_bytes(&self) -> usize;
    fn put(&self, out: &mut Vec<u8>);
    fn read(bytes: &Bytes) -> Result<Self, Malformed>;
}

impl OutcomeItem for Reply<Entry> {
    fn approximate_bytes(&self) -> usize {
        self.approximate_bytes()
    }

    fn put(&self, out: &mut Vec<u8>) {
        self.encode_into(out);
    }

    fn read(bytes: &Bytes) -> Result<Self, Malformed> {
        Self::decode(bytes).map_err(|_| Malformed)
    }
}

impl OutcomeItem for RunReply {
    fn approximate_bytes(&self) -> usize {
        match self {
            Self::Given(reply) => reply.approximate_bytes(),
            Self::Withheld { .. } | Self::Lost => size_of::<u64>(),
        }
    }

    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Self::Given(reply) => reply.put(out),
            Self::Withheld { bytes } => {
                out.put_u8(REPLY_WITHHELD);
                out.put_u64_le(*bytes);
            }
            Self::Lost => out.put_u8(REPLY_LOST),
        }
    }

    fn read(bytes: &Bytes) -> Result<Self, Malformed> {
        match &bytes[..] {
            [REPLY_WITHHELD, size @ ..] => Ok(Self::Withheld {
                bytes: u64::from_le_bytes(size.try_into().map_err(|_| Malformed)?),
            }),
            [REPLY_LOST] => Ok(Self::Lost),
            _ => Reply::read(bytes).map(Self::Given),
        }
    }
}

pub fn encode_outcome<T: OutcomeItem>(outcome: &Result<Vec<T>, RequestError>) -> Bytes {
    let replies = match outcome {
        Ok(replies) => replies,
        Err(error) => return encode(error),
    };
    // Replies can be megabytes long. A buffer that grew step by step would leave its smaller copies with the
    // allocator, and no budget counts those.
    let mut out = Vec::with_capacity(replies.iter().map(T::approximate_bytes).sum());
    out.put_u8(REPLIES);
    put_list(&mut out, replies, T::put);
    out.into()
}

/// An outcome without replies, which is the same for commands and queries.
pub fn encode_error(error: RequestError) -> Bytes {
    encode(error)
}

pub(crate) fn decode_outcome<T: OutcomeItem>(
    bytes: Bytes,
) -> Result<Result<Vec<T>, RequestError>, Malformed> {
    match bytes.first().copied() {
        Some(REPLIES) => match list(&bytes.slice(1..), T::read)? {
            (replies, []) => Ok(Ok(replies)),
            _ => Err(Malformed),
        },
        _ => borsh::from_slice(&bytes).map(Err).map_err(|_| Malformed),
    }
}

pub(crate) fn encode_collection(request: CollectRequest) -> Bytes {
    let CollectRequest { origin: Origin { incarnation, .. }, sequence, bytes } = request;
    [incarnation.count, incarnation.random, sequence, bytes].map(u64::to_le_bytes).concat().into()
}

/// Decodes the request of the gateway on `node`.
pub fn decode_collection(node: NodeId, bytes: &[u8]) -> Result<CollectRequest, Malformed> {
    let mut fields = Fields::new(bytes, Malformed);
    let incarnation = Incarnation { count: fields.u64()?, random: fields.u64()? };
    let origin = Origin { node, read_session: None, incarnation };
    let request = CollectRequest { origin, sequence: fields.u64()?, bytes: fields.u64()? };
    if fields.rest().is_empty() { Ok(request) } else { Err(Malformed) }
}

pub(crate) fn encode_queries(queries: &Queries) -> Bytes {
    let mut out = Vec::new();
    put_queries(&mut out, queries);
    out.into()
}

fn put_queries(out: &mut Vec<u8>, queries: &Queries) {
    put_list(out, &queries.list, |query, out| out.put_slice(&query.encode()));
    if queries.splits > 0 || !queries.bounds.is_empty() {
        out.put_u16_le(queries.splits);
    }
    for bounds in &queries.bounds {
        out.put_u32_le(bounds.reserved_bytes.unwrap_or(0));
        out.put_u32_le(bounds.read_bytes_max.unwrap_or(0));
    }
}

pub fn decode_queries(bytes: Bytes) -> Result<Queries, Malformed> {
    let (list, rest) = list(&bytes, |bytes| Query::decode(bytes).map_err(|_| Malformed))?;
    let (splits, bounds) = match rest {
        [] => (0, rest),
        [_] | [0, 0] => return Err(Malformed),
        [low, high, bounds @ ..] => (u16::from_le_bytes([*low, *high]), bounds),
    };
    let bounds = decode_bounds(bounds)?;
    if !bounds.is_empty() && bounds.len() != list.len() {
        return Err(Malformed);
    }
    Ok(Queries { splits, list, bounds })
}

fn decode_bounds(bytes: &[u8]) -> Result<Vec<ReplyBounds>, Malformed> {
    let of_query = |bytes| {
        let mut fields = Fields::new(bytes, Malformed);
        let mut limit = || fields.u32().map(|bytes| Some(bytes).filter(|it| *it > 0));
        Ok(ReplyBounds { reserved_bytes: limit()?, read_bytes_max: limit()? })
    };
    bytes.chunks(2 * size_of::<u32>()).map(of_query).collect()
}

pub(crate) fn encode_follower_read(follower: &Follower, queries: &Queries) -> Bytes {
    let mut out = encode(follower).into();
    put_queries(&mut out, queries);
    out.into()
}

/// Decodes a read request from the follower `node`: the state of its replica, and the queries.
pub fn decode_follower_read(node: NodeId, bytes: &Bytes) -> Result<(Follower, Queries), Malformed> {
    let mut rest = &bytes[..];
    let follower = Follower::deserialize(&mut rest).map_err(|_| Malformed)?;
    Ok((Follower { node, ..follower }, decode_queries(bytes.slice_ref(rest))?))
}

pub fn encode_read_reply(reply: Result<ReadReply, RequestError>) -> Bytes {
    match reply {
        Ok(ReadReply::Delegated { index, stamp }) => encode((DELEGATED, index, stamp.now_ms)),
        Ok(ReadReply::Replies(replies)) => encode_outcome(&Ok(replies)),
        Err(error) => encode_error(error),
    }
}

pub(crate) fn decode_read_reply(
    bytes: Bytes,
) -> Result<Result<ReadReply, RequestError>, Malformed> {
    let Some(rest) = bytes.strip_prefix(&[DELEGATED]) else {
        return Ok(decode_outcome(bytes)?.map(ReadReply::Replies));
    };
    let (index, now_ms) = borsh::from_slice(rest).map_err(|_| Malformed)?;
    Ok(Ok(ReadReply::Delegated { index, stamp: Stamp { now_ms } }))
}

fn put_list<T>(out: &mut Vec<u8>, items: &[T], put: impl Fn(&T, &mut Vec<u8>)) {
    let length = |length: usize| u32::try_from(length).expect("a message is far below 4 GiB");
    out.put_u32_le(length(items.len()));
    for item in items {
        // The length is known only once the item is written.
        let length_at = out.len();
        out.put_u32_le(0);
        let item_at = out.len();
        put(item, out);
        let item_length = length(out.len() - item_at);
        out[length_at..item_at].copy_from_slice(&item_length.to_le_bytes());
    }
}

/// Decodes a list, and returns the bytes behind it, too.
fn list<T>(
    bytes: &Bytes,
    read: impl Fn(&Bytes) -> Result<T, Malformed>,
) -> Result<(Vec<T>, &[u8]), Malformed> {
    let mut fields = Fields::new(bytes, Malformed);
    let mut items = Vec::new();
    for _ in 0..fields.u32()? {
        items.push(read(&bytes.slice_ref(fields.bytes()?))?);
    }
    Ok((items, fields.rest()))
}

#[cfg(test)]
mod tests {
    use base::EntryId;
    use streams::error::Refusal;

    use super::*;

    #[test]
    fn messages_round_trip_and_truncated_ones_are_refused() {
        let entry = Entry { id: EntryId::new(7, 9), fields: Some(streams::Texts::of(["f"])) };
        let replies = vec![Reply::Ok, Reply::Entries(vec![entry]), Reply::Refused(Refusal::Stale)];
        let replies = replies
            .into_iter()
            .map(RunReply::Given)
            .chain([RunReply::Withheld { bytes: 1 << 40 }, RunReply::Lost])
            .collect();
        for outcome in [
            Ok(replies),
            Ok(Vec::new()),
            Err(RequestError::NotLeader(None)),
            Err(RequestError::NotLeader(Some(NodeId(3)))),
            Err(RequestError::OutcomeUnknown),
        ] {
            let bytes = encode_outcome(&outcome);
            assert_eq!(decode_outcome(bytes.clone()), Ok(outcome));
            for cut in 0..bytes.len() {
                assert_eq!(
                    decode_outcome::<RunReply>(bytes.slice(..cut)),
                    Err(Malformed),
                    "cut at {cut}"
                );
            }
        }
        let queries = vec![Query::KeysCount, Query::Length { key: Bytes::from_static(b"k") }];
        let after_split = Queries { bounds: Vec::new(), splits: 3, list: queries.clone() };
        assert_eq!(decode_queries(encode_queries(&after_split)), Ok(after_split));
        let queries = Queries { bounds: Vec::new(), splits: 0, list: queries };
        let bytes = encode_queries(&queries);
        assert_eq!(decode_queries(bytes.clone()), Ok(queries));
        for cut in 0..bytes.len() {
            assert_eq!(decode_queries(bytes.slice(..cut)), Err(Malformed), "cut at {cut}");
        }
    }

    #[test]
    fn large_replies_are_encoded_into_a_buffer_of_their_size() {
        let fields = Some(streams::Texts::of([vec![b'x'; 100_000]]));
        let reply = Reply::Entries(vec![Entry { id: EntryId::new(7, 9), fields }; 3]);
        let buffer = Vec::from(encode_outcome(&Ok(vec![reply; 3])));
        assert!(buffer.capacity() < buffer.len() + 1000, "{} bytes", buffer.capacity());
    }

    #[test]
    fn the_read_of_a_follower_and_its_delegation_have_the_documented_bytes() {
        let follower = Follower { node: NodeId(2), term: 7, answers_up_to: Some(9) };
        let read = encode_follower_read(&follower, &Queries::default());
        assert_eq!(&read[..], b"\x07\0\0\0\0\0\0\0\x01\x09\0\0\0\0\0\0\0\0\0\0\0");
        assert_eq!(decode_follower_read(NodeId(2), &read), Ok((follower, Queries::default())));
        let cut = |length| decode_follower_read(NodeId(2), &read.slice(..length));
        assert!((0..read.len()).all(|length| cut(length).is_err()));

        let delegated = Ok(ReadReply::Delegated { index: 5, stamp: Stamp { now_ms: 6 } });
        let reply = encode_read_reply(delegated.clone());
        assert_eq!(&reply[..], b"\x03\x05\0\0\0\0\0\0\0\x06\0\0\0\0\0\0\0");
        assert_eq!(decode_read_reply(reply.clone()), Ok(delegated));
        assert!((0..reply.len()).all(|length| decode_read_reply(reply.slice(..length)).is_err()));
    }

    #[test]
    fn a_collection_has_the_documented_bytes() {
        let incarnation = Incarnation { count: 1, random: 2 };
        let origin = Origin { node: NodeId(9), read_session: None, incarnation };
        let request = CollectRequest { origin, sequence: 3, bytes: 4 };
        let bytes = encode_collection(request);
        assert_eq!(bytes, [1, 2, 3, 4].map(u64::to_le_bytes).concat());
        assert_eq!(decode_collection(NodeId(9), &bytes), Ok(request));
        assert_eq!(decode_collection(NodeId(9), &bytes[1..]), Err(Malformed));
    }

    #[test]
    fn the_bounds_of_replies_follow_the_queries() {
        let bounds = vec![ReplyBounds { reserved_bytes: Some(0x4000), read_bytes_max: None }];
        let queries = Queries { splits: 0, list: vec![Query::KeysCount], bounds };
        let bytes = encode_queries(&queries);
        assert!(bytes.ends_with(&[0, 0, 0, 0x40, 0, 0, 0, 0, 0, 0]));
        assert_eq!(decode_queries(bytes.slice(..bytes.len() - 1)), Err(Malformed));
        assert_eq!(decode_queries(bytes), Ok(queries));
    }
}
