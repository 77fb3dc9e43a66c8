//! What a node tells its peers about its replicas. From it, a node without a replica of a shard
//! knows the shard's leader.
//!
//! ```text
//! 1, flags u8, with flag 4 a time u64, with flag 8 the memory,
//!    for each replica: shard u16, the term in which the node leads or 0 as u64
//! memory: held, limit, size of a large key, each u64, main kind u8, count u16, for each: shard u16, bytes u64
//! ```
//!
//! The flags are 1 for "wants events" and 2 for "reads by quorum". Only a standby
//! sets 4. Flag 8 says that the memory follows.

use std::collections::BTreeMap;

use base::ShardId;
use bytes::{Buf, BufMut, Bytes};
use streams::memory::{MemoryKind, NodeMemory};

/// The encoded size of one replica in a report: a shard id and a term.
const REPLICA_BYTES: usize = 2 + 8;

const WANTS_EVENTS: u8 = 1;
const READS_BY_QUORUM: u8 = 2;
const HAS_TIME: u8 = 4;
const HAS_MEMORY: u8 = 8;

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
    pub memory: Option<MemoryReport>,
}

/// A node's account of memory, with rounded figures.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryReport {
    pub total: NodeMemory,
    /// What each shard holds. Small ones are left out.
    pub shards: BTreeMap<ShardId, u64>,
}

impl MemoryReport {
    fn put(&self, out: &mut Vec<u8>) {
        let NodeMemory { held_bytes, limit_bytes, main_kind, large_key_bytes } = self.total;
        [held_bytes, limit_bytes, large_key_bytes].into_iter().for_each(|it| out.put_u64_le(it));
        out.put_u8(main_kind as u8);
        out.put_u16_le(u16::try_from(self.shards.len()).expect("a shard's number has 16 bits"));
        for (shard, bytes) in &self.shards {
            out.put_u16_le(shard.0);
            out.put_u64_le(*bytes);
        }
    }

    fn take(from: &mut &[u8]) -> Option<Self> {
        let total = NodeMemory {
            held_bytes: from.try_get_u64_le().ok()?,
            limit_bytes: from.try_get_u64_le().ok()?,
            large_key_bytes: from.try_get_u64_le().ok()?,
            main_kind: *MemoryKind::ALL.get(usize::from(from.try_get_u8().ok()?))?,
        };
        let count = from.try_get_u16_le().ok()?;
        let shard = |_| Some((ShardId(from.try_get_u16_le().ok()?), from.try_get_u64_le().ok()?));
        Some(Self { total, shards: (0..count).map(shard).collect::<Option<_>>()? })
    }
}

impl Report {
    /// The term in which the reporting node leads a shard, if it does.
    pub(super) fn leading_term(&self, shard: ShardId) -> Option<u64> {
        self.replicas.get(&shard).copied().flatten()
    }

    pub(super) fn encode(&self) -> Bytes {
        let flag = |is_set, flag| if is_set { flag } else { 0 };
        let flags = flag(self.wants_events, WANTS_EVENTS)
            | flag(self.reads_by_quorum, READS_BY_QUORUM)
            | flag(self.complete_ms.is_some(), HAS_TIME)
            | flag(self.memory.is_some(), HAS_MEMORY);
        let mut out = vec![1, flags];
        if let Some(ms) = self.complete_ms {
            out.put_u64_le(ms);
        }
        self.memory.iter().for_each(|memory| memory.put(&mut out));
        for (shard, term) in &self.replicas {
            out.put_u16_le(shard.0);
            out.put_u64_le(term.unwrap_or(0));
        }
        out.into()
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let [1, flags @ 0..=15, rest @ ..] = bytes else { return None };
        let (complete_ms, mut rest) = if flags & HAS_TIME == 0 {
            (None, rest)
        } else {
            let (time, replicas) = rest.split_first_chunk()?;
            (Some(u64::from_le_bytes(*time)), replicas)
        };
        let memory =
            if flags & HAS_MEMORY == 0 { None } else { Some(MemoryReport::take(&mut rest)?) };
        let (replicas, []) = rest.as_chunks::<REPLICA_BYTES>() else { return None };
        let mut report = Self {
            wants_events: flags & WANTS_EVENTS != 0,
            reads_by_quorum: flags & READS_BY_QUORUM != 0,
            complete_ms,
            replicas: BTreeMap::new(),
            memory,
        };
        for &[low, high, term @ ..] in replicas {
            let shard = ShardId(u16::from_le_bytes([low, high]));
            let term = u64::from_le_bytes(term);
            report.replicas.insert(shard, (term > 0).then_some(term));
        }
        Some(report)
    }
}
