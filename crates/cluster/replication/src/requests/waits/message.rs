//! Messages about waits between a node and a shard's leader, and their encoding. No I/O.
//!
//! ```text
//! update   version u8, 1, epoch u64, first u8, count u32, each: id u64, length u32, query
//!          | done: count u32, ids u64 | again: count u32, ids u64
//!          version u8, 3, the same | standing: count u32, ids u64, length u32, batch with a run for each
//! poll     version u8, 2, epoch u64
//! reply    version u8, 1, count u32, ids u64 | 2 | 3, 0 | 3, 1, node u64
//!          version u8, 4, count u32, ids u64, count u32, each: seat u16, number u64, result
//! result   1, length u32, reply | 2 | 3
//! ```
//! Update 3 and reply 4 are written only for standing reads, which need format 12.

use base::NodeId;
use bytes::{BufMut, Bytes, BytesMut};
use replica::runtime::types::{DecodeError, FieldReader};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{Batch, CommandRun, Seat};

use crate::requests::waits::seats::Ticket;

const VERSION: u8 = 1;
const UPDATE: u8 = 1;
const POLL: u8 = 2;
const UPDATE_WITH_READS: u8 = 3;

const WOKEN: u8 = 1;
const UNKNOWN: u8 = 2;
const NOT_LEADER: u8 = 3;
const WOKEN_WITH_READS: u8 = 4;

const APPLIED: u8 = 1;
const NOT_PROPOSED: u8 = 2;
const RESULT_UNKNOWN: u8 = 3;

/// A message from a node to the leader about the waits of its clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Changes to the node's waits. Answered at once; one is in flight at a time.
    Update(Update),
    /// Asks which readers to wake. Answered once there are any, or after a timeout.
    Poll { epoch: u64 },
}

/// Changes to a node's waits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Update {
    /// The epoch of the sender's waits. The leader forgets waits that were sent under another epoch.
    pub(crate) epoch: u64,
    /// Whether this is the first message of its epoch.
    pub first: bool,
    pub add: Vec<(u64, Query)>,
    /// Waits that have ended.
    pub done: Vec<u64>,
    /// Waits of readers that were woken, found nothing and wait again in their old places.
    pub again: Vec<u64>,
    /// The standing reads of waits in `add` and `again`. Each run has a seat and one command.
    pub standing: Vec<(u64, CommandRun)>,
}

/// The readers to wake.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Woken {
    /// The ids of the waits whose clients should repeat their read.
    pub(crate) hinted: Vec<u64>,
    /// The results of standing reads. Each read is reported once, unless its epoch ends first.
    pub reads: Vec<(Ticket, ReadResult)>,
}

impl Woken {
    pub(crate) fn is_empty(&self) -> bool {
        self.hinted.is_empty() && self.reads.is_empty()
    }
}

/// What became of a standing read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadResult {
    /// The read was applied, with this reply. Any reply but [`Reply::Nil`] has ended the wait at the
    /// leader.
    Applied(Reply<Entry>),
    /// The read was not proposed, and this leader has forgotten it.
    NotProposed,
    /// The leader doesn't know the read's outcome, or the read's reply doesn't fit into the message.
    Unknown,
}

/// The leader's reply to a [`Message`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaitReply {
    /// In reply to a poll, the readers to wake. In reply to an update, an empty acknowledgement.
    Woken(Woken),
    /// The leader doesn't know this epoch, or has dropped it: all waits must be sent again.
    Unknown,
    /// This node doesn't lead the shard; the given one may.
    NotLeader(Option<NodeId>),
}

pub(crate) fn encode_message(message: &Message) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    match message {
        Message::Update(Update { epoch, first, add, done, again, standing }) => {
            out.put_u8(if standing.is_empty() { UPDATE } else { UPDATE_WITH_READS });
            out.put_u64_le(*epoch);
            out.put_u8(u8::from(*first));
            out.put_u32_le(length(add.len()));
            for (id, query) in add {
                out.put_u64_le(*id);
                put_bytes(&mut out, &query.encode());
            }
            put_ids(&mut out, done);
            put_ids(&mut out, again);
            if !standing.is_empty() {
                let (ids, runs): (Vec<u64>, _) = standing.iter().cloned().unzip();
                put_ids(&mut out, &ids);
                put_bytes(&mut out, &Batch { runs, ..Batch::default() }.encode());
            }
        }
        Message::Poll { epoch } => {
            out.put_u8(POLL);
            out.put_u64_le(*epoch);
        }
    }
    out.freeze()
}

