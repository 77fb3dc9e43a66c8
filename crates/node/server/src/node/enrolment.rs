//! The life of a node that is configured by name: it learns its id, serves once its cluster is on
//! record, and notices its removal. docs/internals/design/enrolment.md has the reasons.
//!
//! ```text
//! kubernetes     the API of Kubernetes
//! record         the record that the cluster has formed
//! obstacles      why a node waits, in words
//! step           what an empty node does next
//! caller         asks other nodes
//! responder      answers other nodes
//! waiting_ports  the ports for clients while the node waits
//! ```

mod caller;
mod kubernetes;
mod obstacles;
mod record;
mod responder;
mod step;
mod waiting_ports;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use base::{ClusterId, Disk, Entropy, NodeId};
use journal::guard::{self, DataLock, Forming, Identity, Named, Stage};
use node_config::{ByName, Config, Enrolment, Kubernetes};
use shard_api::board::ProblemBoard;
use shard_api::problem::ProblemKind;
use shard_api::{ClusterView, NodeError};
use shards::{Enrolled, ShardService};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::DropGuard;
use transport::GrpcLink;
use transport::enrolment::{Answer, Applicant, Obstacle, Purpose};

use super::listeners::ClientListeners;
use crate::failure::ServerFailure;
use caller::Caller;
use kubernetes::Api;
use record::{Record, RecordError};
use responder::{Responder, State};
use step::{Heard, Step};

/// The first pause between enrolment attempts. It is short, since nodes often start together. Later pauses grow
/// up to `PAUSE_MAX`.
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How often a serving node checks the record of the formed cluster's id. A deployment tool may have emptied
/// that record.
const RECORD_EVERY: Duration = Duration::from_secs(10);

/// The key under which the problem board lists a problem with the record of the cluster's id.
const RECORD_PROBLEM: &str = "enrolment.record";

/// Gets an id for a node that is configured by name, and later notices the node's removal.
pub(super) struct Enroller<'a> {
    config: &'a Config,
    enrolment: &'a Enrolment,
    by_name: &'a ByName,
    disk: &'a dyn Disk,
    link: Arc<GrpcLink>,
    caller: Caller,
    responder: Arc<Responder>,
    record: Record,
    problems: ProblemBoard,
    /// Why the node waits.
    obstacle: watch::Sender<Option<Obstacle>>,
}

/// A node that knows its id.
pub(super) struct Identified {
    /// The node's configuration, completed with its id and the members that it knew when it got the id.
    pub(super) config: Config,
    /// Turns clients away until it is dropped. `None` if the node may already serve clients.
    waiting_ports: Option<DropGuard>,
}

impl<'a> Enroller<'a> {
    /// Creates the enroller. `None` if the node is configured by id, and so needs no enrolment.
    pub(super) fn new(
        config: &'a Config,
        disk: &'a dyn Disk,
        entropy: &dyn Entropy,
        link: &Arc<GrpcLink>,
        problems: &ProblemBoard,
        obstacle: &watch::Sender<Option<Obstacle>>,
    ) -> Option<Self> {
        let enrolment = config.cluster.enrolment.as_ref()?;
        let by_name = config.node.by_name.as_ref()?;
        let caller = Caller::new(config, enrolment, &by_name.name, Arc::clone(link));
        let token = entropy.next_u64();
        Some(Self {
            responder: Arc::new(Responder::new(
                config,
                enrolment,
                caller.clone(),
                token,
                problems.clone(),
            )),
            record: Record::new(&enrolment.record, by_name),
            link: Arc::clone(link),
            problems: problems.clone(),
            obstacle: obstacle.clone(),
            config,
            enrolment,
            by_name,
            disk,
            caller,
        })
    }

