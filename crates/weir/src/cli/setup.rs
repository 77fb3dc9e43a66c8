//! The arguments of `weir config` and `weir certs`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand, value_parser};
use shard_api::Zone;

use super::error::ValueError;

/// How long the certificates of nodes and clients are valid unless `--days` says otherwise.
pub(crate) const CERTIFICATE_DAYS: u16 = 730;

/// The highest port from which a node's five ports fit.
const FIRST_PORT_MAX: u16 = u16::MAX - 4;

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Write the files of a new cluster.
    ///
    /// Each machine gets a directory, DIR/node-N, to be copied to its /etc/weir. Keep DIR: it has
    /// the password and the certificate authority, and `weir config add` needs it.
    Init(Init),
    /// Write the files of further machines, for `weir node add` or `weir node replace`.
    Add {
        #[command(flatten)]
        machines: Machines,
        /// The ids of lost nodes whose ports and data directories the new ones may have.
        #[arg(long, value_name = "ID", value_delimiter = ',')]
        lost: Vec<u64>,
        /// The nodes are to be standbys. Their files are the same; the next command differs.
        #[arg(long)]
        standby: bool,
        /// Write the files of this node anew, to correct its host before it has joined [default:
        /// the id after the last in DIR/cluster.toml].
        #[arg(long, value_name = "ID", value_parser = value_parser!(u64).range(1..1 << 32))]
        id: Option<u64>,
    },
    /// Write the files that turn a single node into a cluster of several machines.
    ///
    /// Run it on the node's machine, which is the first of --hosts. The node keeps its data and its
    /// settings, and gets a host name and a password. Nothing changes until you copy the files.
    Grow(Grow),
    /// Give a node another host or other ports, in the files of `weir config init`.
    ///
    /// The node keeps its id and its data. Started with the new files, it tells the cluster its
    /// addresses; the other nodes need no restart.
    Move(Move),
}

#[derive(Debug, Args)]
pub(crate) struct Grow {
    #[command(flatten)]
    pub(crate) machines: Machines,
    #[command(flatten)]
    pub(crate) encryption: Encryption,
    /// The configuration file of the single node.
    #[arg(long, value_name = "FILE", default_value = "/etc/weir/node.toml")]
    pub(crate) config: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct Move {
    /// The node's id.
    pub(crate) id: u64,
    /// The name under which nodes and clients will reach it. Without PORT it keeps its first port.
    #[arg(long, value_name = "HOST[:PORT]", value_parser = host)]
    pub(crate) host: Host,
    /// Its new zone [default: the one that it has].
    #[arg(long)]
    pub(crate) zone: Option<Zone>,
    /// The directory of `weir config init`.
    #[arg(long, value_name = "DIR", default_value = "weir-config")]
    pub(crate) dir: PathBuf,
    /// Let a node without certificates leave loopback. Whoever can reach its port for peers can then
    /// read and change all data.
    #[arg(long)]
    pub(crate) insecure: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Encryption {
    /// Create certificates, and require TLS on every port [default: unless all hosts are on loopback].
    #[arg(long)]
    pub(crate) tls: bool,
    /// Use no TLS. Whoever can reach a node's port for peers can then read and change all data.
    #[arg(long, conflicts_with_all = ["tls", "shared_name"])]
    pub(crate) insecure: bool,
    /// A name that the certificates of all nodes carry, for clients that reach every node under one
    /// name. May be repeated.
    #[arg(long, value_name = "NAME", value_parser = shared_name)]
    pub(crate) shared_name: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Init {
    #[command(flatten)]
    pub(crate) machines: Machines,
    #[command(flatten)]
    pub(crate) encryption: Encryption,
    /// The cluster's name.
    #[arg(long, default_value = "weir")]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) name: String,
    /// The number of shards. `weir shards split` adds more later. Only several shards can use more
    /// nodes than a shard has replicas.
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = value_parser!(u16).range(1..=256))]
    pub(crate) shards: u16,
    /// On how many nodes each shard is kept. With 3 it survives the loss of one, with 5 of two.
    #[arg(long, value_name = "N", default_value = "3", value_parser = ["1", "3", "5", "7", "9"])]
    pub(crate) replicas: String,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct Machines {
    /// The names under which nodes and clients reach the machines, separated by commas. A node uses
    /// five ports, from 6379 or PORT on.
    #[arg(long, value_name = "HOST[:PORT]", required = true, value_delimiter = ',')]
    #[arg(value_parser = host)]
    pub(crate) hosts: Vec<Host>,
    /// The zone of each host, in the same order. A shard's replicas are spread over the zones.
    #[arg(long, value_name = "ZONE", value_delimiter = ',')]
    pub(crate) zones: Vec<Zone>,
    /// The directory for the files.
    #[arg(long, value_name = "DIR", default_value = "weir-config")]
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CertsCommand {
    /// Create or renew the certificates of nodes and clients.
    ///
    /// Creates an authority in DIR, unless there is one, and for each host the files ca.pem,
    /// server.pem, server.key, peer.pem and peer.key in DIR/node-N. Existing ones are replaced.
    Create(Create),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The names under which clients reach the nodes, in the order of their ids, separated by
    /// commas [default: those in DIR/cluster.toml].
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = host)]
    pub(crate) hosts: Vec<Host>,
    /// Create one set of files, in DIR/nodes, for all nodes by name. It is valid for every id.
    #[arg(long, requires = "hosts", conflicts_with = "first_id")]
    pub(crate) by_name: bool,
    /// The id of the first host's node.
    #[arg(long, value_name = "ID", default_value_t = 1)]
    #[arg(value_parser = value_parser!(u32).range(1..))]
    pub(crate) first_id: u32,
    /// A name that the certificates of all nodes carry, for clients that reach every node under one
    /// name. May be repeated [default: the earlier ones, in DIR/shared-names].
    #[arg(long, value_name = "NAME", value_parser = shared_name)]
    pub(crate) shared_name: Vec<String>,
    /// Create DIR/client-NAME.pem and DIR/client-NAME.key, for nodes with `security.client_ca`.
    #[arg(long, value_name = "NAME", value_parser = name)]
    pub(crate) client: Vec<String>,
    /// How long the certificates are valid.
    #[arg(long, default_value_t = CERTIFICATE_DAYS, value_parser = value_parser!(u16).range(1..))]
    pub(crate) days: u16,
    /// The directory for the files.
    #[arg(long, value_name = "DIR", default_value = "weir-config")]
    pub(crate) dir: PathBuf,
}

/// A machine, and the first port of a node on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Host {
    /// A host name or an IP address, without brackets.
    pub(crate) name: String,
    pub(crate) port: Option<u16>,
}

