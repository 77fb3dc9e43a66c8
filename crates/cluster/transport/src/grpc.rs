//! The gRPC link between processes. Each pair of nodes has two HTTP/2 connections, dialled by the
//! node with the higher id, and a gRPC stream for each lane. The urgent lane has a connection of
//! its own: on a shared one, its frames would wait until megabytes of log entries have crossed a
//! slow line.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use base::{NodeId, TimeoutScale};
use futures::future::BoxFuture;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use peer_proto::peer::peers_server::{Peers, PeersServer};
use peer_proto::peer::{Affiliation as WireAffiliation, AffiliationRequest, Frame as WireFrame};
use tls::{PeerCertificate, Policy};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};
use tower::util::MapRequestLayer;

use crate::enrolment::{Answer, Answerer, Question};
use crate::error::{DialError, ProbeError, Rejection, SendError};
use crate::frames::{self, Hello};
use crate::link::{Affiliation, Lane, Link, LinkHandler, Message};

mod affiliation;
mod calls;
mod connection;
mod dial;
mod enrolment;
mod limits;
mod names;
mod pieces;
mod probe;
mod queue;
mod sockets;
mod threads;

pub use affiliation::affiliation_at;
use calls::Caller;
use connection::{Connection, Outgoing};
use limits::{
    BEAT_EVERY, BEATS_MISSED_MAX, BUSY_PING_TIMEOUT, CONNECTION_WINDOW_BYTES, DIAL_TIMEOUT,
    HTTP_FRAME_BYTES, MESSAGE_BYTES_MAX, PING_EVERY, STREAM_WINDOW_BYTES,
};
use names::Names;
use sockets::Socket;
use threads::{Threads, run_on};

/// The peer transport over gRPC.
pub struct GrpcLink {
    shared: Arc<Shared>,
    listener: Mutex<Option<TcpListener>>,
    address: SocketAddr,
}

/// The state that a link shares with its tasks.
struct Shared {
    handler: OnceLock<Arc<dyn LinkHandler>>,
    answerer: enrolment::AnswererSlot,
    threads: Threads,
    names: Names,
    tls: Policy,
    scale: TimeoutScale,
    connections: Mutex<BTreeMap<NodeId, Arc<Connection>>>,
    /// Accepted connections whose lanes are not all open yet.
    opening: Mutex<BTreeMap<(NodeId, u64), Arc<Connection>>>,
    dialling: Mutex<BTreeMap<NodeId, Dialling>>,
    /// This node's address, as announced to peers in its greetings.
    own_address: Mutex<Option<String>>,
    server: Mutex<Option<JoinHandle<()>>>,
    /// Number of refused greetings.
    refused: AtomicU64,
    /// The id of the next connection that this node dials.
    next_id: AtomicU64,
}

struct Dialling {
    address: String,
    task: Option<JoinHandle<()>>,
    /// Why the last attempt failed.
    failure: Option<Arc<DialError>>,
    /// Another address that the peer has named since the last attempt.
    announced: Option<String>,
}

/// Why a lane has ended.
#[derive(Debug, thiserror::Error)]
enum LaneEnd {
    #[error("closed")]
    ClosedHere,
    #[error("the peer closed it")]
    ClosedByPeer,
    #[error("the peer has stopped sending")]
    Silent,
    #[error("{}", .0.message())]
    Broken(#[source] Status),
    #[error("a malformed frame")]
    Malformed,
    #[error("a frame in the name of another node")]
    OtherSender,
    #[error("stopping")]
    Stopping,
    #[error(transparent)]
    Rejected(Rejection),
}

impl GrpcLink {
    /// Binds the port for peers. Connections are accepted after [`Link::start`]. They are divided among
    /// `threads`, or stay on the caller's thread if there are none.
    ///
    /// # Errors
    /// The port is in use, or the address is not one of this machine.
    pub async fn bind(
        listen: SocketAddr,
        tls: Policy,
        scale: TimeoutScale,
        threads: &[Handle],
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(listen).await?;
        let address = listener.local_addr()?;
        let shared = Shared {
            handler: OnceLock::new(),
            answerer: Arc::default(),
            threads: Threads::new(threads),
            names: Names::new(names::system()),
            tls,
            scale,
            connections: Mutex::default(),
            opening: Mutex::default(),
            dialling: Mutex::default(),
            own_address: Mutex::default(),
            server: Mutex::default(),
            refused: AtomicU64::new(0),
            next_id: AtomicU64::new(1),
        };
        Ok(Self { shared: Arc::new(shared), listener: Mutex::new(Some(listener)), address })
    }

