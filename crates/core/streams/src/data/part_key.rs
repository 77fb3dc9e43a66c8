//! The keys of a checkpoint's parts. `checkpoint::values` describes the values.
//!
//! ```text
//! "s" stream u64                          prefix of all parts of a stream
//! "s" stream 1                            its key and counters
//! "s" stream 2 chunk u64                  a chunk of the loose entries of its block index
//! "s" stream 3                            its open block
//! "s" stream 4 group u64                  prefix of all parts of a group
//! "s" stream 4 group 1                    its name and position
//! "s" stream 4 group 2 chunk u64          a chunk of its pending entries
//! "s" stream 4 group 3 chunk u64          a chunk of its consumers
//! "s" stream 4 group 4 chunk u64          a chunk of the keys of its pending and blocked entries
//! "s" stream 4 group 5 chunk u64          a chunk of its line of keys, for FAIRBY
//! "s" stream 4 group 6 chunk u64          a chunk of the times of its last deliveries, for RATE
//! "s" stream 4 group 7 chunk u64          a chunk of the reasons of its pending entries
//! "s" stream 4 group 8 chunk u64          a chunk of the cancelled jobs ahead of it
//! "s" stream 4 group 9 chunk u64          a chunk of its cancelled runs
//! "s" stream 4 group 10 chunk u64         a chunk of the marks of its jobs
//! "s" stream 5 block u64                  a sealed block
//! "s" stream 6 chunk u64                  a chunk of its request ids with their texts
//! "s" stream 7 page u64                   a page of its block index
//! "s" stream 8 chunk u64                  a chunk of the summaries of those pages
//! "s" stream 9                            the counters of its timetable
//! "s" stream 10 chunk u64                 a chunk of the summaries of its pages of scheduled entries
//! "s" stream 11 chunk u64                 a chunk of the summaries of its pages of their names
//! "s" stream 12 number u64                a page of its timetable, or a long text that belongs to one
//! "s" stream 13 part u64                  elements, if the key is a collection
//! "s" stream 14 tier u64 chunk u64        a chunk of the fingerprints of its request ids
//! "s" stream 15 list u64 chunk u64        a chunk of the summaries of the pages of a group's outcomes
//! "s" stream 16 list u64 chunk u64        a chunk of the summaries of the pages of their ages
//! "s" stream 17 number u64                a long text of an outcome that may be archived
//! "s" stream 20                           when it was last touched, for IDLE-MS
//! "s" stream 60                           its expiry
//! "s" stream 61                           its number for WATCH
//! "r" stream u64 piece u64                a piece of a stream that is being restored
//! "r" stream 255                          how far that is, under rules V11
//! "x" node u64                            the session of a gateway
//! "x" node u64 session u16                one of its read sessions
//! ```
//! Numbers are big-endian, so that the keys have the order of the numbers.

use base::{Fields, NodeId};
use bytes::Bytes;

use crate::api::id::{BlockKey, BlockNumber, PageNumber, StreamNumber};
use crate::api::limits::PAGE_BLOCKS;
use crate::api::lost::LostBlocks;
use crate::api::schedule::TimetableKey;
use crate::api::session::{ReadSession, SessionId};

use super::groups::group::GroupNumber;
use super::idempotence::window::Tier;
use super::timetable::outcome::ListNumber;
use super::timetable::parts::FIRST_ARCHIVABLE;

const STREAM: u8 = b's';
const SESSION: u8 = b'x';
const RESTORING: u8 = b'r';

const META: u8 = 1;
const INDEX: u8 = 2;
const TAIL: u8 = 3;
const GROUP: u8 = 4;
const BLOCK: u8 = 5;
const PRODUCERS: u8 = 6;
const INDEX_PAGE: u8 = 7;
const SUMMARIES: u8 = 8;
const TIMETABLE: u8 = 9;
const TIMETABLE_ENTRIES: u8 = 10;
const TIMETABLE_NAMES: u8 = 11;
const TIMETABLE_FETCHED: u8 = 12;
const ELEMENTS: u8 = 13;
const FINGERPRINTS: u8 = 14;
const OUTCOMES: u8 = 15;
const OUTCOME_AGES: u8 = 16;
const ARCHIVABLE_TEXT: u8 = 17;
const TOUCHED: u8 = 20;
const EXPIRY: u8 = 60;
const WATCH: u8 = 61;