pub(crate) fn host(text: &str) -> Result<Host, ValueError> {
    let text = text.trim();
    let ip = |text: &str| text.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let (host, port) = match text.rsplit_once(':') {
        // The colons of an IPv6 address separate no port.
        Some((host, port)) if ip(text).is_none() => (host, Some(first_port(port)?)),
        _ => (text, None),
    };
    match ip(host) {
        Some(ip) if ip.is_unspecified() => Err(ValueError::UnspecifiedAddress),
        Some(ip) => Ok(Host { name: ip.to_string(), port }),
        None => Ok(Host { name: name(host)?.to_ascii_lowercase(), port }),
    }
}

fn first_port(text: &str) -> Result<u16, ValueError> {
    match text.parse() {
        Ok(port @ 1..=FIRST_PORT_MAX) => Ok(port),
        _ => Err(ValueError::Port),
    }
}

/// A host name or an IP address for the certificates of all nodes.
pub(crate) fn shared_name(text: &str) -> Result<String, ValueError> {
    match host(text)? {
        Host { port: Some(_), .. } => Err(ValueError::PortInCertificate),
        Host { name, .. } if name.ends_with(".peer.weir") => Err(ValueError::PeerName),
        Host { name, .. } => Ok(name),
    }
}

fn name(text: &str) -> Result<String, ValueError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if text.is_empty() || !text.bytes().all(is_allowed) {
        return Err(ValueError::Name);
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_understood_as_people_type_them() {
        for (text, name, port) in [
            (" DB-1.example ", "db-1.example", None),
            ("10.0.0.1:7000", "10.0.0.1", Some(7000)),
            ("fd00::1", "fd00::1", None),
            ("[fd00::1]:7000", "fd00::1", Some(7000)),
        ] {
            assert_eq!(host(text), Ok(Host { name: name.to_owned(), port }));
        }
        for text in ["", "a b", "a:", "a:65535", "redis://a", "0.0.0.0", "a\"b", "../a"] {
            host(text).expect_err(text);
        }
    }
}
