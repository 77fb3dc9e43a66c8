//! `weir certs create`: an authority in a directory, and certificates for nodes and clients.

use std::path::Path;

use base::{Clock, NodeId, SystemClock};
use tls::{Authority, KeyedCertificate, Subject, Validity};

use crate::cli::setup::CertsCommand;
use crate::failed::Failed;
use crate::files::{self, Readers};
use crate::out;

/// Replacing an authority takes three rounds through all nodes and clients, so it lasts long.
const AUTHORITY_DAYS: u16 = 3650;

/// The lines of `[security]` that name a node's files.
pub(super) const SETTINGS: &str = "client_cert = \"server.pem\"\nclient_key = \"server.key\"\n\
    peer_cert = \"peer.pem\"\npeer_key = \"peer.key\"\npeer_ca = \"ca.pem\"";

pub(super) fn run(CertsCommand::Create(args): &CertsCommand) -> Result<(), Failed> {
    let issuer = Issuer::open(&args.dir, args.days)?;
    for (id, host) in (u64::from(args.first_id)..).zip(&args.hosts) {
        let dir = args.dir.join(format!("node-{id}"));
        issuer.write_node(&dir, NodeId(id), &host.name)?;
        out::print(format!("{}: certificates of node {id} at {}", dir.display(), host.name));
    }
    for name in &args.client {
        issuer.write(&args.dir, &format!("client-{name}"), Subject::Client(name))?;
        out::print(format!(
            "{}/client-{name}.pem, .key: certificate of {name}",
            args.dir.display()
        ));
    }
    out::print(format!(
        "They are valid for {} days. Clients need {}.",
        args.days,
        args.dir.join("ca.pem").display()
    ));
    if !args.hosts.is_empty() {
        out::print(format!(
            "Put a node's files beside its configuration, which names them:\n\n[security]\n{SETTINGS}"
        ));
    }
    Ok(())
}

/// The authority of a directory.
pub(super) struct Issuer {
    authority: Authority,
    certificate: Vec<u8>,
    validity: Validity,
}

impl Issuer {
    /// Creates the authority if the directory has none. Its certificates are valid for `days`.
    pub(super) fn open(dir: &Path, days: u16) -> Result<Self, Failed> {
        let now_ms = SystemClock.wall_ms();
        let (certificate, key) = (dir.join("ca.pem"), dir.join("ca.key"));
        if !certificate.exists() && !key.exists() {
            let created = Authority::create(Validity { now_ms, days: days.max(AUTHORITY_DAYS) });
            save(dir, "ca", &created.map_err(Failed::machine)?)?;
        }
        let own =
            KeyedCertificate { certificate: files::read(&certificate)?, key: files::read(&key)? };
        let authority = Authority::open(&own)
            .map_err(|why| Failed::request(format!("the authority in {}: {why}", dir.display())))?;
        Ok(Self { authority, certificate: own.certificate, validity: Validity { now_ms, days } })
    }

    /// Writes the files that [`SETTINGS`] names.
    pub(super) fn write_node(&self, dir: &Path, node: NodeId, host: &str) -> Result<(), Failed> {
        files::write(&dir.join("ca.pem"), &self.certificate, Readers::All)?;
        self.write(dir, "server", Subject::Server(host))?;
        self.write(dir, "peer", Subject::Peer(node))
    }

    fn write(&self, dir: &Path, name: &str, subject: Subject<'_>) -> Result<(), Failed> {
        save(dir, name, &self.authority.issue(subject, self.validity).map_err(Failed::request)?)
    }
}

fn save(dir: &Path, name: &str, issued: &KeyedCertificate) -> Result<(), Failed> {
    files::write(&dir.join(format!("{name}.key")), &issued.key, Readers::Owner)?;
    files::write(&dir.join(format!("{name}.pem")), &issued.certificate, Readers::All)
}
