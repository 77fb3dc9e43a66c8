//! Tells Sentinel's clients that a node is lost, and which node to use instead. Jedis and Lettuce's
//! `MasterReplica` ask for the master only once, and then follow these events.
//!
//! This node doesn't know which node a subscriber uses, so it announces the loss of every node.

use std::collections::BTreeMap;

use base::NodeId;
use bytes::Bytes;
use shard_api::{NodeStatus, PeerStatus};

use super::{DOWN, DOWN_PATTERN, SWITCH_MASTER, is_lettuce, is_usable, master, names};
use crate::address::host_and_port;
use crate::limits::SENTINEL_CHECK_EVERY;
use crate::shared::clients::Client;
use crate::shared::port::PortState;

/// The nodes that clients may be using.
#[derive(Debug, Default)]
struct UsedNodes(BTreeMap<NodeId, UsedNode>);

#[derive(Debug, Default)]
struct UsedNode {
    address: String,
    /// Whether this node has regarded the described node as the master at any check.
    was_master: bool,
    /// It was not usable at the last check.
    is_suspect: bool,
}

impl UsedNodes {
    /// Removes and returns the nodes that were not usable at two checks in a row, while there was a
    /// master. One check is not enough: a node that is being cut off loses its peers one by one, and
    /// must not call clients to itself meanwhile.
    fn take_lost(&mut self, status: &NodeStatus, master: Option<NodeId>) -> Vec<UsedNode> {
        let is_used = |peer: &&PeerStatus| Some(peer.node) == master || is_usable(status, peer);
        let mut before = std::mem::take(&mut self.0);
        for peer in status.peers.iter().filter(is_used) {
            let known = before.remove(&peer.node).unwrap_or_default();
            let was_master = known.was_master || Some(peer.node) == master;
            let address = peer.resp.clone();
            self.0.insert(peer.node, UsedNode { address, was_master, is_suspect: false });
        }
        let mut lost = Vec::new();
        for (id, node) in before {
            if node.is_suspect && master.is_some() {
                lost.push(node);
            } else {
                self.0.insert(id, UsedNode { is_suspect: master.is_some(), ..node });
            }
        }
        lost
    }
}

/// Announces lost nodes to the clients of this port. Never returns.
pub(crate) async fn announce(port: &PortState) {
    let mut used = UsedNodes::default();
    loop {
        let status = port.shards.outline();
        let master = master(&status);
        let lost = used.take_lost(&status, master.map(|peer| peer.node));
        if let Some(master) = master {
            lost.iter().for_each(|node| announce_loss(port, node, &master.resp));
        }
        tokio::time::sleep(SENTINEL_CHECK_EVERY).await;
    }
}

fn announce_loss(port: &PortState, lost: &UsedNode, master: &str) {
    let words = |address| {
        let (host, number) = host_and_port(address);
        format!("{host} {number}")
    };
    let old = words(&lost.address);
    let new = words(master);
    let send = |channel: &'static str, text: String| {
        let accepts = |client: &Client, pattern: Option<&Bytes>| {
            port.has_accepted(client) && pattern.is_none_or(|it| expects_events(client, it))
        };
        port.channels.deliver_if(false, &Bytes::from(channel), &Bytes::from(text), accepts);
    };
    for name in names(&port.options.sentinel_names) {
        // node-redis follows only this event, and only those of the node that named its master.
        if lost.was_master {
            send(DOWN, format!("master {name} {old}"));
        }
        send(SWITCH_MASTER, format!("{name} {old} {new}"));
    }
}

/// Whether a subscription by pattern is one of a Sentinel client. An application that subscribes
/// to `*` expects only its own messages, but Lettuce follows Sentinel with the same pattern.
fn expects_events(client: &Client, pattern: &[u8]) -> bool {
    pattern == DOWN_PATTERN.as_bytes() || (pattern == b"*" && is_lettuce(client))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The nodes that node 1 announces at each check. A check has the connected nodes and the master.
    fn announced(checks: &[(&[u64], Option<u64>)]) -> Vec<String> {
        let mut used = UsedNodes::default();
        let check = |(connected, master): &(&[u64], Option<u64>)| {
            let peer = |id| PeerStatus {
                node: NodeId(id),
                resp: id.to_string(),
                connected: connected.contains(&id),
                ..PeerStatus::default()
            };
            let status = NodeStatus {
                node: NodeId(1),
                ready: *master == Some(1),
                peers: (1..=3).map(peer).collect(),
                ..NodeStatus::default()
            };
            let lost = used.take_lost(&status, master.map(NodeId));
            lost.into_iter().map(|node| node.address).collect()
        };
        checks.iter().map(check).collect()
    }

    const ALL: (&[u64], Option<u64>) = (&[1, 2, 3], Some(1));
    const WITHOUT_3: (&[u64], Option<u64>) = (&[1, 2], Some(1));
    const ALONE: (&[u64], Option<u64>) = (&[1], None);

    #[test]
    fn a_loss_is_announced_once_at_its_second_check() {
        assert_eq!(announced(&[ALL, WITHOUT_3, WITHOUT_3, WITHOUT_3]), ["", "", "3", ""]);
        assert_eq!(announced(&[ALL, WITHOUT_3, ALL, WITHOUT_3]), [""; 4]);
    }

    #[test]
    fn a_node_that_is_cut_off_calls_no_client_to_itself() {
        assert_eq!(announced(&[ALL, WITHOUT_3, ALONE, ALONE, WITHOUT_3, ALL]), [""; 6]);
    }
}
