//! Weir's types for openraft, and their encoding, which is the same in journal records and in
//! frames between peers. The contents of a proposal are opaque here.
//!
//! ```text
//! log entry   kind (1 blank, 2 proposal, 3 membership), term, index, payload
//! payload     blank: empty · proposal: its own bytes, not copied · membership: as below
//! vote        1, term u64, node u64, committed u8
//! log id      term u64, index u64
//! membership  1, configs u16, each: nodes u16, each u64; learners u16, each u64
//! stored membership   1, 0 | 1 + log id, membership
//! ```
//!
//! All numbers are little-endian. A committed leader id consists of the term alone: in our mode a
//! term has at most one leader.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use base::{Fields, NodeId, majority_of};
use bytes::{BufMut, Bytes, BytesMut};
use openraft::impls::leader_id_std;
use openraft::vote::RaftLeaderId;
use openraft::{EntryPayload, RaftTypeConfig};
use streams::reply::{Entry as StreamEntry, Reply};

use crate::runtime::Runtime;

openraft::declare_raft_types!(
    /// Weir's type configuration for openraft.
    pub TypeConfig:
        D = Proposal,
        R = Applied,
        NodeId = u64,
        Node = (),
        Term = u64,
        LeaderId = leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = Runtime,
);

pub type LeaderId = <TypeConfig as RaftTypeConfig>::LeaderId;
pub(crate) type CommittedLeaderId = <LeaderId as RaftLeaderId>::Committed;
pub type LogId = openraft::LogId<CommittedLeaderId>;
pub type Vote = openraft::impls::Vote<LeaderId>;
pub(crate) type Payload = EntryPayload<Proposal, Membership>;
pub type Entry = openraft::Entry<CommittedLeaderId, Payload>;
pub type Membership = openraft::Membership<u64, ()>;
pub type StoredMembership = openraft::StoredMembership<CommittedLeaderId, Membership>;
pub type SnapshotMeta = openraft::storage::SnapshotMeta<CommittedLeaderId, Membership>;
pub type Metrics = openraft::RaftMetrics<TypeConfig>;

/// The contents of a log entry: an encoded batch of commands, or a command of the meta group.
/// Encoded once when it is proposed; journal, peers and state machine share the bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct Proposal(pub Bytes);

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "proposal of {} bytes", self.0.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Whether the nodes that meet a condition are a quorum of a membership.
pub fn is_quorum(membership: &StoredMembership, meets: impl Fn(NodeId) -> bool) -> bool {
    membership.get_joint_config().iter().all(|voters| {
        voters.iter().filter(|voter| meets(NodeId(**voter))).count() >= majority_of(voters.len())
    })
}

/// The result of applying a log entry. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Applied(pub Arc<Outcomes>);

/// The replies to the commands of one log entry. Empty if it has no command.
#[derive(Clone, Debug, Default)]
pub struct Outcomes {
    /// Data shards: a list for each run of the batch, with a reply for each of its commands.
    pub runs: Vec<Vec<RunReply>>,
    /// The meta group's reply, encoded.
    pub meta: Bytes,
}

/// What a gateway gets for one command of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunReply {
    Given(Reply<StreamEntry>),
    /// The command was applied, and its reply has more bytes than are reserved for it. The gateway must collect it.
    Withheld {
        bytes: u64,
    },
    /// The command was applied, but this replica can no longer build its reply.
    Lost,
}

impl RunReply {
    pub fn given(self) -> Option<Reply<StreamEntry>> {
        match self {
            Self::Given(reply) => Some(reply),
            Self::Withheld { .. } | Self::Lost => None,
        }
    }
}

/// Bytes of a peer or of the journal that don't decode.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} does not decode: {detail}")]
pub struct DecodeError {
    pub what: &'static str,
    pub detail: &'static str,
}

/// Kind of a log entry without content: a new leader's first.
pub(crate) const KIND_BLANK: u8 = 1;
/// Kind of a log entry whose payload is a [`Proposal`].
pub(crate) const KIND_PROPOSAL: u8 = 2;
/// Kind of a log entry that changes the members.
pub(crate) const KIND_MEMBERSHIP: u8 = 3;

const VERSION: u8 = 1;

/// The length of an encoded vote.
pub const VOTE_BYTES: usize = 18;

/// Builds a log id.
pub fn log_id(term: u64, index: u64) -> LogId {
    let leader_id = LeaderId { term, voted_for: 0 }.to_committed();
    LogId { leader_id, index }
}

/// Encodes a log entry's payload. Returns its kind and bytes; those of a proposal are shared, not
/// copied.
pub fn encode_payload(payload: &Payload) -> (u8, Bytes) {
    match payload {
        EntryPayload::Blank => (KIND_BLANK, Bytes::new()),
        EntryPayload::Normal(Proposal(bytes)) => (KIND_PROPOSAL, bytes.clone()),
        EntryPayload::Membership(membership) => {
            let mut out = BytesMut::new();
            encode_membership(membership, &mut out);
            (KIND_MEMBERSHIP, out.freeze())
        }
    }
}

