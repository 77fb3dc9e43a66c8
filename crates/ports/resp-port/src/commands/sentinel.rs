//! SENTINEL: the questions with which Sentinel's clients find a server. Nothing here changes the
//! cluster.
//!
//! | client | asks for | subscribes to |
//! |---|---|---|
//! | redis-py | `MASTERS`, `SLAVES` | |
//! | ioredis | `GET-MASTER-ADDR-BY-NAME`, `SENTINELS`, `SLAVES` | `+switch-master`, if configured |
//! | node-redis | `MASTER`, `SENTINELS`, `REPLICAS` | `[-+]sdown` and five more patterns |
//! | Jedis | `GET-MASTER-ADDR-BY-NAME` | `+switch-master` |
//! | Lettuce | `GET-MASTER-ADDR-BY-NAME`; as `MasterReplica`: `MASTER`, `REPLICAS` | as `MasterReplica`: `*` |
//! | StackExchange.Redis | `MASTERS`, then `INFO`; `GET-MASTER-ADDR-BY-NAME`, `SENTINELS`, `REPLICAS` | `+switch-master`, `+sentinel` |
//! | go-redis | `GET-MASTER-ADDR-BY-NAME`, `SENTINELS`, `REPLICAS` | `+switch-master`, `+replica-reconf-done` |
//!
//! A node that knows no master answers so that each of them asks its next sentinel: with an error,
//! and in `MASTERS` with the flags of a master that is down. Lettuce gets a guess instead.

use std::sync::atomic::Ordering;

use base::majority_of;
use dialect::protocol::arguments::Args;
use dialect::protocol::error::{Echo, SyntaxError};
use resp::Writer;
use shard_api::{NodeStatus, PeerStatus};

use super::cluster::node_id;
use super::help::write_help;
use crate::address::host_and_port;
use crate::session::HandlerContext;
use crate::shared::options::PortMode;
use crate::shared::sentinel::{self, is_usable, names};

static HELP: &[&str] = &[
    "GET-MASTER-ADDR-BY-NAME <name>",
    "    Return the address of a node that can serve.",
    "MASTER <name>",
    "    Describe that node as the master.",
    "MASTERS",
    "    Describe the master once for each of its names.",
    "REPLICAS <name>",
    "    List all nodes but the master.",
    "SENTINELS <name>",
    "    List all nodes but this one.",
];

/// Names and values that describe one node.
type Fields = Vec<(&'static str, String)>;

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "SENTINEL", HELP);
    Ok(())
}

/// SENTINEL GET-MASTER-ADDR-BY-NAME.
pub(crate) fn address(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let status = status(context)?;
    if known_name(context, &args[2]).is_err() {
        context.out.null_array();
        return Ok(());
    }
    let master = sentinel::master(&status).or_else(|| guess_for_lettuce(context, &status));
    let (host, port) = host_and_port(&master.ok_or(SyntaxError::NoMaster)?.resp);
    context.out.array(2);
    context.out.bulk(host);
    context.out.bulk(port.to_string());
    Ok(())
}

/// Guesses a master for a Lettuce client, which asks its next sentinel only if it can't connect to this one.
/// A node that is cut off names each other node in turn, because the majority is among them.
fn guess_for_lettuce<'a>(
    context: &HandlerContext<'_>,
    status: &'a NodeStatus,
) -> Option<&'a PeerStatus> {
    if status.is_fenced() || !sentinel::is_lettuce(&context.session.client) {
        return None;
    }
    let others: Vec<_> = status.peers.iter().filter(|peer| peer.node != status.node).collect();
    let turn = context.port.counters.guessed_masters.fetch_add(1, Ordering::Relaxed);
    others.get(turn.checked_rem(others.len())?).copied()
}

pub(crate) fn master(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let status = status(context)?;
    let name = known_name(context, &args[2])?;
    let master = sentinel::master(&status).ok_or(SyntaxError::NoMaster)?;
    write_fields(&mut context.out, &master_fields(&status, master, name, "master"));
    Ok(())
}

pub(crate) fn masters(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let status = status(context)?;
    context.session.has_asked_for_masters = true;
    let this = || status.peers.iter().find(|peer| peer.node == status.node);
    let (master, flags) = match sentinel::master(&status) {
        Some(master) => (master, "master"),
        None => (this().ok_or(SyntaxError::NoMaster)?, "s_down,o_down,master"),
    };
    let names = names(&context.port.options.sentinel_names);
    write_list(context, names.iter().map(|name| master_fields(&status, master, name, flags)));
    Ok(())
}