pub fn decode_message(bytes: &Bytes) -> Result<Message, DecodeError> {
    let mut reader = FieldReader::new("wait", bytes);
    reader.version()?;
    let message = match reader.u8()? {
        tag @ (UPDATE | UPDATE_WITH_READS) => {
            let epoch = reader.u64()?;
            let first = reader.u8()? != 0;
            let mut add = Vec::new();
            for _ in 0..reader.u32()? {
                let id = reader.u64()?;
                let query = Query::decode(&bytes.slice_ref(reader.bytes()?));
                add.push((id, query.map_err(|_| reader.error("a malformed query"))?));
            }
            let done = ids(&mut reader)?;
            let again = ids(&mut reader)?;
            let standing = if tag == UPDATE { Vec::new() } else { standing(&mut reader, bytes)? };
            Message::Update(Update { epoch, first, add, done, again, standing })
        }
        POLL => Message::Poll { epoch: reader.u64()? },
        _ => return Err(reader.error("unknown tag")),
    };
    reader.end()?;
    Ok(message)
}

fn standing(
    reader: &mut FieldReader<'_>,
    bytes: &Bytes,
) -> Result<Vec<(u64, CommandRun)>, DecodeError> {
    let ids = ids(reader)?;
    let batch = Batch::decode(&bytes.slice_ref(reader.bytes()?));
    let runs = batch.map_err(|_| reader.error("malformed reads"))?.runs;
    let is_standing = |run: &CommandRun| run.origin.seat.is_some() && run.commands.len() == 1;
    if runs.len() != ids.len() || !runs.iter().all(is_standing) {
        return Err(reader.error("a run that is no standing read"));
    }
    Ok(ids.into_iter().zip(runs).collect())
}

pub fn encode_reply(answer: &WaitReply) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    match answer {
        WaitReply::Woken(Woken { hinted, reads }) if reads.is_empty() => {
            out.put_u8(WOKEN);
            put_ids(&mut out, hinted);
        }
        WaitReply::Woken(Woken { hinted, reads }) => {
            out.put_u8(WOKEN_WITH_READS);
            put_ids(&mut out, hinted);
            out.put_u32_le(length(reads.len()));
            reads.iter().for_each(|(ticket, result)| put_result(&mut out, *ticket, result));
        }
        WaitReply::Unknown => out.put_u8(UNKNOWN),
        WaitReply::NotLeader(leader) => {
            out.put_u8(NOT_LEADER);
            out.put_u8(u8::from(leader.is_some()));
            if let Some(NodeId(leader)) = leader {
                out.put_u64_le(*leader);
            }
        }
    }
    out.freeze()
}

pub fn decode_reply(bytes: &Bytes) -> Result<WaitReply, DecodeError> {
    let mut reader = FieldReader::new("reply about waits", bytes);
    reader.version()?;
    let answer = match reader.u8()? {
        WOKEN => WaitReply::Woken(Woken { hinted: ids(&mut reader)?, reads: Vec::new() }),
        WOKEN_WITH_READS => {
            let hinted = ids(&mut reader)?;
            let reads = (0..reader.u32()?).map(|_| result(&mut reader, bytes));
            WaitReply::Woken(Woken { hinted, reads: reads.collect::<Result<_, _>>()? })
        }
        UNKNOWN => WaitReply::Unknown,
        NOT_LEADER if reader.u8()? == 0 => WaitReply::NotLeader(None),
        NOT_LEADER => WaitReply::NotLeader(Some(NodeId(reader.u64()?))),
        _ => return Err(reader.error("unknown tag")),
    };
    reader.end()?;
    Ok(answer)
}