/// Decodes a log entry from the kind and payload of [`encode_payload`].
pub fn decode_entry(term: u64, index: u64, kind: u8, payload: Bytes) -> Result<Entry, DecodeError> {
    let payload = match kind {
        KIND_BLANK if payload.is_empty() => EntryPayload::Blank,
        KIND_BLANK => {
            return Err(DecodeError { what: "entry", detail: "a blank entry has a payload" });
        }
        KIND_PROPOSAL => EntryPayload::Normal(Proposal(payload)),
        KIND_MEMBERSHIP => {
            let mut reader = FieldReader::new("membership", &payload);
            let membership = reader.membership()?;
            reader.end()?;
            EntryPayload::Membership(membership)
        }
        _ => return Err(DecodeError { what: "entry", detail: "unknown kind" }),
    };
    Ok(Entry { log_id: log_id(term, index), payload })
}

/// Encodes a vote.
pub fn encode_vote(vote: &Vote) -> Bytes {
    let mut out = BytesMut::with_capacity(VOTE_BYTES);
    put_vote(vote, &mut out);
    out.freeze()
}

/// Appends an encoded vote.
pub fn put_vote(vote: &Vote, out: &mut BytesMut) {
    out.put_u8(VERSION);
    out.put_u64_le(vote.leader_id.term);
    out.put_u64_le(vote.leader_id.voted_for);
    out.put_u8(u8::from(vote.committed));
}

/// Decodes a vote that [`encode_vote`] encoded.
pub fn decode_vote(bytes: &[u8]) -> Result<Vote, DecodeError> {
    let mut reader = FieldReader::new("vote", bytes);
    reader.version()?;
    let leader_id = LeaderId { term: reader.u64()?, voted_for: reader.u64()? };
    let committed = match reader.u8()? {
        0 => false,
        1 => true,
        _ => return Err(reader.error("the committed flag is invalid")),
    };
    reader.end()?;
    Ok(Vote { leader_id, committed })
}

/// Appends an encoded membership.
pub(crate) fn encode_membership(membership: &Membership, out: &mut BytesMut) {
    out.put_u8(VERSION);
    let configs = membership.get_joint_config();
    put_count(out, configs.len());
    for config in configs {
        put_count(out, config.len());
        config.iter().for_each(|node| out.put_u64_le(*node));
    }
    let learners: Vec<u64> = membership.non_write_voter_ids().collect();
    put_count(out, learners.len());
    learners.iter().for_each(|node| out.put_u64_le(*node));
}

/// Appends an encoded membership, with the log id of the entry that set it.
pub fn encode_stored_membership(stored: &StoredMembership, out: &mut BytesMut) {
    out.put_u8(VERSION);
    encode_log_id(stored.log_id().as_ref(), out);
    encode_membership(stored.membership(), out);
}

/// Appends an encoded log id, which may be missing.
pub fn encode_log_id(log_id: Option<&LogId>, out: &mut BytesMut) {
    out.put_u8(u8::from(log_id.is_some()));
    if let Some(log_id) = log_id {
        out.put_u64_le(log_id.leader_id.term);
        out.put_u64_le(log_id.index);
    }
}

/// Decodes a membership that [`encode_stored_membership`] encoded.
#[cfg(test)]
pub(crate) fn decode_stored_membership(bytes: &[u8]) -> Result<StoredMembership, DecodeError> {
    let mut reader = FieldReader::new("membership", bytes);
    let stored = reader.stored_membership()?;
    reader.end()?;
    Ok(stored)
}

fn put_count(out: &mut BytesMut, count: usize) {
    out.put_u16_le(u16::try_from(count).expect("a group has few members"));
}

/// Reads the fields of one value in turn. Every error names the value.
pub struct FieldReader<'a>(Fields<'a, DecodeError>);

impl<'a> Deref for FieldReader<'a> {
    type Target = Fields<'a, DecodeError>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for FieldReader<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

impl<'a> FieldReader<'a> {
    pub fn new(what: &'static str, bytes: &'a [u8]) -> Self {
        Self(Fields::new(bytes, DecodeError { what, detail: "it is cut short" }))
    }

    pub fn error(&self, detail: &'static str) -> DecodeError {
        DecodeError { detail, ..self.end_error() }
    }

    pub fn version(&mut self) -> Result<(), DecodeError> {
        match self.u8()? {
            VERSION => Ok(()),
            _ => Err(self.error("unknown version")),
        }
    }

    pub fn end(&self) -> Result<(), DecodeError> {
        if self.rest().is_empty() { Ok(()) } else { Err(self.error("bytes are left over")) }
    }

    pub fn log_id(&mut self) -> Result<Option<LogId>, DecodeError> {
        match self.u8()? {
            0 => Ok(None),
            1 => Ok(Some(log_id(self.u64()?, self.u64()?))),
            _ => Err(self.error("the log id's tag is invalid")),
        }
    }

    fn nodes(&mut self) -> Result<BTreeSet<u64>, DecodeError> {
        let count = self.u16()?;
        (0..count).map(|_| self.u64()).collect()
    }

    pub fn membership(&mut self) -> Result<Membership, DecodeError> {
        self.version()?;
        let count = self.u16()?;
        let configs: Vec<_> = (0..count).map(|_| self.nodes()).collect::<Result<_, _>>()?;
        let learners = self.nodes()?;
        Ok(Membership::new_with_defaults(configs, learners))
    }

    pub fn stored_membership(&mut self) -> Result<StoredMembership, DecodeError> {
        self.version()?;
        let log_id = self.log_id()?;
        Ok(StoredMembership::new(log_id, self.membership()?))
    }
}

#[cfg(test)]
mod tests;
