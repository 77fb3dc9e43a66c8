//! A node's configuration: `cluster.toml`, the same on every node, and `node-N.toml`, its own.
//!
//! Every key is checked before anything is opened. An error is one line with file, line, key and
//! what is allowed. The process's environment is handed in, never read here.

pub mod cores;
mod document;
mod enrolment;
pub mod files;
#[cfg(test)]
mod fuzz;
mod keys;
mod memory;
mod page;
mod passwords;
mod security;
#[cfg(test)]
mod tests;
pub mod units;

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::NodeId;
use topology::Zone;

pub use document::{ConfigError, Environment};
use document::{Document, Section, nearest, variable};
pub use enrolment::{ByName, Enrolment, Kubernetes, OtherDomain, RecordPlace};
pub use files::TlsFiles;
use keys::{CLUSTER_FILE, NODE_FILE};
pub use keys::{FORMING_SHARDS_MAX, SHARDS_DEFAULT};
pub use page::page;
pub use passwords::{Password, PasswordFile};
pub use security::{Security, Tls};

/// A node's whole configuration: the shared `cluster.toml` and its own `node-N.toml`.
#[derive(Clone, Debug)]
pub struct Config {
    pub cluster: Cluster,
    pub node: Node,
}

/// The settings of `cluster.toml`, which is the same on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// The path of the file.
    pub file: PathBuf,
    pub name: String,
    /// More names by which Sentinel's clients find the cluster.
    pub sentinel_names: Vec<String>,
    /// The number of shards with which the cluster forms. This setting cannot change afterwards.
    pub shards: u16,
    pub replicas: u64,
    pub heartbeat: Duration,
    /// The shortest and the longest election timeout.
    pub election: (Duration, Duration),
    /// The nodes that form the cluster, sorted by id. Empty with `enrolment`.
    pub members: Vec<Member>,
    /// Set if the nodes are configured by name.
    pub enrolment: Option<Enrolment>,
}

/// A `[[node]]`: the addresses by which others reach a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: NodeId,
    pub peer: String,
    pub resp: String,
    pub resp_cluster: String,
    pub grpc: String,
    pub outside: Outside<String>,
}

/// Addresses for clients outside the nodes' network, such as the published ports of containers.
/// Never replicated: each node reads them from its own files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outside<A> {
    pub resp: Option<A>,
    pub resp_cluster: Option<A>,
    pub grpc: Option<A>,
}

/// The settings of `node-N.toml`, which apply to one node only.
#[derive(Clone, Debug)]
pub struct Node {
    /// The node's id. A node configured by name has [`tls::EVERY_NODE`] until it learns its id.
    pub id: NodeId,
    pub by_name: Option<ByName>,
    pub zone: Option<Zone>,
    pub data_dir: PathBuf,
    /// The threads for shards and connections.
    pub threads: usize,
    pub listen: Listen,
    pub limits: Limits,
    pub journal: Journal,
    /// Dirty bytes that start a checkpoint of a shard.
    pub checkpoint_dirty_bytes: u64,
    /// Bytes in the store beyond which entries go to the archive; `None` if none do.
    pub archive_after_bytes: Option<u64>,
    pub reads: Reads,
    pub web: Web,
    pub security: Security,
    pub log: Log,
}

/// The addresses on which a node listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listen {
    pub resp: SocketAddr,
    pub resp_cluster: SocketAddr,
    pub grpc: SocketAddr,
    pub peer: SocketAddr,
    pub http: SocketAddr,
    /// Clients that connect here learn the [`Outside`] addresses of the nodes.
    pub outside: Outside<SocketAddr>,
}

/// A node's limits on memory, disk space, entry size, request time and connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes that the whole process may take: the lower of the configured limit and that of its control group. Without
    /// either, the machine's memory.
    pub process_memory: u64,
    /// Bytes of caches, buffers and queues together.
    pub memory: u64,
    /// Bytes for the states of the node's shards, which follow from `process_memory`.
    pub state_memory: u64,
    /// The configured `memory`, if it does not fit the limit of the process.
    pub memory_lowered_from: Option<u64>,
    pub entry_bytes_max: u64,
    /// Free bytes below which appends are refused. None: the node follows the size of its volume.
    pub disk_free_min: Option<u64>,
    pub request_timeout: Duration,
    pub move_bytes_per_second: u64,
    pub connections_max: usize,
    /// Unread reply bytes of one connection, above which a client that reads nothing is disconnected.
    pub output_bytes_max: u64,
}

