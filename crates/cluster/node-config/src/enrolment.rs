//! The sections `[enrolment]` and `[kubernetes]`. They configure a node by its name and the names of its
//! peers, not by an id. Such a node learns its id from its data or from its cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use base::NodeId;

use super::document::{ConfigError, Document, Environment, Found, Section};
use super::keys::{self, ENROLMENT, KUBERNETES};
use super::{Config, Listen, Member, Outside};

/// The longest name that DNS allows.
const NAME_BYTES_MAX: usize = 253;

/// The value of `former_domain` which says that the nodes were reached by their names, without a domain.
const NO_DOMAIN: &str = ".";

/// The node's data is from a cluster in another domain. The data may be a copy, and a copy must not join the
/// original cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "has the data of the node at {stored}, and this is {own}. A copy must not start: restore a \
     backup instead. If the whole cluster has moved and its old nodes have stopped for good, set \
     enrolment.former_domain = \"{former_domain}\""
)]
pub struct OtherDomain {
    stored: String,
    own: String,
    former_domain: String,
}

/// The settings of `[enrolment]`, with which nodes find each other by name and get their ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Enrolment {
    /// The names of the nodes that form the cluster, sorted. The first gets the id 1, and so on.
    pub peers: Vec<String>,
    pub domain: Option<String>,
    /// The domain from which the whole cluster has moved, or [`NO_DOMAIN`].
    former_domain: Option<String>,
    pub record: RecordPlace,
    pub may_replace: bool,
}

/// Where it is recorded that the cluster has formed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordPlace {
    File(PathBuf),
    ConfigMap(String),
}

/// The settings in `node.toml` of a node that is configured by name instead of by id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ByName {
    pub name: String,
    /// `None` if no setting needs the API of Kubernetes.
    pub kubernetes: Option<Kubernetes>,
}

/// The settings of `[kubernetes]`: how a node reaches the Kubernetes API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kubernetes {
    /// The address of the Kubernetes API, as `HOST:PORT`.
    pub api: String,
    pub account_dir: PathBuf,
    pub node: Option<String>,
}

impl Enrolment {
    /// Reads the section `[enrolment]`. `None` if the nodes are configured by id instead of by name.
    pub(super) fn read(document: &Document<'_>, base: &Path) -> Result<Option<Self>, ConfigError> {
        let section = document.section(&ENROLMENT)?;
        let Some(found) = section.given("peers") else {
            return match ENROLMENT.keys.iter().find_map(|key| section.given(key.name)) {
                Some(other) => Err(other.refuse("needs enrolment.peers")),
                None => Ok(None),
            };
        };
        if !document.sections(&keys::MEMBER)?.is_empty() {
            return Err(found.refuse("takes the place of [[node]]: remove one of the two"));
        }
        let names = found.names()?;
        let peers = names.iter().map(|name| checked(name, &found));
        let peers = peers.collect::<Result<BTreeSet<_>, _>>()?;
        if peers.is_empty() || peers.len() < names.len() {
            return Err(found.refuse("must name each node that forms the cluster once"));
        }
        let file = non_empty(&section, "record_file");
        let record = match (file, name_if_given(&section, "record_config_map")?) {
            (Some(file), None) => RecordPlace::File(file.path(base)?),
            (None, Some(name)) => RecordPlace::ConfigMap(name),
            (Some(file), Some(_)) => {
                return Err(file.refuse("enrolment.record_config_map is set, too: remove one"));
            }
            (None, None) => {
                return Err(found.refuse(
                    "needs enrolment.record_file or enrolment.record_config_map, so that nodes \
                     that have lost their data never form a second cluster",
                ));
            }
        };
        Ok(Some(Self {
            peers: peers.into_iter().collect(),
            domain: name_if_given(&section, "domain")?,
            former_domain: non_empty(&section, "former_domain").map(|it| it.text()).transpose()?,
            record,
            may_replace: section.get("replace_empty")?.flag()?,
        }))
    }

    /// The host at which the node with this name is reached.
    fn host_of(&self, name: &str) -> String {
        match &self.domain {
            Some(domain) => format!("{name}.{domain}"),
            None => name.to_owned(),
        }
    }

    /// The address at which its peers reach the node with this name.
    pub fn peer_address(&self, name: &str, listen: &Listen) -> String {
        format!("{}:{}", self.host_of(name), listen.peer.port())
    }
}

impl ByName {
    /// Reads the node's name and its Kubernetes settings. `None` if the node is configured by id.
    pub(super) fn read(
        document: &Document<'_>,
        enrolment: Option<&Enrolment>,
        environment: &Environment,
        base: &Path,
    ) -> Result<Option<Self>, ConfigError> {
        let node = document.section(&keys::NODE)?;
        let kubernetes = document.section(&KUBERNETES)?;
        let Some(enrolment) = enrolment else {
            return match node.given("name").or_else(|| kubernetes.given("node")) {
                Some(found) => Err(found.refuse("needs enrolment.peers in cluster.toml")),
                None => Ok(None),
            };
        };
        let listen = document.section(&keys::LISTEN)?;
        let outside = ["outside_resp", "outside_resp_cluster", "outside_grpc"];
        if let Some(found) = node.given("id").or(outside.iter().find_map(|key| listen.given(key))) {
            return Err(
                found.refuse("is for nodes with a [[node]], not for those with [enrolment]")
            );
        }
        if let RecordPlace::File(file) = &enrolment.record
            && file.starts_with(node.get("data_dir")?.path(base)?)
        {
            let why = "contains enrolment.record_file, which would be lost with the data";
            return Err(node.get("data_dir")?.refuse(why));
        }
        let name = match name_if_given(&node, "name")? {
            Some(name) => name,
            None => host_name().ok_or_else(|| {
                document.error("the host name cannot be a node's name: set node.name")
            })?,
        };
        let machine = name_if_given(&kubernetes, "node")?;
        if machine.is_none() && matches!(enrolment.record, RecordPlace::File(_)) {
            return Ok(Some(Self { name, kubernetes: None }));
        }
        let api = api_address(environment).ok_or_else(|| {
            document.error(
                "enrolment.record_config_map and kubernetes.node work only in a pod, but \
                 KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set",
            )
        })?;
        let account_dir = kubernetes.get("account_dir")?.path(base)?;
        Ok(Some(Self { name, kubernetes: Some(Kubernetes { api, account_dir, node: machine }) }))
    }
}

