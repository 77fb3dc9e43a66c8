//! Sends this node's enrolment requests to other nodes.

use std::sync::Arc;

use futures::future::join_all;
use node_config::{Config, Enrolment, Password};
use transport::enrolment::{Answer, Purpose, Question};
use transport::{DialError, GrpcLink};

use super::step::Heard;

/// Sends this node's enrolment requests to other nodes, and holds what those requests need.
#[derive(Clone)]
pub(super) struct Caller {
    link: Arc<GrpcLink>,
    cluster_name: String,
    password: Option<Password>,
    /// The name and the address of each other node in `enrolment.peers`.
    peers: Vec<(String, String)>,
}

impl Caller {
    pub(super) fn new(config: &Config, of: &Enrolment, name: &str, link: Arc<GrpcLink>) -> Self {
        let others = of.peers.iter().filter(|peer| *peer != name);
        let with_address =
            |peer: &String| (peer.clone(), of.peer_address(peer, &config.node.listen));
        Self {
            link,
            cluster_name: config.cluster.name.clone(),
            password: config.node.security.password.clone(),
            peers: others.map(with_address).collect(),
        }
    }

    pub(super) async fn ask(&self, address: &str, purpose: Purpose) -> Result<Answer, DialError> {
        let password = self.password.as_ref().map(Password::bytes).unwrap_or_default();
        let question = Question { cluster_name: self.cluster_name.clone(), password, purpose };
        self.link.ask(address, question).await
    }

    /// Asks all other nodes in `enrolment.peers` at once. Returns what was heard from each name.
    pub(super) async fn ask_peers(&self, purpose: &Purpose) -> Vec<(String, Heard)> {
        let asked = self.peers.iter().map(async |(name, address)| {
            let heard = match self.ask(address, purpose.clone()).await {
                Ok(answer) => Heard::Answer(answer),
                Err(error) => Heard::Silence(error.to_string()),
            };
            (name.clone(), heard)
        });
        join_all(asked).await
    }
}
