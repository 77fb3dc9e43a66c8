//! Asks the nodes of the cluster that a promotion leaves behind whether they still run.

use std::collections::BTreeMap;

use base::NodeId;
use futures::future::join_all;
use node_config::Config;
use shard_api::lineage::FormerCluster;
use shard_api::problem::is_about_certificates;
use transport::DialError;

/// Why a voter doesn't count as running.
#[derive(Debug, thiserror::Error)]
pub enum Absence {
    #[error("it no longer belongs to that cluster")]
    OtherCluster,
    /// A server runs at the address, but a certificate error prevents asking it.
    #[error(transparent)]
    Certificate(DialError),
    #[error(transparent)]
    Unreachable(DialError),
}

/// The result for each voter of `former` but the promoted one: `Ok` if it answers, or else why not.
/// The questions use the certificate of the node with this configuration.
pub async fn ask_voters(
    config: &Config,
    former: &FormerCluster,
) -> BTreeMap<NodeId, Result<(), Absence>> {
    let tls = &config.node.security.peers.policy;
    let scale = shards::timeout_scale(config.cluster.election.1);
    let voters = former.nodes.iter().filter(|(_, node)| node.is_voter);
    let answers = voters.map(async |(id, node)| {
        let answer = match transport::affiliation_at(*id, &node.peer, tls, scale).await {
            Ok(found) if found.cluster == former.id => Ok(()),
            Ok(_) => Err(Absence::OtherCluster),
            // A node runs at this address, but doesn't name its cluster. The safe assumption is that it
            // still belongs to the former cluster.
            Err(DialError::NoAffiliation) => Ok(()),
            Err(error) if is_about_certificates(&error.to_string()) => {
                Err(Absence::Certificate(error))
            }
            Err(error) => Err(Absence::Unreachable(error)),
        };
        (*id, answer)
    });
    join_all(answers).await.into_iter().collect()
}