    /// The address that the link listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers other nodes' enrolment questions with `answerer` from now on, even before
    /// [`Link::start`]. Call it once, inside a tokio runtime.
    pub fn answer_with(&self, answerer: Arc<dyn Answerer>) {
        if self.shared.answerer.set(answerer).is_ok() {
            self.listen();
        }
    }

    /// Sends an enrolment question to the node whose address for peers is `address`. A node with a
    /// certificate never asks without TLS, because the question contains its password.
    ///
    /// # Errors
    /// There is no valid answer in time.
    pub async fn ask(&self, address: &str, question: Question) -> Result<Answer, DialError> {
        enrolment::ask(self.shared.caller(), address, question).await
    }

    /// Accepts connections, unless it does so already.
    fn listen(&self) {
        let Some(listener) = self.listener.lock().take() else { return };
        let shared = self.shared.clone();
        let for_sockets = shared.clone();
        let choose_thread = move || for_sockets.threads.least_used();
        let incoming = sockets::incoming(listener, shared.tls.clone(), shared.scale, choose_thread);
        let task = tokio::spawn(incoming.for_each(move |socket| {
            shared.serve(socket);
            std::future::ready(())
        }));
        *self.shared.server.lock() = Some(task);
    }
}

impl Link for GrpcLink {
    fn start(&self, handler: Arc<dyn LinkHandler>) {
        if self.shared.handler.set(handler).is_ok() {
            self.listen();
            self.shared.dial_all();
        }
    }

    fn send(&self, to: NodeId, lane: Lane, message: Message) -> Result<(), SendError> {
        let connection = self.shared.connections.lock().get(&to).cloned();
        connection.ok_or(SendError::Down)?.queue(lane).push(message)
    }

    fn received_bytes(&self, peer: NodeId) -> Option<[u64; 2]> {
        Some(self.shared.connections.lock().get(&peer)?.received_bytes())
    }

    fn cut(&self, peer: NodeId) {
        let connection = self.shared.connections.lock().get(&peer).cloned();
        if let Some(connection) = connection {
            self.shared.close(&connection);
        }
    }

    fn set_peers(&self, peers: BTreeMap<NodeId, String>) {
        {
            let mut dialling = self.shared.dialling.lock();
            dialling.retain(|peer, dial| {
                let stays = peers.get(peer) == Some(&dial.address);
                if !stays && let Some(task) = &dial.task {
                    task.abort();
                }
                stays
            });
            for (peer, address) in peers {
                let dial = Dialling { address, task: None, failure: None, announced: None };
                dialling.entry(peer).or_insert(dial);
            }
        }
        self.shared.dial_all();
    }

    fn set_own_address(&self, address: Option<String>) {
        *self.shared.own_address.lock() = address;
    }

    fn failure(&self, peer: NodeId) -> Option<Arc<DialError>> {
        self.shared.dialling.lock().get(&peer)?.failure.clone()
    }

    fn probe<'a>(
        &'a self,
        address: &'a str,
        peer: Option<NodeId>,
    ) -> BoxFuture<'a, Result<(), ProbeError>> {
        Box::pin(probe::run(&self.shared, address, peer))
    }

    fn greet(&self, peer: NodeId) -> BoxFuture<'_, bool> {
        let address = self.shared.dialling.lock().get(&peer).map(|dial| dial.address.clone());
        Box::pin(async move {
            let Some(address) = address else { return false };
            probe::run(&self.shared, &address, Some(peer)).await.is_ok()
        })
    }

    fn affiliation_of<'a>(
        &'a self,
        peer: NodeId,
        address: &'a str,
    ) -> BoxFuture<'a, Result<Affiliation, DialError>> {
        Box::pin(affiliation::ask(self.shared.caller(), peer, address))
    }

    fn stop(&self) {
        for (_, dial) in std::mem::take(&mut *self.shared.dialling.lock()) {
            if let Some(task) = dial.task {
                task.abort();
            }
        }
        if let Some(server) = self.shared.server.lock().take() {
            server.abort();
        }
        let all: Vec<_> = self.shared.connections.lock().values().cloned().collect();
        all.iter().for_each(|connection| self.shared.close(connection));
    }
}

impl Shared {
    fn handler(&self) -> Option<&Arc<dyn LinkHandler>> {
        self.handler.get()
    }

