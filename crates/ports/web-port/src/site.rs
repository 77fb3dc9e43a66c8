//! `Site`: what the API and the console share. It admits callers, and keeps the limits of the port.

use std::sync::Arc;

use acl::Object;
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode};
use base::{Clock, NodeId};
use node_config::Config;
use port_common::access::caller::Caller;
use port_common::access::{Access, CURRENT_WITHIN};
use port_common::backend::Backend;
use port_common::dead_letters::{Counting, DeadLetterCounts};
use port_common::failure::{CallFailure, Code};
use port_common::metrics::{Port, observe_failure};
use port_common::permit::Permit;
use port_common::rights::Operation;
use port_common::shards::PortShards;
use shard_api::problem::{Diagnosis, Problem, ProblemRecord};
use shard_api::{ClientMemory, Management, NodeStatus};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::bodies::{Bodies, Received, TOO_BIG};
use super::guard;
use super::limits::{BODY_ROOM_BYTES, SHORT_REQUESTS_SHARE};
use crate::holders::{HolderPlace, Holders};

/// The configuration of the API and the console.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) node: NodeId,
    pub(super) cluster_name: String,
    /// The address at which Redis clients reach this node.
    pub(super) resp: String,
    pub(super) entry_bytes_max: usize,
    hosts: Vec<String>,
    /// Other sites whose pages may use the API.
    pub(super) origins: Vec<String>,
    /// The most long-running responses at a time: followed streams, waiting fetches and exports.
    places_count: usize,
}

pub(super) struct Site {
    pub(super) settings: Settings,
    pub(super) node: Arc<dyn Management>,
    pub(super) access: Arc<Access>,
    pub(super) clock: Arc<dyn Clock>,
    backend: Backend,
    /// One permit for each long-running response.
    places: Arc<Semaphore>,
    bodies: Bodies,
    holders: Holders,
    dead_letters: DeadLetterCounts,
}

/// An HTTP caller that has been admitted to the API or the console.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) caller: Arc<Caller>,
    /// Set for the holder of a token. The response must keep it.
    pub(super) place: Option<Arc<HolderPlace>>,
    backend: Backend,
}

impl Settings {
    pub(super) fn of(config: &Config) -> Self {
        let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        let limits = &config.node.limits;
        let advertised = config.advertised();
        Self {
            node: config.node.id,
            cluster_name: config.cluster.name.clone(),
            resp: advertised.outside.resp.unwrap_or(advertised.resp),
            entry_bytes_max: size(limits.entry_bytes_max),
            hosts: [&config.node.web.hosts[..], &[advertised.grpc]].concat(),
            origins: config.node.web.origins.clone(),
            places_count: limits.connections_max - limits.connections_max / SHORT_REQUESTS_SHARE,
        }
    }

    fn body_bytes_max(&self) -> usize {
        self.entry_bytes_max + BODY_ROOM_BYTES
    }
}

impl Site {
    pub(super) fn client_memory(&self) -> &ClientMemory {
        self.backend.shards.client_memory()
    }

    pub(super) fn shards(&self) -> &PortShards {
        &self.backend.shards
    }

