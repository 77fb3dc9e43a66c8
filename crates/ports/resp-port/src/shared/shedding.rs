//! Closes the connections that this node cannot serve. Redis clients look for another node only after their
//! connection has ended.

use std::convert::Infallible;

use super::clients::{Client, Clients};
use super::sentinel::is_for_events;
use super::subscriptions::ChannelKind;
use port_common::shards::PortShards;

/// Closes the client's connection gracefully after a CLUSTERDOWN or UNKNOWN error, if another node may be able
/// to serve its request.
pub(super) fn check_error(shards: &PortShards, client: &Client, error: &str) {
    let is_unserved = matches!(error.split(' ').next(), Some("CLUSTERDOWN" | "UNKNOWN"));
    if is_unserved && !shards.shedding().borrow().is_empty() {
        client.send_away();
    }
}

/// Disconnects the subscribers each time this node is cut off. Otherwise they would silently miss the messages
/// from other nodes.
pub(crate) async fn follow_subscribers(shards: &PortShards, clients: &Clients) -> Infallible {
    let mut shedding = shards.shedding();
    while shedding.wait_for(|it| !it.cut_off.is_empty()).await.is_ok() {
        clients.list().iter().filter(|it| needs_peers(it)).for_each(|it| it.send_away());
        drop(shedding.wait_for(|it| it.cut_off.is_empty()).await);
    }
    unreachable!("the shards hold the sender")
}

/// Whether the client subscribes to messages that may come from other nodes. Sentinel's events don't count:
/// they come from this node itself.
fn needs_peers(client: &Client) -> bool {
    let subscriptions = client.subscriptions();
    let kinds = [ChannelKind::Channel, ChannelKind::Sharded, ChannelKind::Pattern];
    kinds
        .into_iter()
        .any(|kind| subscriptions.names(kind).iter().any(|it| !is_for_events(kind, it)))
}
