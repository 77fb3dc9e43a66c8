//! One Raft entry of a data shard.
//!
//! ```text
//! version u8 | stamp | from 7 on: rules u8 | in 8: outage | from 9 on: outage, optional | runs count | run ...
//! outage: from and until ms
//! run: node | incarnation count, random | first sequence | lowest unanswered | from 2 on: skips u8
//!      | from 3 on: splits | from 7 on: read session, optional | commands count | command ...
//!      | from 9 on: count | (sequence number | restriction) ... | in 10: reply memory, optional
//! reply memory: count | (sequence number | reserved bytes) ... | spare bytes | most bytes of a reply, optional
//!      | count | awaited sequence number ...
//! ```
//! Version 2 is written only if a run skips sequence numbers, which needs format 7 of the cluster.
//! Version 3 is written only for a shard that has been split, which needs format 7.
//! Versions 4 and 5 switch the shard to rules V10 and V11, which need format 11.
//! Version 6 switches it to rules V12, which needs format 12.
//! Version 7 is written only if a run has a read session, which needs format 12, or to switch to later rules.
//! Version 8 is written only after an outage, which needs format 14.
//! Version 9 is written only if a command is restricted, which needs format 15.
//! Version 10 is written only if a run states the memory for its replies, which needs format 17.

mod legacy;

use base::{Incarnation, NodeId};
use bytes::Bytes;

use crate::api::clock::Outage;
use crate::api::command::{Command, Stamp};
use crate::api::error::Fault;
use crate::api::reply_memory::ReplyMemory;
use crate::api::restriction::Restriction;
use crate::api::rules::Rules;
use crate::api::session::{Origin, ReadSession};

use super::encoded::{Encoded, records};
use super::primitives::{Decoder, Put};

const VERSION: u8 = 1;
/// The version of a batch in which a run skips sequence numbers.
const VERSION_SKIPS: u8 = 2;
/// The version of a batch in which a run was routed to a shard that had been split: its `splits` is above 0.
const VERSION_SPLITS: u8 = 3;
/// The version of a batch in which a run has a read session (it belongs to a standing read), or that switches the shard
/// to rules later than V12.
const VERSION_READ_SESSIONS: u8 = 7;
/// The version of a batch that tells of an outage.
const VERSION_OUTAGE: u8 = 8;
/// The version of a batch in which a command is restricted.
const VERSION_RESTRICTIONS: u8 = 9;
/// The version of a batch in which a run states the memory for its replies.
const VERSION_REPLY_MEMORY: u8 = 10;

records! {
    ReplyMemory { reserved, spare_bytes, reply_bytes_max, awaited }
}

/// The commands of one Raft entry. After decoding, their byte strings are slices of the entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    pub stamp: Stamp,
    /// The shard takes over these rules before the first command, unless it has newer ones. A leader
    /// leaves the default here once its shard has the newest.
    pub rules: Rules,
    /// An outage of which the shard learns before the first command: see
    /// [`State::note_outage`](crate::State::note_outage).
    pub outage: Option<Outage>,
    pub runs: Vec<CommandRun>,
}

/// Commands of one gateway with consecutive sequence numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandRun {
    pub origin: Origin,
    /// The sequence number of the first command.
    pub first: u64,
    /// The gateway's clients have the replies to all commands below this sequence number.
    pub lowest_unanswered: u64,
    /// Whether the numbers below `first` that no entry contains were answered without the log: see
    /// [`State::skip`](crate::State::skip).
    pub skips: bool,
    /// How often the shard had been split by the map with which the gateway routed the commands: see
    /// [`State::splits`](crate::State::splits).
    pub splits: u16,
    pub commands: Vec<Command>,
    /// The leader's restrictions of these commands, by ascending sequence number. A gateway sends none.
    pub restrictions: Vec<(u64, Restriction)>,
    /// `None` if the gateway takes replies of any size, or expects no large one.
    pub reply_memory: Option<ReplyMemory>,
}

impl CommandRun {
    pub fn restriction_of(&self, sequence: u64) -> Option<&Restriction> {
        let at =
            self.restrictions.binary_search_by_key(&sequence, |(sequence, _)| *sequence).ok()?;
        Some(&self.restrictions[at].1)
    }
}

impl Batch {
    /// Encodes the batch.
    pub fn encode(&self) -> Bytes {
        let version = self.version();
        let of_run = |run: &CommandRun| run.commands.iter().map(likely_bytes).sum::<usize>();
        let bytes = self.runs.iter().map(|run| OTHER_BYTES + of_run(run)).sum::<usize>();
        let mut buffer = Vec::with_capacity(OTHER_BYTES + bytes);
        buffer.put_u8(version);
        buffer.put_number(self.stamp.now_ms);
        if version >= VERSION_READ_SESSIONS {
            buffer.put_choice(&Rules::ALL, &self.rules);
        }
        if version >= VERSION_RESTRICTIONS {
            buffer.put_bool(self.outage.is_some());
        }
        if let Some(outage) = self.outage {
            buffer.put_number(outage.from_ms);
            buffer.put_number(outage.until_ms);
        }
        buffer.put_list(&self.runs, |to, run| put_run(to, run, version));
        Bytes::from(buffer)
    }

