//! `weir certs create`: an authority in a directory, and certificates for nodes and clients.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use base::{Clock, NodeId, SystemClock};
use node_config::Cluster;
use tls::{Authority, KeyedCertificate, Subject, Validity};

use crate::cli::setup::{self, CertsCommand, Create};
use crate::command_error::CommandError;
use crate::files::{self, Readers};
use crate::out;

/// A new authority is valid for at least this many days. The time is long because replacing an authority
/// takes three rounds through all nodes and clients.
const AUTHORITY_DAYS: u16 = 3650;

/// The lines of `[security]` that name a node's files.
pub(super) const SETTINGS: &str = "client_cert = \"server.pem\"\nclient_key = \"server.key\"\n\
    peer_cert = \"peer.pem\"\npeer_key = \"peer.key\"\npeer_ca = \"ca.pem\"";

/// The file with the names that all nodes share, one a line. Later commands keep these names.
const SHARED_NAMES: &str = "shared-names";

pub(super) fn run(CertsCommand::Create(args): &CertsCommand) -> Result<(), CommandError> {
    let nodes = if args.by_name { BTreeMap::new() } else { nodes(args)? };
    let is_new = !args.dir.join("ca.pem").exists();
    let mut issuer = Issuer::open(&args.dir, args.days, &args.shared_name)?;
    if is_new {
        out::print(format!(
            "Created a new authority in {}. To renew certificates, name the --dir of the old one \
             instead.",
            args.dir.display()
        ));
    }
    let mut lines = Vec::new();
    let also: String = issuer.shared_names.iter().map(|name| format!(", {name}")).collect();
    for (&id, host) in &nodes {
        let dir = issuer.sign_node(NodeId(id), host)?;
        lines.push(format!("{}: certificates of node {id} at {host}{also}", dir.display()));
    }
    if args.by_name {
        let hosts: Vec<String> = args.hosts.iter().map(|host| host.name.clone()).collect();
        let dir = issuer.sign_every_node(&hosts)?;
        lines.push(format!(
            "{}: certificates of all nodes at {}{also}",
            dir.display(),
            hosts.join(", ")
        ));
    }
    for name in &args.client {
        issuer.sign(&args.dir, &format!("client-{name}"), Subject::Client(name))?;
        lines
            .push(format!("{}/client-{name}.pem, .key: certificate of {name}", args.dir.display()));
    }
    issuer.write()?;
    lines.into_iter().for_each(out::print);
    out::print(format!(
        "They are valid for {} days. Clients need {}.",
        args.days,
        args.dir.join("ca.pem").display()
    ));
    if args.by_name || !nodes.is_empty() {
        out::print(format!(
            "Put a node's files beside its configuration, which names them:\n\n[security]\n{SETTINGS}"
        ));
    }
    Ok(())
}

/// The host of each node that gets certificates.
fn nodes(args: &Create) -> Result<BTreeMap<u64, String>, CommandError> {
    let file = args.dir.join("cluster.toml");
    let members = Cluster::load(&file, &[]).map(|it| it.members).unwrap_or_default();
    let listed: BTreeMap<_, _> =
        members.iter().filter_map(|it| Some((it.id.0, setup::host(&it.resp).ok()?.name))).collect();
    let named: BTreeMap<_, _> =
        (u64::from(args.first_id)..).zip(args.hosts.iter().map(|it| it.name.clone())).collect();
    if let Some((id, host)) =
        listed.iter().find(|(id, host)| named.get(id).is_some_and(|it| it != *host))
    {
        return Err(CommandError::request(format!(
            "{} has node {id} at {host}: leave out --hosts, or set --first-id",
            file.display()
        )));
    }
    let is_only_for_clients = !args.client.is_empty() && args.shared_name.is_empty();
    if !named.is_empty() || is_only_for_clients {
        Ok(named)
    } else if !args.dir.exists() {
        Err(CommandError::request(format!(
            "there is no directory {}: name that of the authority with --dir, or create a new one \
             with --hosts",
            args.dir.display()
        )))
    } else if listed.is_empty() {
        Err(CommandError::request(format!(
            "{} lists no nodes: name them with --hosts, or name another --dir",
            file.display()
        )))
    } else {
        Ok(listed)
    }
}

/// The authority of a directory. It writes certificates only once all of them are signed and
/// verified, because running nodes may read the files.
pub(super) struct Issuer {
    dir: PathBuf,
    authority: Authority,
    /// The content of `ca.pem`.
    trusted: Vec<u8>,
    validity: Validity,
    shared_names: Vec<String>,
    unwritten: Vec<File>,
}

