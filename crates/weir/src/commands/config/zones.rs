//! Warns of zones that would not protect a cluster, before its nodes run. It refuses nothing,
//! because an operator may have changed the zones in the machines' own files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use base::NodeId;
use shard_api::Zone;
use shard_api::problem::named;

use super::edit::Edited;
use super::nodes;
use crate::{files, out};

/// With fewer zones, one of them has half of a shard's replicas or more.
const ZONES_MIN: usize = 3;

/// Prints a warning if the zones of the nodes in this directory call for one.
pub(super) fn warn(dir: &Path) {
    let Ok(cluster) = nodes::load_cluster(dir) else { return };
    let zones = cluster.members.iter().filter_map(|member| {
        let file = Edited::read(&files::node_dir(dir, member.id).join("node.toml")).ok()?;
        Some((member.id, file.get("node", "zone").and_then(|zone| zone.parse().ok())))
    });
    if let Some(warning) = warning(&zones.collect()) {
        out::note(warning);
    }
}

fn warning(zones: &BTreeMap<NodeId, Option<Zone>>) -> Option<String> {
    let distinct: BTreeSet<&Zone> = zones.values().flatten().collect();
    let without: Vec<&NodeId> = zones.keys().filter(|id| zones[id].is_none()).collect();
    if distinct.is_empty() || zones.len() == 1 {
        None
    } else if !without.is_empty() {
        Some(format!(
            "Replicas are neither spread nor balanced until every node has a zone: set node.zone \
             for {}.",
            named("node", without)
        ))
    } else if distinct.len() < ZONES_MIN {
        Some(format!(
            "All nodes are in {}. It takes three zones to survive the loss of one.",
            named("zone", distinct)
        ))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_zones_and_too_few_are_warned_of() {
        let of = |zones: &[&str]| {
            warning(&(1..).map(NodeId).zip(zones.iter().map(|zone| zone.parse().ok())).collect())
        };
        for fine in [&["", "", ""][..], &["a"], &["a", "b", "c", "a"]] {
            assert_eq!(of(fine), None, "{fine:?}");
        }
        assert!(of(&["a", "A", "b"]).unwrap().starts_with("All nodes are in zones a, b."));
        assert!(of(&["a", "b", "c", ""]).unwrap().ends_with("set node.zone for node 4."));
    }
}
