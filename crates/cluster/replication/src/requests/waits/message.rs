//! Messages about waits between a node and a shard's leader, and their encoding. No I/O.
//!
//! A message is its version, and then a [`Message`] or a [`WaitReply`] in the layout of `peers::layout`.
//! Those with standing reads have tags of their own:
//!
//! ```text
//! update   3, update, ids of the waits, length u32, batch with a run for each
//! reply    4, hinted ids, count u32, each: session u16, number u64, result
//! result   1, length u32, reply | 2 | 3
//! ```

use std::io;

use base::NodeId;
use borsh::{BorshDeserialize, BorshSerialize};
use bytes::{BufMut, Bytes, BytesMut};
use replica::runtime::types::{DecodeError, FieldReader};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{Batch, CommandRun, ReadSession};

use crate::peers::layout::{decode, encode};
use crate::requests::waits::read_sessions::Ticket;

const VERSION: u8 = 1;
const UPDATE_WITH_READS: u8 = 3;
const WOKEN_WITH_READS: u8 = 4;

const APPLIED: u8 = 1;
const NOT_PROPOSED: u8 = 2;
const RESULT_UNKNOWN: u8 = 3;

/// A message from a node to the leader about the waits of its clients.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum Message {
    /// Changes to the node's waits. Answered at once; one is in flight at a time.
    Update(Update) = 1,
    /// Asks which readers to wake. Answered once there are any, or after a timeout.
    Poll { epoch: u64 } = 2,
}

/// Changes to a node's waits.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Update {
    /// The epoch of the sender's waits. The leader forgets waits that were sent under another epoch.
    pub(crate) epoch: u64,
    /// Whether this is the first message of its epoch.
    pub first: bool,
    #[borsh(serialize_with = "put_waits", deserialize_with = "read_waits")]
    pub add: Vec<(u64, Query)>,
    /// Waits that have ended.
    pub done: Vec<u64>,
    /// Waits of readers that were woken, found nothing and wait again in their old places.
    pub again: Vec<u64>,
    /// The standing reads of waits in `add` and `again`. Each run has a read session and one command.
    #[borsh(skip)]
    pub standing: Vec<(u64, CommandRun)>,
}

/// The readers to wake.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Woken {
    /// The ids of the waits whose clients should repeat their read.
    pub(crate) hinted: Vec<u64>,
    /// The results of standing reads. Each read is reported once, unless its epoch ends first.
    #[borsh(skip)]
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
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
#[borsh(use_discriminant = true)]
#[repr(u8)]
pub enum WaitReply {
    /// In reply to a poll, the readers to wake. In reply to an update, an empty acknowledgement.
    Woken(Woken) = 1,
    /// The leader doesn't know this epoch, or has dropped it: all waits must be sent again.
    Unknown = 2,
    /// This node doesn't lead the shard; the given one may.
    NotLeader(Option<NodeId>) = 3,
}

fn put_waits(waits: &[(u64, Query)], to: &mut impl io::Write) -> io::Result<()> {
    let encoded = waits.iter().map(|(id, query)| (id, Vec::from(query.encode())));
    Vec::from_iter(encoded).serialize(to)
}

fn read_waits(from: &mut impl io::Read) -> io::Result<Vec<(u64, Query)>> {
    let decode = |(id, query): (u64, Vec<u8>)| {
        Ok((id, Query::decode(&query.into()).map_err(|_| io::ErrorKind::InvalidData)?))
    };
    Vec::deserialize_reader(from)?.into_iter().map(decode).collect()
}

pub(crate) fn encode_message(message: &Message) -> Bytes {
    match message {
        Message::Update(update) if !update.standing.is_empty() => {
            let (ids, runs): (Vec<u64>, _) = update.standing.iter().cloned().unzip();
            let batch = Batch { runs, ..Batch::default() }.encode();
            encode((VERSION, UPDATE_WITH_READS, update, ids, &batch[..]))
        }
        _ => encode((VERSION, message)),
    }
}

pub fn decode_message(bytes: &Bytes) -> Result<Message, DecodeError> {
    const WHAT: &str = "wait";
    let mut reader = FieldReader::new(WHAT, bytes);
    reader.version()?;
    let [UPDATE_WITH_READS, rest @ ..] = reader.rest() else { return decode(WHAT, reader.rest()) };
    let (update, ids, batch): (Update, Vec<u64>, Vec<u8>) = decode(WHAT, rest)?;
    let runs = Batch::decode(&batch.into()).map_err(|_| reader.error("malformed reads"))?.runs;
    let is_standing =
        |run: &CommandRun| run.origin.read_session.is_some() && run.commands.len() == 1;
    if runs.len() != ids.len() || !runs.iter().all(is_standing) {
        return Err(reader.error("a run that is no standing read"));
    }
    Ok(Message::Update(Update { standing: ids.into_iter().zip(runs).collect(), ..update }))
}

pub fn encode_reply(answer: &WaitReply) -> Bytes {
    match answer {
        WaitReply::Woken(Woken { hinted, reads }) if !reads.is_empty() => {
            let mut out =
                BytesMut::from(encode((VERSION, WOKEN_WITH_READS, hinted, length(reads.len()))));
            reads.iter().for_each(|(ticket, result)| put_result(&mut out, *ticket, result));
            out.freeze()
        }
        _ => encode((VERSION, answer)),
    }
}

pub fn decode_reply(bytes: &Bytes) -> Result<WaitReply, DecodeError> {
    const WHAT: &str = "reply about waits";
    let mut reader = FieldReader::new(WHAT, bytes);
    reader.version()?;
    let tagged = reader.rest();
    if reader.u8()? != WOKEN_WITH_READS {
        return decode(WHAT, tagged);
    }
    let hinted = (0..reader.u32()?).map(|_| reader.u64()).collect::<Result<_, _>>()?;
    let reads = (0..reader.u32()?).map(|_| result(&mut reader, bytes)).collect::<Result<_, _>>()?;
    reader.end()?;
    Ok(WaitReply::Woken(Woken { hinted, reads }))
}

fn put_result(out: &mut BytesMut, ticket: Ticket, result: &ReadResult) {
    out.put_u16_le(ticket.read_session.0);
    out.put_u64_le(ticket.number);
    match result {
        ReadResult::Applied(reply) => {
            out.put_u8(APPLIED);
            let reply = reply.encode();
            out.put_u32_le(length(reply.len()));
            out.put_slice(&reply);
        }
        ReadResult::NotProposed => out.put_u8(NOT_PROPOSED),
        ReadResult::Unknown => out.put_u8(RESULT_UNKNOWN),
    }
}

fn result(
    reader: &mut FieldReader<'_>,
    bytes: &Bytes,
) -> Result<(Ticket, ReadResult), DecodeError> {
    let ticket = Ticket { read_session: ReadSession(reader.u16()?), number: reader.u64()? };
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

fn length(length: usize) -> u32 {
    u32::try_from(length).expect("a message is far below 4 GiB")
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
        let origin = Origin { read_session: Some(ReadSession(2)), ..Origin::default() };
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
        let reads = results
            .map(|result| (Ticket { read_session: ReadSession(300), number: 9 }, result))
            .to_vec();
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
