//! The values of the metrics whose labels come from a node's facts. No I/O.

use std::sync::atomic::Ordering;

use shard_api::problem::ProblemKind;
use shard_api::{NodeStatus, PeerStatus, ShardPlacement, ShardStatus};
use streams::Activity;
use streams::memory::MemoryKind;

use super::facts::Facts;
use super::observations::{BACKUPS, REQUESTS};
use super::refusals::Cause;
use super::subjects::Port;

/// The values of a metric, each with the value of its one label.
pub(super) type Series = Vec<(String, i128)>;

pub(super) fn version(_: &Facts) -> Series {
    vec![(env!("CARGO_PKG_VERSION").to_owned(), 1)]
}

pub(super) fn refusals(_: &Facts) -> Series {
    Cause::ALL.map(|(cause, name)| (name.to_owned(), cause.count().into())).into()
}

pub(super) fn requests(_: &Facts) -> Series {
    let count = |port: Port| REQUESTS[port as usize].load(Ordering::Relaxed).into();
    Port::ALL.map(|port| (port.name().to_owned(), count(port))).into()
}

pub(super) fn sickness(facts: &Facts) -> Series {
    let NodeStatus { node, health, .. } = &facts.status;
    vec![
        ("disk".to_owned(), health.disk_fault(*node).is_some().into()),
        ("processor".to_owned(), health.is_slow(*node).into()),
    ]
}

/// For each peer, 1 if the link to it is faulty. A peer that is down gets 0: the link is not at fault.
pub(super) fn sick_links(facts: &Facts) -> Series {
    let NodeStatus { node, health, peers, .. } = &facts.status;
    let is_sick = |peer| health.is_heard_of(peer) && !health.reaches(*node, peer);
    let others = peers.iter().filter(|it| it.node != *node);
    others.map(|it| (it.node.to_string(), is_sick(it.node).into())).collect()
}

/// The number of the node's current problems of each kind. Kinds without a problem are listed with 0, so
/// that a Prometheus query always has a result.
pub(super) fn problems(facts: &Facts) -> Series {
    let count = |kind| facts.diagnosis.problems.iter().filter(|it| &it.kind == kind).count();
    ProblemKind::ALL.iter().map(|kind| (kind.name().to_owned(), count(kind) as i128)).collect()
}

pub(super) fn unsupported(facts: &Facts) -> Series {
    facts
        .diagnosis
        .unsupported
        .iter()
        .map(|(what, count)| (what.clone(), (*count).into()))
        .collect()
}

pub(super) fn peers(facts: &Facts, value: fn(&PeerStatus) -> Option<i128>) -> Series {
    let peers = facts.status.peers.iter().filter(|peer| peer.node != facts.status.node);
    peers.filter_map(|peer| Some((peer.node.to_string(), value(peer)?))).collect()
}

/// An unknown lag is infinite, so that any alert on the lag fires.
pub(super) fn standby_lags(status: &NodeStatus) -> impl Iterator<Item = (String, String)> {
    status.peers.iter().filter(|it| it.is_active_standby()).map(|standby| {
        let seconds = standby.standby_lag.map(|lag| format!("{:.3}", lag.as_secs_f64()));
        (standby.node.to_string(), seconds.unwrap_or_else(|| "+Inf".to_owned()))
    })
}

pub(super) fn activity(facts: &Facts, value: fn(Activity) -> u64) -> Series {
    facts.led().map(|it| (it.shard.to_string(), value(it.activity).into())).collect()
}

/// A value for each data shard that this node leads.
pub(super) fn led(facts: &Facts, value: fn(&ShardStatus) -> u64) -> Series {
    facts.led().map(|it| (it.shard.to_string(), value(it).into())).collect()
}

pub(super) fn request_id_lifetimes(facts: &Facts) -> Series {
    led(facts, |it| it.request_id_lifetime_ms() / 1000)
}

pub(super) fn memory_by_kind(facts: &Facts) -> Series {
    let footprint = facts.status.footprint();
    MemoryKind::ALL.map(|kind| (kind.name().to_owned(), (footprint[kind] as u64).into())).into()
}

pub(super) fn elections(facts: &Facts) -> Series {
    facts.status.shards.iter().map(|it| (it.shard.to_string(), it.term.into())).collect()
}

pub(super) fn quick_elections(facts: &Facts) -> Series {
    let count = |it: &ShardStatus| (it.shard.to_string(), it.quick_elections_count.into());
    facts.status.shards.iter().map(count).collect()
}

pub(super) fn replicas_wanted(facts: &Facts) -> Series {
    data_shards(facts, |it| it.moving_to.as_ref().unwrap_or(&it.voters).len() as i128)
}

pub(super) fn replicas_live(facts: &Facts) -> Series {
    let is_live = |node| facts.status.peers.iter().any(|peer| peer.node == node && peer.connected);
    data_shards(facts, |it| it.voters.iter().filter(|voter| is_live(**voter)).count() as i128)
}

pub(super) fn backups(facts: &Facts) -> Series {
    let backups = BACKUPS.lock();
    data_shards(facts, |it| backups.get(&it.shard).copied().unwrap_or(0).into())
}

fn data_shards(facts: &Facts, value: impl Fn(&ShardPlacement) -> i128) -> Series {
    let shards = facts.status.all_shards().into_iter().filter(|it| !it.shard.is_meta());
    shards.map(|it| (it.shard.to_string(), value(&it))).collect()
}
