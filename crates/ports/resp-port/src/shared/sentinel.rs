//! The cluster in the terms of Redis Sentinel. Every node is a sentinel, and every node can be the
//! master, since each serves every key.
//!
//! The nodes don't agree on one master. A node names itself while it can serve: it knows its own
//! readiness best, the client has just reached it, and a change of leaders then moves no client.

use dialect::commands::publish::SENTINEL_CHANNELS;
use shard_api::{NodeStatus, PeerStatus, reaches_majority};
use topology::NodeState;

use super::clients::Client;
use super::subscriptions::ChannelKind;
use crate::limits::SENTINEL_ELECTION_MAX;

pub(crate) mod failover;

/// The master's name in Redis's examples, and therefore in most configurations.
const NAME_USUAL: &str = "mymaster";

const SWITCH_MASTER: &str = "+switch-master";
const DOWN: &str = "+sdown";
/// The pattern with which node-redis subscribes to [`DOWN`].
const DOWN_PATTERN: &str = "[-+]sdown";

/// Patterns of Sentinel's clients that match only [`SENTINEL_CHANNELS`].
const PATTERNS: [&str; 2] = [DOWN_PATTERN, "[-+]odown"];

/// Whether this subscription can receive only Sentinel's events. Every user may subscribe to those
/// events.
pub(crate) fn is_for_events(kind: ChannelKind, name: &[u8]) -> bool {
    let is_among = |names: &[&str]| names.iter().any(|known| known.as_bytes() == name);
    match kind {
        ChannelKind::Channel => is_among(&SENTINEL_CHANNELS),
        ChannelKind::Pattern => is_among(&SENTINEL_CHANNELS) || is_among(&PATTERNS),
        ChannelKind::Sharded => false,
    }
}

/// Whether the client's library is Lettuce, which reports its name from version 6.3 on.
pub(crate) fn is_lettuce(client: &Client) -> bool {
    client.info().library_name.starts_with("Lettuce")
}

/// Every name of the master, each once.
pub(crate) fn names(configured: &[String]) -> Vec<&str> {
    let mut names: Vec<&str> = configured.iter().map(String::as_str).chain([NAME_USUAL]).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// The node that clients should use; `None` if this node knows of none that can serve.
pub(crate) fn master(status: &NodeStatus) -> Option<&PeerStatus> {
    if status.is_fenced() {
        return None;
    }
    let this = status.peers.iter().find(|peer| peer.node == status.node)?;
    if is_usable(status, this) {
        return Some(this);
    }
    // A leader has a majority, and serves at least its own shard.
    let shards = status.all_shards();
    let leads = |peer: &&PeerStatus| shards.iter().any(|shard| shard.leader == Some(peer.node));
    let leader = status.peers.iter().filter(leads).find(|peer| is_usable(status, peer));
    leader.or_else(|| (can_serve(status) && !this.is_standby).then_some(this))
}

/// Whether clients may be sent to a node: it serves, as far as this node knows, and is meant to stay.
pub(crate) fn is_usable(status: &NodeStatus, peer: &PeerStatus) -> bool {
    let serves = if peer.node == status.node { can_serve(status) } else { peer.connected };
    serves
        && !status.is_fenced()
        && !peer.is_standby
        && !peer.leaving
        && !status.health.serves_less(peer.node)
        && peer.state == NodeState::Active
}

/// Whether this node is ready, or waits for an election. Clients ask for the master just when a
/// node has died, and their requests wait for the next leader.
fn can_serve(status: &NodeStatus) -> bool {
    let is_electing = || {
        let mut leaderless = status.shards.iter().filter_map(|shard| shard.leaderless);
        status.formed
            && !status.health.serves_less(status.node)
            && reaches_majority(&status.peers)
            && status.all_shards().iter().any(|shard| shard.leader.is_none())
            && leaderless.all(|time| time < SENTINEL_ELECTION_MAX)
    };
    status.ready || is_electing()
}
