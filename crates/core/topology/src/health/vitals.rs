//! What a node tells its peers about its health, and how that is encoded.
//!
//! ```text
//! bulletin  for each node: id u64 | disk u8 | service u8 | slow u8 | resting u8 | wait u16 | links | unserved
//! links     count u8, for each: peer u64 | fault u8
//! unserved  length u8, and so many bytes with a bit for each shard
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{Fields, NodeId, ShardId};

use crate::SHARDS_MAX;

/// The time between two samples. All times here are counted in samples, so a node that stood still itself
/// blames nobody for that time.
pub const SAMPLE_EVERY: Duration = Duration::from_millis(500);

/// One node's account of its own health.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vitals {
    /// The peers whose messages don't arrive.
    pub links: BTreeMap<NodeId, LinkFault>,
    pub disk: Option<DiskFault>,
    /// How long work has lately waited for the node's threads.
    pub wait_ms: u16,
    /// The node waits for a processor far longer than most, and not because of its own work.
    pub is_slow: bool,
    /// See [`BackOff::is_resting`](super::BackOff::is_resting).
    pub is_resting: bool,
    pub service: Service,
    /// The data shards for which the node's requests get no reply.
    pub unserved: BTreeSet<ShardId>,
}

/// The worse fault is the greater one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkFault {
    /// One of the link's two connections delivers, and the other doesn't, as when large packets are lost.
    Stalled,
    Silent,
}

/// The part of a node's storage that has work, and makes no progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    Journal,
    Store,
}

/// Whether clients should use a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Service {
    Ready,
    /// A ready peer serves all shards that the node serves, and more.
    ServesLess,
    /// For example, the node is starting or stopping, or is a standby.
    #[default]
    Unready,
}

/// The vitals in one message: the sender's, and those of the nodes that the receiver doesn't hear.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bulletin(pub BTreeMap<NodeId, Vitals>);

// Each value is encoded as its position in its list.
const LINK_FAULTS: [LinkFault; 2] = [LinkFault::Stalled, LinkFault::Silent];
const DISK_FAULTS: [Option<DiskFault>; 3] =
    [None, Some(DiskFault::Journal), Some(DiskFault::Store)];
const SERVICES: [Service; 3] = [Service::Ready, Service::ServesLess, Service::Unready];
const BOOLEANS: [bool; 2] = [false, true];

impl Bulletin {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for (node, vitals) in &self.0 {
            out.extend(node.0.to_le_bytes());
            vitals.put(&mut out);
        }
        out
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(bytes, ());
        let mut all = BTreeMap::new();
        while !fields.rest().is_empty() {
            all.insert(NodeId(fields.u64().ok()?), Vitals::take(&mut fields).ok()?);
        }
        Some(Self(all))
    }
}

impl Vitals {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(position_in(&DISK_FAULTS, &self.disk));
        out.push(position_in(&SERVICES, &self.service));
        out.push(self.is_slow.into());
        out.push(self.is_resting.into());
        out.extend(self.wait_ms.to_le_bytes());
        out.push(u8::try_from(self.links.len()).expect("a cluster has at most 100 nodes"));
        for (peer, fault) in &self.links {
            out.extend(peer.0.to_le_bytes());
            out.push(position_in(&LINK_FAULTS, fault));
        }
        let mut bits = vec![0; self.unserved.last().map_or(0, |last| usize::from(last.0 / 8) + 1)];
        for shard in &self.unserved {
            bits[usize::from(shard.0 / 8)] |= 1 << (shard.0 % 8);
        }
        out.push(u8::try_from(bits.len()).expect("a cluster has at most 1,024 shards"));
        out.extend(bits);
    }

    fn take(fields: &mut Fields<'_, ()>) -> Result<Self, ()> {
        let mut vitals = Self {
            disk: one_of(&DISK_FAULTS, fields)?,
            service: one_of(&SERVICES, fields)?,
            is_slow: one_of(&BOOLEANS, fields)?,
            is_resting: one_of(&BOOLEANS, fields)?,
            wait_ms: fields.u16()?,
            ..Self::default()
        };
        for _ in 0..fields.u8()? {
            vitals.links.insert(NodeId(fields.u64()?), one_of(&LINK_FAULTS, fields)?);
        }
        let length = fields.u8()?;
        let bits = fields.take(length.into())?;
        let shards = 0..SHARDS_MAX.min(8 * u16::from(length));
        let is_set = |shard: &u16| bits[usize::from(shard / 8)] & (1 << (shard % 8)) != 0;
        vitals.unserved = shards.filter(is_set).map(ShardId).collect();
        Ok(vitals)
    }
}

fn position_in<T: PartialEq>(values: &[T], value: &T) -> u8 {
    (0..).zip(values).find(|(_, it)| *it == value).expect("all values are listed").0
}

fn one_of<T: Copy>(values: &[T], fields: &mut Fields<'_, ()>) -> Result<T, ()> {
    values.get(usize::from(fields.u8()?)).copied().ok_or(())
}
