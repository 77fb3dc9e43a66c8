//! CLUSTER, READONLY, READWRITE, ASKING: the cluster in the terms of Redis Cluster. A shard is a
//! range of slots; its leader is the primary, its other voters are the replicas.
//!
//! If a shard has no reachable leader, this node names itself as the primary. It accepts requests
//! for the shard and answers them once there is a leader.

use std::collections::BTreeSet;
use std::fmt::Write;

use base::{ClusterId, NodeId, ShardId};
use dialect::protocol::arguments::{Args, integer};
use dialect::protocol::error::SyntaxError;
use shard_api::{NodeStatus, PeerStatus, ShardStatus};
use topology::{SLOTS_COUNT, SlotId, slot_of};

use crate::address::host_and_port;
use crate::commands::help::write_help;
use crate::dispatch::slot_keys::SlotQuery;
use crate::session::HandlerContext;

static HELP: &[&str] = &[
    "COUNTKEYSINSLOT <slot>",
    "    Return the number of keys in a slot.",
    "GETKEYSINSLOT <slot> <count>",
    "    Return up to <count> keys of a slot.",
    "INFO",
    "    Return the state of the cluster.",
    "KEYSLOT <key>",
    "    Return the slot of a key.",
    "LINKS",
    "    List this node's connections to other nodes.",
    "MYID",
    "    Return the id of this node.",
    "MYSHARDID",
    "    Return the id of the first shard that this node leads.",
    "NODES",
    "    List the nodes with the slots that they lead.",
    "SHARDS",
    "    List the shards with their slots and nodes.",
    "SLOTS",
    "    List ranges of slots with their nodes, the leader first.",
];

/// A node's id in Redis's form: 40 hexadecimal digits, the same for the node's whole life.
pub(crate) fn node_id(cluster: ClusterId, node: NodeId) -> String {
    format!("{:032x}{:08x}", cluster.0, node.0)
}

/// A shard's id in Redis's form. It never equals the id of a node.
fn shard_id(cluster: ClusterId, shard: ShardId) -> String {
    format!("{:032x}{:08x}", cluster.0, 0x8000_0000_u32 | u32::from(shard.0))
}

/// One shard: its slots and nodes.
struct Range<'a> {
    first: u16,
    last: u16,
    primary: &'a PeerStatus,
    replicas: Vec<&'a PeerStatus>,
    /// `None` if this node has no replica of the shard.
    status: Option<&'a ShardStatus>,
    has_leader: bool,
}

/// Every shard, in the order of the slots.
fn ranges<'a>(context: &HandlerContext<'_>, status: &'a NodeStatus) -> Vec<Range<'a>> {
    let map = context.port.shards.map();
    let placements = status.all_shards();
    let range = |shard: ShardId| {
        let (first, last) = map.slots_of(shard)?;
        let peer = |id: NodeId| status.peers.iter().find(|peer| peer.node == id);
        let known = status.shards.iter().find(|it| it.shard == shard);
        let placed = placements.iter().find(|it| it.shard == shard);
        let leader = placed.and_then(|it| it.leader).and_then(peer).filter(|it| it.connected);
        let primary = leader.or_else(|| peer(status.node))?;
        let voters = placed.map_or(&[][..], |it| &it.voters);
        let replicas = voters.iter().filter(|id| **id != primary.node).filter_map(|id| peer(*id));
        let replicas = replicas.collect();
        let has_leader = leader.is_some();
        Some(Range { first: first.0, last: last.0, primary, replicas, status: known, has_leader })
    };
    let mut ranges: Vec<_> = map.shards().filter_map(range).collect();
    ranges.sort_by_key(|range| range.first);
    ranges
}

/// A node's address for cluster-aware clients.
fn address(peer: &PeerStatus) -> (&str, u16) {
    host_and_port(&peer.resp_cluster)
}

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "CLUSTER", HELP);
    Ok(())
}

pub(crate) fn key_slot(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    context.out.unsigned(u64::from(slot_of(&args[2]).0));
    Ok(())
}