/// The sizes of the journal's files. None: the documented defaults, less on a small volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Journal {
    pub segment_bytes: Option<u64>,
    pub ballast_bytes: Option<u64>,
    /// Bytes of the journal that are kept so that followers can catch up after a brief absence.
    pub kept_bytes: Option<u64>,
}

/// How a leader makes sure that its reads are not stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    /// A majority confirms the leader.
    Quorum,
    /// The leader trusts its lease.
    Lease,
}

/// The console and the HTTP API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Web {
    pub is_enabled: bool,
    /// Host names by which the console and the HTTP API are reached, beside those in `cluster.toml`.
    pub hosts: Vec<String>,
    /// The origins of other sites whose pages may use the API.
    pub origins: Vec<String>,
}

/// The program's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    pub level: Level,
    pub json: bool,
    pub audit_file: Option<PathBuf>,
}

/// The least severe messages that are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    Error,
    Warn,
    Info,
    Debug,
}

impl Config {
    /// Reads `node-N.toml` and the `cluster.toml` that it names. `environment` overrides both.
    pub fn load(path: &Path, environment: &Environment) -> Result<Self, ConfigError> {
        check_environment(environment)?;
        let text = read(path)?;
        let document = Document::parse(path, &text, &NODE_FILE, environment)?;
        let base = path.parent().unwrap_or(Path::new(""));
        let cluster_path = document.section(&keys::NODE)?.get("cluster")?.path(base)?;
        let cluster = Cluster::load(&cluster_path, environment)?;
        let by_name = ByName::read(&document, cluster.enrolment.as_ref(), environment, base)?;
        let node = Node::read(&document, by_name, base)?;
        Ok(Self { cluster, node })
    }

    /// The error for a node that `cluster.toml` doesn't list and that finds no formed cluster to join.
    /// None where the node is listed.
    pub fn unlisted(&self) -> Option<ConfigError> {
        let id = self.node.id;
        let members = &self.cluster.members;
        let ids: Vec<String> = members.iter().map(|member| member.id.to_string()).collect();
        let text = format!(
            "no [[node]] has the id {id} of this node, and no formed cluster answers; there are {}: correct node.id, or add a \
             [[node]] for a node that replaces a lost one",
            ids.join(", ")
        );
        let is_listed = members.iter().any(|member| member.id == id);
        (!is_listed).then(|| ConfigError::new(self.cluster.file.display(), text))
    }

    /// The addresses by which others reach this node. They follow from its host name if it is
    /// configured by name, else from its `[[node]]` table. A node without either advertises those on
    /// which it listens.
    pub fn advertised(&self) -> Member {
        let listed = self.cluster.members.iter().find(|member| member.id == self.node.id);
        let listen = &self.node.listen;
        self.advertised_by_name().or(listed.cloned()).unwrap_or_else(|| Member {
            id: self.node.id,
            peer: listen.peer.to_string(),
            resp: listen.resp.to_string(),
            resp_cluster: listen.resp_cluster.to_string(),
            grpc: listen.grpc.to_string(),
            outside: Outside::default(),
        })
    }

    /// Whether the node listens for its peers on loopback, although it tells them another address. That is
    /// a slip, unless a proxy on this machine passes their connections on.
    pub fn is_hidden_from_peers(&self) -> bool {
        let advertised = self.advertised().peer;
        let advertises_loopback = advertised.starts_with("localhost:")
            || advertised.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
        self.node.listen.peer.ip().is_loopback() && !advertises_loopback
    }
}

impl Listen {
    /// Reads only `[listen]` of a node's file, and none of the certificates that the file names.
    pub fn load(path: &Path, environment: &Environment) -> Result<Self, ConfigError> {
        let text = read(path)?;
        listen(&Document::parse(path, &text, &NODE_FILE, environment)?.section(&keys::LISTEN)?)
    }
}

/// The shortest and the longest election timeout, in heartbeats, unless `raft.election_ms` is set.
const ELECTION_HEARTBEATS_MIN: u64 = 4;
const ELECTION_HEARTBEATS_MAX: u64 = 8;