    /// Returns once the node has an id: from its data, as one of the first nodes, or from a member. A
    /// node that was removed never returns.
    pub(super) async fn identify(
        &self,
        listeners: &ClientListeners,
    ) -> Result<Identified, ServerFailure> {
        let lock = DataLock::take(self.disk, &self.config.node.data_dir);
        let _lock = lock.map_err(NodeError::from)?;
        let found = self.inspect()?;
        if found.as_ref().is_some_and(|(identity, _)| identity.forming == Forming::Formed) {
            self.responder.set_state(State::Closed);
        }
        self.link.answer_with(self.responder.clone());
        let has_served = found.as_ref().is_some_and(|(_, named)| named.stage == Stage::Serving);
        let tls = self.config.node.security.clients.policy.clone();
        let waiting_ports =
            (!has_served).then(|| waiting_ports::open(listeners, tls, self.obstacle.subscribe()));
        let waiting_ports =
            waiting_ports.transpose().map_err(|error| ServerFailure::cannot("listen", error))?;
        let (node, named) = match found {
            Some((identity, Named { stage: Stage::Removed, .. })) => {
                match self.stay_removed(identity.node).await {}
            }
            Some((identity, named)) => {
                let named = self.follow_move(identity.node, named)?;
                (identity.node, self.refresh_zone(named).await?)
            }
            None => self.enrol().await?,
        };
        let mut config = self.config.with_id(node, &named.members);
        config.node.zone = named.zone.parse().ok();
        Ok(Identified { config, waiting_ports })
    }

    /// Stores the members' addresses anew if the cluster has another domain or port now.
    fn follow_move(&self, node: NodeId, mut named: Named) -> Result<Named, NodeError> {
        let dir = &self.config.node.data_dir;
        let members = self.config.follow_move(node, &named.members);
        let members = members.map_err(|it| NodeError::Config(format!("{} {it}", dir.display())))?;
        if members != named.members {
            named.members = members;
            named.save(self.disk, dir)?;
        }
        Ok(named)
    }

    /// The zone in the configuration, or else that of the pod's Node. Empty if there is none.
    async fn zone(&self) -> Result<String, Obstacle> {
        if let Some(zone) = &self.config.node.zone {
            return Ok(zone.to_string());
        }
        let Some(api @ Kubernetes { node: Some(machine), .. }) = &self.by_name.kubernetes else {
            return Ok(String::new());
        };
        let zone = Api(api.clone()).zone_of(machine).await;
        Ok(zone.map_err(|error| obstacles::zone_unknown(machine, error))?.unwrap_or_default())
    }

    /// A node with data keeps its last zone if it cannot learn the present one.
    async fn refresh_zone(&self, mut named: Named) -> Result<Named, NodeError> {
        match self.zone().await {
            Ok(zone) if zone == named.zone => {}
            Ok(zone) => {
                named.zone = zone;
                named.save(self.disk, &self.config.node.data_dir)?;
            }
            Err(why) => tracing::warn!(zone = named.zone, %why, "keeping the last zone"),
        }
        Ok(named)
    }

    /// What the locked data directory says about this node; `None` if it is empty.
    fn inspect(&self) -> Result<Option<(Identity, Named)>, NodeError> {
        let disk = self.disk;
        let dir = &self.config.node.data_dir;
        let Some(identity) = Identity::load(disk, dir)? else {
            // Data without an identity is damaged, not empty.
            guard::inspect(disk, dir, self.config.node.id)?;
            return Ok(None);
        };
        let name = &self.by_name.name;
        let whose = match Named::load(disk, dir)? {
            Some(named) if named.name == *name => return Ok(Some((identity, named))),
            Some(Named { name: other, .. }) => {
                format!("{other}, and this is {name}: mount the right volume, or correct node.name")
            }
            None => format!(
                "node {}, which is configured by id: keep its node.id and [[node]], or restore a \
                 backup into a new cluster",
                identity.node
            ),
        };
        Err(NodeError::Config(format!("{} has the data of {whose}", dir.display())))
    }