    fn version(&self) -> u8 {
        if self.runs.iter().any(|run| run.reply_memory.is_some()) {
            return VERSION_REPLY_MEMORY;
        }
        if self.runs.iter().any(|run| !run.restrictions.is_empty()) {
            return VERSION_RESTRICTIONS;
        }
        if self.outage.is_some() {
            return VERSION_OUTAGE;
        }
        if self.runs.iter().any(|run| run.origin.read_session.is_some()) {
            return VERSION_READ_SESSIONS;
        }
        let of_run = |run: &CommandRun| match run {
            CommandRun { splits: 1.., .. } => VERSION_SPLITS,
            CommandRun { skips: true, .. } => VERSION_SKIPS,
            _ => VERSION,
        };
        if self.rules == Rules::default() {
            return self.runs.iter().map(of_run).max().unwrap_or(VERSION);
        }
        legacy::version_that_begins(self.rules).unwrap_or(VERSION_READ_SESSIONS)
    }

    /// Decodes the result of [`Batch::encode`]; any other bytes are a [`Fault`].
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        let version =
            bytes.first().copied().filter(|it| (VERSION..=VERSION_REPLY_MEMORY).contains(it));
        let version = version.unwrap_or(VERSION);
        Decoder::decode(bytes, "batch", version, |from| {
            let stamp = Stamp { now_ms: from.number()? };
            let rules = match version {
                VERSION_READ_SESSIONS.. => from.choice(&Rules::ALL)?,
                _ => legacy::rules_begun_by(version).unwrap_or_default(),
            };
            let has_outage =
                version == VERSION_OUTAGE || version >= VERSION_RESTRICTIONS && from.bool()?;
            let outage = if has_outage {
                Some(Outage { from_ms: from.number()?, until_ms: from.number()? })
            } else {
                None
            };
            let runs = from.list(|from| read_run(from, version))?;
            let batch = Self { stamp, rules, outage, runs };
            // Each batch has one valid encoding.
            if batch.version() == version { Ok(batch) } else { Err(from.damaged("version")) }
        })
    }
}

/// Room for the head of a batch or run, or for a command other than an append.
const OTHER_BYTES: usize = 48;

/// About the size of an encoded command. With this much room, a batch of appends is not copied as
/// it grows, and takes no more memory in the journal's cache than it needs.
fn likely_bytes(command: &Command) -> usize {
    match command {
        Command::Add(add) => add.key.len() + add.fields.encoded_bytes() + 10,
        Command::AddEach(_) => command.approximate_bytes(),
        _ => OTHER_BYTES,
    }
}

fn put_run(buffer: &mut Vec<u8>, run: &CommandRun, version: u8) {
    run.origin.node.put(buffer);
    buffer.put_number(run.origin.incarnation.count);
    buffer.put_u64_le(run.origin.incarnation.random);
    buffer.put_number(run.first);
    buffer.put_number(run.lowest_unanswered);
    if version >= VERSION_SKIPS {
        buffer.put_bool(run.skips);
    }
    if version >= VERSION_SPLITS {
        buffer.put_number(run.splits.into());
    }
    if version >= VERSION_READ_SESSIONS {
        buffer.put_option(run.origin.read_session, |to, read_session| {
            to.put_number(read_session.0.into())
        });
    }
    run.commands.put(buffer);
    if version >= VERSION_RESTRICTIONS {
        run.restrictions.put(buffer);
    }
    if version >= VERSION_REPLY_MEMORY {
        run.reply_memory.put(buffer);
    }
}

fn read_run(reader: &mut Decoder, version: u8) -> Result<CommandRun, Fault> {
    let node = NodeId::read(reader)?;
    let incarnation = Incarnation { count: reader.number()?, random: reader.u64_le()? };
    let first = reader.number()?;
    let lowest_unanswered = reader.number()?;
    let skips = version >= VERSION_SKIPS && reader.bool()?;
    let splits = if version >= VERSION_SPLITS { reader.u16()? } else { 0 };
    let read_session =
        if version >= VERSION_READ_SESSIONS { reader.option(Decoder::u16)? } else { None };
    let origin = Origin { node, read_session: read_session.map(ReadSession), incarnation };
    let commands = reader.list(Command::read)?;
    let restrictions =
        if version >= VERSION_RESTRICTIONS { Encoded::read(reader)? } else { Vec::new() };
    let reply_memory = if version >= VERSION_REPLY_MEMORY { Encoded::read(reader)? } else { None };
    let run = CommandRun {
        origin,
        first,
        lowest_unanswered,
        skips,
        splits,
        commands,
        restrictions,
        reply_memory,
    };
    if run.first.checked_add(run.commands.len() as u64).is_none() {
        return Err(reader.damaged("sequence"));
    }
    Ok(run)
}