impl Cluster {
    /// Reads a `cluster.toml`.
    pub fn load(path: &Path, environment: &Environment) -> Result<Self, ConfigError> {
        Self::parse(path, &read(path)?, environment)
    }

    fn parse(path: &Path, text: &str, environment: &Environment) -> Result<Self, ConfigError> {
        let document = Document::parse(path, text, &CLUSTER_FILE, environment)?;
        let cluster = document.section(&keys::CLUSTER)?;
        let name = cluster.get("name")?;
        if name.text()?.is_empty() {
            return Err(name.refuse("must not be empty"));
        }
        let raft = document.section(&keys::RAFT)?;
        let heartbeat_ms = raft.get("heartbeat_ms")?.number()?;
        let election_ms = match raft.given("election_ms") {
            None => {
                (ELECTION_HEARTBEATS_MIN * heartbeat_ms, ELECTION_HEARTBEATS_MAX * heartbeat_ms)
            }
            Some(found) => {
                let election_ms = found.pair()?;
                if election_ms.0 < 2 * heartbeat_ms {
                    return Err(found.refuse("must begin at twice raft.heartbeat_ms or more"));
                }
                election_ms
            }
        };
        let replicas = cluster.get("replicas")?;
        if replicas.number()? % 2 == 0 {
            return Err(replicas.refuse("must be odd: one fewer survives as many failures"));
        }
        let shards = cluster.get("shards")?.number()?;
        let enrolment = Enrolment::read(&document, path.parent().unwrap_or(Path::new("")))?;
        Ok(Self {
            file: path.to_owned(),
            name: name.text()?,
            sentinel_names: match cluster.given("sentinel_names") {
                Some(found) => found.names()?,
                None => Vec::new(),
            },
            replicas: replicas.number()?,
            shards: u16::try_from(shards).expect("the table's maximum fits"),
            heartbeat: Duration::from_millis(heartbeat_ms),
            election: (Duration::from_millis(election_ms.0), Duration::from_millis(election_ms.1)),
            members: if enrolment.is_some() { Vec::new() } else { members(&document)? },
            enrolment,
        })
    }

    /// Checksum of `[cluster]`, which must be the same on all peers. Covers neither the list of nodes
    /// nor `[raft]`.
    pub fn checksum(&self) -> u32 {
        self.checksum_with(self.shards.into())
    }

    /// The checksums that `[cluster]` would have with each possible initial number of shards.
    pub fn related_checksums(&self) -> impl Iterator<Item = u32> {
        (1..=FORMING_SHARDS_MAX).map(|shards| self.checksum_with(shards))
    }

    fn checksum_with(&self, shards: u64) -> u32 {
        let canonical = format!("cluster\nname={:?}\nshards={shards}\n", self.name);
        base::sum::crc32c(canonical.as_bytes())
    }
}

impl Node {
    fn read(
        document: &Document<'_>,
        by_name: Option<ByName>,
        base: &Path,
    ) -> Result<Self, ConfigError> {
        let node = document.section(&keys::NODE)?;
        let listen = listen(&document.section(&keys::LISTEN)?)?;
        let checkpoint = document.section(&keys::CHECKPOINT)?;
        let archive = document.section(&keys::ARCHIVE)?;
        let archive_after_bytes = archive.get("after_bytes")?.bytes()?;
        let read = document.section(&keys::READ)?;
        let id = match by_name {
            Some(_) => tls::EVERY_NODE,
            None => NodeId(node.get("id")?.number()?),
        };
        Ok(Self {
            id,
            by_name,
            zone: zone(&node)?,
            data_dir: node.get("data_dir")?.path(base)?,
            threads: match node.given("threads") {
                Some(found) => usize::try_from(found.number()?).expect("the table's maximum fits"),
                None => cores::default_threads(cores::count()),
            },
            listen,
            limits: limits(&document.section(&keys::LIMITS)?)?,
            journal: journal(&document.section(&keys::JOURNAL)?)?,
            checkpoint_dirty_bytes: checkpoint.get("dirty_bytes")?.bytes()?,
            archive_after_bytes: archive.get("enabled")?.flag()?.then_some(archive_after_bytes),
            reads: match read.get("reads")?.choice()? {
                "lease" => Reads::Lease,
                _ => Reads::Quorum,
            },
            web: web(&document.section(&keys::WEB)?)?,
            security: security::read(document, id, &listen, base)?,
            log: log(&document.section(&keys::LOG)?, base)?,
        })
    }
}

