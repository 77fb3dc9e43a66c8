//! Finds members by name. A node's name is the host of its address for peers, with or without the
//! domain.

use std::time::Duration;

use weir_client::{Client, Detail, Error, Node, NodeStatus, Replacement};

use crate::cli::Cluster;
use crate::cli::node::IdOrName;
use crate::commands::cluster;

/// The timeouts of successive attempts in `check_emptied`. Short ones come first, because a client returns a
/// node's reason for a refusal only when it stops retrying.
const TIMEOUTS: [Duration; 3] =
    [Duration::from_millis(500), Duration::from_secs(2), Duration::from_secs(8)];

/// The id of a member.
pub(super) async fn id_of(client: &Client, node: &IdOrName) -> Result<u64, Error> {
    match node {
        IdOrName::Id(id) => Ok(*id),
        IdOrName::Name(name) => Ok(with_name(&client.brief_status().await?, name)?.1.id),
    }
}

/// The request to replace the node `name`, whose data was erased, by the same node under a new id. If
/// that replacement is already under way, the request continues it.
pub(super) async fn renewal(
    client: &Client,
    args: &Cluster,
    name: &str,
) -> Result<Replacement, Error> {
    let status = client.brief_status().await?;
    let (oldest, newest) = with_name(&status, name)?;
    if oldest.id != newest.id {
        return Ok(Replacement { old: oldest.id, new: newest.clone() });
    }
    let new = Node { id: status.node_id_next, ..oldest.clone() };
    // A node that is merely down may come back with its data.
    if !oldest.connected && client.check_node(new.clone()).await?.is_silent {
        let peer = &new.peer;
        return Err(refused(format!(
            "nothing runs at {peer}: first start {name} with an empty volume"
        )));
    }
    check_emptied(args, name, &new.grpc).await?;
    Ok(Replacement { old: oldest.id, new })
}

/// Fails unless the node itself says that it waits for an id. Its peers cannot tell an empty node from
/// one that is frozen or cut off.
async fn check_emptied(args: &Cluster, name: &str, address: &str) -> Result<(), Error> {
    for timeout in TIMEOUTS {
        let only = std::iter::once(address.to_owned());
        let Ok(client) = cluster::client_within(timeout, args, only) else { break };
        match client.brief_status().await {
            Ok(NodeStatus { node_id, .. }) => {
                return Err(refused(format!("node {node_id} answers at {address}, with its data")));
            }
            Err(Error::Unavailable(it)) if it.reason == grpc_port::NOT_ENROLLED => return Ok(()),
            Err(_) => {}
        }
    }
    Err(refused(format!(
        "{name} does not say at {address} that its volume is empty. It may be frozen, cut off or \
         starting, and still have its data; see `weir status`"
    )))
}

/// The members with the lowest and the highest id among those called `name`. They differ while a node rejoins
/// under a new id to replace its old one.
fn with_name<'a>(status: &'a NodeStatus, name: &str) -> Result<(&'a Node, &'a Node), Error> {
    let named = || status.nodes.iter().filter(|node| has_name(node, name));
    let Some((oldest, newest)) = named().min_by_key(|it| it.id).zip(named().max_by_key(|it| it.id))
    else {
        return Err(refused(format!("no member has the name {name}; `weir status` lists them")));
    };
    if named().any(|node| node.peer != oldest.peer) {
        return Err(refused(format!("several members have the name {name}: give an id")));
    }
    Ok((oldest, newest))
}

fn has_name(node: &Node, name: &str) -> bool {
    let host = node.peer.rsplit_once(':').map_or(&*node.peer, |(host, _)| host);
    let is_it = |text: &str| text.eq_ignore_ascii_case(name);
    is_it(host) || host.match_indices('.').any(|(dot, _)| is_it(&host[..dot]))
}

fn refused(message: String) -> Error {
    Error::Refused(Detail { message, ..Detail::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_matches_whole_labels_of_one_address() {
        let peers = ["weir-1.peers:1", "weir-10.peers:1", "weir-1.peers:1", "a:1", "a:2"];
        let node = |(id, peer): (u64, &str)| Node { id, peer: peer.to_owned(), ..Node::default() };
        let nodes = (1..).zip(peers).map(node).collect();
        let status = NodeStatus { nodes, ..NodeStatus::default() };
        let ids = |name| with_name(&status, name).ok().map(|(old, new)| (old.id, new.id));
        assert_eq!(ids("Weir-1"), Some((1, 3)));
        assert_eq!(ids("weir-10.peers"), Some((2, 2)));
        assert_eq!([ids("weir"), ids("a"), ids("")], [None; 3]);
    }
}
