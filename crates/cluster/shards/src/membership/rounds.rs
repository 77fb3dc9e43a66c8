//! Carries out changes of the cluster's nodes, in rounds: this node's own zone and joining, the moves
//! of the shards that it leads, and, on the meta group's leader, the plan and the end of removals.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use futures::future::join_all;
use replication::group::typed::MetaGroup;
use replication::peers::router::Router;
use replication::requests::meta;
use tokio::sync::watch;
use tokio::time::sleep;
use topology::{MemberChange, Meta, MetaCommand, NodeState, Zone};

use crate::common::CommonParts;
use crate::disk::data_dir::DataDir;
use crate::local::groups::Groups;
use crate::local::shards::LocalShards;
use crate::membership::addresses::AddressBook;
use crate::membership::admission::Admission;
use crate::membership::moves::{Mover, is_in_place};

/// Time between two rounds.
const EVERY: Duration = Duration::from_millis(500);

/// Time between two greetings of a node that has no connection.
const GREET_EVERY: Duration = Duration::from_secs(2);

/// Timeout for recording the end of a replacement.
const RECORD_TIMEOUT: Duration = Duration::from_secs(4);

/// Carries out this node's share of the membership changes that the meta group has recorded.
pub(crate) struct MemberRounds {
    me: NodeId,
    zone: Option<Zone>,
    /// The addresses in the configuration.
    listed_peers: BTreeMap<NodeId, String>,
    groups: Arc<Groups>,
    router: Arc<Router>,
    data_dir: Arc<DataDir>,
    addresses: Arc<AddressBook>,
    admission: Arc<Admission>,
    mover: Mover,
    /// The node was removed, and has handed everything over.
    is_removed: watch::Sender<bool>,
}

impl MemberRounds {
    pub(crate) fn new(
        parts: &CommonParts,
        groups: Arc<Groups>,
        addresses: Arc<AddressBook>,
        admission: Arc<Admission>,
    ) -> Self {
        Self {
            me: parts.me,
            zone: parts.options.zone.clone(),
            listed_peers: parts.options.peer_addresses(),
            mover: Mover::new(parts, groups.clone()),
            groups,
            router: parts.router.clone(),
            data_dir: parts.data_dir.clone(),
            addresses,
            admission,
            is_removed: watch::Sender::new(false),
        }
    }

    /// Returns once this node is removed from its cluster and has handed everything over, or a peer
    /// says that it was replaced.
    pub(crate) async fn removed(&self) {
        let mut is_removed = self.is_removed.subscribe();
        tokio::select! {
            biased;
            _ = is_removed.wait_for(|is_removed| *is_removed) => {}
            peer = self.refusing_peer() => {
                tracing::warn!(%peer, "this node was replaced or removed: switch it off for good");
            }
        }
    }

    /// Waits until a peer refuses this node because it was replaced, and returns that peer. Greets the peers
    /// whenever this node has no connection: a node that was down when it was replaced hears nothing from the
    /// meta group, and no peer dials it.
    async fn refusing_peer(&self) -> NodeId {
        loop {
            sleep(GREET_EVERY).await;
            let mut peers = self.groups.meta().unwrap_or_default().peer_addresses();
            peers.extend(self.listed_peers.clone());
            peers.remove(&self.me);
            if !self.data_dir.is_formed() || peers.keys().any(|it| self.router.is_connected(*it)) {
                continue;
            }
            for (peer, address) in peers {
                let greeted = self.router.link.probe(&address, Some(peer)).await;
                if greeted.is_err_and(|error| error.says_replaced(self.me)) {
                    return peer;
                }
            }
        }
    }

    /// Runs a round of membership work at regular intervals, until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            sleep(EVERY).await;
            if self.data_dir.is_formed()
                && let Some(shards) = self.groups.shards()
                && let Some(meta) = shards.meta()
            {
                self.round(shards, meta).await;
            }
        }
    }

    async fn round(&self, shards: &LocalShards, meta: Arc<Meta>) {
        let has_placements = !meta.placements().is_empty();
        match meta.state_of(self.me) {
            None => self.addresses.ask_peers().await,
            // A new node reports its zone before it joins, so that its first replicas are right.
            Some(
                NodeState::Joining { .. }
                | NodeState::Added
                | NodeState::Active
                | NodeState::Draining,
            ) if has_placements && self.has_new_zone(&meta) => {
                self.record(MemberChange::SetZone { node: self.me, zone: self.zone.clone() }).await;
            }
            Some(state) if state.is_new() && has_placements => self.admission.join().await,
            Some(NodeState::Removing { .. }) if meta.has_left(self.me) => {
                self.is_removed.send_replace(true);
            }
            Some(_) => {}
        }
        if let Some(group) = shards.meta_group().filter(|group| group.leads()) {
            if has_placements {
                self.direct(&meta).await
            } else {
                self.finish_replacements(shards, &group, &meta).await
            }
        }
        let meta = shards.meta().unwrap_or(meta);
        join_all(shards.groups().iter().map(|group| self.mover.step(group, &meta))).await;
    }

    fn has_new_zone(&self, meta: &Meta) -> bool {
        meta.zone_of(self.me) != self.zone.as_ref()
    }

    /// Runs on the meta group's leader: begins moves, and records the nodes that have left.
    async fn direct(&self, meta: &Meta) {
        let connected = self.router.connected();
        let mut changes = Vec::new();
        for (shard, wanted) in topology::plan(meta, &connected) {
            let revision = meta.placements()[&shard].revision;
            changes.push(MemberChange::Move { shard, revision, wanted });
        }
        if !meta.switching().is_empty() && topology::is_at_rest(meta) {
            changes.push(MemberChange::Switched(meta.switching().clone()));
        }
        for node in meta.nodes().keys() {
            // A removed node answers its clients' last requests, and then stops by itself.
            if meta.has_left(*node) && !connected.contains(node) {
                tracing::info!(%node, "a node has left the cluster");
                changes.push(MemberChange::Gone(*node));
            }
        }
        join_all(changes.into_iter().map(|change| self.record(change))).await;
    }

    /// Proposes a change that the next round repeats if it fails.
    async fn record(&self, change: MemberChange) {
        if let Err(why) = self.groups.change_members(change).await {
            tracing::debug!(%why, "a change of members is not recorded yet");
        }
    }

    /// Ends a replacement that the first release has begun. Until then the cluster has no placements, so the meta
    /// group's leader has every shard, and sees when the replacement is done.
    async fn finish_replacements(&self, shards: &LocalShards, meta_group: &MetaGroup, meta: &Meta) {
        for (lost, new) in meta.replacements() {
            let is_done = shards.is_whole()
                && shards.groups().iter().all(|group| is_in_place(group, meta, &self.router));
            if !is_done {
                continue;
            }
            let command = MetaCommand::Replaced { lost };
            let recorded = meta::propose(&self.router, meta_group, &command, RECORD_TIMEOUT).await;
            if recorded.is_ok() {
                tracing::info!(%lost, %new, "a node is replaced");
            }
        }
    }
}
