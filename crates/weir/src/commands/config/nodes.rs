//! The nodes whose files `weir config` writes: their ids, their ports and the text of their files.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use base::NodeId;
use node_config::Cluster;
use shard_api::Zone;

use crate::cli::setup::{self, CERTIFICATE_DAYS, Encryption, Host, Machines};
use crate::command_error::CommandError;
use crate::commands::certs::{self, Issuer};
use crate::files::{self, Readers};
use crate::local::files::{OFFSET_MAX, PORTS_OF_NODE, WEB_SECTION, address, listen_text};
use crate::out;

const FIRST_PORT: u16 = 6379;

/// The offset of a node's gRPC port from its first port.
const GRPC_OFFSET: u16 = 2;

/// A node whose files are to be written.
pub(super) struct NewNode {
    pub(super) id: u64,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) zone: Option<Zone>,
    /// Whether the node serves the console and the HTTP API.
    pub(super) has_web: bool,
    /// Whether the node uses `/etc/weir` and `/var/lib/weir`: the first node of a remote machine does.
    pub(super) is_packaged: bool,
}

impl NewNode {
    /// The directory of this node's files, within the cluster's directory.
    pub(super) fn dir(&self, within: &Path) -> PathBuf {
        files::node_dir(within, NodeId(self.id))
    }

    /// `node ID at HOST:PORT`, which begins a line that tells the user what to do with the node's files.
    pub(super) fn title(&self) -> String {
        format!("node {} at {}", self.id, address(&self.host, self.port))
    }

    /// Whether other machines can reach this node.
    pub(super) fn is_remote(&self) -> bool {
        loopback(&self.host).is_none()
    }

    /// The IP address at which this node listens.
    pub(super) fn listen_ip(&self) -> &str {
        let everywhere = if self.host.contains(':') { "::" } else { "0.0.0.0" };
        loopback(&self.host).unwrap_or(everywhere)
    }

    /// The text of this node's `node.toml`.
    pub(super) fn text(&self, tls: bool) -> String {
        let data_dir = if self.is_packaged { "/var/lib/weir" } else { "data" };
        let zone = self.zone.as_ref().map_or(String::new(), |zone| format!("zone = \"{zone}\"\n"));
        let listen = listen_text(self.listen_ip(), self.port);
        let web = if self.has_web { WEB_SECTION } else { "" };
        let security = match loopback(&self.host) {
            _ if tls => format!("{}\nrequire = true\n", certs::SETTINGS),
            None => {
                "insecure = true   # the port for peers has no TLS: keep it private\n".to_owned()
            }
            Some(_) => String::new(),
        };
        format!(
            "[node]\nid = {}\n{zone}cluster = \"cluster.toml\"\ndata_dir = \"{data_dir}\"\n\n\
             {listen}{web}\n[security]\npassword_file = \"password\"\n{security}",
            self.id
        )
    }

    /// Writes this node's `cluster.toml`, its `node.toml` (`text`), and a copy of the password file in
    /// the cluster's directory `within`.
    pub(super) fn write(
        &self,
        within: &Path,
        cluster: &str,
        text: &str,
    ) -> Result<(), CommandError> {
        let password = files::read(&within.join("password"))?;
        let dir = self.dir(within);
        files::write(&dir.join("cluster.toml"), cluster, Readers::All)?;
        files::write(&dir.join("node.toml"), text, Readers::All)?;
        files::write(&dir.join("password"), password, Readers::Owner)
    }
}

/// Gives each node an id, and ports that no other node of its machine has.
pub(super) fn place(
    machines: &Machines,
    mut taken: Vec<Host>,
    first_id: u64,
) -> Result<Vec<NewNode>, CommandError> {
    let Machines { hosts, zones, .. } = machines;
    if !zones.is_empty() && zones.len() != hosts.len() {
        return Err(CommandError::request(format!(
            "--zones: name one zone for each of the {} hosts, not {}",
            hosts.len(),
            zones.len()
        )));
    }
    let mut zones = zones.iter().cloned();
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
                "the ports of node {id} at {name} overlap with those of another node, on \
                 the command line or in cluster.toml; each needs five. If that node is gone, name it \
                 with --lost"
            ))
        })?;
        let is_packaged = neighbours.is_empty() && loopback(name).is_none();
        taken.push(Host { name: name.clone(), port: Some(port) });
        nodes.push(NewNode {
            id,
            host: name.clone(),
            port,
            zone: zones.next(),
            has_web: true,
            is_packaged,
        });
    }
    Ok(nodes)
}

/// The host and first port of each node in `cluster.toml`, except the nodes with the ids in `except`.
pub(super) fn taken(cluster: &Cluster, except: &[u64]) -> Vec<Host> {
    let others = cluster.members.iter().filter(|member| !except.contains(&member.id.0));
    others.filter_map(|member| setup::host(&member.resp).ok()).collect()
}

