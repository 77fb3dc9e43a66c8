//! Asks every node for its status and its problems, and finds out why a node does not answer.

use std::collections::BTreeMap;
use std::time::Duration;

use base::ShardId;
use bytesize::ByteSize;
use futures::future::join_all;
use tokio::time::timeout;
use weir_client::{Client, Diagnosis, Error, Node, NodeStatus, ShardCopy};

use crate::local::ports::{self, Port};

/// A node that does not answer within this time is shown as `no answer`.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// A client shows why a node refuses it only when it stops retrying.
pub(super) const BRIEF_TIMEOUT: Duration = Duration::from_millis(500);

/// What the nodes have said, by node id.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// The status of the node that the command connected to.
    pub(crate) first: NodeStatus,
    pub(crate) others: Vec<NodeStatus>,
    /// Nodes of earlier versions have none.
    pub(super) diagnoses: BTreeMap<u64, Diagnosis>,
    pub(super) silent: BTreeMap<u64, Silence>,
}

/// Why a node's gRPC address gives no status of that node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Silence {
    Password,
    /// The TLS handshake fails, or the port has another protocol.
    Handshake(String),
    /// A node by name waits for its enrolment there.
    Waiting {
        cause: String,
        next_step: String,
    },
    /// The address leads to this other node.
    OtherNode(u64),
    /// No connection, or no reply on it.
    Other(String),
}

impl Survey {
    /// A node's zone, as the first node that knows one has it.
    pub(crate) fn zone_of(&self, node: u64) -> Option<&str> {
        let mut zones = self.diagnoses.values().flat_map(|diagnosis| &diagnosis.zones);
        zones.find(|it| it.node_id == node).map(|it| it.zone.as_str())
    }

    /// Gets the status of every node.
    pub(crate) async fn of(client: &Client) -> Result<Self, Error> {
        let first = client.status().await?;
        let asked = first.nodes.iter().filter(|node| node.id != first.node_id);
        let asked = asked.map(async |node| (node.id, status_of(client, node).await));
        let mut survey = Self::default();
        for (node, answer) in join_all(asked).await {
            match answer {
                Ok(status) => survey.others.push(status),
                Err(silence) => drop(survey.silent.insert(node, silence)),
            }
        }
        Ok(Self { first, ..survey })
    }

    /// Adds the problems that the answering nodes see, and the reasons why the others are silent.
    /// `brief` is a client with the timeout [`BRIEF_TIMEOUT`].
    pub(super) async fn deepen(
        &mut self,
        client: &Client,
        brief: &Client,
        tls: Option<&tls::Connector>,
    ) {
        let first = &self.first;
        let answering = first.nodes.iter().filter(|node| !self.silent.contains_key(&node.id));
        let diagnoses = answering.map(async |node| match node.id == first.node_id {
            // The command may reach this node only at the address that it was given.
            true => timeout(REPLY_TIMEOUT, client.diagnose()).await.ok()?.ok(),
            false => diagnosis_of(client, node).await,
        });
        let is_unexplained =
            |node: &&Node| matches!(self.silent.get(&node.id), Some(Silence::Other(_)));
        let reasons = first.nodes.iter().filter(is_unexplained);
        let reasons =
            reasons.map(async |node| Some((node.id, explain(brief, &node.grpc, tls).await?)));
        let (diagnoses, reasons) = tokio::join!(join_all(diagnoses), join_all(reasons));
        self.diagnoses.extend(diagnoses.into_iter().flatten().map(|it| (it.node_id, it)));
        self.silent.extend(reasons.into_iter().flatten());
    }

    /// The status of each answering node.
    pub(super) fn answers(&self) -> BTreeMap<u64, &NodeStatus> {
        self.others.iter().chain([&self.first]).map(|status| (status.node_id, status)).collect()
    }
}

async fn status_of(client: &Client, node: &Node) -> Result<NodeStatus, Silence> {
    let client = client.only(&node.grpc).map_err(|error| Silence::Other(error.to_string()))?;
    match timeout(REPLY_TIMEOUT, client.status()).await {
        Ok(Ok(status)) if status.node_id == node.id => Ok(status),
        Ok(Ok(status)) => Err(Silence::OtherNode(status.node_id)),
        Ok(Err(Error::Unauthenticated(_))) => Err(Silence::Password),
        Ok(Err(error)) => Err(Silence::Other(error.to_string())),
        Err(_) => Err(Silence::Other(format!("no reply within {REPLY_TIMEOUT:?}"))),
    }
}

/// One node's diagnosis, if it answers in time.
pub(crate) async fn diagnosis_of(client: &Client, node: &Node) -> Option<Diagnosis> {
    timeout(REPLY_TIMEOUT, client.only(&node.grpc).ok()?.diagnose()).await.ok()?.ok()
}

/// The error that the client has hidden behind its retries, if there is one.
async fn explain(brief: &Client, address: &str, tls: Option<&tls::Connector>) -> Option<Silence> {
    let connected = timeout(REPLY_TIMEOUT / 4, tokio::net::TcpStream::connect(address)).await;
    match connected.ok()? {
        Ok(_) => {
            let (obstacle, waiting) =
                tokio::join!(ports::obstacle(address, Port::Grpc, tls), waiting_at(brief, address));
            waiting.or(obstacle.map(Silence::Handshake))
        }
        Err(error) => Some(Silence::Other(error.to_string())),
    }
}

async fn waiting_at(brief: &Client, address: &str) -> Option<Silence> {
    match brief.only(address).ok()?.status().await {
        Err(Error::Unavailable(mut detail)) if detail.reason == server::grpc::NOT_ENROLLED => {
            let cause = detail.metadata.remove("cause")?;
            Some(Silence::Waiting { cause, next_step: detail.metadata.remove("next_step")? })
        }
        _ => None,
    }
}

/// A node's place in the cluster; `None` if it is no member, or if the answering version doesn't
/// say.
pub(crate) fn state_of(status: &NodeStatus, id: u64) -> Option<&str> {
    status.node_states.iter().find(|it| it.node_id == id).map(|it| it.state.as_str())
}

/// Describes a copy that `node` is receiving.
pub(crate) fn copy_note(node: u64, copy: &ShardCopy) -> String {
    format!(
        "node {node} has copied {} of shard {} from node {}, at {}/s",
        ByteSize(copy.bytes),
        shard_id(copy.shard, copy.meta),
        copy.from_node_id,
        ByteSize(copy.bytes_per_second)
    )
}

pub(super) fn shard_id(id: u32, is_meta: bool) -> ShardId {
    u16::try_from(id).ok().filter(|_| !is_meta).map_or(ShardId::META, ShardId)
}