    pub(super) fn new(
        settings: Settings,
        node: Arc<dyn Management>,
        shards: Arc<PortShards>,
        access: Arc<Access>,
        clock: Arc<dyn Clock>,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            places: Arc::new(Semaphore::new(settings.places_count)),
            holders: Holders::new(settings.places_count.div_ceil(2)),
            dead_letters: DeadLetterCounts::default(),
            bodies: Bodies(shards.client_memory().clone()),
            backend: Backend::new(shards, stopping),
            settings,
            node,
            access,
            clock,
        }
    }

    /// Begins to count the dead letters of the groups on one page.
    pub(super) fn count_dead_letters(&self) -> Counting<'_> {
        self.dead_letters.begin(&self.backend)
    }

    pub(super) fn shard_of(&self, key: &[u8]) -> base::ShardId {
        self.backend.shards.shard_of(key)
    }

    pub(super) fn check_origin(&self, headers: &HeaderMap) -> Result<(), CallFailure> {
        guard::check_origin(headers, &self.settings.hosts)
    }

    pub(super) fn check_host(&self, headers: &HeaderMap) -> Result<(), CallFailure> {
        guard::check_host(headers, &self.settings.hosts)
    }

    pub(super) fn sheds_clients(&self) -> bool {
        !self.backend.shards.shedding().borrow().is_empty()
    }

    pub(super) fn format(&self) -> base::Format {
        self.backend.shards.format()
    }

    pub(super) fn admit(&self, caller: Caller, headers: &HeaderMap) -> Result<Client, CallFailure> {
        if !caller.needs_password() {
            self.check_host(headers)?;
        }
        let place =
            caller.token.as_ref().map(|it| self.holders.take_place(it.holder())).transpose()?;
        Ok(Client {
            caller: Arc::new(caller),
            place: place.map(Arc::new),
            backend: self.backend.clone(),
        })
    }

    /// Waits a limited time until this node's copy of the cluster's users is up to date.
    /// [`Client::doing`] fails if it isn't.
    pub(super) async fn wait_for_users(&self) {
        if !self.access.is_current() {
            drop(timeout(CURRENT_WITHIN, self.access.current()).await);
        }
    }

    /// The node's status and problems. They are read on another thread, because that may block.
    pub(super) async fn survey(&self) -> (NodeStatus, Diagnosis) {
        let node = self.node.clone();
        let surveying = tokio::task::spawn_blocking(move || (node.outline(), node.diagnosis()));
        surveying.await.unwrap_or_default()
    }

    /// Takes one of the limited permits for long-running responses: following a stream, a waiting fetch,
    /// or an export. Fails if none is free.
    pub(super) fn take_place(&self) -> Result<OwnedSemaphorePermit, CallFailure> {
        self.places.clone().try_acquire_owned().map_err(|_| {
            let count = self.settings.places_count;
            let message = format!(
                "this node serves {count} followers, waiting fetches and exports already; try another \
                 node, or raise limits.connections_max"
            );
            CallFailure::refused(Code::ResourceExhausted, "TOO_MANY_CALLS", message)
        })
    }

    /// Reads a request body. Its size is limited to that of the largest entry, plus a fixed margin.
    pub(super) async fn receive(&self, body: Body) -> Result<Received, CallFailure> {
        self.receive_at_most(self.settings.body_bytes_max(), body).await
    }

    pub(super) async fn receive_at_most(
        &self,
        bytes_max: usize,
        body: Body,
    ) -> Result<Received, CallFailure> {
        self.bodies.receive(bytes_max, body).await
    }
}

impl Client {
    /// Returns the backend that runs `operation` for this caller. Fails if the caller may not use the
    /// operation at all.
    pub(super) fn doing(&self, operation: Operation) -> Result<Backend, CallFailure> {
        Ok(Backend { permit: Permit::new(self.caller.clone(), operation)?, ..self.backend.clone() })
    }

    /// Whether the caller may use an operation on these objects. It logs no denial.
    pub(super) fn may<'a>(
        &self,
        operation: Operation,
        objects: impl IntoIterator<Item = Object<'a>>,
    ) -> bool {
        self.caller.may(operation.command(), objects)
    }

    /// Problems as this user may see them.
    pub(super) fn shown(&self, problems: &[Problem]) -> Vec<ProblemRecord> {
        problems.iter().map(|it| self.caller.shown(it)).collect()
    }

    pub(super) fn may_use(&self, operation: Operation, key: &[u8]) -> bool {
        self.may(operation, [operation.key(key)])
    }
}

/// As [`status_of`], for a page that shows the failure. Counts the error.
pub(super) fn counted_status_of(failure: &CallFailure) -> StatusCode {
    observe_failure(Port::Http, failure);
    status_of(failure)
}

/// The status code that stands for a failure.
pub(super) fn status_of(failure: &CallFailure) -> StatusCode {
    match (failure.code(), failure.reason()) {
        (_, TOO_BIG | "ENTRY_TOO_BIG") => StatusCode::PAYLOAD_TOO_LARGE,
        (_, "LAST_ID_DIFFERS") => StatusCode::PRECONDITION_FAILED,
        (_, "DISK_FULL" | "OUT_OF_MEMORY") => StatusCode::INSUFFICIENT_STORAGE,
        (Code::InvalidArgument, _) => StatusCode::BAD_REQUEST,
        (Code::Unauthenticated, _) => StatusCode::UNAUTHORIZED,
        (Code::PermissionDenied, _) => StatusCode::FORBIDDEN,
        (Code::NotFound, _) => StatusCode::NOT_FOUND,
        (Code::Unimplemented, _) => StatusCode::METHOD_NOT_ALLOWED,
        (Code::AlreadyExists | Code::FailedPrecondition, _) => StatusCode::CONFLICT,
        (Code::ResourceExhausted, _) => StatusCode::TOO_MANY_REQUESTS,
        (Code::Internal | Code::DataLoss, _) => StatusCode::INTERNAL_SERVER_ERROR,
        (Code::Unavailable, _) => StatusCode::SERVICE_UNAVAILABLE,
        (Code::DeadlineExceeded, _) => StatusCode::GATEWAY_TIMEOUT,
    }
}
