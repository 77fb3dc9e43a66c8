//! `Surveyor`: asks every node for its status and its problems, and finds out why a node does not answer.

use std::time::Duration;

use futures::future::join_all;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use weir_client::{Client, Diagnosis, Error, Node, NodeStatus};

use super::survey::{Silence, Survey, is_connected};
use crate::cli;
use crate::command_error::CommandError;
use crate::commands::cluster::{self, Choice, DELAY_REPORTED, FoundCluster, PORT_CHECK_DELAY};
use crate::local::ports::{self, Port};

/// Divides the command's timeout for a node that its peers cannot reach either, down to [`LOST_TIMEOUT_MIN`].
/// Such a node is unlikely to answer, and the operator needs the status of the others.
const LOST_TIMEOUT_PART: u32 = 8;
const LOST_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// The timeout is short because a client shows why a node refuses it only when it stops retrying.
const BRIEF_TIMEOUT: Duration = Duration::from_millis(500);

/// The pause between two searches for the cause of a node's silence.
const EXPLAIN_EVERY: Duration = Duration::from_secs(1);

/// A connection to a cluster, from which all nodes are asked.
pub(crate) struct Surveyor<'a> {
    args: &'a cli::Cluster,
    client: Client,
    /// A client with the timeout [`BRIEF_TIMEOUT`].
    brief: Client,
    tls: Option<tls::Connector>,
    other_clusters: Vec<FoundCluster>,
}

impl<'a> Surveyor<'a> {
    pub(crate) async fn connect(
        args: &'a cli::Cluster,
        choice: Choice,
    ) -> Result<Self, CommandError> {
        let (client, other_clusters) = cluster::connect_choosing(args, choice).await?;
        let brief = cluster::client_within(BRIEF_TIMEOUT, args, args.addresses())?;
        Ok(Self { args, client, brief, tls: args.login.tls.connector()?, other_clusters })
    }

    /// Gets the status of every node.
    pub(crate) async fn survey(&self) -> Result<Survey, CommandError> {
        let first = self.client.status().await;
        let first = first.map_err(|error| cluster::failed(self.args, &error))?;
        let asked = first.nodes.iter().filter(|node| node.id != first.node_id);
        let asked = asked.map(async |node| (node.id, self.status_of(node, &first).await));
        let mut survey = Survey::default();
        for (node, answer) in join_all(asked).await {
            match answer {
                Ok(status) => survey.others.push(status),
                Err(silence) => drop(survey.silent.insert(node, silence)),
            }
        }
        Ok(Survey { first, other_clusters: self.other_clusters.clone(), ..survey })
    }

    /// Asks the first node about the others, if this machine is outside of the cluster's network.
    pub(super) async fn relay(&self, survey: &mut Survey) {
        let Survey { first, others, silent, relayed, .. } = survey;
        let Some(own) = first.nodes.iter().find(|node| node.id == first.node_id) else { return };
        let mut unreached = Vec::from_iter(silent.iter_mut().filter(|(id, silence)| {
            is_connected(first, **id)
                && matches!(silence, Silence::Other(_) | Silence::OtherNode(_))
        }));
        if unreached.is_empty() || !others.is_empty() || self.status_of(own, first).await.is_ok() {
            return;
        }
        unreached.iter_mut().for_each(|(_, silence)| **silence = Silence::OutOfReach);
        let peers = self.client.diagnose_peers().await.unwrap_or_default();
        relayed.extend(peers.into_iter().map(|peer| (peer.node_id, peer)));
    }

    /// Adds the problems that the answering nodes see.
    pub(super) async fn diagnose(&self, survey: &mut Survey) {
        let first = &survey.first;
        let answering = first.nodes.iter().filter(|node| !survey.silent.contains_key(&node.id));
        let diagnoses = answering.map(async |node| {
            if node.id == first.node_id {
                // The command may reach this node only at the address that it was given.
                self.client.diagnose().await.ok()
            } else {
                self.ask(node, Client::diagnose).await.ok()
            }
        });
        let diagnoses = join_all(diagnoses).await;
        survey.diagnoses.extend(diagnoses.into_iter().flatten().map(|it| (it.node_id, it)));
        for (&node_id, peer) in &survey.relayed {
            let problems = peer.problems.clone();
            survey.diagnoses.insert(
                node_id,
                Diagnosis { node_id, problems, resources: peer.resources, ..Diagnosis::default() },
            );
        }
    }

