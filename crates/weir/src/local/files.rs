//! The configuration files of a local cluster: `cluster.toml` and a `node-N.toml` for each node, in
//! one directory. All addresses are loopback.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use node_config::{Config, Listen};

use crate::command_error::CommandError;

/// The distance between the first ports of two nodes.
pub(crate) const PORTS_OF_NODE: u16 = 10;
/// The last port of a node, relative to its first.
pub(crate) const OFFSET_MAX: u16 = 4;

/// The keys of a node's ports, in the order of their numbers.
pub(crate) const PORT_KEYS: [&str; 5] = ["resp", "resp_cluster", "grpc", "peer", "http"];

/// Turns on the console and the HTTP API in a node's file.
pub(crate) const WEB_SECTION: &str =
    "\n[web]\nenabled = true   # the console and the HTTP API, on listen.http\n";

/// The nodes and ports of a new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) nodes: u16,
    pub(crate) base_port: u16,
    pub(crate) shards: u64,
    /// Additional lines for every node's file.
    pub(crate) extra: String,
}

impl Plan {
    /// The first port of node `id`. Ids begin at 1.
    pub(super) fn first_port(&self, id: u16) -> u16 {
        self.base_port + PORTS_OF_NODE * (id - 1)
    }

    /// The ports of all nodes.
    pub(crate) fn ports(&self) -> impl Iterator<Item = u16> {
        let firsts: Vec<u16> = (1..=self.nodes).map(|id| self.first_port(id)).collect();
        firsts.into_iter().flat_map(|first| first..=first + OFFSET_MAX)
    }

    /// Checks that all ports are valid.
    pub(crate) fn check(&self) -> Result<(), CommandError> {
        let last = u32::from(self.base_port)
            + u32::from(PORTS_OF_NODE) * u32::from(self.nodes - 1)
            + u32::from(OFFSET_MAX);
        match (self.base_port, u16::try_from(last)) {
            (1.., Ok(_)) => Ok(()),
            _ => {
                let max = u32::from(u16::MAX) - (last - u32::from(self.base_port));
                Err(CommandError::request(format!("--base-port: must be from 1 to {max}")))
            }
        }
    }
}

/// Writes the files into `dir`, and creates it if it is missing.
pub(crate) fn write(dir: &Path, plan: &Plan) -> Result<(), CommandError> {
    let cannot = |path: &Path, error| crate::files::cannot_write(path, &error);
    std::fs::create_dir_all(dir).map_err(|error| cannot(dir, error))?;
    for id in 1..=plan.nodes {
        let path = node_file(dir, id);
        std::fs::write(&path, node_text(plan, id)).map_err(|error| cannot(&path, error))?;
    }
    // This file comes last, because `read` takes it as the sign that all others exist.
    let path = dir.join("cluster.toml");
    std::fs::write(&path, cluster_text(plan)).map_err(|error| cannot(&path, error))
}

/// The path of a node's file.
pub(crate) fn node_file(dir: &Path, id: u16) -> PathBuf {
    dir.join(format!("node-{id}.toml"))
}

/// Reads the nodes configured in `dir`. Returns nothing if there is no cluster.
pub(crate) fn read(dir: &Path) -> Result<Vec<(PathBuf, Config)>, CommandError> {
    if !dir.join("cluster.toml").exists() {
        return Ok(Vec::new());
    }
    let mut nodes = Vec::new();
    // The ids may have gaps, because the file of a replaced node may be deleted.
    for id in ids(dir)? {
        let path = node_file(dir, id);
        let config =
            Config::load(&path, &[]).map_err(|error| CommandError::request(error.to_string()))?;
        nodes.push((path, config));
    }
    Ok(nodes)
}

/// The base port of the cluster's plan, computed from any node.
pub(crate) fn base_port(config: &Config) -> u16 {
    let port = config.node.listen.resp.port();
    let id = config.node.id.0;
    let before = u64::from(PORTS_OF_NODE) * (id - 1);
    u16::try_from(before).ok().and_then(|before| port.checked_sub(before)).unwrap_or(port)
}

/// The addresses that a node listens at.
pub(crate) fn addresses_of(listen: &Listen) -> [SocketAddr; 5] {
    [listen.resp, listen.resp_cluster, listen.grpc, listen.peer, listen.http]
}

