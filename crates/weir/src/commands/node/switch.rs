//! `weir node switch`: exchanges voters and standbys.

use std::collections::BTreeSet;

use shard_api::problem::named;
use weir_client::NodeStatus;

use super::named::id_of;
use super::{change, watch, with_client};
use crate::cli::node::Switch;
use crate::command_error::CommandError;
use crate::commands::confirm;
use crate::commands::status::survey::state_of;

pub(super) fn run(args: &Switch) -> Result<(), CommandError> {
    let (voters, before) = with_client(&args.cluster, async |client| {
        let mut voters = BTreeSet::new();
        for node in &args.to {
            voters.insert(id_of(client, node).await?);
        }
        Ok((voters, client.status().await?))
    })?;
    if let Some(danger) = danger(&before, &voters).filter(|_| !args.yes) {
        confirm::ask(&danger)?;
    }
    change(&args.cluster, async |client| {
        client.switch_voters(voters.iter().copied().collect()).await?;
        let after = watch(client, |status| unswitched(status, &voters)).await?;
        let done = format!("the votes are with {}", named("node", &voters));
        if after.standbys.is_empty() {
            return Ok(done);
        }
        let standbys = named("node", after.standbys.iter().map(|it| it.node_id));
        Ok(format!("{done}; standing by: {standbys}"))
    })
}

/// `None` also if a node is unknown, which the cluster refuses.
fn danger(status: &NodeStatus, voters: &BTreeSet<u64>) -> Option<String> {
    let before = status.nodes.len() - status.standbys.len();
    let after = voters.len();
    let tolerated = after.min(status.replicas as usize).saturating_sub(1) / 2;
    let are_known = voters.iter().all(|id| state_of(status, *id).is_some());
    let is_under_way = status.placements.iter().any(|it| !it.moving_to.is_empty());
    // During a switch, both sides count as voters.
    let before = if is_under_way { before.min(status.replicas as usize) } else { before };
    (are_known && after < before).then(|| {
format!("the voters would go from {before} to {after}, and a shard would survive the loss of {tolerated}")
})
}

/// `None` once every node has its new role.
fn unswitched(status: &NodeStatus, voters: &BTreeSet<u64>) -> Option<String> {
    let mut states = status.node_states.iter();
    let late = states
        .any(|it| it.state == if voters.contains(&it.node_id) { "standby" } else { "active" });
    late.then(|| format!("the votes are moving to {}", named("node", voters)))
}