    async fn status_of(&self, node: &Node, first: &NodeStatus) -> Result<NodeStatus, Silence> {
        let is_foreign = |status: &NodeStatus| {
            [status, first].into_iter().all(cluster::has_cluster)
                && status.cluster_id != first.cluster_id
        };
        match self.ask(node, Client::status).await? {
            status if is_foreign(&status) => Err(Silence::OtherCluster(status.cluster_id)),
            status if status.node_id == node.id => Ok(status),
            status => Err(Silence::OtherNode(status.node_id)),
        }
    }

    /// Waits for a node's reply until its time is over, or until it is known why none will come.
    async fn ask<T>(
        &self,
        node: &Node,
        call: impl AsyncFnOnce(&Client) -> Result<T, Error>,
    ) -> Result<T, Silence> {
        // A client of its own, which requires no cluster: the answer must show which one runs there.
        let client = cluster::client(self.args, std::iter::once(node.grpc.clone()));
        let client = client.map_err(|error| Silence::Other(error.to_string()))?;
        let limit = reply_timeout(self.args.limit(), node.connected);
        let reply = async {
            tokio::select! {
                biased;
                reply = timeout(limit, call(&client)) => match reply {
                    Ok(reply) => reply.map_err(silence_of),
                    Err(_) => Err(Silence::Other(format!("no reply within {limit:?}"))),
                },
                silence = self.until_explained(&node.grpc) => Err(silence),
            }
        };
        if limit <= DELAY_REPORTED {
            return reply.await;
        }
        let delay = format!("waiting up to {} s for node {}", limit.as_secs(), node.id);
        cluster::report_delay(reply, async { delay }).await
    }

    /// Probes `address` until it finds out why the node does not answer. Never returns for a node that is only
    /// slow.
    async fn until_explained(&self, address: &str) -> Silence {
        sleep(PORT_CHECK_DELAY).await;
        loop {
            if let Some(silence) = self.explain(address).await {
                return silence;
            }
            sleep(EXPLAIN_EVERY).await;
        }
    }

    /// The error that the client hides behind its retries, if there is one.
    async fn explain(&self, address: &str) -> Option<Silence> {
        if let Err(error) = TcpStream::connect(address).await {
            return Some(Silence::Other(error.to_string()));
        }
        let obstacle = ports::obstacle(address, Port::Grpc, self.tls.as_ref(), self.args.limit());
        let (obstacle, waiting) = tokio::join!(obstacle, self.waiting_at(address));
        waiting.or(obstacle.map(Silence::Handshake))
    }

    async fn waiting_at(&self, address: &str) -> Option<Silence> {
        let error = self.brief.only(address).ok()?.brief_status().await.err()?;
        Some(silence_of(error)).filter(|it| matches!(it, Silence::Waiting { .. }))
    }
}

/// How long one node may take for a reply.
fn reply_timeout(command_timeout: Duration, is_connected: bool) -> Duration {
    if is_connected {
        return command_timeout;
    }
    LOST_TIMEOUT_MIN.max(command_timeout / LOST_TIMEOUT_PART).min(command_timeout)
}

fn silence_of(error: Error) -> Silence {
    match error {
        Error::Unauthenticated(_) => Silence::Password,
        Error::Unavailable(mut detail) if detail.reason == grpc_port::NOT_ENROLLED => {
            let cause = detail.metadata.remove("cause").unwrap_or_default();
            let next_step = detail.metadata.remove("next_step").unwrap_or_default();
            Silence::Waiting { cause, next_step }
        }
        error => Silence::Other(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_gets_the_whole_timeout_unless_its_peers_have_lost_it_too() {
        let seconds = |timeout, is_connected| {
            reply_timeout(Duration::from_secs(timeout), is_connected).as_secs()
        };
        assert_eq!([1, 15, 80].map(|timeout| seconds(timeout, true)), [1, 15, 80]);
        assert_eq!([1, 15, 80].map(|timeout| seconds(timeout, false)), [1, 2, 10]);
    }
}