impl Config {
    /// The addresses at which others reach this node, derived from its name, together with its current
    /// id. `None` if the node is configured by id.
    pub(super) fn advertised_by_name(&self) -> Option<Member> {
        let host = self.cluster.enrolment.as_ref()?.host_of(&self.node.by_name.as_ref()?.name);
        Some(member_at(self.node.id, &host, &self.node.listen))
    }

    /// Rewrites the stored peer addresses of `members` to use this configuration's domain and port, so
    /// that nodes configured by name still find each other after they have all moved at once. Fails if
    /// this node's host has changed and `former_domain` does not name the old domain.
    pub fn follow_move(
        &self,
        id: NodeId,
        members: &BTreeMap<NodeId, String>,
    ) -> Result<BTreeMap<NodeId, String>, OtherDomain> {
        let by_name = self.cluster.enrolment.as_ref().zip(self.node.by_name.as_ref());
        let Some(((enrolment, ByName { name, .. }), stored)) = by_name.zip(members.get(&id)) else {
            return Ok(members.clone());
        };
        let stored = host_in(stored);
        let suffix = stored.strip_prefix(name).unwrap_or_default();
        let former_domain = suffix.strip_prefix('.').unwrap_or(NO_DOMAIN);
        let own = enrolment.host_of(name);
        let is_stated = |domain: &String| domain.eq_ignore_ascii_case(former_domain);
        if stored != own && !enrolment.former_domain.as_ref().is_some_and(is_stated) {
            let former_domain = former_domain.to_owned();
            return Err(OtherDomain { stored: stored.to_owned(), own, former_domain });
        }
        let moved = |peer: &String| match host_in(peer).strip_suffix(suffix) {
            Some(name) => enrolment.peer_address(name, &self.node.listen),
            None => peer.clone(),
        };
        Ok(members.iter().map(|(id, peer)| (*id, moved(peer))).collect())
    }

    /// A copy of this configuration with `id` as `node.id`, and with a `[[node]]` for each of the peer
    /// addresses in `members`.
    pub fn with_id(&self, id: NodeId, members: &BTreeMap<NodeId, String>) -> Self {
        let mut config = self.clone();
        config.node.id = id;
        let member = |(other, peer): (&NodeId, &String)| {
            if *other == id {
                config.advertised()
            } else {
                Member { peer: peer.clone(), ..member_at(*other, host_in(peer), &self.node.listen) }
            }
        };
        config.cluster.members = members.iter().map(member).collect();
        config
    }
}

fn host_in(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

fn member_at(id: NodeId, host: &str, listen: &Listen) -> Member {
    Member {
        id,
        peer: format!("{host}:{}", listen.peer.port()),
        resp: format!("{host}:{}", listen.resp.port()),
        resp_cluster: format!("{host}:{}", listen.resp_cluster.port()),
        grpc: format!("{host}:{}", listen.grpc.port()),
        outside: Outside::default(),
    }
}

/// An empty text counts as absent, so that a variable can unset a key of the file.
fn non_empty(section: &Section<'_>, key: &str) -> Option<Found> {
    section.given(key).filter(|found| !found.text().is_ok_and(|text| text.is_empty()))
}

fn name_if_given(section: &Section<'_>, key: &str) -> Result<Option<String>, ConfigError> {
    non_empty(section, key).map(|found| checked(&found.text()?, &found)).transpose()
}

fn checked(text: &str, found: &Found) -> Result<String, ConfigError> {
    as_name(text).ok_or_else(|| {
        found.refuse(format!(
            "{text} is no host name: use letters, digits, `-` and `.`, and no port"
        ))
    })
}

/// The text in lower case, if it is a host name or an IPv4 address at which a node can be reached.
fn as_name(text: &str) -> Option<String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(is_allowed);
    let is_name = text.len() <= NAME_BYTES_MAX
        && text.split('.').all(is_label)
        && text.parse() != Ok(Ipv4Addr::UNSPECIFIED);
    is_name.then(|| text.to_ascii_lowercase())
}

fn host_name() -> Option<String> {
    as_name(rustix::system::uname().nodename().to_str().ok()?)
}

fn api_address(environment: &Environment) -> Option<String> {
    let variable = |name| environment.iter().find(|(it, _)| it == name).map(|(_, value)| value);
    let host = variable("KUBERNETES_SERVICE_HOST")?;
    let port = variable("KUBERNETES_SERVICE_PORT")?;
    Some(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
}
