//! `Pages`: the sources of all that the HTTP port serves. Most exist only once the node has opened its
//! data.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use base::{Clock, NodeId};
use node_config::Config;
use port_common::access::Access;
use port_common::access::denials::FAILED_LOGIN;
use port_common::backend::Backend;
use port_common::metrics::figures::Figures;
use port_common::metrics::{Busiest, Facts, Groups, STARTED_AT};
use port_common::shards::PortShards;
use shard_api::board::ProblemBoard;
use shard_api::problem::Diagnosis;
use shard_api::{Management, NodeStatus};
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;
use transport::enrolment::Obstacle;

use super::console::Console;
use super::site::{Settings, Site};

#[derive(Clone)]
pub struct Pages {
    opened: Arc<OnceLock<Opened>>,
    pub(super) groups: Arc<Groups>,
    busiest: Arc<Busiest>,
    pub access: Arc<Access>,
    /// Why a node that is configured by name is waiting, before it has opened its data.
    pub obstacle: watch::Sender<Option<Obstacle>>,
    /// The problems that the node finds outside its shards.
    pub problems: ProblemBoard,
    /// Cancelled when the ports for clients close.
    pub stopping: CancellationToken,
    /// Has a receiver for each running request of the API and the console.
    running: watch::Sender<()>,
    /// Held while a probe fetches the peers' metrics. Probes need no login, so this lock bounds the work that
    /// unauthenticated clients can cause on other nodes.
    asking_peers: Arc<Mutex<()>>,
    pub(super) connections_max: usize,
    /// Whether `/metrics` needs no password as long as the cluster has no users. Monitoring that
    /// was set up with only a password file relies on this.
    pub(super) is_trusted: bool,
    /// `None` if the console and the API are off.
    pub(super) web: Option<Settings>,
    clock: Arc<dyn Clock>,
}

struct Opened {
    /// A node by name learns its id only when it opens its data.
    id: NodeId,
    node: Arc<dyn Management>,
    shards: Arc<PortShards>,
    console: Option<Arc<Console>>,
}

impl Pages {
    pub fn new(config: &Config, clock: Arc<dyn Clock>) -> Self {
        let security = &config.node.security;
        let is_trusted = (security.insecure || config.node.listen.http.ip().is_loopback())
            && !security.clients.policy.is_required();
        STARTED_AT.store(clock.wall_ms() / 1000, Ordering::Relaxed);
        Self {
            opened: Arc::default(),
            groups: Arc::default(),
            busiest: Arc::default(),
            access: Arc::new(Access::new(security.password.clone(), Arc::clone(&clock))),
            obstacle: watch::Sender::default(),
            problems: ProblemBoard::default(),
            stopping: CancellationToken::new(),
            running: watch::Sender::default(),
            asking_peers: Arc::default(),
            connections_max: config.node.limits.connections_max,
            is_trusted,
            web: config.node.web.is_enabled.then(|| Settings::of(config)),
            clock,
        }
    }

    /// Sets the node once it has opened its data.
    pub fn open(&self, node: Arc<dyn Management>) {
        let meter = self.groups.meter(self.busiest.clone());
        let shards = PortShards::new(node.clone(), meter);
        // Also where the console is off: that of another node may be on.
        let figures = self.figures_source(&node);
        let for_peers = figures.clone();
        node.serve_figures(Box::new(move || for_peers().map(|it| it.encode())));
        let id = node.outline().node;
        let console = self.web.clone().map(|mut settings| {
            settings.node = id;
            let site = Site::new(
                settings,
                node.clone(),
                shards.clone(),
                self.access.clone(),
                self.clock.clone(),
                self.stopping.clone(),
            );
            Arc::new(Console::new(site, Arc::new(figures)))
        });
        drop(self.opened.set(Opened { id, node, shards, console }));
    }

    /// Returns a function that collects the node's figures. The node keeps that function, so the function
    /// holds only a weak reference to the node.
    fn figures_source(
        &self,
        node: &Arc<dyn Management>,
    ) -> impl Fn() -> Option<Figures> + Clone + Send + Sync + use<> {
        let node = Arc::downgrade(node);
        let Self { groups, busiest, clock, .. } = self.clone();
        move || {
            let node = node.upgrade()?;
            Some(Figures::of(&Facts::of(&*node), &groups, &busiest, clock.monotonic()))
        }
    }

    /// Registers a running request. It counts as running until the returned value is dropped.
    pub(super) fn begin_request(&self) -> watch::Receiver<()> {
        self.running.subscribe()
    }

    /// Waits until the node stops, and the API and the console have answered their running requests.
    pub async fn drained(self) {
        self.stopping.cancelled().await;
        self.running.closed().await;
    }

    /// `None` while the node opens its data.
    pub fn shards(&self) -> Option<Arc<PortShards>> {
        self.opened.get().map(|it| it.shards.clone())
    }

    pub(super) fn console(&self) -> Option<&Arc<Console>> {
        self.opened.get()?.console.as_ref()
    }

    pub(super) async fn status(&self) -> Option<NodeStatus> {
        self.ask(|node| node.outline()).await
    }

    pub(super) async fn diagnosis(&self) -> Option<Diagnosis> {
        self.ask(|node| node.diagnosis()).await
    }

    /// Fetches the metrics of the other nodes. Nodes that don't answer in time are left out.
    pub(super) async fn figures_of_peers(&self) -> BTreeMap<NodeId, Figures> {
        let Some(Opened { node, .. }) = self.opened.get() else { return BTreeMap::new() };
        let _turn = self.asking_peers.lock().await;
        let answers = node.figures_of_peers().await.into_iter();
        answers.filter_map(|(peer, bytes)| Some((peer, Figures::decode(&bytes)?))).collect()
    }

    pub(super) async fn facts(&self) -> Option<Facts> {
        let logins_failed = self.access.denials.total(FAILED_LOGIN.0);
        Some(Facts { logins_failed, ..self.ask(Facts::of).await? })
    }

    /// Calls `question` on the node; `None` while the node opens its data. The call runs on another thread,
    /// because the node blocks while a shard loads a snapshot, and `/healthz` must still answer.
    async fn ask<T: Send + 'static>(&self, question: fn(&dyn Management) -> T) -> Option<T> {
        let node = self.opened.get()?.node.clone();
        tokio::task::spawn_blocking(move || question(&*node)).await.ok()
    }

    /// Refreshes the metrics of consumer groups and the problems that they show, and stops tracking the busiest streams if
    /// nobody is looking at them any more.
    pub(super) async fn refresh(&self) {
        let Some(Opened { id, node, shards, .. }) = self.opened.get() else { return };
        self.busiest.rest(self.clock.monotonic());
        let activity_of = |key: &[u8], group: &[u8]| node.activity_of(key, group);
        let backend = Backend::new(shards.clone(), self.stopping.clone());
        self.groups.refresh(&backend, activity_of, &*self.clock).await;
        self.problems.set_of_metrics(self.groups.problems(*id));
    }
}