/// Reads the node's zone. An empty value means no zone, because a container gets an empty value for a missing
/// label.
fn zone(section: &Section<'_>) -> Result<Option<Zone>, ConfigError> {
    let Some(found) = section.given("zone") else { return Ok(None) };
    let text = found.text()?;
    if text.is_empty() {
        return Ok(None);
    }
    text.parse::<Zone>().map(Some).map_err(|why| found.refuse(why.to_string()))
}

fn read(path: &Path) -> Result<String, ConfigError> {
    std::fs::read_to_string(path)
        .map_err(|error| ConfigError::new(path.display(), format!("cannot be read: {error}")))
}

fn members(document: &Document<'_>) -> Result<Vec<Member>, ConfigError> {
    let mut members: Vec<Member> = Vec::new();
    for section in document.sections(&keys::MEMBER)? {
        let id = section.get("id")?;
        let member = Member {
            id: NodeId(id.number()?),
            peer: reachable(&section, "peer")?,
            resp: reachable(&section, "resp")?,
            resp_cluster: reachable(&section, "resp_cluster")?,
            grpc: reachable(&section, "grpc")?,
            outside: Outside {
                resp: reachable_if_given(&section, "outside_resp")?,
                resp_cluster: reachable_if_given(&section, "outside_resp_cluster")?,
                grpc: reachable_if_given(&section, "outside_grpc")?,
            },
        };
        if members.iter().any(|other| other.id == member.id) {
            return Err(id.refuse(format!("{} stands twice; every node has its own", member.id)));
        }
        if members.iter().any(|other| other.peer == member.peer) {
            let peer = section.get("peer")?;
            return Err(peer.refuse("stands twice; every node has its own address"));
        }
        members.push(member);
    }
    if members.is_empty() {
        return Err(document.error("no [[node]]: name the nodes that form the cluster"));
    }
    members.sort_by_key(|member| member.id);
    Ok(members)
}

fn reachable_if_given(section: &Section<'_>, key: &str) -> Result<Option<String>, ConfigError> {
    section.given(key).map(|_| reachable(section, key)).transpose()
}

/// `HOST:PORT`, where the host may be a name.
fn reachable(section: &Section<'_>, key: &str) -> Result<String, ConfigError> {
    let found = section.get(key)?;
    let text = found.text()?;
    let is_address = text.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port != 0)
    });
    if !is_address {
        return Err(found.refuse("must be HOST:PORT"));
    }
    if names_nobody(&text) {
        return Err(found.refuse("is where a node listens, not how others reach it: name its host"));
    }
    Ok(text)
}

/// Whether an address is unspecified, such as `0.0.0.0:6382`: a node can listen on it, but nobody can
/// connect to it.
pub fn names_nobody(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_matches(['[', ']']);
    host.parse::<IpAddr>().is_ok_and(|host| host.is_unspecified())
}

fn web(section: &Section<'_>) -> Result<Web, ConfigError> {
    let names = |key| section.given(key).map_or(Ok(Vec::new()), |found| found.names());
    let origins = names("origins")?;
    if let Some(wrong) = origins.iter().find(|it| !is_origin(it)) {
        return Err(section.get("origins")?.refuse(format!(
            "has \"{wrong}\", but an origin looks like \"https://example.com\" or \
             \"http://localhost:3000\": without a last /, a path, a * or the default port"
        )));
    }
    Ok(Web { is_enabled: section.get("enabled")?.flag()?, hosts: names("hosts")?, origins })
}

/// Whether a browser could send this text in the header `Origin`.
fn is_origin(text: &str) -> bool {
    let Some((scheme, authority)) = text.split_once("://") else { return false };
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || ".-_:[]".contains(char);
    let port = authority.rsplit(':').next();
    let has_default_port = matches!((scheme, port), ("http", Some("80")) | ("https", Some("443")));
    !authority.is_empty() && authority.chars().all(is_allowed) && !has_default_port
}