/// The ids of the nodes that have a file in `dir`.
fn ids(dir: &Path) -> Result<BTreeSet<u16>, CommandError> {
    let cannot = |error| CommandError::machine(format!("cannot read {}: {error}", dir.display()));
    let names = std::fs::read_dir(dir)
        .map_err(cannot)?
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    Ok(names
        .filter_map(|name| name.strip_prefix("node-")?.strip_suffix(".toml")?.parse().ok())
        .collect())
}

fn cluster_text(plan: &Plan) -> String {
    let shards = plan.shards;
    let mut text = format!(
        "# The same for every node. Written by `weir dev`. Change it only before the first start.\n\
         [cluster]\nname = \"local\"\nshards = {shards}   # at the first start; `weir shards split` adds more\n",
    );
    for id in 1..=plan.nodes {
        let port = plan.first_port(id);
        text += &member_text(id.into(), "127.0.0.1", port);
    }
    text
}

fn node_text(plan: &Plan, id: u16) -> String {
    let port = plan.first_port(id);
    format!(
        "# Node {id}. Start it alone with: weir server --config node-{id}.toml\n\
         [node]\nid = {id}\ncluster = \"cluster.toml\"\ndata_dir = \"node-{id}\"\n\n\
         {}{}",
        listen_text("127.0.0.1", port),
        plan.extra,
    )
}

/// The `[[node]]` of a node whose ports begin at `port`.
pub(crate) fn member_text(id: u64, host: &str, port: u16) -> String {
    format!("\n[[node]]\nid = {id}\n{}", address_lines(&PORT_KEYS[..4], host, port))
}

/// The `[listen]` section of a node whose ports begin at `port`.
pub(crate) fn listen_text(ip: &str, port: u16) -> String {
    format!("[listen]\n{}", address_lines(&PORT_KEYS, ip, port))
}

fn address_lines(keys: &[&str], host: &str, first: u16) -> String {
    keys.iter()
        .zip(first..=u16::MAX)
        .map(|(key, port)| format!("{key} = \"{}\"\n", address(host, port)))
        .collect()
}

/// `HOST:PORT`, with brackets around an IPv6 address.
pub(crate) fn address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(nodes: u16, base_port: u16) -> Plan {
        Plan { nodes, base_port, extra: String::new(), shards: 1 }
    }

    #[test]
    fn the_written_files_can_be_read() {
        let dir = tempfile::tempdir().unwrap();
        assert!(read(dir.path()).unwrap().is_empty());
        write(dir.path(), &plan(3, 6379)).unwrap();
        let nodes = read(dir.path()).unwrap();
        assert_eq!(nodes.len(), 3);
        let (path, third) = &nodes[2];
        assert!(path.ends_with("node-3.toml"));
        assert_eq!(third.node.listen.resp.port(), 6399);
        assert_eq!(third.node.listen.http.port(), 6403);
        assert_eq!(third.cluster.members.len(), 3);
        assert_eq!(third.advertised().grpc, "127.0.0.1:6401");
        std::fs::remove_file(node_file(dir.path(), 2)).unwrap();
        let ids: Vec<u64> =
            read(dir.path()).unwrap().iter().map(|(_, config)| config.node.id.0).collect();
        assert_eq!(ids, [1, 3], "the missing file of a replaced node is a gap");
        let ports = read(dir.path())
            .unwrap()
            .iter()
            .map(|(_, config)| base_port(config))
            .collect::<Vec<_>>();
        assert_eq!(ports, [6379, 6379]);
        let last = read(dir.path())
            .unwrap()
            .last()
            .map(|(_, it)| addresses_of(&it.node.listen).map(|at| at.port()));
        assert_eq!(
            last,
            Some([6399, 6400, 6401, 6402, 6403]),
            "the ports belong to the id, not to the position"
        );
    }

    #[test]
    fn a_node_uses_five_of_its_ten_ports() {
        let ports: Vec<u16> = plan(2, 7000).ports().collect();
        assert_eq!(ports, [7000, 7001, 7002, 7003, 7004, 7010, 7011, 7012, 7013, 7014]);
    }

    #[test]
    fn ports_above_65535_are_refused() {
        plan(3, 65511).check().unwrap();
        let error = plan(3, 65512).check().unwrap_err();
        assert_eq!(error.to_string(), "--base-port: must be from 1 to 65511");
        plan(1, 0).check().unwrap_err();
    }
}