    fn caller(&self) -> Caller<'_> {
        Caller { names: &self.names, tls: &self.tls, scale: self.scale }
    }

    /// Serves the calls on an accepted socket. Each socket has its own server, because tonic keeps all
    /// connections of a server on one thread.
    fn serve(self: &Arc<Self>, socket: Socket) {
        let thread = socket.thread.clone();
        let service = PeersServer::new(PeersService {
            shared: self.clone(),
            received: socket.received.clone(),
        })
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let in_pieces = |request: http::Request<Body>| request.map(pieces::with_headers_apart);
        let serving = Server::builder()
            .max_frame_size(HTTP_FRAME_BYTES)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .http2_keepalive_interval(Some(PING_EVERY))
            .http2_keepalive_timeout(Some(self.scale.apply(BUSY_PING_TIMEOUT)))
            .layer(MapRequestLayer::new(in_pieces))
            .add_service(service)
            .add_service(enrolment::service(self.answerer.clone(), self.threads.main.clone()))
            .serve_with_incoming(futures::stream::iter([io::Result::Ok(socket)]));
        thread.spawn(async move {
            if let Err(error) = serving.await {
                tracing::error!(%error, "cannot serve the connection of a peer");
            }
        });
    }

    /// Dials every peer with a lower id that isn't dialled yet.
    fn dial_all(self: &Arc<Self>) {
        let Some(handler) = self.handler() else { return };
        for (peer, dial) in self.dialling.lock().iter_mut() {
            let me = handler.greeting(*peer).from;
            if *peer < me && dial.task.is_none() {
                let task = dial::keep_connected(self.clone(), *peer, dial.address.clone());
                dial.task = Some(tokio::spawn(task));
            }
        }
    }

    /// Puts a connection into use when all its lanes are open, unless a lane has closed meanwhile.
    fn open(&self, connection: &Arc<Connection>) {
        if connection.is_closed() {
            return;
        }
        let before = self.connections.lock().insert(connection.peer, connection.clone());
        if let Some(before) = before {
            before.close();
            self.report_down(connection.peer);
        }
        if let Some(handler) = self.handler() {
            handler.up(connection.peer);
        }
    }

    fn close(&self, connection: &Arc<Connection>) {
        connection.close();
        self.opening.lock().remove(&(connection.peer, connection.id));
        let was_open = {
            let mut connections = self.connections.lock();
            let current = connections.get(&connection.peer);
            let is_current = current.is_some_and(|current| Arc::ptr_eq(current, connection));
            if is_current {
                connections.remove(&connection.peer);
            }
            is_current
        };
        if was_open {
            self.report_down(connection.peer);
        }
    }

    fn report_down(&self, peer: NodeId) {
        if let Some(handler) = self.handler() {
            handler.down(peer);
        }
    }

    /// The outgoing frames of a lane; `None` while the link has no handler.
    fn outgoing(&self, connection: &Arc<Connection>, lane: Lane) -> Option<Outgoing> {
        let handler = self.handler()?.clone();
        let greeting = handler.greeting(connection.peer);
        let address = self.own_address.lock().clone();
        let hello = Hello { lane, connection: connection.id, address, greeting };
        Some(Outgoing::new(connection.clone(), lane, handler, frames::encode_hello(&hello)))
    }

    /// Delivers the frames of a lane on the thread of its socket. When the lane ends, closes the
    /// connection.
    fn receive(
        self: &Arc<Self>,
        thread: &Handle,
        connection: Arc<Connection>,
        mut frames: Streaming<WireFrame>,
        hello: &Hello,
    ) {
        let shared = self.clone();
        let beats = hello.lane == Lane::Urgent;
        thread.spawn(async move {
            let why = tokio::select! {
                biased;
                () = connection.closed() => LaneEnd::ClosedHere,
                why = shared.deliver_frames(&connection, &mut frames, beats) => why,
            };
            tracing::debug!(peer = %connection.peer, why = why.to_string(), "closing the connection to a peer");
            let main = shared.threads.main.clone();
            main.spawn(async move { shared.close(&connection) });
        });
    }

    async fn deliver_frames(
        &self,
        connection: &Connection,
        frames: &mut Streaming<WireFrame>,
        beats: bool,
    ) -> LaneEnd {
        loop {
            let received = if beats {
                next_before_silence(frames, self.scale).await
            } else {
                Some(frames.message().await)
            };
            let frame = match received {
                Some(Ok(Some(frame))) => frame,
                Some(Ok(None)) => return LaneEnd::ClosedByPeer,
                Some(Err(status)) => return LaneEnd::Broken(status),
                None => return LaneEnd::Silent,
            };
            let Some(frame) = frames::decode(frame) else { return LaneEnd::Malformed };
            if frame.envelope.from != connection.peer {
                return LaneEnd::OtherSender;
            }
            // The main thread may close the connection while this one works through a backlog.
            if connection.is_closed() {
                return LaneEnd::ClosedHere;
            }
            let Some(handler) = self.handler() else { return LaneEnd::Stopping };
            if let Err(rejection) = handler.frame(frame) {
                tracing::warn!(why = rejection.to_string(), "refused a peer's frame");
                return LaneEnd::Rejected(rejection);
            }
        }
    }

    /// Opens the lane that a peer's first frame requests. `thread` and `received` are those of the lane's socket.
    fn accept(
        self: &Arc<Self>,
        thread: &Handle,
        received: &sockets::ByteCount,
        hello: &Hello,
        frames: Streaming<WireFrame>,
    ) -> Result<Outgoing, Status> {
        let handler = self.handler().ok_or_else(|| Status::unavailable("starting"))?;
        if let Err(rejection) = handler.check_greeting(&hello.greeting) {
            let why = rejection.to_string();
            // Logged ever less often: the peer retries ten times a second, and for ever if it was
            // replaced.
            let times = self.refused.fetch_add(1, Ordering::Relaxed) + 1;
            if times.is_power_of_two() {
                tracing::warn!(peer = %hello.greeting.from, why, times, "refused a peer");
            }
            return Err(Status::failed_precondition(why));
        }
        let peer = hello.greeting.from;
        if let Some(dial) = self.dialling.lock().get_mut(&peer) {
            dial.announced = hello.address.clone().filter(|it| *it != dial.address);
        }
        let key = (peer, hello.connection);
        let connection = self
            .opening
            .lock()
            .entry(key)
            .or_insert_with(|| Arc::new(Connection::new(peer, hello.connection)))
            .clone();
        let outgoing = self
            .outgoing(&connection, hello.lane)
            .ok_or_else(|| Status::unavailable("starting"))?;
        connection.count_with(hello.lane, received);
        self.receive(thread, connection.clone(), frames, hello);
        if connection.lane_opened() == Lane::ALL.len() {
            self.opening.lock().remove(&key);
            self.open(&connection);
        }
        Ok(outgoing)
    }
}

