//! Finds the nodes running on this machine through `/proc`.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use node_config::{Config, Listen};

use super::files::addresses_of;

/// A running `weir server`.
pub(crate) struct Running {
    pub(crate) pid: u32,
    /// The `weir dev` that started the node, if any.
    pub(crate) parent: Option<u32>,
    /// The configuration file, as an absolute path without symbolic links.
    pub(crate) file: PathBuf,
    pub(crate) listen: Listen,
    environment: Vec<(String, String)>,
}

impl Running {
    /// The node's whole configuration. Slow: it verifies the node's certificates.
    pub(crate) fn config(&self) -> Option<Config> {
        Config::load(&self.file, &self.environment).ok()
    }
}

/// The running nodes that this user may inspect and that share this process's network namespace.
pub(crate) fn nodes() -> Vec<Running> {
    let Ok(processes) = std::fs::read_dir("/proc") else { return Vec::new() };
    let network = std::fs::read_link("/proc/self/ns/net").ok();
    processes
        .flatten()
        .filter_map(|process| {
            let pid = process.file_name().to_str()?.parse().ok()?;
            let (file, parent) = node_of(&process.path())?;
            if std::fs::read_link(process.path().join("ns/net")).ok() != network {
                return None;
            }
            let environment = environment(&process.path());
            let listen = Listen::load(&file, &environment).ok()?;
            Some(Running { pid, parent, file, listen, environment })
        })
        .collect()
}

/// The configuration file and the parent of a `weir server` process; `None` for any other process.
fn node_of(process: &Path) -> Option<(PathBuf, Option<u32>)> {
    let text = std::fs::read(process.join("cmdline")).ok()?;
    let words: Vec<String> =
        text.split(|byte| *byte == 0).map(|word| String::from_utf8_lossy(word).into()).collect();
    if words.get(1)? != "server" {
        return None;
    }
    let option = |name: &str| {
        let given = words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        given.or_else(|| words.iter().skip_while(|word| *word != name).nth(1).map(String::as_str))
    };
    let dir = std::fs::read_link(process.join("cwd")).ok()?;
    let file = dir.join(option("--config")?).canonicalize().ok()?;
    Some((file, option("--parent").and_then(|pid| pid.parse().ok())))
}

/// The environment of a process, which may override the node's configuration.
fn environment(process: &Path) -> Vec<(String, String)> {
    let text = std::fs::read(process.join("environ")).unwrap_or_default();
    let pairs = text.split(|byte| *byte == 0).filter_map(|pair| std::str::from_utf8(pair).ok());
    pairs
        .filter_map(|pair| pair.split_once('='))
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

/// The listeners of the local node that is configured to listen at `HOST:PORT`.
pub(crate) fn listening_at(address: &str) -> Option<Listen> {
    let (host, port) = address.rsplit_once(':')?;
    let host = match host.trim_matches(['[', ']']) {
        "localhost" => IpAddr::from([127, 0, 0, 1]),
        host => host.parse().ok()?,
    };
    let address = SocketAddr::new(host, port.parse().ok()?);
    let mut found = nodes().into_iter().map(|node| node.listen);
    found.find(|listen| addresses_of(listen).iter().any(|bound| reaches(address, *bound)))
}

/// Whether a connection to `address` reaches a listener bound to `bound`.
fn reaches(address: SocketAddr, bound: SocketAddr) -> bool {
    let is_any = bound.ip().is_unspecified() && address.ip().is_loopback();
    bound.port() == address.port() && (bound.ip() == address.ip() || is_any)
}
