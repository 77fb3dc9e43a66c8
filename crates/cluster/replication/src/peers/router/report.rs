//! What a node tells its peers about its replicas. From it, a node without a replica of a shard
//! knows the shard's leader.
//!
//! ```text
//! 1, flags u8, with flag 4 a time u64, for each replica: shard u16, the term in which the node leads or 0 as u64
//! ```
//!
//! The flags are 1 for "wants events" and, from format 12 on, 2 for "reads by quorum". Only a standby
//! sets 4.

use std::collections::BTreeMap;

use base::ShardId;
use bytes::{BufMut, Bytes};

/// A shard and a term.
const REPLICA_BYTES: usize = 2 + 8;

const WANTS_EVENTS: u8 = 1;
const READS_BY_QUORUM: u8 = 2;
const HAS_TIME: u8 = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The node's clients want keyspace events.
    pub wants_events: bool,
    /// No read at this node relies on a lease, so it may be replaced as a leader at any moment.
    pub reads_by_quorum: bool,
    /// Set only by a standby: it has every write that was acknowledged before this time of its own
    /// clock.
    pub complete_ms: Option<u64>,
    /// The shards whose groups run on the reporting node, each with the term if that node leads it.
    pub replicas: BTreeMap<ShardId, Option<u64>>,
}

impl Report {
    pub(super) fn encode(&self) -> Bytes {
        let flag = |is_set, flag| if is_set { flag } else { 0 };
        let flags = flag(self.wants_events, WANTS_EVENTS)
            | flag(self.reads_by_quorum, READS_BY_QUORUM)
            | flag(self.complete_ms.is_some(), HAS_TIME);
        let mut out = vec![1, flags];
        if let Some(ms) = self.complete_ms {
            out.put_u64_le(ms);
        }
        for (shard, term) in &self.replicas {
            out.put_u16_le(shard.0);
            out.put_u64_le(term.unwrap_or(0));
        }
        out.into()
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let [1, flags @ 0..=7, rest @ ..] = bytes else { return None };
        let (complete_ms, replicas) = if flags & HAS_TIME == 0 {
            (None, rest)
        } else {
            let (time, replicas) = rest.split_first_chunk()?;
            (Some(u64::from_le_bytes(*time)), replicas)
        };
        let (replicas, []) = replicas.as_chunks::<REPLICA_BYTES>() else { return None };
        let mut report = Self {
            wants_events: flags & WANTS_EVENTS != 0,
            reads_by_quorum: flags & READS_BY_QUORUM != 0,
            complete_ms,
            replicas: BTreeMap::new(),
        };
        for &[low, high, term @ ..] in replicas {
            let shard = ShardId(u16::from_le_bytes([low, high]));
            let term = u64::from_le_bytes(term);
            report.replicas.insert(shard, (term > 0).then_some(term));
        }
        Some(report)
    }
}
