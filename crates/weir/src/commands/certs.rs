//! `weir certs create`: an authority in a directory, and certificates for nodes and clients.

use std::collections::BTreeMap;
use std::path::Path;

use base::{Clock, NodeId, SystemClock};
use server::config::Cluster;
use tls::{Authority, KeyedCertificate, Subject, Validity};

use crate::cli::setup::{self, CertsCommand, Create};
use crate::failed::Failed;
use crate::files::{self, Readers};
use crate::out;

/// Replacing an authority takes three rounds through all nodes and clients, so it lasts long.
const AUTHORITY_DAYS: u16 = 3650;

/// The lines of `[security]` that name a node's files.
pub(super) const SETTINGS: &str = "client_cert = \"server.pem\"\nclient_key = \"server.key\"\n\
    peer_cert = \"peer.pem\"\npeer_key = \"peer.key\"\npeer_ca = \"ca.pem\"";

pub(super) fn run(CertsCommand::Create(args): &CertsCommand) -> Result<(), Failed> {
    let (nodes, is_new) = (nodes(args)?, !args.dir.join("ca.pem").exists());
    let issuer = Issuer::open(&args.dir, args.days)?;
    if is_new {
        out::print(format!(
            "Created a new authority in {}. To renew certificates, name the --dir of the old one \
             instead.",
            args.dir.display()
        ));
    }
    for (&id, host) in &nodes {
        let dir = args.dir.join(format!("node-{id}"));
        issuer.write_node(&dir, NodeId(id), host)?;
        out::print(format!("{}: certificates of node {id} at {}", dir.display(), host));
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
    if !nodes.is_empty() {
        out::print(format!(
            "Put a node's files beside its configuration, which names them:\n\n[security]\n{SETTINGS}"
        ));
    }
    Ok(())
}

/// The host of each node that gets certificates.
fn nodes(args: &Create) -> Result<BTreeMap<u64, String>, Failed> {
    let file = args.dir.join("cluster.toml");
    let members = Cluster::load(&file, &[]).map(|it| it.members).unwrap_or_default();
    let listed: BTreeMap<_, _> =
        members.iter().filter_map(|it| Some((it.id.0, setup::host(&it.resp).ok()?.name))).collect();
    let named: BTreeMap<_, _> =
        (u64::from(args.first_id)..).zip(args.hosts.iter().map(|it| it.name.clone())).collect();
    if let Some((id, host)) =
        listed.iter().find(|(id, host)| named.get(id).is_some_and(|it| it != *host))
    {
        return Err(Failed::request(format!(
            "{} has node {id} at {host}: leave out --hosts, or set --first-id",
            file.display()
        )));
    }
    match named.is_empty() && args.client.is_empty() {
        false => Ok(named),
        true if !args.dir.exists() => Err(Failed::request(format!(
            "there is no directory {}: name that of the authority with --dir, or create a new one \
             with --hosts",
            args.dir.display()
        ))),
        true if listed.is_empty() => Err(Failed::request(format!(
            "{} lists no nodes: name them with --hosts, or name another --dir",
            file.display()
        ))),
        true => Ok(listed),
    }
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