/// Waits for the next frame from a peer that sends keep-alive beats; `None` after `BEATS_MISSED_MAX` missed
/// beats. Each beat has its own timeout, so that a pause of this node counts as only one missed beat.
async fn next_before_silence(
    frames: &mut Streaming<WireFrame>,
    scale: TimeoutScale,
) -> Option<Result<Option<WireFrame>, Status>> {
    for _ in 0..BEATS_MISSED_MAX {
        if let Ok(received) = tokio::time::timeout(scale.apply(BEAT_EVERY), frames.message()).await
        {
            return Some(received);
        }
    }
    None
}

/// The gRPC service that a peer calls over one socket.
struct PeersService {
    shared: Arc<Shared>,
    received: sockets::ByteCount,
}

#[tonic::async_trait]
impl Peers for PeersService {
    type TalkStream = Pin<Box<dyn Stream<Item = Result<WireFrame, Status>> + Send>>;

    async fn talk(
        &self,
        request: Request<Streaming<WireFrame>>,
    ) -> Result<Response<Self::TalkStream>, Status> {
        let certificate = request.extensions().get::<Option<PeerCertificate>>().cloned().flatten();
        let mut frames = request.into_inner();
        let first =
            tokio::time::timeout(self.shared.scale.apply(DIAL_TIMEOUT), frames.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no greeting"))??;
        let hello = first.and_then(frames::decode_hello);
        let hello = hello
            .ok_or_else(|| Status::invalid_argument("the first frame must contain a greeting"))?;
        let from = hello.greeting.from;
        if certificate.is_some_and(|certificate| !certificate.names(from)) {
            return Err(Status::permission_denied(format!(
                "the certificate does not name node {from}"
            )));
        }
        let shared = self.shared.clone();
        let here = Handle::current();
        let received = self.received.clone();
        let accepting = async move { shared.accept(&here, &received, &hello, frames) };
        let accepted = run_on(&self.shared.threads.main, accepting).await;
        let outgoing = accepted.ok_or_else(|| Status::unavailable("stopping"))??;
        Ok(Response::new(Box::pin(outgoing.map(Ok))))
    }

    async fn get_affiliation(
        &self,
        _: Request<AffiliationRequest>,
    ) -> Result<Response<WireAffiliation>, Status> {
        let own = self.shared.handler().map(|handler| handler.affiliation());
        affiliation::answer(own).map(Response::new)
    }
}
