//! `weir config`: a directory of files for each machine. This file has `init` and `add`.

mod edit;
mod grow;
mod nodes;
mod relocate;
mod zones;

use std::path::Path;

use base::{NodeId, RealDisk};
use journal::guard::Identity;
use node_config::cores;

use self::nodes::{NewNode, WITHOUT_TLS};
use super::certs::Issuer;
use crate::cli::setup::{CERTIFICATE_DAYS, ConfigCommand, Init, Machines};
use crate::command_error::CommandError;
use crate::files::{self, Readers};
use crate::local::files::member_text;
use crate::{login, out};

pub(super) fn run(command: &ConfigCommand) -> Result<(), CommandError> {
    match command {
        ConfigCommand::Init(args) => init(args),
        ConfigCommand::Add { machines, lost, id, standby } => add(machines, lost, *id, *standby),
        ConfigCommand::Grow(args) => grow::run(args),
        ConfigCommand::Move(args) => relocate::run(args),
    }
}

fn init(args: &Init) -> Result<(), CommandError> {
    let dir = &args.machines.dir;
    nodes::check_unused(dir)?;
    let nodes = nodes::place(&args.machines, Vec::new(), 1)?;
    // A JSON string is a valid TOML string.
    let name = serde_json::json!(args.name);
    let shards = args.shards;
    let cluster = format!(
        "# The same for every node. Change [cluster] only before the first start.\n\
         [cluster]\nname = {name}\nshards = {shards}\nreplicas = {}\n",
        args.replicas
    );
    let password = dir.join("password");
    if !password.exists() {
        files::write(&password, login::new_password() + "\n", Readers::Owner)?;
    }
    let tls = nodes::use_tls(&args.encryption, &nodes);
    let issuer = tls.then(|| Issuer::open(dir, CERTIFICATE_DAYS, &args.encryption.shared_name));
    write(dir, cluster, &nodes, issuer.transpose()?)?;
    out::print("\nThen, for `weir status` and other commands:");
    nodes::print_variables(dir, &nodes, tls);
    if !tls {
        out::note(WITHOUT_TLS);
    }
    zones::warn(dir);
    out::note(shards_advice(
        shards,
        nodes.len(),
        args.replicas.parse().unwrap_or(3),
        cores::count(),
    ));
    Ok(())
}

/// Recommends a number of shards: the threads of all nodes, divided by the number of replicas per shard.
fn shards_advice(chosen: u16, nodes: usize, replicas: usize, cores: usize) -> String {
    let useful = (cores::default_threads(cores) * nodes.max(replicas)).div_ceil(replicas);
    let limit = "MULTI, RENAME and COPY need their keys in one shard";
    let advice = if useful > usize::from(chosen) {
        format!("--shards {useful} would use all of them, but {limit}")
    } else if chosen > 1 {
        format!("more shards would gain nothing. {limit}")
    } else {
        "one shard is enough".to_owned()
    };
    format!(
        "For {nodes} nodes with {cores} cores each, like this machine, {advice}. `weir shards split` adds shards later."
    )
}

fn add(
    args: &Machines,
    lost: &[u64],
    id: Option<u64>,
    is_standby: bool,
) -> Result<(), CommandError> {
    let cluster = nodes::load_cluster(&args.dir)?;
    if let Some(id) = id {
        check_rewritten(args, id, lost)?;
    }
    let dropped: Vec<u64> = lost.iter().copied().chain(id).collect();
    let next_id = cluster.members.last().map_or(1, |last| last.id.0 + 1);
    let nodes = nodes::place(args, nodes::taken(&cluster, &dropped), id.unwrap_or(next_id))?;
    nodes::check_reachable(&cluster, &nodes)?;
    let text = String::from_utf8_lossy(&files::read(&cluster.file)?).into_owned();
    let is_dropped = |section: &str| {
        let has = |id| section.lines().any(|line| line.trim() == format!("id = {id}"));
        dropped.iter().any(has)
    };
    let kept: Vec<&str> = text.split("[[node]]").filter(|section| !is_dropped(section)).collect();
    write(&args.dir, kept.join("[[node]]"), &nodes, nodes::existing_issuer(&args.dir)?)?;
    let next = match lost {
        _ if is_standby => ":\n  weir node add --standby".to_owned(),
        [id] => format!(":\n  weir node replace {id}"),
        _ => ", unless they are for `weir node replace`:\n  weir node add".to_owned(),
    };
    out::print(format!("\nThen{next}{}", nodes::config_options(&args.dir, &nodes)));
    zones::warn(&args.dir);
    Ok(())
}

/// Checks `--id`.
fn check_rewritten(args: &Machines, id: u64, lost: &[u64]) -> Result<(), CommandError> {
    let data_dir = files::node_dir(&args.dir, NodeId(id)).join("data");
    let why = if args.hosts.len() > 1 {
        "it takes one host".to_owned()
    } else if lost.contains(&id) {
        "the id of a lost node is never used again".to_owned()
    } else if matches!(Identity::load(&RealDisk, &data_dir), Ok(Some(_))) {
        format!("node {id} has joined: change its host with `weir config move {id}`")
    } else {
        return Ok(());
    };
    Err(CommandError::request(format!("--id {id}: {why}")))
}

/// Adds the nodes to the text of `cluster.toml`, writes their files, and says how to start them.
fn write(
    dir: &Path,
    mut cluster: String,
    nodes: &[NewNode],
    issuer: Option<Issuer>,
) -> Result<(), CommandError> {
    cluster.extend(nodes.iter().map(|node| member_text(node.id, &node.host, node.port)));
    let tls = nodes::sign(nodes, issuer)?;
    nodes::write_new(dir, &cluster, nodes, tls)?;
    if nodes.iter().any(|node| node.is_packaged) {
        out::print("\nOn each machine:\n  chown -R weir /etc/weir && systemctl enable --now weir");
    }
    // Last, so that an interrupted command can be repeated.
    files::write(&dir.join("cluster.toml"), cluster, Readers::All)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_recommended_shards_grow_with_cores_and_nodes() {
        assert!(shards_advice(1, 3, 3, 2).contains("one shard is enough"));
        assert!(shards_advice(1, 3, 3, 16).contains("--shards 8 "));
        assert!(shards_advice(1, 9, 3, 4).contains("--shards 6 "));
        assert!(shards_advice(8, 3, 3, 16).contains("MULTI, RENAME and COPY"));
    }
}
