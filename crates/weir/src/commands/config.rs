//! `weir config init` and `weir config add`: a directory of files for each machine.

use std::net::IpAddr;
use std::path::Path;

use base::{NodeId, RealDisk};
use journal::guard::Identity;
use server::config::Cluster;
use server::threads;

use super::certs::{self, Issuer};
use crate::cli::setup::{self, CERTIFICATE_DAYS, ConfigCommand, Host, Init, Machines};
use crate::command_error::CommandError;
use crate::files::{self, Readers};
use crate::local::files::{
    OFFSET_MAX, PORTS_OF_NODE, WEB_SECTION, address, listen_text, member_text,
};
use crate::{login, out};

const FIRST_PORT: u16 = 6379;

/// A node's gRPC port is this far above its first.
const GRPC_OFFSET: u16 = 2;

/// A node whose files are to be written.
struct NewNode {
    id: u64,
    host: String,
    port: u16,
    /// Whether it gets the directories of the package: it is the first node of a remote machine.
    is_packaged: bool,
}

pub(super) fn run(command: &ConfigCommand) -> Result<(), CommandError> {
    match command {
        ConfigCommand::Init(args) => init(args),
        ConfigCommand::Add { machines, lost, id } => add(machines, *lost, *id),
    }
}

fn init(args: &Init) -> Result<(), CommandError> {
    let dir = &args.machines.dir;
    if dir.join("cluster.toml").exists() {
        return Err(CommandError::request(format!(
            "{} has the files of a cluster already: use `weir config add`, or another --dir",
            dir.display()
        )));
    }
    let nodes = place(&args.machines.hosts, Vec::new(), 1)?;
    // A JSON string is a valid TOML string.
    let name = serde_json::json!(args.name);
    let shards = args.shards;
    let cluster = format!(
        "# The same for every node. Change it only before the first start.\n\
         [cluster]\nname = {name}\nshards = {shards}\nreplicas = {}\n",
        args.replicas
    );
    let password = dir.join("password");
    if !password.exists() {
        files::write(&password, login::new_password() + "\n", Readers::Owner)?;
    }
    let issuer = args.tls.then(|| Issuer::open(dir, CERTIFICATE_DAYS, &args.shared_name));
    write(dir, cluster, &nodes, issuer.transpose()?)?;
    let absolute =
        |name| shell_word(&std::path::absolute(dir).unwrap_or_else(|_| dir.clone()).join(name));
    let addresses: Vec<String> =
        nodes.iter().map(|node| address(&node.host, node.port + GRPC_OFFSET)).collect();
    out::print(format!(
        "\nThen, for `weir status` and other commands:\n  export WEIR_NODE={}",
        addresses.join(",")
    ));
    out::print(format!("  export WEIR_PASSWORD_FILE={}", absolute("password")));
    match args.tls {
        true => out::print(format!("  export WEIR_TLS_CA={}", absolute("ca.pem"))),
        false => out::note("Without --tls, a node trusts everyone who reaches its port for peers."),
    }
    out::note(shards_advice(
        shards,
        nodes.len(),
        args.replicas.parse().unwrap_or(3),
        threads::cores(),
    ));
    Ok(())
}

/// Recommends a number of shards: one for each thread of each group of replicas.
fn shards_advice(chosen: u16, nodes: usize, replicas: usize, cores: usize) -> String {
    let useful = (threads::default_count(cores) * nodes.max(replicas)).div_ceil(replicas);
    let limit = "MULTI, RENAME and COPY need their keys in one shard";
    let advice = match useful > usize::from(chosen) {
        true => format!("--shards {useful} would use all of them, but {limit}"),
        false if chosen > 1 => format!("more shards would gain nothing. {limit}"),
        false => "one shard is enough".to_owned(),
    };
    format!(
        "For {nodes} nodes with {cores} cores each, like this machine, {advice}. `weir shards split` adds shards later."
    )
}

fn add(args: &Machines, lost: Option<u64>, id: Option<u64>) -> Result<(), CommandError> {
    let path = args.dir.join("cluster.toml");
    let cluster = Cluster::load(&path, &[]).map_err(|error| {
        CommandError::request(format!("{error}; --dir must be the directory of `weir config init`"))
    })?;
    if let Some(id) = id {
        check_rewritten(args, id, lost)?;
    }
    let dropped = [lost, id];
    let taken = cluster
        .members
        .iter()
        .filter(|member| !dropped.contains(&Some(member.id.0)))
        .filter_map(|member| setup::host(&member.resp).ok())
        .collect();
    let next_id = cluster.members.last().map_or(1, |last| last.id.0 + 1);
    let nodes = place(&args.hosts, taken, id.unwrap_or(next_id))?;
    let text = String::from_utf8_lossy(&files::read(&path)?).into_owned();
    let is_dropped = |section: &str| {
        let has = |id| section.lines().any(|line| line.trim() == format!("id = {id}"));
        dropped.into_iter().flatten().any(has)
    };
    let kept: Vec<&str> = text.split("[[node]]").filter(|section| !is_dropped(section)).collect();
    let text = kept.join("[[node]]");
    let has_tls = ["ca.pem", "ca.key"].iter().any(|name| args.dir.join(name).exists());
    let issuer = has_tls.then(|| Issuer::open(&args.dir, CERTIFICATE_DAYS, &[]));
    write(&args.dir, text, &nodes, issuer.transpose()?)?;
    let option = |node: &NewNode| {
        format!(" --config {}", shell_word(&args.dir.join(format!("node-{}/node.toml", node.id))))
    };
    let next = match lost {
        Some(id) => format!(":\n  weir node replace {id}"),
        None => ", unless they are for `weir node replace`:\n  weir node add".to_owned(),
    };
    out::print(format!("\nThen{next}{}", nodes.iter().map(option).collect::<String>()));
    Ok(())
}