    /// Retries enrolment until this node, which has no data yet, gets an id. Saves the node's name, zone and
    /// known members in the data directory.
    async fn enrol(&self) -> Result<(NodeId, Named), NodeError> {
        let zone = self.retry(async || self.zone().await).await;
        let Enrolled { node, members } = self.retry(async || self.try_to_enrol().await).await;
        let name = self.by_name.name.clone();
        tracing::info!(name, %node, "enrolled");
        let named = Named { name, zone, stage: Stage::Enrolled, members };
        named.save(self.disk, &self.config.node.data_dir)?;
        Ok((node, named))
    }

    async fn try_to_enrol(&self) -> Result<Enrolled, Obstacle> {
        let peers = &self.enrolment.peers;
        let (silent, unrecorded) = match step::next(&self.by_name.name, peers, &self.greet().await)
        {
            Step::Enrol(members) => return self.apply_to(&members).await,
            Step::Wait(obstacle) => return Err(obstacle),
            Step::Unformed { silent, unrecorded } => (silent, unrecorded),
        };
        let recorded = self.record.read().await;
        if let Some(cluster) = recorded.map_err(|it| obstacles::record_fails(&self.record, &it))? {
            return Err(obstacles::no_member(&cluster, &self.record, &silent));
        }
        let members = step::founders(peers).map(|(id, name)| (id, self.address_of(name)));
        Ok(Enrolled { node: unrecorded?, members: members.collect() })
    }

    /// Asks the peers whether their cluster has formed, and tells them why this node waits.
    async fn greet(&self) -> Vec<(String, Heard)> {
        let obstacle = self.obstacle.borrow().clone();
        let purpose = Purpose::Stage { peer: self.address_of(&self.by_name.name), obstacle };
        self.caller.ask_peers(&purpose).await
    }

    fn address_of(&self, name: &str) -> String {
        self.enrolment.peer_address(name, &self.config.node.listen)
    }

    /// Asks one member after another for an id, since some may be cut off from the rest.
    async fn apply_to(&self, members: &[String]) -> Result<Enrolled, Obstacle> {
        let own = self.config.advertised();
        let applicant = Applicant {
            peer: own.peer,
            resp: own.resp,
            resp_cluster: own.resp_cluster,
            grpc: own.grpc,
            token: self.responder.token,
            may_replace: self.enrolment.may_replace,
        };
        let mut refusal = None;
        let mut silence = obstacles::forming();
        for member in members {
            let purpose = Purpose::Enrol(applicant.clone());
            match self.caller.ask(&self.address_of(member), purpose).await {
                Ok(Answer::Admitted { node, members }) => {
                    self.responder.set_state(State::Closed);
                    return Ok(Enrolled { node, members });
                }
                Ok(Answer::Refused(obstacle)) => refusal = refusal.or(Some(obstacle)),
                Ok(Answer::Formed | Answer::Unformed { .. } | Answer::Removed) => {
                    silence = obstacles::no_answer(member, "it is starting, or was removed");
                }
                Err(error) => silence = obstacles::no_answer(member, error),
            }
        }
        Err(refusal.unwrap_or(silence))
    }

    /// Keeps a removed node's process running, because after an exit it would only be restarted. The node
    /// keeps greeting the members, so that they list it as a problem.
    async fn stay_removed(&self, node: NodeId) -> Infallible {
        let remind = async || {
            self.greet().await;
            Err(obstacles::removed(node))
        };
        self.report(obstacles::removed(node));
        self.retry(remind).await
    }

