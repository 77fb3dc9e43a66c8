//! The directory and the ports of a temporary local cluster, which leaves no files behind.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;

use tempfile::TempDir;

use super::cluster::ports_in_use;
use super::files::{OFFSET_MAX, PORTS_OF_NODE, Plan};
use crate::command_error::CommandError;

/// Lines for a node's configuration file that make it fit on a small disk. Temporary directories are
/// often small file systems in memory.
pub(crate) const SMALL_DISK: &str = "
[journal]
segment_bytes = \"16MiB\"
ballast_bytes = \"16MiB\"
[limits]
disk_free_min = \"64MiB\"
";

/// These ports are above those that Linux gives to outgoing connections, so no such connection can take one.
const BASE_PORTS: Range<u16> = 61_000..65_400;

pub(crate) fn directory(prefix: &str) -> Result<TempDir, CommandError> {
    tempfile::Builder::new().prefix(prefix).tempdir().map_err(|error| {
        CommandError::machine(format!("cannot create a temporary directory: {error}"))
    })
}

/// Moves a plan to free ports. Clusters that start at the same moment would find the same ones, so this
/// binds the spare port after each node's ports. The ports are reserved while the returned listeners
/// live.
pub(crate) fn reserve_ports(plan: &mut Plan) -> Result<Vec<TcpListener>, CommandError> {
    for base_port in BASE_PORTS.step_by(PORTS_OF_NODE.into()) {
        plan.base_port = base_port;
        let hold =
            |id| TcpListener::bind((Ipv4Addr::LOCALHOST, plan.first_port(id) + OFFSET_MAX + 1));
        if let Ok(held) = (1..=plan.nodes).map(hold).collect()
            && ports_in_use(plan.ports()).is_empty()
        {
            return Ok(held);
        }
    }
    let Range { start, end } = BASE_PORTS;
    Err(CommandError::machine(format!("too few ports from {start} to {end} are free")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_that_have_not_started_yet_share_no_port() {
        let mut three = Plan { nodes: 3, base_port: 0, shards: 1, extra: String::new() };
        let mut one = Plan { nodes: 1, ..three.clone() };
        let _reserved = [&mut three, &mut one].map(|plan| reserve_ports(plan).unwrap());
        assert!(three.ports().all(|port| port != one.base_port));
    }
}