/// A file that is yet to be written.
struct File {
    path: PathBuf,
    content: Vec<u8>,
    readers: Readers,
}

impl Issuer {
    /// Opens the certificate authority in `dir`, and creates it if there is none. The certificates that
    /// it signs are valid for `days`. If `shared_names` is empty, the earlier shared host names stay.
    pub(super) fn open(
        dir: &Path,
        days: u16,
        shared_names: &[String],
    ) -> Result<Self, CommandError> {
        let now_ms = SystemClock.wall_ms();
        let certificate = dir.join("ca.pem");
        let key = dir.join("ca.key");
        if !certificate.exists() && !key.exists() {
            let created = Authority::create(Validity { now_ms, days: days.max(AUTHORITY_DAYS) });
            let created = created.map_err(|error| CommandError::machine(error.to_string()))?;
            write_all(&pair(dir, "ca", created))?;
        }
        let own =
            KeyedCertificate { certificate: files::read(&certificate)?, key: files::read(&key)? };
        let authority = Authority::open(&own).map_err(|why| {
            CommandError::request(format!(
                "cannot sign with {} and {}: {why}; copy both files of the authority that the \
                 nodes trust there",
                certificate.display(),
                key.display()
            ))
        })?;
        Ok(Self {
            dir: dir.to_owned(),
            authority,
            trusted: own.certificate,
            validity: Validity { now_ms, days },
            shared_names: match shared_names {
                [] => read_shared_names(&dir.join(SHARED_NAMES))?,
                given => given.to_vec(),
            },
            unwritten: Vec::new(),
        })
    }

    /// Prepares the files that [`SETTINGS`] names. Returns their directory.
    pub(super) fn sign_node(&mut self, node: NodeId, host: &str) -> Result<PathBuf, CommandError> {
        self.sign_both(files::node_dir(&self.dir, node), node, host, &[])
    }

    /// Prepares one set of certificates and keys, which all nodes that are configured by name share. Returns
    /// the directory of these files.
    fn sign_every_node(&mut self, hosts: &[String]) -> Result<PathBuf, CommandError> {
        let (first, others) = hosts.split_first().expect("--by-name requires --hosts");
        self.sign_both(self.dir.join("nodes"), tls::EVERY_NODE, first, others)
    }

    fn sign_both(
        &mut self,
        dir: PathBuf,
        node: NodeId,
        host: &str,
        other_hosts: &[String],
    ) -> Result<PathBuf, CommandError> {
        let content = self.trusted.clone();
        self.unwritten.push(File { path: dir.join("ca.pem"), content, readers: Readers::All });
        let shared_names = &[other_hosts, &self.shared_names].concat();
        self.sign(&dir, "server", Subject::Server { host, shared_names })?;
        self.sign(&dir, "peer", Subject::Peer(node))?;
        Ok(dir)
    }

    fn sign(&mut self, dir: &Path, name: &str, subject: Subject<'_>) -> Result<(), CommandError> {
        let issued = self.authority.issue(subject, self.validity).map_err(|why| {
            CommandError::request(format!("{}: {why}", self.dir.join("ca.pem").display()))
        })?;
        self.unwritten.extend(pair(dir, name, issued));
        Ok(())
    }

    /// Writes all that was signed.
    pub(super) fn write(self) -> Result<(), CommandError> {
        if !self.shared_names.is_empty() {
            let lines = self.shared_names.join("\n") + "\n";
            files::write(&self.dir.join(SHARED_NAMES), lines, Readers::All)?;
        }
        write_all(&self.unwritten)
    }
}

fn read_shared_names(path: &Path) -> Result<Vec<String>, CommandError> {
    if !path.exists() {
        return Ok(Vec::new());
    }
    let invalid = |name, why| CommandError::request(format!("{}: {name}: {why}", path.display()));
    let text = String::from_utf8_lossy(tls::without_mark(&files::read(path)?)).into_owned();
    text.split_whitespace()
        .map(|name| setup::shared_name(name).map_err(|why| invalid(name, why)))
        .collect()
}

/// The files `NAME.key` and `NAME.pem`.
fn pair(
    dir: &Path,
    name: &str,
    KeyedCertificate { certificate, key }: KeyedCertificate,
) -> [File; 2] {
    [
        File { path: dir.join(format!("{name}.key")), content: key, readers: Readers::Owner },
        File { path: dir.join(format!("{name}.pem")), content: certificate, readers: Readers::All },
    ]
}

fn write_all(all: &[File]) -> Result<(), CommandError> {
    all.iter().try_for_each(|file| files::write(&file.path, &file.content, file.readers))
}
