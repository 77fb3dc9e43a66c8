//! `weir node switch`: exchanges voters and standbys.

use std::collections::BTreeSet;

use shard_api::problem::named;
use weir_client::NodeStatus;

use super::named::id_of;
use super::{catching_up, change, watch, with_client};
use crate::cli::node::Switch;
use crate::command_error::CommandError;
use crate::commands::confirm;
use crate::commands::status::survey::{is_connected, state_of};

pub(super) fn run(args: &Switch) -> Result<(), CommandError> {
    let (voters, before) = with_client(&args.cluster, async |client| {
        let mut voters = BTreeSet::new();
        for node in &args.to {
            voters.insert(id_of(client, node).await?);
        }
        Ok((voters, client.brief_status().await?))
    })?;
    if let Some(missing) = &before.waits_for {
        return Err(CommandError::machine(format!(
            "a switch needs {missing}; if the voters are lost for good, use `weir promote`"
        )));
    }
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

/// A warning if the switch reduces the number of voters. `None` otherwise, and also if one of `voters` is
/// unknown, because the cluster refuses that switch.
fn danger(status: &NodeStatus, voters: &BTreeSet<u64>) -> Option<String> {
    let before = status.nodes.len() - status.standbys.len();
    let after = voters.len();
    let risk = if after < 3 { ", and the loss of any would stop the cluster" } else { "" };
    let are_known = voters.iter().all(|id| state_of(status, *id).is_some());
    (are_known && after < before)
        .then(|| format!("the voters would go from {before} to {after}{risk}"))
}

/// Describes what the switch still waits for. `None` once every node has its new role, and the running standbys
/// have every shard.
fn unswitched(status: &NodeStatus, voters: &BTreeSet<u64>) -> Option<String> {
    let mut states = status.node_states.iter();
    let late = states
        .any(|it| it.state == if voters.contains(&it.node_id) { "standby" } else { "active" });
    if late {
        return Some(format!("the votes are moving to {}", named("node", voters)));
    }
    let mut running = status.standbys.iter().filter(|it| is_connected(status, it.node_id));
    running.find_map(|standby| catching_up(status, standby.node_id))
}
