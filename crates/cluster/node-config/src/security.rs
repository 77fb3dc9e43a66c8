//! The section `[security]`: passwords and TLS. A node listens on an address other than loopback only
//! with authentication, or if `insecure = true` admits everybody.

use std::path::Path;

use base::NodeId;
use tls::Policy;

use super::Listen;
use super::document::{ConfigError, Document, Section};
use super::files::TlsFiles;
use super::keys::SECURITY;
use super::passwords::{Password, PasswordFile};

/// The settings of `[security]`: the clients' passwords, and TLS for clients and for peers.
#[derive(Clone, Debug)]
pub struct Security {
    /// Allows listeners off loopback without authentication.
    pub insecure: bool,
    /// Lets a client whose SELECT was refused use database 0 all the same.
    pub shares_database: bool,
    /// The passwords of the user `default`, until ACL changes them.
    pub password: Option<Password>,
    /// The file with the passwords.
    pub password_file: Option<PasswordFile>,
    /// TLS of the RESP, gRPC and HTTP ports.
    pub clients: Tls,
    pub peers: Tls,
}

impl Security {
    /// Whether a password file or TLS files are configured, which a running node can reload.
    pub fn has_files(&self) -> bool {
        self.password_file.is_some() || self.clients.files.is_some() || self.peers.files.is_some()
    }
}

/// The TLS of some ports, and the files that it was read from.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    pub policy: Policy,
    pub files: Option<TlsFiles>,
}

pub(super) fn read(
    document: &Document<'_>,
    node: NodeId,
    listen: &Listen,
    base: &Path,
) -> Result<Security, ConfigError> {
    let section = document.section(&SECURITY)?;
    let clients = tls(&section, "client", None, base)?;
    let peers = tls(&section, "peer", Some(node), base)?;
    let require = section.get("require")?;
    if require.flag()? && clients.files.is_none() && peers.files.is_none() {
        return Err(require.refuse("needs security.client_cert or security.peer_cert"));
    }
    let insecure = section.get("insecure")?.flag()?;
    let mut password = None;
    let mut password_file = None;
    if let Some(found) = section.given("password_file") {
        let file = PasswordFile::new(found.path(base)?);
        password = Some(file.read().map_err(|error| found.refuse(error.to_string()))?);
        password_file = Some(file);
    }
    let shares_database = section.get("share_database")?.flag()?;
    let security = Security { insecure, shares_database, password, password_file, clients, peers };
    check_listeners(document, listen, &security)?;
    Ok(security)
}

/// Reads the keys `SIDE_cert`, `SIDE_key` and `SIDE_ca`. `node` is set for the port for peers.
fn tls(
    section: &Section<'_>,
    side: &str,
    node: Option<NodeId>,
    base: &Path,
) -> Result<Tls, ConfigError> {
    let given = |part| section.given(&format!("{side}_{part}"));
    let Some(first) = ["cert", "key", "ca"].into_iter().find_map(given) else {
        return Ok(Tls::default());
    };
    let path = |part| {
        given(part)
            .ok_or_else(|| first.refuse(format!("needs security.{side}_{part}, too")))?
            .path(base)
    };
    // Peers always verify each other; clients are verified only if there is an authority.
    let verifies = node.is_some() || given("ca").is_some();
    let authorities = if verifies { Some(path("ca")?) } else { None };
    let files = TlsFiles::new(path("cert")?, path("key")?, authorities, node);
    let credentials = files.read().map_err(|error| first.refuse(error.to_string()))?;
    let policy = if section.get("require")?.flag()? {
        Policy::Required(credentials)
    } else {
        Policy::Both(credentials)
    };
    Ok(Tls { policy, files: Some(files) })
}

/// Refuses listeners that other machines can use without authentication.
fn check_listeners(
    document: &Document<'_>,
    listen: &Listen,
    security: &Security,
) -> Result<(), ConfigError> {
    let listeners = [
        ("resp", Some(listen.resp)),
        ("resp_cluster", Some(listen.resp_cluster)),
        ("grpc", Some(listen.grpc)),
        ("outside_resp", listen.outside.resp),
        ("outside_resp_cluster", listen.outside.resp_cluster),
        ("outside_grpc", listen.outside.grpc),
        ("peer", Some(listen.peer)),
        ("http", Some(listen.http)),
    ];
    for (name, address) in listeners {
        let Some(address) = address.filter(|address| !address.ip().is_loopback()) else { continue };
        let (authenticates, keys) = match name {
            "peer" => {
                (security.peers.policy.is_required(), "security.peer_cert and security.require")
            }
            _ => (security.password.is_some(), "security.password_file"),
        };
        if !authenticates && !security.insecure {
            return Err(document.error(format!(
                "listen.{name}: {address} is reachable from other machines; set {keys}, or \
                 security.insecure = true if everybody who can reach it may use it, or listen on \
                 127.0.0.1"
            )));
        }
    }
    Ok(())
}