    /// Repeats an attempt until it succeeds, and says meanwhile why the node waits.
    async fn retry<T>(&self, attempt: impl AsyncFn() -> Result<T, Obstacle>) -> T {
        let mut pause = PAUSE_FIRST;
        loop {
            match attempt().await {
                Ok(done) => {
                    self.obstacle.send_replace(None);
                    return done;
                }
                Err(obstacle) => self.report(obstacle),
            }
            sleep(pause).await;
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }

    fn report(&self, obstacle: Obstacle) {
        let why = obstacle.to_string();
        if self.obstacle.send_replace(Some(obstacle.clone())) != Some(obstacle) {
            tracing::warn!(name = self.by_name.name, why, "waiting");
        }
    }

    /// Returns once the node may serve clients. On the first start, it waits until the cluster's id is
    /// recorded outside the data directories. Otherwise nodes that lose their data could form a new
    /// cluster after writes were acknowledged.
    pub(super) async fn confirm(
        &self,
        identified: Identified,
        node: &Arc<ShardService>,
    ) -> Result<Config, ServerFailure> {
        self.responder.open(node);
        let Some(_waiting_ports) = identified.waiting_ports else { return Ok(identified.config) };
        let recorded = async {
            self.obstacle.send_replace(Some(obstacles::forming()));
            let cluster = formed_cluster(node).await;
            let ensure = async || {
                let ensured = self.record.ensure(cluster).await;
                ensured.map_err(|error| obstacles::record_fails(&self.record, &error))
            };
            self.retry(ensure).await;
        };
        tokio::select! {
            () = recorded => self.set_stage(Stage::Serving)?,
            failure = node.failed() => return Err(failure.into()),
        }
        Ok(identified.config)
    }

    fn set_stage(&self, stage: Stage) -> Result<(), NodeError> {
        let disk = self.disk;
        let dir = &self.config.node.data_dir;
        let Some(named) = Named::load(disk, dir)? else { return Ok(()) };
        Ok(Named { stage, ..named }.save(disk, dir)?)
    }

    /// Runs while the node serves clients. Returns once the node has been removed from the cluster or
    /// replaced, and its data directory records that.
    pub(super) async fn until_removed(&self, node: &ShardService) -> Result<(), ServerFailure> {
        let cluster = formed_cluster(node).await;
        tokio::select! {
            () = node.removed() => {}
            () = self.hear_of_removal(node, cluster) => {}
            never = self.keep_record(cluster) => match never {},
            never = self.tidy_problems() => match never {},
        }
        Ok(self.set_stage(Stage::Removed)?)
    }

    /// Returns once a peer says that this node was removed. Polls the peers while no majority is reachable,
    /// because a node that was down at its removal hears nothing from the meta group.
    async fn hear_of_removal(&self, node: &ShardService, cluster: ClusterId) {
        loop {
            sleep(PAUSE_MAX).await;
            let status = node.outline();
            if shard_api::reaches_majority(&status.peers) {
                continue;
            }
            let heard =
                self.caller.ask_peers(&Purpose::Removal { cluster, node: status.node }).await;
            if heard.iter().any(|(_, heard)| *heard == Heard::Answer(Answer::Removed)) {
                return;
            }
        }
    }

    async fn keep_record(&self, cluster: ClusterId) -> Infallible {
        let mut logged = None;
        loop {
            match self.record.ensure(cluster).await {
                Ok(()) => {
                    self.problems.clear(RECORD_PROBLEM);
                    logged = None;
                }
                Err(RecordError::Api(error)) if error.is_passing() => {
                    tracing::debug!(%error, "cannot check the record");
                }
                Err(error) => {
                    let obstacle = obstacles::record_fails(&self.record, &error);
                    if logged.replace(obstacle.clone()).as_ref() != Some(&obstacle) {
                        tracing::warn!("{obstacle}");
                    }
                    let Obstacle { cause, next_step } = obstacle;
                    self.problems.set(RECORD_PROBLEM, ProblemKind::Enrolment, cause, next_step);
                }
            }
            sleep(RECORD_EVERY).await;
        }
    }

    async fn tidy_problems(&self) -> Infallible {
        loop {
            sleep(PAUSE_MAX).await;
            self.responder.forget_waiting();
        }
    }
}

/// Waits until the node belongs to a cluster that has formed.
async fn formed_cluster(node: &ShardService) -> ClusterId {
    loop {
        if let Some(cluster) = node.formed_cluster() {
            return cluster;
        }
        sleep(PAUSE_FIRST).await;
    }
}