/// CLUSTER COUNTKEYSINSLOT.
pub(crate) fn count_keys(args: Args<'_>) -> Result<SlotQuery, SyntaxError> {
    let slot = slot(&args[2])?.ok_or(SyntaxError::InvalidSlot)?;
    Ok(SlotQuery { slot, keys_max: None })
}

/// CLUSTER GETKEYSINSLOT.
pub(crate) fn get_keys(args: Args<'_>) -> Result<SlotQuery, SyntaxError> {
    let slot = slot(&args[2])?;
    let wanted = usize::try_from(integer(&args[3])?).ok();
    match (slot, wanted) {
        (Some(slot), Some(wanted)) => Ok(SlotQuery { slot, keys_max: Some(wanted) }),
        _ => Err(SyntaxError::InvalidSlotOrCount),
    }
}

/// Parses a slot; `None` if the number is out of range.
fn slot(arg: &[u8]) -> Result<Option<SlotId>, SyntaxError> {
    let slot = u16::try_from(integer(arg)?).ok().filter(|slot| *slot < SLOTS_COUNT);
    Ok(slot.map(SlotId))
}

pub(crate) fn my_id(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let status = context.port.outline_for_clients();
    context.out.bulk(node_id(status.cluster, status.node));
    Ok(())
}

pub(crate) fn my_shard_id(
    context: &mut HandlerContext<'_>,
    _: Args<'_>,
) -> Result<(), SyntaxError> {
    let status = context.port.outline_for_clients();
    let leads = |it: &&ShardStatus| it.leader == Some(status.node) && !it.shard.is_meta();
    let shard = status.shards.iter().find(leads).map_or(ShardId(0), |it| it.shard);
    context.out.bulk(shard_id(status.cluster, shard));
    Ok(())
}

pub(crate) fn slots(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let status = context.port.outline_for_clients();
    let ranges = ranges(context, &status);
    context.out.array(ranges.len());
    for range in &ranges {
        context.out.array(3 + range.replicas.len());
        context.out.unsigned(u64::from(range.first));
        context.out.unsigned(u64::from(range.last));
        for peer in std::iter::once(&range.primary).chain(&range.replicas) {
            let (host, port) = address(peer);
            context.out.array(4);
            context.out.bulk(host);
            context.out.unsigned(u64::from(port));
            context.out.bulk(node_id(status.cluster, peer.node));
            context.out.array(0);
        }
    }
    Ok(())
}

pub(crate) fn shards(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let status = context.port.outline_for_clients();
    let ranges = ranges(context, &status);
    context.out.array(ranges.len());
    for range in &ranges {
        context.out.map(2);
        context.out.bulk("slots");
        context.out.array(2);
        context.out.unsigned(u64::from(range.first));
        context.out.unsigned(u64::from(range.last));
        context.out.bulk("nodes");
        context.out.array(1 + range.replicas.len());
        write_node(context, &status, range, range.primary, "master");
        range.replicas.iter().for_each(|peer| write_node(context, &status, range, peer, "replica"));
    }
    Ok(())
}

/// Writes one node of CLUSTER SHARDS.
fn write_node(
    context: &mut HandlerContext<'_>,
    status: &NodeStatus,
    range: &Range<'_>,
    peer: &PeerStatus,
    role: &str,
) {
    let (host, port) = address(peer);
    let offset = range.status.map_or(0, |it| it.applied_index);
    let health = if peer.connected { "online" } else { "fail" };
    let out = &mut context.out;
    out.map(7);
    out.bulk("id");
    out.bulk(node_id(status.cluster, peer.node));
    out.bulk("port");
    out.unsigned(u64::from(port));
    for (name, value) in [("ip", host), ("endpoint", host), ("role", role)] {
        out.bulk(name);
        out.bulk(value);
    }
    out.bulk("replication-offset");
    out.unsigned(offset);
    out.bulk("health");
    out.bulk(health);
}

pub(crate) fn nodes(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let status = context.port.outline_for_clients();
    let ranges = ranges(context, &status);
    let mut text = String::new();
    for peer in &status.peers {
        write_line(&mut text, &status, &ranges, peer).expect("a string takes what is written");
    }
    context.out.verbatim(&text);
    Ok(())
}

