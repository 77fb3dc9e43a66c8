//! `weir config move`: gives a node another host or other ports in the files of its cluster. It
//! touches no data, and calls no node.

use std::path::Path;

use super::edit::Edited;
use super::nodes::{self, NewNode};
use crate::cli::setup::{self, Host, Machines, Move};
use crate::command_error::CommandError;
use crate::files::{self, Readers};
use crate::out;

pub(super) fn run(args: &Move) -> Result<(), CommandError> {
    let Move { id, dir, .. } = args;
    let cluster = nodes::load_cluster(dir)?;
    let Some(member) = cluster.members.iter().find(|member| member.id.0 == *id) else {
        return Err(nodes::not_listed(&cluster, *id));
    };
    let old_port = setup::host(&member.resp).ok().and_then(|old| old.port);
    let host = Host { port: args.host.port.or(old_port), ..args.host.clone() };
    let zones = args.zone.iter().cloned().collect();
    let machines = Machines { hosts: vec![host], zones, dir: dir.clone() };
    let nodes = nodes::place(&machines, nodes::taken(&cluster, &[*id]), *id)?;
    let node = &nodes[0];

    let own_dir = node.dir(dir);
    let mut own = Edited::read(&own_dir.join("node.toml"))?;
    let was_trusting = own.has("security", "insecure");
    own.set_place(node, own.has("security", "peer_cert"))?;
    if !was_trusting && own.has("security", "insecure") && !args.insecure {
        return Err(CommandError::request(format!(
            "node {id} has no certificates, so at {} it would trust everyone who reaches its port for peers; nothing \
             was changed. First turn on TLS (docs/operations/security.md), or add --insecure",
            node.host
        )));
    }
    let is_signed = nodes::sign(&nodes, nodes::existing_issuer(dir)?)?;
    files::write(&own_dir.join("node.toml"), own.text(), Readers::All)?;
    // If several nodes move at once, each finds the others by its own list.
    let lists = cluster.members.iter().map(|it| files::node_dir(dir, it.id).join("cluster.toml"));
    for path in lists.filter(|path| path.exists()).chain([cluster.file.clone()]) {
        relist(&path, node)?;
    }

    out::print(format!(
        "{}: stop it, and start it there with its data directory and the files in {}",
        node.title(),
        own_dir.display()
    ));
    if !is_signed && own.has("security", "client_cert") {
        out::note(format!("Its security.client_cert must be valid for {}.", node.host));
    }
    Ok(())
}

/// Changes a node's entry in a `cluster.toml` that has one.
fn relist(path: &Path, node: &NewNode) -> Result<(), CommandError> {
    let mut file = Edited::read(path)?;
    if file.set_member(node) {
        files::write(path, file.text(), Readers::All)?;
    }
    Ok(())
}
