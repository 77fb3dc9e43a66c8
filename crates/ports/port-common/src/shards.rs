//! `PortShards`: the handle through which every port reaches the shards.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use base::{NodeId, ShardId};
use node_config::{Member, Outside};
use shard_api::{NodeStatus, Pending, Pipeline, ReplyKind, Shards, Subscription, Wait};
use streams::command::Command;
use streams::query::Query;

use crate::metrics::Meter;

/// The shards, with the meter that counts their writes, and the nodes' addresses for the clients of one port.
///
/// Its methods take the place of those of [`Shards`] with the same names; all others are reached through `Deref`. So
/// code of the ports takes this type, and never `dyn Shards`, whose writes would go uncounted.
pub struct PortShards {
    shards: Arc<dyn Shards>,
    meter: Meter,
    /// Empty for clients in the nodes' own network.
    outside: BTreeMap<NodeId, Outside<String>>,
}

impl Deref for PortShards {
    type Target = dyn Shards;

    fn deref(&self) -> &Self::Target {
        &*self.shards
    }
}

impl PortShards {
    pub fn new(shards: Arc<dyn Shards>, meter: Meter) -> Arc<Self> {
        Arc::new(Self { shards, meter, outside: BTreeMap::new() })
    }

    /// The handle for clients that reach the nodes at other addresses, for example through published container ports.
    /// A node without an outside address keeps its ordinary one.
    pub fn outside(&self, members: &[Member]) -> Arc<Self> {
        let outside = members.iter().map(|member| (member.id, member.outside.clone())).collect();
        Arc::new(Self { shards: self.shards.clone(), meter: self.meter.clone(), outside })
    }

    pub fn write(&self, shard: ShardId, command: Command) -> Pending {
        self.meter.write(command, |command| self.shards.write(shard, command))
    }

    pub fn write_next(&self, pipeline: &Pipeline, shard: ShardId, command: Command) -> Pending {
        self.meter.write(command, |command| self.shards.write_next(pipeline, shard, command))
    }

    pub fn read(&self, shard: ShardId, query: Query) -> Pending {
        self.meter.note_query(&query);
        self.shards.read(shard, query)
    }

    pub fn notify_when(&self, shard: ShardId, wait: Wait) -> Subscription {
        Meter::observe(self.shards.notify_when(shard, wait))
    }

    pub fn status(&self) -> NodeStatus {
        self.with_addresses(self.shards.status())
    }

    pub fn outline(&self) -> NodeStatus {
        self.with_addresses(self.shards.outline())
    }

    fn with_addresses(&self, mut status: NodeStatus) -> NodeStatus {
        for peer in &mut status.peers {
            let Some(outside) = self.outside.get(&peer.node) else { continue };
            for (address, outside) in [
                (&mut peer.resp, &outside.resp),
                (&mut peer.resp_cluster, &outside.resp_cluster),
                (&mut peer.grpc, &outside.grpc),
            ] {
                if let Some(outside) = outside {
                    address.clone_from(outside);
                }
            }
        }
        status
    }
}

/// Whether a read of several queries has yet to pass its barrier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Barrier {
    Needed,
    Passed,
}

impl Barrier {
    /// Runs the read's next query.
    pub fn read(
        self,
        shards: &PortShards,
        shard: ShardId,
        query: Query,
        kind: ReplyKind,
    ) -> Pending {
        match self {
            Self::Needed => shards.read_reserving(shard, query, kind),
            Self::Passed => shards.continue_read(shard, query, kind),
        }
    }
}