/// Writes one line of CLUSTER NODES. A node that leads nothing is shown as a replica of the first
/// shard's leader.
fn write_line(
    text: &mut String,
    status: &NodeStatus,
    ranges: &[Range<'_>],
    peer: &PeerStatus,
) -> std::fmt::Result {
    let name = |node| node_id(status.cluster, node);
    let led = led_by(ranges, peer.node);
    let (host, port) = address(peer);
    let bus = peer.peer.rsplit_once(':').map_or("0", |(_, port)| port);
    let myself = if peer.node == status.node { "myself," } else { "" };
    let role = if led.is_empty() { "slave" } else { "master" };
    let (failed, link) = if peer.connected { ("", "connected") } else { (",fail", "disconnected") };
    let follows = match ranges.first().filter(|_| led.is_empty()) {
        Some(range) => name(range.primary.node),
        None => "-".to_owned(),
    };
    let epoch = epoch(ranges);
    write!(text, "{} {host}:{port}@{bus} {myself}{role}{failed}", name(peer.node))?;
    write!(text, " {follows} 0 0 {epoch} {link}")?;
    led.iter().try_for_each(|(first, last)| write!(text, " {first}-{last}"))?;
    text.write_str("\n")
}

/// The ranges of slots that a node leads; adjacent ones are joined.
fn led_by(ranges: &[Range<'_>], node: NodeId) -> Vec<(u16, u16)> {
    let mut led: Vec<(u16, u16)> = Vec::new();
    for range in ranges.iter().filter(|range| range.primary.node == node) {
        match led.last_mut().filter(|(_, last)| last + 1 == range.first) {
            Some((_, last)) => *last = range.last,
            None => led.push((range.first, range.last)),
        }
    }
    led
}

/// A number that grows with every change of leaders: the sum of the shards' terms.
fn epoch(ranges: &[Range<'_>]) -> u64 {
    ranges.iter().filter_map(|range| range.status).map(|status| status.term).sum()
}

pub(crate) fn info(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let status = context.port.outline_for_clients();
    let ranges = ranges(context, &status);
    let led = ranges.iter().filter(|range| range.has_leader);
    let slots_led: u64 = led.map(|range| u64::from(range.last - range.first) + 1).sum();
    let primaries: BTreeSet<NodeId> = ranges.iter().map(|range| range.primary.node).collect();
    let state = if slots_led == u64::from(SLOTS_COUNT) { "ok" } else { "fail" };
    let slots_lost = u64::from(SLOTS_COUNT) - slots_led;
    let nodes = status.peers.len();
    let size = primaries.len();
    let epoch = epoch(&ranges);
    context.out.verbatim(&format!(
        "cluster_enabled:1\r\ncluster_state:{state}\r\ncluster_slots_assigned:{SLOTS_COUNT}\r\n\
         cluster_slots_ok:{slots_led}\r\ncluster_slots_pfail:0\r\n\
         cluster_slots_fail:{slots_lost}\r\ncluster_known_nodes:{nodes}\r\n\
         cluster_size:{size}\r\ncluster_current_epoch:{epoch}\r\ncluster_my_epoch:{epoch}\r\n\
         cluster_stats_messages_sent:0\r\ncluster_stats_messages_received:0\r\n\
         total_cluster_links_buffer_limit_exceeded:0\r\n"
    ));
    Ok(())
}

pub(crate) fn links(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let status = context.port.outline_for_clients();
    let others = status.peers.iter().filter(|it| it.connected && it.node != status.node);
    let others: Vec<&PeerStatus> = others.collect();
    context.out.array(others.len());
    for peer in others {
        let out = &mut context.out;
        out.map(6);
        out.bulk("direction");
        out.bulk("to");
        out.bulk("node");
        out.bulk(node_id(status.cluster, peer.node));
        out.bulk("create-time");
        out.unsigned(0);
        out.bulk("events");
        out.bulk("rw");
        for name in ["send-buffer-allocated", "send-buffer-used"] {
            out.bulk(name);
            out.unsigned(0);
        }
    }
    Ok(())
}

pub(crate) fn read_only(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.session.reads_local_replica = true;
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn read_write(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.session.reads_local_replica = false;
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn asking(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.out.simple("OK");
    Ok(())
}