fn listen(section: &Section<'_>) -> Result<Listen, ConfigError> {
    let mut taken: Vec<(&str, SocketAddr)> = Vec::new();
    let mut address = |key: &'static str| -> Result<SocketAddr, ConfigError> {
        let found = section.get(key)?;
        let allowed = || found.refuse("must be IP:PORT, such as \"127.0.0.1:6379\"");
        let address: SocketAddr = found.text()?.parse().map_err(|_| allowed())?;
        let other = taken.iter().find(|(_, other)| *other == address);
        if let (Some((other, _)), Some(found)) = (other, section.given(key)) {
            return Err(found.refuse(format!("has the same address as listen.{other}")));
        }
        taken.push((key, address));
        if address.port() == 0 { Err(allowed()) } else { Ok(address) }
    };
    let mut listen = Listen {
        resp: address("resp")?,
        resp_cluster: address("resp_cluster")?,
        grpc: address("grpc")?,
        peer: address("peer")?,
        http: address("http")?,
        outside: Outside { resp: None, resp_cluster: None, grpc: None },
    };
    let mut if_given = |key| section.given(key).map(|_| address(key)).transpose();
    listen.outside.resp = if_given("outside_resp")?;
    listen.outside.resp_cluster = if_given("outside_resp_cluster")?;
    listen.outside.grpc = if_given("outside_grpc")?;
    Ok(listen)
}

fn limits(section: &Section<'_>) -> Result<Limits, ConfigError> {
    let connections_max = section.get("connections_max")?.number()?;
    let imposed_limit =
        bytes_if_given(section, "process_memory")?.into_iter().chain(memory::limit()).min();
    let configured = bytes_if_given(section, "memory")?;
    let memory = memory::effective_bytes(configured, imposed_limit);
    let process_memory = imposed_limit.unwrap_or_else(memory::machine_bytes);
    Ok(Limits {
        process_memory,
        memory,
        memory_lowered_from: configured.filter(|bytes| *bytes > memory),
        state_memory: memory::state_bytes(process_memory, memory),
        move_bytes_per_second: section.get("move_bytes_per_second")?.bytes()?,
        entry_bytes_max: section.get("entry_bytes_max")?.bytes()?,
        disk_free_min: bytes_if_given(section, "disk_free_min")?,
        request_timeout: Duration::from_millis(section.get("request_timeout_ms")?.number()?),
        connections_max: usize::try_from(connections_max).expect("the table's maximum fits"),
        output_bytes_max: section.get("output_bytes_max")?.bytes()?,
    })
}

fn journal(section: &Section<'_>) -> Result<Journal, ConfigError> {
    Ok(Journal {
        segment_bytes: bytes_if_given(section, "segment_bytes")?,
        ballast_bytes: bytes_if_given(section, "ballast_bytes")?,
        kept_bytes: bytes_if_given(section, "kept_bytes")?,
    })
}

fn log(section: &Section<'_>, base: &Path) -> Result<Log, ConfigError> {
    let level = match section.get("level")?.choice()? {
        "error" => Level::Error,
        "warn" => Level::Warn,
        "debug" => Level::Debug,
        _ => Level::Info,
    };
    let audit_file = section.given("audit_file").map(|found| found.path(base)).transpose()?;
    Ok(Log { level, audit_file, json: section.get("format")?.choice()? == "json" })
}

fn bytes_if_given(section: &Section<'_>, key: &str) -> Result<Option<u64>, ConfigError> {
    section.given(key).map(|found| found.bytes()).transpose()
}

/// Refuses unknown variables of the form `WEIR_SECTION__KEY`: a misspelt one would have no effect.
fn check_environment(environment: &Environment) -> Result<(), ConfigError> {
    let sections = CLUSTER_FILE.sections.iter().chain(NODE_FILE.sections).filter(|it| !it.is_list);
    let known: Vec<String> = sections
        .flat_map(|section| section.keys.iter().map(|key| variable(section.name, key.name)))
        .collect();
    let words: Vec<&str> = known.iter().map(String::as_str).collect();
    for (name, _) in environment {
        if name.starts_with("WEIR_") && name.contains("__") && !words.contains(&name.as_str()) {
            let key = |name: &str| name.split_once("__").map(|(_, key)| key.to_owned());
            let same_key = |word: &&&str| key(word) == key(name);
            let instead = match words.iter().find(same_key) {
                Some(word) => format!("did you mean `{word}`?"),
                None => nearest(name, &words),
            };
            return Err(ConfigError::new(name, format!("unknown; {instead}")));
        }
    }
    Ok(())
}
