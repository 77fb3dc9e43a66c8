//! Answers the enrolment requests of other nodes, from before this node has an id until it stops.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use base::{ClusterId, NodeId};
use futures::future::BoxFuture;
use node_config::{Config, Enrolment, Password};
use parking_lot::Mutex;
use shard_api::board::ProblemBoard;
use shard_api::problem::ProblemKind;
use shard_api::{Member, NodeState};
use shards::{Enrolled, ShardService};
use tokio::time::Instant;
use topology::Arrival;
use transport::enrolment::{Answer, Answerer, Applicant, Obstacle, Purpose, Question};

use super::caller::Caller;
use super::obstacles;

/// A node that has sent no enrolment request for this long no longer counts as waiting. One round of its
/// requests takes less time, unless a majority is missing.
const WAITING_TIMEOUT: Duration = Duration::from_secs(10);

/// More waiting nodes than this are not listed as problems.
const WAITING_MAX: usize = 16;

/// How far this node's start has come, which decides how it answers enrolment requests.
#[derive(Clone)]
pub(super) enum State {
    /// The node's data directory has no cluster that has formed.
    Unformed,
    /// The node has a cluster, but its data is not open.
    Closed,
    /// The node's shards run. `has_cluster` is false while the node may still be forming a cluster.
    Open { node: Weak<ShardService>, has_cluster: bool },
}

/// Answers the enrolment requests that other nodes send to this node.
pub(super) struct Responder {
    /// A random number that distinguishes this process from any other with the same node name.
    pub(super) token: u64,
    cluster_name: String,
    password: Option<Password>,
    peers: Vec<String>,
    caller: Caller,
    problems: ProblemBoard,
    state: Mutex<State>,
    /// The number of enrolment requests that were refused for a wrong password.
    refused: AtomicU64,
    /// When each listed node last said that it waits, by its address for peers.
    waiting: Mutex<BTreeMap<String, Instant>>,
}

impl Responder {
    pub(super) fn new(
        config: &Config,
        enrolment: &Enrolment,
        caller: Caller,
        token: u64,
        problems: ProblemBoard,
    ) -> Self {
        Self {
            token,
            cluster_name: config.cluster.name.clone(),
            password: config.node.security.password.clone(),
            peers: enrolment.peers.clone(),
            caller,
            problems,
            state: Mutex::new(State::Unformed),
            refused: AtomicU64::new(0),
            waiting: Mutex::default(),
        }
    }

    pub(super) fn set_state(&self, state: State) {
        *self.state.lock() = state;
    }

    /// Notes that the node's shards run.
    pub(super) fn open(&self, node: &Arc<ShardService>) {
        let mut state = self.state.lock();
        let has_cluster = matches!(*state, State::Closed);
        *state = State::Open { node: Arc::downgrade(node), has_cluster };
    }

    fn node(&self) -> Option<Arc<ShardService>> {
        match &*self.state.lock() {
            State::Open { node, .. } => node.upgrade(),
            State::Unformed | State::Closed => None,
        }
    }

    fn stage(&self) -> Answer {
        let is_unformed = match &*self.state.lock() {
            State::Unformed => true,
            State::Closed | State::Open { has_cluster: true, .. } => false,
            State::Open { node, has_cluster: false } => {
                node.upgrade().is_some_and(|node| node.formed_cluster().is_none())
            }
        };
        if is_unformed {
            Answer::Unformed { peers: self.peers.clone(), token: self.token }
        } else {
            Answer::Formed
        }
    }

    fn authenticate(&self, question: &Question) -> Result<(), Obstacle> {
        if self.password.as_ref().is_some_and(|own| !own.matches(&question.password)) {
            // Logged ever less often: a waiting node asks every second.
            let times = self.refused.fetch_add(1, Ordering::Relaxed) + 1;
            if times.is_power_of_two() {
                tracing::warn!(times, "refused a wrong password at the port for peers");
            }
            return Err(obstacles::wrong_password());
        }
        if question.cluster_name != self.cluster_name {
            return Err(obstacles::other_cluster_name());
        }
        Ok(())
    }

