//! Records an operator's changes of the cluster's nodes in the meta group. The shards follow in
//! `rounds`.

use base::NodeId;
use replication::peers::router::Router;
use replication::requests::meta;
use shard_api::AdminError;
use topology::{Addresses, MemberChange, MetaCommand, MetaReply};

use crate::local::groups::Groups;

/// Adds, drains or removes a node, or changes the number of replicas.
pub(crate) async fn change(groups: &Groups, change: MemberChange) -> Result<(), AdminError> {
    groups.change_members(change).await?;
    groups.catch_up().await;
    Ok(())
}

/// Replaces a lost node by a new one, and returns the new node's id.
pub(crate) async fn replace(
    groups: &Groups,
    router: &Router,
    lost: NodeId,
    addresses: Addresses,
) -> Result<NodeId, AdminError> {
    // A node without the meta group says that first.
    groups.meta_group()?;
    if lost == router.me().node {
        return Err(AdminError::Refused(format!(
            "node {lost} answers: move it with --living, or stop it and ask another node"
        )));
    }
    meta::check_lost(router, lost).map_err(AdminError::refused)?;
    match groups.propose(MetaCommand::Replace { lost, addresses }).await? {
        MetaReply::Node(id) => Ok(id),
        _ => Err(AdminError::unknown("the meta group assigned no id")),
    }
}