fn put_result(out: &mut BytesMut, ticket: Ticket, result: &ReadResult) {
    out.put_u16_le(ticket.seat.0);
    out.put_u64_le(ticket.number);
    match result {
        ReadResult::Applied(reply) => {
            out.put_u8(APPLIED);
            put_bytes(out, &reply.encode());
        }
        ReadResult::NotProposed => out.put_u8(NOT_PROPOSED),
        ReadResult::Unknown => out.put_u8(RESULT_UNKNOWN),
    }
}

fn result(
    reader: &mut FieldReader<'_>,
    bytes: &Bytes,
) -> Result<(Ticket, ReadResult), DecodeError> {
    let ticket = Ticket { seat: Seat(reader.u16()?), number: reader.u64()? };
    let result = match reader.u8()? {
        APPLIED => {
            let reply = Reply::<Entry>::decode(&bytes.slice_ref(reader.bytes()?));
            ReadResult::Applied(reply.map_err(|_| reader.error("a malformed reply"))?)
        }
        NOT_PROPOSED => ReadResult::NotProposed,
        RESULT_UNKNOWN => ReadResult::Unknown,
        _ => return Err(reader.error("unknown result")),
    };
    Ok((ticket, result))
}

fn put_bytes(out: &mut BytesMut, bytes: &[u8]) {
    out.put_u32_le(length(bytes.len()));
    out.put_slice(bytes);
}

fn length(length: usize) -> u32 {
    u32::try_from(length).expect("a message is far below 4 GiB")
}

fn put_ids(out: &mut BytesMut, ids: &[u64]) {
    out.put_u32_le(length(ids.len()));
    ids.iter().for_each(|id| out.put_u64_le(*id));
}

fn ids(reader: &mut FieldReader<'_>) -> Result<Vec<u64>, DecodeError> {
    let count = reader.u32()?;
    (0..count).map(|_| reader.u64()).collect()
}

#[cfg(test)]
mod tests {
    use base::EntryId;
    use streams::Origin;
    use streams::command::{Command, ReadLimits};
    use streams::query::After;

    use super::*;

    #[test]
    fn messages_round_trip_and_truncated_ones_are_refused() {
        let streams = vec![(Bytes::from_static(b"k"), After::Id(EntryId::new(3, 1)))];
        let update = Update {
            epoch: 9,
            first: true,
            add: vec![
                (4, Query::Read { count: 1, limits: ReadLimits::default(), streams }),
                (5, Query::KeysCount),
            ],
            done: vec![1, 2],
            again: vec![3],
            standing: Vec::new(),
        };
        let origin = Origin { seat: Some(Seat(2)), ..Origin::default() };
        let run = CommandRun { origin, commands: vec![Command::Void], ..CommandRun::default() };
        let with_reads = Update { standing: vec![(3, run)], ..update.clone() };
        for message in
            [Message::Update(update), Message::Update(with_reads), Message::Poll { epoch: 7 }]
        {
            let bytes = encode_message(&message);
            assert_eq!(decode_message(&bytes), Ok(message));
            for cut in 0..bytes.len() {
                decode_message(&bytes.slice(..cut)).unwrap_err();
            }
        }
    }

    #[test]
    fn replies_round_trip_and_truncated_ones_are_refused() {
        let results =
            [ReadResult::Applied(Reply::Nil), ReadResult::NotProposed, ReadResult::Unknown];
        let reads = results.map(|result| (Ticket { seat: Seat(300), number: 9 }, result)).to_vec();
        for answer in [
            WaitReply::Woken(Woken { hinted: vec![1, u64::MAX], reads: Vec::new() }),
            WaitReply::Woken(Woken { hinted: vec![1], reads }),
            WaitReply::Woken(Woken::default()),
            WaitReply::Unknown,
            WaitReply::NotLeader(None),
            WaitReply::NotLeader(Some(NodeId(2))),
        ] {
            let bytes = encode_reply(&answer);
            assert_eq!(decode_reply(&bytes), Ok(answer));
            (0..bytes.len()).for_each(|cut| assert!(decode_reply(&bytes.slice(..cut)).is_err()));
        }
    }
}