    async fn enrol(&self, applicant: Applicant) -> Result<Answer, Obstacle> {
        // The applicant asks another member, or this one again.
        let Some(node) = self.node() else { return Ok(Answer::Formed) };
        self.call_back(&applicant).await?;
        let Applicant { peer, resp, resp_cluster, grpc, may_replace, .. } = applicant;
        let member = Member { peer: peer.clone(), resp, resp_cluster, grpc };
        match node.enrol(member, may_replace).await {
            Ok(Enrolled { node, members }) => Ok(Answer::Admitted { node, members }),
            Err(error) => Err(obstacles::of_member(&error, &peer)),
        }
    }

    /// Checks that the applicant itself answers at its address. A wrong name then costs no id, and
    /// cannot replace a member that is merely down.
    async fn call_back(&self, applicant: &Applicant) -> Result<(), Obstacle> {
        let address = &applicant.peer;
        let purpose = Purpose::Stage { peer: String::new(), obstacle: None };
        match self.caller.ask(address, purpose).await {
            Ok(Answer::Unformed { token, .. }) if token == applicant.token => Ok(()),
            Ok(Answer::Refused(_)) => {
                Err(obstacles::not_called_back(address, "their password is refused there"))
            }
            Ok(_) => Err(obstacles::not_called_back(address, "another process answers there")),
            Err(error) => Err(obstacles::not_called_back(address, error)),
        }
    }

    /// Whether the meta group lists the node `id` of `cluster` as lost. A lost node stays lost, so `true` is
    /// right even if this node's state is outdated.
    fn is_removed(&self, cluster: ClusterId, id: NodeId) -> bool {
        let node = self.node().filter(|node| node.formed_cluster() == Some(cluster));
        node.and_then(|node| node.applied_meta()?.state_of(id)).is_some_and(NodeState::is_lost)
    }

    /// Whether no member has this address. `weir status` asks the addresses of members itself.
    fn is_stranger(&self, peer: &str) -> bool {
        let meta = self.node().and_then(|node| node.applied_meta());
        meta.is_some_and(|meta| matches!(meta.arrival_at(peer), Arrival::New(_)))
    }

    /// Reports the waiting node at `peer` as a problem, unless it is a member.
    fn list_waiting(&self, peer: String, Obstacle { cause, next_step }: Obstacle) {
        if !self.is_stranger(&peer) {
            return;
        }
        let mut waiting = self.waiting.lock();
        if waiting.len() < WAITING_MAX || waiting.contains_key(&peer) {
            let cause = format!("the node at {peer} is no member, and waits: {cause}");
            self.problems.set_for_cluster(&peer, ProblemKind::Enrolment, cause, next_step);
            waiting.insert(peer, Instant::now());
        }
    }

    /// Removes the nodes that no longer wait, because they joined or stopped, from the list of problems.
    pub(super) fn forget_waiting(&self) {
        self.waiting.lock().retain(|peer, asked| {
            let waits = asked.elapsed() < WAITING_TIMEOUT && self.is_stranger(peer);
            if !waits {
                self.problems.clear(peer);
            }
            waits
        });
    }
}

impl Answerer for Responder {
    fn answer(&self, question: Question) -> BoxFuture<'_, Answer> {
        Box::pin(async move {
            if let Err(obstacle) = self.authenticate(&question) {
                return Answer::Refused(obstacle);
            }
            match question.purpose {
                Purpose::Stage { peer, obstacle } => {
                    if let Some(obstacle) = obstacle {
                        self.list_waiting(peer, obstacle);
                    }
                    self.stage()
                }
                Purpose::Enrol(applicant) => {
                    self.enrol(applicant).await.unwrap_or_else(Answer::Refused)
                }
                Purpose::Removal { cluster, node } if self.is_removed(cluster, node) => {
                    Answer::Removed
                }
                Purpose::Removal { .. } => self.stage(),
            }
        })
    }
}