/// The last byte of the key of a restore's progress part. It makes that key sort after the keys of all pieces.
const PROGRESS: u8 = 255;

const GROUP_META: u8 = 1;
const GROUP_PENDING: u8 = 2;
const GROUP_CONSUMERS: u8 = 3;
const GROUP_KEYS: u8 = 4;
const GROUP_TURNS: u8 = 5;
const GROUP_RATE: u8 = 6;
const GROUP_REASONS: u8 = 7;
const GROUP_CANCELLED: u8 = 8;
const GROUP_CANCELLED_RUNS: u8 = 9;
const GROUP_MARKS: u8 = 10;

/// The decoded key of a checkpoint part. A part is one key and value that a checkpoint stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PartKey {
    Stream(StreamNumber),
    IndexChunk(StreamNumber, u64),
    IndexPage(StreamNumber, PageNumber),
    SummaryChunk(StreamNumber, u64),
    Tail(StreamNumber),
    Group(StreamNumber, GroupNumber),
    PendingChunk(StreamNumber, GroupNumber, u64),
    ConsumerChunk(StreamNumber, GroupNumber, u64),
    KeyChunk(StreamNumber, GroupNumber, u64),
    TurnChunk(StreamNumber, GroupNumber, u64),
    RateChunk(StreamNumber, GroupNumber, u64),
    ReasonChunk(StreamNumber, GroupNumber, u64),
    CancelledChunk(StreamNumber, GroupNumber, u64),
    CancelledRunChunk(StreamNumber, GroupNumber, u64),
    MarkChunk(StreamNumber, GroupNumber, u64),
    Block(BlockKey),
    Touched(StreamNumber),
    Expiry(StreamNumber),
    Watch(StreamNumber),
    ProducerChunk(StreamNumber, u64),
    FingerprintChunk(StreamNumber, Tier, u64),
    Timetable(StreamNumber, TimetablePart),
    Elements(StreamNumber, u64),
    Session(SessionId),
    Piece(StreamNumber, u64),
    Progress(StreamNumber),
}

/// A part with scheduled entries or outcomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimetablePart {
    Counters,
    EntrySummaries(u64),
    NameSummaries(u64),
    Fetched(u64),
    OutcomeSummaries(ListNumber, u64),
    AgeSummaries(ListNumber, u64),
}