/// SENTINEL REPLICAS and SENTINEL SLAVES.
pub(crate) fn replicas(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let status = status(context)?;
    known_name(context, &args[2])?;
    let Some(master) = sentinel::master(&status) else {
        // An error would keep redis-py before 8.2 from asking its next sentinel.
        context.out.array(0);
        return Ok(());
    };
    let (master_host, master_port) = host_and_port(&master.resp);
    let replica = |peer: &PeerStatus| {
        let mut fields = node_fields(&status, peer, &peer.resp, &flags(&status, peer, "slave"));
        fields.extend([
            ("role-reported", "slave".to_owned()),
            ("master-link-status", "ok".to_owned()),
            ("master-host", master_host.to_owned()),
            ("master-port", master_port.to_string()),
        ]);
        fields
    };
    write_list(context, status.peers.iter().filter(|peer| peer.node != master.node).map(replica));
    Ok(())
}

pub(crate) fn sentinels(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let status = status(context)?;
    known_name(context, &args[2])?;
    let sentinel = |peer: &PeerStatus| {
        let name = node_id(status.cluster, peer.node);
        node_fields(&status, peer, &name, &flags(&status, peer, "sentinel"))
    };
    write_list(context, status.peers.iter().filter(|peer| peer.node != status.node).map(sentinel));
    Ok(())
}

/// This node's view of the cluster. Fails on the port for cluster-aware clients.
fn status(context: &HandlerContext<'_>) -> Result<NodeStatus, SyntaxError> {
    match context.port.options.mode {
        PortMode::Standalone => Ok(context.port.outline_for_clients()),
        PortMode::Cluster => Err(SyntaxError::SentinelOnClusterPort),
    }
}

/// Checks a name of the master. An unknown one is logged, since few clients show the reply.
fn known_name<'a>(context: &HandlerContext<'a>, given: &[u8]) -> Result<&'a str, SyntaxError> {
    let names = names(&context.port.options.sentinel_names);
    if let Some(name) = names.iter().find(|name| name.as_bytes() == given) {
        return Ok(name);
    }
    let known = names.join(", ");
    if context.port.counters.unknown_masters.add_and_should_log() {
        tracing::warn!(
            client = %context.session.client.address,
            name = %Echo::new(given),
            known,
            "a Sentinel client asks for an unknown master; add its name to cluster.sentinel_names"
        );
    }
    Err(SyntaxError::UnknownMaster { known })
}

fn flags(status: &NodeStatus, peer: &PeerStatus, role: &str) -> String {
    if is_usable(status, peer) { role.to_owned() } else { format!("s_down,{role},disconnected") }
}

fn node_fields(status: &NodeStatus, peer: &PeerStatus, name: &str, flags: &str) -> Fields {
    let (host, port) = host_and_port(&peer.resp);
    vec![
        ("name", name.to_owned()),
        ("ip", host.to_owned()),
        ("port", port.to_string()),
        ("runid", node_id(status.cluster, peer.node)),
        ("flags", flags.to_owned()),
    ]
}

fn master_fields(status: &NodeStatus, master: &PeerStatus, name: &str, flags: &str) -> Fields {
    let others = status.peers.len().saturating_sub(1);
    let mut fields = node_fields(status, master, name, flags);
    fields.extend([
        ("role-reported", "master".to_owned()),
        ("config-epoch", "0".to_owned()),
        ("num-slaves", others.to_string()),
        ("num-other-sentinels", others.to_string()),
        ("quorum", majority_of(status.peers.len()).to_string()),
    ]);
    fields
}

fn write_list(context: &mut HandlerContext<'_>, nodes: impl Iterator<Item = Fields>) {
    let nodes: Vec<Fields> = nodes.collect();
    context.out.array(nodes.len());
    nodes.iter().for_each(|fields| write_fields(&mut context.out, fields));
}

fn write_fields(out: &mut Writer<'_>, fields: &Fields) {
    out.map(fields.len());
    for (name, value) in fields {
        out.bulk(name);
        out.bulk(value);
    }
}