/// Refuses to add another machine to nodes on loopback. It could not reach them, and would be open to all.
pub(super) fn check_reachable(cluster: &Cluster, new: &[NewNode]) -> Result<(), CommandError> {
    let is_on_loopback = taken(cluster, &[]).iter().all(|host| loopback(&host.name).is_some());
    match new.iter().find(|node| is_on_loopback && node.is_remote()) {
        Some(NewNode { host, .. }) => Err(CommandError::request(format!(
            "{host} could not reach the other nodes, which are on loopback: first give them host names with `weir config move`"
        ))),
        None => Ok(()),
    }
}

/// The error for a `cluster.toml` that lacks a node.
pub(super) fn not_listed(cluster: &Cluster, id: u64) -> CommandError {
    CommandError::request(format!("{} has no [[node]] with the id {id}", cluster.file.display()))
}

/// Reads the `cluster.toml` in a directory that `weir config init` has written.
pub(super) fn load_cluster(dir: &Path) -> Result<Cluster, CommandError> {
    Cluster::load(&dir.join("cluster.toml"), &[]).map_err(|error| {
        CommandError::request(format!("{error}; --dir must be the directory of `weir config init`"))
    })
}

/// Opens the certificate authority in a directory; `None` if it has none.
pub(super) fn existing_issuer(dir: &Path) -> Result<Option<Issuer>, CommandError> {
    let has_tls = ["ca.pem", "ca.key"].iter().any(|name| dir.join(name).exists());
    has_tls.then(|| Issuer::open(dir, CERTIFICATE_DAYS, &[])).transpose()
}

/// Writes the nodes' certificates if there is a certificate authority, and returns whether there is one.
pub(super) fn sign(nodes: &[NewNode], issuer: Option<Issuer>) -> Result<bool, CommandError> {
    let Some(mut issuer) = issuer else { return Ok(false) };
    for node in nodes {
        issuer.sign_node(NodeId(node.id), &node.host)?;
    }
    issuer.write()?;
    Ok(true)
}

/// Writes the files of nodes that have never run, and says how to start them.
pub(super) fn write_new(
    dir: &Path,
    cluster: &str,
    nodes: &[NewNode],
    tls: bool,
) -> Result<(), CommandError> {
    for node in nodes {
        node.write(dir, cluster, &node.text(tls))?;
        let own = node.dir(dir);
        let next = if node.is_packaged {
            format!("copy the files in {} to /etc/weir", own.display())
        } else {
            format!("weir server --config {}", shell_word(&own.join("node.toml")))
        };
        out::print(format!("{}: {next}", node.title()));
    }
    Ok(())
}

/// Prints the variables with which commands reach the nodes.
pub(super) fn print_variables(dir: &Path, nodes: &[NewNode], tls: bool) {
    let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    let addresses: Vec<String> =
        nodes.iter().map(|node| address(&node.host, node.port + GRPC_OFFSET)).collect();
    out::print(format!("  export WEIR_NODE={}", addresses.join(",")));
    out::print(format!("  export WEIR_PASSWORD_FILE={}", shell_word(&dir.join("password"))));
    if tls {
        out::print(format!("  export WEIR_TLS_CA={}", shell_word(&dir.join("ca.pem"))));
    }
}

/// A `--config` option with the `node.toml` of each node, for a `weir node` command line.
pub(super) fn config_options(dir: &Path, nodes: &[NewNode]) -> String {
    let option = |it: &NewNode| format!(" --config {}", shell_word(&it.dir(dir).join("node.toml")));
    nodes.iter().map(option).collect()
}

/// Whether new nodes get certificates.
pub(super) fn use_tls(args: &Encryption, nodes: &[NewNode]) -> bool {
    let is_wanted = args.tls || !args.shared_name.is_empty();
    is_wanted || (!args.insecure && nodes.iter().any(NewNode::is_remote))
}

/// A warning for nodes without certificates.
pub(super) const WITHOUT_TLS: &str =
    "Without TLS, a node trusts everyone who reaches its port for peers.";

/// Refuses to overwrite the files of a cluster.
pub(super) fn check_unused(dir: &Path) -> Result<(), CommandError> {
    if dir.join("cluster.toml").exists() {
        return Err(CommandError::request(format!(
            "{} has the files of a cluster already: use `weir config add`, or another --dir",
            dir.display()
        )));
    }
    Ok(())
}

/// The IP address of a host that only this machine can reach.
fn loopback(host: &str) -> Option<&str> {
    match host {
        "localhost" => Some("127.0.0.1"),
        _ => host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()).then_some(host),
    }
}

/// A path as one word of a shell command.
pub(super) fn shell_word(path: &Path) -> String {
    let text = path.display().to_string();
    if text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._/".contains(&it)) {
        text
    } else {
        format!("'{}'", text.replace('\'', "'\\''"))
    }
}