impl PartKey {
    pub(crate) fn encode(self) -> Bytes {
        let mut key = Vec::with_capacity(27);
        match self {
            Self::Session(SessionId { node, read_session }) => {
                key.push(SESSION);
                key.extend_from_slice(&node.0.to_be_bytes());
                key.extend(
                    read_session.iter().flat_map(|read_session| read_session.0.to_be_bytes()),
                );
            }
            Self::Piece(stream, piece) => {
                key.extend_from_slice(&pieces_prefix(stream));
                key.extend_from_slice(&piece.to_be_bytes());
            }
            Self::Progress(stream) => {
                key.extend_from_slice(&pieces_prefix(stream));
                key.push(PROGRESS);
            }
            Self::Stream(stream) => put(&mut key, stream, META, &[]),
            Self::IndexChunk(stream, chunk) => put(&mut key, stream, INDEX, &[chunk]),
            Self::IndexPage(stream, page) => put(&mut key, stream, INDEX_PAGE, &[page.0]),
            Self::SummaryChunk(stream, chunk) => put(&mut key, stream, SUMMARIES, &[chunk]),
            Self::Tail(stream) => put(&mut key, stream, TAIL, &[]),
            Self::Group(stream, group) => {
                put(&mut key, stream, GROUP, &[group.0]);
                key.push(GROUP_META);
            }
            Self::PendingChunk(stream, group, chunk) => {
                put_chunk(&mut key, stream, group, GROUP_PENDING, chunk)
            }
            Self::ConsumerChunk(stream, group, chunk) => {
                put_chunk(&mut key, stream, group, GROUP_CONSUMERS, chunk)
            }
            Self::KeyChunk(stream, group, chunk) => {
                put_chunk(&mut key, stream, group, GROUP_KEYS, chunk)
            }
            Self::TurnChunk(stream, group, chunk) => {
                put_chunk(&mut key, stream, group, GROUP_TURNS, chunk)
            }
            Self::RateChunk(stream, group, chunk) => {
                put_chunk(&mut key, stream, group, GROUP_RATE, chunk)
            }
            Self::ReasonChunk(stream, group, chunk) => {
                put_chunk(&mut key, stream, group, GROUP_REASONS, chunk)
            }
            Self::CancelledChunk(stream, group, chunk) => {
                put_chunk(&mut key, stream, group, GROUP_CANCELLED, chunk)
            }
            Self::MarkChunk(stream, group, chunk) => {
                put_chunk(&mut key, stream, group, GROUP_MARKS, chunk)
            }
            Self::CancelledRunChunk(stream, group, chunk) => {
                put_chunk(&mut key, stream, group, GROUP_CANCELLED_RUNS, chunk)
            }
            Self::Touched(stream) => put(&mut key, stream, TOUCHED, &[]),
            Self::Expiry(stream) => put(&mut key, stream, EXPIRY, &[]),
            Self::Watch(stream) => put(&mut key, stream, WATCH, &[]),
            Self::Block(block) => put(&mut key, block.stream, BLOCK, &[block.block.0]),
            Self::ProducerChunk(stream, chunk) => put(&mut key, stream, PRODUCERS, &[chunk]),
            Self::FingerprintChunk(stream, tier, chunk) => {
                put(&mut key, stream, FINGERPRINTS, &[tier as u64, chunk])
            }
            Self::Elements(stream, part) => put(&mut key, stream, ELEMENTS, &[part]),
            Self::Timetable(stream, part) => put_timetable(&mut key, stream, part),
        }
        Bytes::from(key)
    }

    /// The stream that the part belongs to.
    pub(crate) fn stream(self) -> Option<StreamNumber> {
        match self {
            Self::Session(_) => None,
            Self::Block(BlockKey { stream, .. })
            | Self::Stream(stream)
            | Self::IndexChunk(stream, _)
            | Self::IndexPage(stream, _)
            | Self::SummaryChunk(stream, _)
            | Self::Progress(stream)
            | Self::Tail(stream)
            | Self::Group(stream, _)
            | Self::PendingChunk(stream, ..)
            | Self::ConsumerChunk(stream, ..)
            | Self::KeyChunk(stream, ..)
            | Self::TurnChunk(stream, ..)
            | Self::RateChunk(stream, ..)
            | Self::ReasonChunk(stream, ..)
            | Self::CancelledChunk(stream, ..)
            | Self::CancelledRunChunk(stream, ..)
            | Self::MarkChunk(stream, ..)
            | Self::Touched(stream)
            | Self::Expiry(stream)
            | Self::Watch(stream)
            | Self::ProducerChunk(stream, _)
            | Self::FingerprintChunk(stream, ..)
            | Self::Timetable(stream, _)
            | Self::Elements(stream, _)
            | Self::Piece(stream, _) => Some(stream),
        }
    }

    /// The part that a key names; `None` if no part has this key.
    pub(crate) fn decode(key: &[u8]) -> Option<Self> {
        let mut from = Fields::new(key, ());
        let part = Self::read(&mut from).ok()?;
        from.rest().is_empty().then_some(part)
    }