/// Checks `--id`.
fn check_rewritten(args: &Machines, id: u64, lost: Option<u64>) -> Result<(), CommandError> {
    let data_dir = args.dir.join(format!("node-{id}/data"));
    let why = if args.hosts.len() > 1 {
        "it takes one host".to_owned()
    } else if lost == Some(id) {
        "the id of a lost node is never used again".to_owned()
    } else if matches!(Identity::load(&RealDisk, &data_dir), Ok(Some(_))) {
        format!("node {id} has joined, and its address cannot change: move it to a new node")
    } else {
        return Ok(());
    };
    Err(CommandError::request(format!("--id {id}: {why}")))
}

/// Gives each node an id, and ports that no other node of its machine has.
fn place(
    hosts: &[Host],
    mut taken: Vec<Host>,
    first_id: u64,
) -> Result<Vec<NewNode>, CommandError> {
    let mut nodes = Vec::new();
    for (id, Host { name, port }) in (first_id..).zip(hosts) {
        let neighbours: Vec<u16> = taken
            .iter()
            .filter(|other| other.name == *name)
            .filter_map(|other| other.port)
            .collect();
        let candidates = port.map_or(FIRST_PORT..=u16::MAX - OFFSET_MAX, |port| port..=port);
        let is_free =
            |port: &u16| neighbours.iter().all(|other| other.abs_diff(*port) > OFFSET_MAX);
        let port = candidates.step_by(PORTS_OF_NODE.into()).find(is_free).ok_or_else(|| {
            CommandError::request(format!(
                "--hosts: the ports of node {id} at {name} overlap with those of another node, in \
                 --hosts or in cluster.toml; each needs five"
            ))
        })?;
        let is_packaged = neighbours.is_empty() && loopback(name).is_none();
        taken.push(Host { name: name.clone(), port: Some(port) });
        nodes.push(NewNode { id, host: name.clone(), port, is_packaged });
    }
    Ok(nodes)
}

/// Adds the nodes to the text of `cluster.toml`, writes their files, and says how to start them.
fn write(
    dir: &Path,
    mut cluster: String,
    nodes: &[NewNode],
    issuer: Option<Issuer>,
) -> Result<(), CommandError> {
    cluster.extend(nodes.iter().map(|node| member_text(node.id, &node.host, node.port)));
    let password = files::read(&dir.join("password"))?;
    let tls = issuer.is_some();
    if let Some(mut issuer) = issuer {
        for node in nodes {
            issuer.sign_node(NodeId(node.id), &node.host)?;
        }
        issuer.write()?;
    }
    for node in nodes {
        let dir = dir.join(format!("node-{}", node.id));
        files::write(&dir.join("cluster.toml"), &cluster, Readers::All)?;
        files::write(&dir.join("node.toml"), node_text(node, tls), Readers::All)?;
        files::write(&dir.join("password"), &password, Readers::Owner)?;
        let next = match node.is_packaged {
            true => format!("copy the files in {} to /etc/weir", dir.display()),
            false => format!("weir server --config {}", shell_word(&dir.join("node.toml"))),
        };
        out::print(format!("node {} at {}: {next}", node.id, address(&node.host, node.port)));
    }
    if nodes.iter().any(|node| node.is_packaged) {
        out::print("\nOn each machine:\n  chown -R weir /etc/weir && systemctl enable --now weir");
    }
    // Last, so that an interrupted command can be repeated.
    files::write(&dir.join("cluster.toml"), cluster, Readers::All)
}

fn node_text(node: &NewNode, tls: bool) -> String {
    let data_dir = if node.is_packaged { "/var/lib/weir" } else { "data" };
    let loopback = loopback(&node.host);
    let listen = listen_text(
        loopback.unwrap_or(if node.host.contains(':') { "::" } else { "0.0.0.0" }),
        node.port,
    );
    let security = match loopback {
        _ if tls => format!("{}\nrequire = true\n", certs::SETTINGS),
        None => "insecure = true   # the port for peers has no TLS: keep it private\n".to_owned(),
        Some(_) => String::new(),
    };
    format!(
        "[node]\nid = {}\ncluster = \"cluster.toml\"\ndata_dir = \"{data_dir}\"\n\n{listen}{WEB_SECTION}\n\
         [security]\npassword_file = \"password\"\n{security}",
        node.id
    )
}

/// The IP address of a host that only this machine can reach.
fn loopback(host: &str) -> Option<&str> {
    match host {
        "localhost" => Some("127.0.0.1"),
        _ => host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()).then_some(host),
    }
}

/// A path as one word of a shell command.
fn shell_word(path: &Path) -> String {
    let text = path.display().to_string();
    match text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._/".contains(&it)) {
        true => text,
        false => format!("'{}'", text.replace('\'', "'\\''")),
    }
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
