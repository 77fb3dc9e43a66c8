//! Gives an id to an empty node that is configured by name. The node then joins like any other, in
//! `forming`. Whoever calls this has authenticated the node.

use std::collections::BTreeMap;

use base::NodeId;
use replication::peers::router::Router;
use shard_api::{AdminError, Unavailable};
use topology::{Addresses, Arrival, MemberChange};

use crate::local::groups::Groups;
use crate::membership::changes;

/// An empty node's id, and the address for peers of each member, the new one included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Enrolled {
    pub node: NodeId,
    pub members: BTreeMap<NodeId, String>,
}

/// Why an empty node has no id yet. It may ask again at any time.
#[derive(Debug, thiserror::Error)]
pub enum EnrolError {
    #[error("no majority of the nodes answers")]
    NoMajority(#[source] Unavailable),
    #[error("it was node {0}, and its data directory is empty")]
    NotAllowed(NodeId),
    #[error("node {0}, which has its address, is still connected")]
    Connected(NodeId),
    #[error("node {0}, which has its address, is being removed")]
    Leaving(NodeId),
    #[error("it was node {former}, and cannot replace it yet: {why}")]
    NotReplaced { former: NodeId, why: AdminError },
    #[error("it cannot be added yet: {0}")]
    NotAdded(#[source] AdminError),
}

/// Admits the node at these addresses, unless it is already admitted. With `may_replace`, the new node replaces
/// a member that has the same peer address.
pub(crate) async fn enrol(
    groups: &Groups,
    router: &Router,
    addresses: Addresses,
    may_replace: bool,
) -> Result<Enrolled, EnrolError> {
    let mut meta = groups.current_meta().await.map_err(EnrolError::NoMajority)?;
    loop {
        match meta.arrival_at(&addresses.peer) {
            Arrival::Admitted(node) => {
                return Ok(Enrolled { node, members: meta.peer_addresses() });
            }
            Arrival::Leaving(former) => return Err(EnrolError::Leaving(former)),
            Arrival::Emptied(former) if router.connected().contains(&former) => {
                return Err(EnrolError::Connected(former));
            }
            Arrival::Emptied(former) if !may_replace => return Err(EnrolError::NotAllowed(former)),
            Arrival::Emptied(former) => {
                let renewed = changes::change(groups, MemberChange::Renew(former)).await;
                renewed.map_err(|why| EnrolError::NotReplaced { former, why })?;
                tracing::info!(%former, peer = addresses.peer, "an emptied node replaces its former self");
            }
            Arrival::New(node) => {
                let add = MemberChange::Add { node, addresses: addresses.clone(), replaces: None };
                changes::change(groups, add).await.map_err(EnrolError::NotAdded)?;
                tracing::info!(%node, peer = addresses.peer, "a new node has enrolled");
            }
        }
        meta = groups.current_meta().await.map_err(EnrolError::NoMajority)?;
    }
}