    fn read(from: &mut Fields<'_, ()>) -> Result<Self, ()> {
        let first = from.u8()?;
        let owner = number(from)?;
        let stream = StreamNumber(owner);
        let kind = match first {
            SESSION => {
                let read_session = from.array().ok().map(u16::from_be_bytes).map(ReadSession);
                return Ok(Self::Session(SessionId { node: NodeId(owner), read_session }));
            }
            RESTORING if from.rest() == [PROGRESS] => {
                return from.u8().map(|_| Self::Progress(stream));
            }
            RESTORING => return Ok(Self::Piece(stream, number(from)?)),
            STREAM => from.u8()?,
            _ => return Err(()),
        };
        Ok(match kind {
            META => Self::Stream(stream),
            INDEX => Self::IndexChunk(stream, number(from)?),
            INDEX_PAGE => Self::IndexPage(stream, PageNumber(number(from)?)),
            SUMMARIES => Self::SummaryChunk(stream, number(from)?),
            TAIL => Self::Tail(stream),
            GROUP => {
                let group = GroupNumber(number(from)?);
                match from.u8()? {
                    GROUP_META => Self::Group(stream, group),
                    GROUP_PENDING => Self::PendingChunk(stream, group, number(from)?),
                    GROUP_CONSUMERS => Self::ConsumerChunk(stream, group, number(from)?),
                    GROUP_KEYS => Self::KeyChunk(stream, group, number(from)?),
                    GROUP_TURNS => Self::TurnChunk(stream, group, number(from)?),
                    GROUP_RATE => Self::RateChunk(stream, group, number(from)?),
                    GROUP_REASONS => Self::ReasonChunk(stream, group, number(from)?),
                    GROUP_CANCELLED => Self::CancelledChunk(stream, group, number(from)?),
                    GROUP_MARKS => Self::MarkChunk(stream, group, number(from)?),
                    GROUP_CANCELLED_RUNS => Self::CancelledRunChunk(stream, group, number(from)?),
                    _ => return Err(()),
                }
            }
            BLOCK => Self::Block(BlockKey { stream, block: BlockNumber(number(from)?) }),
            PRODUCERS => Self::ProducerChunk(stream, number(from)?),
            ELEMENTS => Self::Elements(stream, number(from)?),
            FINGERPRINTS => {
                let tier = *Tier::ALL.get(number(from)? as usize).ok_or(())?;
                Self::FingerprintChunk(stream, tier, number(from)?)
            }
            TOUCHED => Self::Touched(stream),
            EXPIRY => Self::Expiry(stream),
            WATCH => Self::Watch(stream),
            _ => Self::Timetable(stream, read_timetable(kind, from)?),
        })
    }
}

fn read_timetable(kind: u8, from: &mut Fields<'_, ()>) -> Result<TimetablePart, ()> {
    Ok(match kind {
        TIMETABLE => TimetablePart::Counters,
        TIMETABLE_ENTRIES => TimetablePart::EntrySummaries(number(from)?),
        TIMETABLE_NAMES => TimetablePart::NameSummaries(number(from)?),
        TIMETABLE_FETCHED => match number(from)? {
            number @ ..FIRST_ARCHIVABLE => TimetablePart::Fetched(number),
            _ => return Err(()),
        },
        ARCHIVABLE_TEXT => match number(from)? {
            number @ FIRST_ARCHIVABLE.. => TimetablePart::Fetched(number),
            _ => return Err(()),
        },
        OUTCOMES => TimetablePart::OutcomeSummaries(ListNumber(number(from)?), number(from)?),
        OUTCOME_AGES => TimetablePart::AgeSummaries(ListNumber(number(from)?), number(from)?),
        _ => return Err(()),
    })
}

fn number(from: &mut Fields<'_, ()>) -> Result<u64, ()> {
    from.array().map(u64::from_be_bytes)
}

/// The prefix of all parts of all streams.
pub(crate) fn streams_prefix() -> Bytes {
    Bytes::from_static(&[STREAM])
}

fn put(key: &mut Vec<u8>, stream: StreamNumber, kind: u8, numbers: &[u64]) {
    key.push(STREAM);
    key.extend_from_slice(&stream.0.to_be_bytes());
    key.push(kind);
    for number in numbers {
        key.extend_from_slice(&number.to_be_bytes());
    }
}

fn put_chunk(key: &mut Vec<u8>, stream: StreamNumber, group: GroupNumber, kind: u8, chunk: u64) {
    put(key, stream, GROUP, &[group.0]);
    key.push(kind);
    key.extend_from_slice(&chunk.to_be_bytes());
}

