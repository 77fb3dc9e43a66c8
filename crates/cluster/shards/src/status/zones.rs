//! The problems with zones, from the meta group's state alone.

use std::collections::BTreeMap;

use base::{NodeId, ShardId};
use shard_api::problem::{Problem, ProblemKind, named};
use topology::{Meta, NodeState, Zone};

/// The zones of the nodes that have not left.
pub(super) fn of_nodes(meta: &Meta) -> BTreeMap<NodeId, Zone> {
    let nodes = meta.nodes_that(|state| state != NodeState::Gone);
    nodes.into_iter().filter_map(|node| Some((node, meta.zone_of(node)?.clone()))).collect()
}

/// The problems with the cluster's zones, such as voters without a zone while others have one. Empty for
/// a cluster that never had zones.
pub(super) fn problems(meta: &Meta) -> Vec<Problem> {
    let (with_zone, without_zone): (Vec<_>, Vec<_>) =
        meta.voters_that(NodeState::stays).into_iter().partition(|it| meta.zone_of(*it).is_some());
    let leaders = leader_zone_without_voter(meta, &with_zone);
    if with_zone.is_empty() {
        return Vec::from_iter(leaders);
    }
    let missing = without_zone.into_iter().map(|node| {
        let cause =
            "it has no zone, unlike other nodes, so replicas are neither spread nor balanced";
        ProblemKind::Zone.at(node, cause, "set node.zone in its configuration, and restart it")
    });
    missing.chain(exposed(meta)).chain(leaders).collect()
}

/// The problem to report if no node votes in the zone that leaders prefer. The preference outlasts a switch,
/// and the removal of the zone's last voter.
fn leader_zone_without_voter(meta: &Meta, voters: &[NodeId]) -> Option<Problem> {
    let zone = meta.leader_zone()?;
    if voters.iter().any(|voter| meta.is_preferred_leader(*voter)) {
        return None;
    }
    let cause = format!("leaders prefer zone {zone}, in which no node votes");
    let next_step = "name another zone with `weir node leaders --zone`, or none with `--anywhere`";
    Some(ProblemKind::Zone.at(None, cause, next_step))
}

/// Reports the shards that would lose their majority if one zone failed. A shard with a single replica is a
/// problem of another kind.
fn exposed(meta: &Meta) -> Vec<Problem> {
    let mut by_zone: BTreeMap<&Zone, Vec<ShardId>> = BTreeMap::new();
    for (shard, placement) in meta.placements() {
        let voters = Vec::from_iter(placement.voters.iter().copied());
        if voters.len() > 1
            && let Some(zone) = meta.indispensable_zone(&voters)
        {
            by_zone.entry(zone).or_default().push(*shard);
        }
    }
    let drained = in_drained_zones(meta);
    let problem = |(zone, shards): (&Zone, Vec<ShardId>)| {
        let are_moving = shards.iter().all(|shard| meta.placements()[shard].is_moving());
        let next_step = match drained.first() {
            _ if are_moving => "wait: replicas are moving".to_owned(),
            Some(first) => format!(
                "end the drain of {}, as with `weir node drain {first} --undo`: no other node of such \
                 a zone takes replicas",
                named("node", &drained)
            ),
            None => {
                "run nodes in at least three zones; replicas move once all nodes are up. If one \
                     zone is intended, remove node.zone from all nodes"
                    .to_owned()
            }
        };
        let cause =
            format!("without zone {zone}, {} would have no majority", named("shard", shards));
        ProblemKind::Zone.at(None, cause, next_step)
    };
    by_zone.into_iter().map(problem).collect()
}

/// The drained nodes of the zones that have no active one.
fn in_drained_zones(meta: &Meta) -> Vec<NodeId> {
    let active = meta.voters_that(|state| state == NodeState::Active);
    let is_served =
        |node: &NodeId| active.iter().any(|it| meta.zone_of(*it) == meta.zone_of(*node));
    let drained = meta.nodes_that(|state| state == NodeState::Draining);
    drained.into_iter().filter(|node| !is_served(node)).collect()
}