fn put_timetable(key: &mut Vec<u8>, stream: StreamNumber, part: TimetablePart) {
    match part {
        TimetablePart::Counters => put(key, stream, TIMETABLE, &[]),
        TimetablePart::EntrySummaries(chunk) => put(key, stream, TIMETABLE_ENTRIES, &[chunk]),
        TimetablePart::NameSummaries(chunk) => put(key, stream, TIMETABLE_NAMES, &[chunk]),
        TimetablePart::Fetched(number @ FIRST_ARCHIVABLE..) => {
            put(key, stream, ARCHIVABLE_TEXT, &[number])
        }
        TimetablePart::Fetched(number) => put(key, stream, TIMETABLE_FETCHED, &[number]),
        TimetablePart::OutcomeSummaries(list, chunk) => {
            put(key, stream, OUTCOMES, &[list.0, chunk])
        }
        TimetablePart::AgeSummaries(list, chunk) => {
            put(key, stream, OUTCOME_AGES, &[list.0, chunk])
        }
    }
}

/// The key under which a page of scheduled entries is stored, or the long fields of one.
pub fn timetable_part_key(part: TimetableKey) -> Bytes {
    PartKey::Timetable(part.stream, TimetablePart::Fetched(part.number)).encode()
}

/// The prefixes of all keys that [`timetable_part_key`] returns for a stream.
pub(crate) fn timetable_parts_prefixes(stream: StreamNumber) -> [Bytes; 2] {
    [TIMETABLE_FETCHED, ARCHIVABLE_TEXT]
        .map(|kind| [&stream_prefix(stream)[..], &[kind]].concat().into())
}

/// The stream and the position of a part that may be archived, if it is the long text of an outcome.
pub fn text_of_part(key: &[u8]) -> Option<(StreamNumber, u64)> {
    match PartKey::decode(key) {
        Some(PartKey::Timetable(stream, TimetablePart::Fetched(number))) => {
            Some((stream, number.checked_sub(FIRST_ARCHIVABLE)?))
        }
        _ => None,
    }
}

/// The key under which a sealed block is stored. The value is
/// [`Block::bytes`](crate::Block::bytes).
pub fn block_part_key(block: BlockKey) -> Bytes {
    PartKey::Block(block).encode()
}

/// Whether a part is a sealed block, which [`State::load`](crate::State::load) doesn't need.
pub fn is_block_part(key: &[u8]) -> bool {
    matches!(PartKey::decode(key), Some(PartKey::Block(_)))
}

/// The block that a part contains, if it is a sealed block.
pub fn block_of_part(key: &[u8]) -> Option<BlockKey> {
    match PartKey::decode(key) {
        Some(PartKey::Block(block)) => Some(block),
        _ => None,
    }
}

/// The key under which a page of a stream's index is stored.
pub fn page_part_key(stream: StreamNumber, page: PageNumber) -> Bytes {
    PartKey::IndexPage(stream, page).encode()
}

/// The page of an index that a part contains, if it is one.
pub fn page_of_part(key: &[u8]) -> Option<(StreamNumber, PageNumber)> {
    match PartKey::decode(key) {
        Some(PartKey::IndexPage(stream, page)) => Some((stream, page)),
        _ => None,
    }
}

/// The blocks that are lost with a part. A page of an index takes its blocks with it: only the page
/// says which of their entries exist.
pub fn lost_with_part(key: &[u8]) -> Option<LostBlocks> {
    if let Some(BlockKey { stream, block }) = block_of_part(key) {
        return Some(LostBlocks { stream, first: block, last: block });
    }
    let (stream, page) = page_of_part(key)?;
    let (first, last) = page.blocks().into_inner();
    Some(LostBlocks { stream, first, last })
}

/// If a part is a sealed block, a page of an index or has scheduled entries: the last key that a part
/// of its kind and stream can have. The state fetches such parts one by one, and loads without them.
pub fn last_fetched_key(key: &[u8]) -> Option<Bytes> {
    match PartKey::decode(key)? {
        PartKey::IndexPage(stream, _) => Some(page_part_key(stream, PageNumber(u64::MAX))),
        PartKey::Timetable(stream, TimetablePart::Fetched(number)) => {
            let last = if number < FIRST_ARCHIVABLE { FIRST_ARCHIVABLE - 1 } else { u64::MAX };
            Some(PartKey::Timetable(stream, TimetablePart::Fetched(last)).encode())
        }
        _ => last_block_key(key),
    }
}

/// The prefix of all parts of a stream.
pub fn stream_prefix(stream: StreamNumber) -> Bytes {
    let mut prefix = vec![STREAM];
    prefix.extend_from_slice(&stream.0.to_be_bytes());
    Bytes::from(prefix)
}

/// If a part is a sealed block: the last key that a block of its stream can have.
pub fn last_block_key(key: &[u8]) -> Option<Bytes> {
    let BlockKey { stream, .. } = block_of_part(key)?;
    Some(block_part_key(BlockKey { stream, block: BlockNumber(u64::MAX) }))
}

/// The prefix of the keys of all blocks that a page covers.
pub(crate) fn page_blocks_prefix(stream: StreamNumber, page: PageNumber) -> Bytes {
    const { assert!(PAGE_BLOCKS == 1 << u8::BITS, "the last byte tells the blocks of a page apart") };
    let key = block_part_key(BlockKey { stream, block: *page.blocks().start() });
    key.slice(..key.len() - 1)
}

/// The prefix of all parts of a group.
pub(crate) fn group_prefix(stream: StreamNumber, group: GroupNumber) -> Bytes {
    let mut prefix = Vec::with_capacity(18);
    put(&mut prefix, stream, GROUP, &[group.0]);
    Bytes::from(prefix)
}

/// The prefix of all pieces of a stream that is being restored.
pub(crate) fn pieces_prefix(stream: StreamNumber) -> Bytes {
    [&[RESTORING][..], &stream.0.to_be_bytes()].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_documented_bytes_and_decode_to_the_same_part() {
        let stream = StreamNumber(0x0102);
        let group = GroupNumber(3);
        let block = BlockKey { stream, block: BlockNumber(9) };
        let keys: [(PartKey, &[u8]); 14] = [
            (PartKey::Stream(stream), b"s\0\0\0\0\0\0\x01\x02\x01"),
            (PartKey::IndexChunk(stream, 7), b"s\0\0\0\0\0\0\x01\x02\x02\0\0\0\0\0\0\0\x07"),
            (PartKey::Tail(stream), b"s\0\0\0\0\0\0\x01\x02\x03"),
            (PartKey::Group(stream, group), b"s\0\0\0\0\0\0\x01\x02\x04\0\0\0\0\0\0\0\x03\x01"),
            (
                PartKey::PendingChunk(stream, group, 5),
                b"s\0\0\0\0\0\0\x01\x02\x04\0\0\0\0\0\0\0\x03\x02\0\0\0\0\0\0\0\x05",
            ),
            (
                PartKey::ConsumerChunk(stream, group, 5),
                b"s\0\0\0\0\0\0\x01\x02\x04\0\0\0\0\0\0\0\x03\x03\0\0\0\0\0\0\0\x05",
            ),
            (PartKey::Block(block), b"s\0\0\0\0\0\0\x01\x02\x05\0\0\0\0\0\0\0\x09"),
            (PartKey::ProducerChunk(stream, 8), b"s\0\0\0\0\0\0\x01\x02\x06\0\0\0\0\0\0\0\x08"),
            (
                PartKey::IndexPage(stream, PageNumber(4)),
                b"s\0\0\0\0\0\0\x01\x02\x07\0\0\0\0\0\0\0\x04",
            ),
            (PartKey::SummaryChunk(stream, 2), b"s\0\0\0\0\0\0\x01\x02\x08\0\0\0\0\0\0\0\x02"),
            (PartKey::Elements(stream, 2), b"s\0\0\0\0\0\0\x01\x02\x0d\0\0\0\0\0\0\0\x02"),
            (PartKey::Progress(stream), b"r\0\0\0\0\0\0\x01\x02\xff"),
            (
                PartKey::Session(SessionId { node: NodeId(1), read_session: None }),
                b"x\0\0\0\0\0\0\0\x01",
            ),
            (
                PartKey::Session(SessionId { node: NodeId(1), read_session: Some(ReadSession(2)) }),
                b"x\0\0\0\0\0\0\0\x01\0\x02",
            ),
        ];
        for (key, bytes) in keys {
            assert_eq!(&key.encode()[..], bytes);
            assert_eq!(PartKey::decode(bytes), Some(key));
            assert_eq!(PartKey::decode(&bytes[..bytes.len() - 1]), None);
        }
        assert!(is_block_part(&block_part_key(block)));
    }
}
