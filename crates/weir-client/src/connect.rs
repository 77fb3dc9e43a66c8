//! `Client` and its `Builder`: the known nodes, a connection to each, and the node that calls go
//! to.

mod clusters;
mod leaders;
mod methods;
mod provider;
mod resolver;
mod routing;
mod tls;

use std::fmt;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::Instant;
use tonic::Request;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use weir_proto::v1;
use weir_proto::v1::calls_client::CallsClient;
use weir_proto::v1::cluster_client::ClusterClient;
use weir_proto::v1::groups_client::GroupsClient;
use weir_proto::v1::streams_client::StreamsClient;

use crate::call_queues::CallQueues;
use crate::gate::Gates;
use crate::open_requests::OpenRequests;
use crate::shared_reads::SharedReads;
use crate::spans::Tracing;
use crate::wait_queues::WaitQueues;
use crate::write_queue::WriteQueue;
use crate::{Error, Producer, limits};
use clusters::{KnownClusters, NodeChannel};
pub(crate) use leaders::Leader;
use leaders::Leaders;
use methods::KnownMethods;
use resolver::Resolver;

/// The most tails, ranges and consumers on one connection. By default, HAProxy allows 100 calls, and nginx 128.
const OPEN_CALLS_MAX: usize = 64;

/// The connections to a node that stay open without calls: enough for a steady stream of ranges.
const KEPT_CONNECTIONS: usize = 32;

/// A client of a Weir cluster. Clones are cheap and share its connections. It opens a further connection for each 64
/// tails, ranges and consumers. Appends, consumers and small reads go to the leader of their stream, if the client has its address.
#[derive(Clone)]
pub struct Client(
    pub(crate) Arc<Inner>,
    /// The queue of [`Client::append`]. Its task holds `Inner`, and ends when this is dropped.
    pub(crate) Arc<OnceLock<Producer>>,
);

/// The options of a new [`Client`].
#[derive(Clone, Default)]
pub struct Builder {
    addresses: Vec<String>,
    password: Option<String>,
    user: Option<String>,
    tls: Option<tls::Settings>,
    timeout: Option<Duration>,
    tracing: Tracing,
}

pub(crate) struct Inner {
    nodes: Mutex<Nodes>,
    clusters: Arc<Mutex<KnownClusters>>,
    leaders: Arc<Mutex<Leaders>>,
    methods: Arc<Mutex<KnownMethods>>,
    authorization: Option<MetadataValue<Ascii>>,
    pub(crate) timeout: Duration,
    /// The newest format that the cluster has reported. It is never lowered.
    pub(crate) format: AtomicU32,
    /// Held while a call asks for the format, so that a burst of first calls asks only once.
    pub(crate) asking_for_format: tokio::sync::Mutex<()>,
    pub(crate) gates: Gates,
    pub(crate) wait_queues: WaitQueues,
    pub(crate) shared_reads: SharedReads,
    pub(crate) write_queue: Mutex<WriteQueue>,
    pub(crate) open_requests: OpenRequests,
    pub(crate) batch_calls: CallQueues<v1::CallManyRequest, v1::CallManyResponse>,
    pub(crate) wait_calls: CallQueues<v1::JobWait, Option<v1::job_wait_result::Result>>,
    builder: Builder,
    /// Runs the connections.
    pub(crate) runtime: Handle,
    /// Periodic reads count their intervals from here, so that they coincide.
    pub(crate) created_at: Instant,
}

struct Nodes {
    /// In the order in which they are tried.
    known: Vec<Node>,
    /// The index of the node that new calls go to, unless they go to a leader.
    current: usize,
}

struct Node {
    address: String,
    /// The first one also carries the unary calls. Each open call holds a reference to its connection.
    connections: Vec<Arc<Channel>>,
    opened: Instant,
    resolver: Resolver,
}

/// The node that a call was sent to. After a failure the call passes it to [`Client::leave`].
#[derive(Clone)]
pub(crate) struct ChosenNode {
    index: usize,
    channel: NodeChannel,
    /// Counts an open call.
    _connection: Option<Arc<Channel>>,
}

impl Builder {
    /// Sets the password that every call sends.
    #[must_use]
    pub fn password(mut self, password: impl Into<String>) -> Self {
        self.password = Some(password.into());
        self
    }

    /// Names the user of the password. Without it, the user is `default`.
    #[must_use]
    pub fn user(mut self, user: impl Into<String>) -> Self {
        self.user = Some(user.into());
        self
    }

    /// Connects with TLS, to nodes whose certificate one of these authorities (PEM) has signed.
    ///
    /// The cryptography is the first of these. The client installs no provider for the process.
    ///
    /// 1. The rustls `CryptoProvider` that the application has installed before [`Builder::build`].
    /// 2. That of the feature `aws-lc-rs` or `ring`, which enables rustls's feature of the same name.
    /// 3. That of the default feature `graviola`, which leaves rustls's features to the application.
    ///    It needs an x86-64 processor with AVX2 and ADX, or a 64-bit ARM with AES. On older ones
    ///    `build` fails and asks for 1 or 2. Other architectures get `aws-lc-rs` instead.
    #[must_use]
    pub fn tls(mut self, authorities: impl AsRef<[u8]>) -> Self {
        self.tls.get_or_insert_default().authorities.push(authorities.as_ref().to_vec());
        self
    }

    /// Sets a certificate and its key (PEM) for nodes that ask for one. Needs [`Builder::tls`],
    /// too.
    #[must_use]
    pub fn certificate(mut self, certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Self {
        let identity = (certificate.as_ref().to_vec(), key.as_ref().to_vec());
        self.tls.get_or_insert_default().identity = Some(identity);
        self
    }

    /// Sets the timeout of a call, retries included. The default is [`limits::TIMEOUT`].
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Lets entries carry OpenTelemetry's current context from their append to their handler in a
    /// [`Worker`](crate::Worker). The spans go to the global tracer provider. [`Client::append_many`] leaves its
    /// entries as they are.
    #[cfg(feature = "opentelemetry")]
    #[must_use]
    pub fn tracing(mut self) -> Self {
        self.tracing.is_on = true;
        self
    }

    /// Builds the client. It connects to a node when the first call goes there.
    ///
    /// # Panics
    ///
    /// Outside a tokio runtime. The connections run on the runtime that this is called in.
    ///
    /// # Errors
    ///
    /// If there is no address, an address is not `host:port`, or the password contains control
    /// characters, which an HTTP header can't hold.
    pub fn build(self) -> Result<Client, Error> {
        let timeout = self.timeout.unwrap_or(limits::TIMEOUT);
        let turn = limits::turn(timeout, self.addresses.len());
        let known = self
            .addresses
            .iter()
            .map(|address| Node::new(address, self.tls.as_ref(), turn, Resolver::default()))
            .collect::<Result<Vec<_>, _>>()?;
        if known.is_empty() {
            return Err(Error::Address(String::new()));
        }
        let authorization = match (&self.user, self.password.as_deref()) {
            (Some(user), password) => Some(format!(
                "Basic {}",
                STANDARD.encode(format!("{user}:{}", password.unwrap_or_default()))
            )),
            (None, password) => password.map(|password| format!("Bearer {password}")),
        };
        let authorization = authorization.as_deref().map(secret_header).transpose()?;
        let nodes = Mutex::new(Nodes { known, current: 0 });
        let inner = Inner {
            nodes,
            clusters: Arc::default(),
            leaders: Arc::new(Mutex::new(Leaders::new(self.addresses.len()))),
            methods: Arc::default(),
            authorization,
            timeout,
            format: AtomicU32::new(0),
            gates: Gates::default(),
            created_at: Instant::now(),
            asking_for_format: tokio::sync::Mutex::default(),
            wait_queues: WaitQueues::default(),
            shared_reads: SharedReads::default(),
            write_queue: Mutex::default(),
            open_requests: OpenRequests::default(),
            batch_calls: CallQueues::default(),
            wait_calls: CallQueues::default(),
            builder: self,
            runtime: Handle::current(),
        };
        Ok(Client(Arc::new(inner), Arc::default()))
    }
}

fn secret_header(text: &str) -> Result<MetadataValue<Ascii>, Error> {
    let invalid =
        |_| Error::Invalid(crate::Detail::new("the password must not contain control characters"));
    let mut value = MetadataValue::<Ascii>::try_from(text.as_bytes()).map_err(invalid)?;
    value.set_sensitive(true);
    Ok(value)
}

impl Node {
    /// Creates a node whose connection opens on first use. `turn` is the node's share of a call's timeout. It
    /// determines the extra time allowed for a TLS handshake.
    fn new(
        address: &str,
        tls: Option<&tls::Settings>,
        turn: Duration,
        resolver: Resolver,
    ) -> Result<Self, Error> {
        let invalid = || Error::Address(address.to_owned());
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        port.ok_or_else(invalid)?;
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|_| invalid())?
            .http2_keep_alive_interval(limits::KEEPALIVE_INTERVAL)
            .keep_alive_timeout(limits::KEEPALIVE_TIMEOUT)
            .initial_stream_window_size(limits::WINDOW_BYTES)
            .initial_connection_window_size(limits::CONNECTION_WINDOW_BYTES)
            // h2 counts a reply to a call that the client has cancelled as a protocol error, and
            // closes the connection after 1,024 of them by default.
            .http2_max_local_error_reset_streams(None::<usize>);
        let channel = match tls {
            None => endpoint.connect_with_connector_lazy(resolver.connector()),
            Some(tls) => {
                let host = endpoint.uri().host().unwrap_or_default().trim_matches(['[', ']']);
                let connector = tls.connector(host, &resolver)?;
                // The endpoint itself says `http`, so that tonic adds no TLS of its own.
                let origin = format!("https://{address}").parse().map_err(|_| invalid())?;
                // With a connector of our own, tonic's timeout includes the handshake.
                let limit = limits::CONNECT_TIMEOUT + turn.min(limits::HANDSHAKE_TIMEOUT_MAX);
                endpoint
                    .origin(origin)
                    .connect_timeout(limit)
                    .connect_with_connector_lazy(connector)
            }
        };
        Ok(Self {
            address: address.to_owned(),
            connections: vec![Arc::new(channel)],
            opened: Instant::now(),
            resolver,
        })
    }
}

impl Client {
    /// Creates a client of the nodes at these gRPC addresses, each `host:port`. For a password or
    /// another timeout, use [`Client::builder`].
    ///
    /// # Errors
    ///
    /// If there is no address or one is not `host:port`. An unreachable node is no error: the
    /// client connects when the first call is made.
    ///
    /// # Panics
    ///
    /// Outside a tokio runtime. The connections run on the runtime that this is called in.
    pub fn connect<A: Into<String>>(addresses: impl IntoIterator<Item = A>) -> Result<Self, Error> {
        Self::builder(addresses).build()
    }

    /// Starts to build a client of the nodes at these gRPC addresses, each `host:port`.
    pub fn builder<A: Into<String>>(addresses: impl IntoIterator<Item = A>) -> Builder {
        Builder { addresses: addresses.into_iter().map(A::into).collect(), ..Builder::default() }
    }

    /// Creates a client of a single node, with this client's password and timeout. It also copies what
    /// this client knows about which cluster is required and which clusters are fenced.
    ///
    /// # Errors
    ///
    /// If the address is not `host:port`.
    pub fn only(&self, address: impl Into<String>) -> Result<Self, Error> {
        self.rebuilt(Builder { addresses: vec![address.into()], ..self.0.builder.clone() })
    }

    /// A client like this one, with connections on the current runtime.
    pub(crate) fn on_this_runtime(&self) -> Result<Self, Error> {
        self.rebuilt(self.0.builder.clone())
    }

    fn rebuilt(&self, builder: Builder) -> Result<Self, Error> {
        let client = builder.build()?;
        *client.0.clusters.lock() = self.0.clusters.lock().clone();
        Ok(client)
    }

    /// The id of the cluster that has answered last; `None` before the first answer.
    pub fn cluster_id(&self) -> Option<String> {
        Some(self.0.clusters.lock().last.as_ref()?.to_str().ok()?.to_owned())
    }

    /// Lets only the cluster with this id serve the later calls of this client and its clones, even
    /// if that cluster is fenced.
    ///
    /// By default a client uses any cluster at its addresses that is not fenced, and logs a warning
    /// through `tracing` when it changes from one to another.
    ///
    /// # Errors
    ///
    /// If the id has characters that an HTTP header can't hold.
    pub fn require_cluster(&self, id: &str) -> Result<(), Error> {
        let invalid =
            |_| Error::Invalid(crate::Detail::new("a cluster id has 32 hexadecimal digits"));
        self.0.clusters.lock().required = Some(id.parse().map_err(invalid)?);
        self.retire_open_calls();
        Ok(())
    }

    /// A call that stays open keeps its connection and its headers, which may no longer be those for new calls.
    fn retire_open_calls(&self) {
        self.0.batch_calls.retire();
        self.0.wait_calls.retire();
    }

    /// The node for calls that go to no leader.
    pub(crate) fn chosen_node(&self) -> ChosenNode {
        self.node_with(None)
    }

    /// The node at this index of the addresses, or else the current one.
    fn node_with(&self, index: Option<usize>) -> ChosenNode {
        let nodes = self.0.nodes.lock();
        let index = index.unwrap_or(nodes.current);
        let channel = self.node_channel(&nodes, index, &nodes.known[index].connections[0]);
        ChosenNode { index, channel, _connection: None }
    }

    fn node_channel(&self, nodes: &Nodes, index: usize, connection: &Channel) -> NodeChannel {
        let Inner { clusters, leaders, methods, .. } = &*self.0;
        NodeChannel {
            index,
            is_current: index == nodes.current,
            channel: connection.clone(),
            clusters: clusters.clone(),
            leaders: leaders.clone(),
            methods: methods.clone(),
        }
    }

    /// The same node, by a connection with room for a call that stays open. Keep the result until the call has ended.
    pub(crate) fn for_open_call(&self, chosen: &ChosenNode) -> ChosenNode {
        let mut nodes = self.0.nodes.lock();
        let node = &mut nodes.known[chosen.index];
        let calls_count = |connection: &Arc<Channel>| Arc::strong_count(connection) - 1;
        let spare = KEPT_CONNECTIONS.min(node.connections.len())..;
        node.connections.extract_if(spare, |it| calls_count(it) == 0).for_each(drop);
        let with_room = node.connections.iter().position(|it| calls_count(it) < OPEN_CALLS_MAX);
        if with_room.is_none()
            && let Some(another) = self.connect_again(node)
        {
            node.connections.extend(another.connections);
        }
        let connection = node.connections[with_room.unwrap_or(node.connections.len() - 1)].clone();
        let channel = self.node_channel(&nodes, chosen.index, &connection);
        ChosenNode { index: chosen.index, channel, _connection: Some(connection) }
    }

    pub(crate) fn address_of(&self, node: &ChosenNode) -> &str {
        &self.0.builder.addresses[node.index]
    }

    pub(crate) fn nodes_count(&self) -> usize {
        self.0.nodes.lock().known.len()
    }

    /// Directs later calls away from `node`: to the address `leader` if the client knows it, otherwise to the
    /// next node. A client with only one address reconnects instead. Calls that fail together move on by one node
    /// only.
    pub(crate) fn leave(&self, node: &ChosenNode, leader: Option<&str>) {
        self.retire_open_calls();
        self.0.leaders.lock().note_failure(node.index, Instant::now());
        let mut nodes = self.0.nodes.lock();
        if nodes.current != node.index {
            return;
        }
        if let [only] = &mut nodes.known[..] {
            self.reconnect(only);
        }
        let leader = leader
            .and_then(|address| nodes.known.iter().position(|known| known.address == address));
        let next = (nodes.current + 1) % nodes.known.len();
        nodes.current = leader.filter(|index| *index != node.index).unwrap_or(next);
    }

    /// Gives `node` a new connection, unless its connection is younger than `RECONNECT_AFTER`. Calls that are
    /// under way keep the old connection.
    fn reconnect(&self, node: &mut Node) {
        if node.opened.elapsed() >= limits::RECONNECT_AFTER
            && let Some(new) = self.connect_again(node)
        {
            *node = new;
        }
    }

    pub(crate) fn tracing(&self) -> Tracing {
        self.0.builder.tracing
    }

    /// The same node, with a new connection. `None` only for an address that [`Builder::build`] refuses.
    fn connect_again(&self, node: &Node) -> Option<Node> {
        let _runtime = self.0.runtime.enter();
        let turn = limits::turn(self.0.timeout, self.0.builder.addresses.len());
        Node::new(&node.address, self.0.builder.tls.as_ref(), turn, node.resolver.clone()).ok()
    }

    /// A gRPC request with the client's password.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(value) = &self.0.authorization {
            request.metadata_mut().insert("authorization", value.clone());
        }
        request
    }
}

impl ChosenNode {
    /// Its place among the client's addresses.
    pub(crate) fn index(&self) -> usize {
        self.index
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.index == other.index
    }

    pub(crate) fn streams(&self) -> StreamsClient<NodeChannel> {
        StreamsClient::new(self.channel.clone())
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
    }

    pub(crate) fn groups(&self) -> GroupsClient<NodeChannel> {
        GroupsClient::new(self.channel.clone()).max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
    }

    pub(crate) fn calls(&self) -> CallsClient<NodeChannel> {
        CallsClient::new(self.channel.clone()).max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
    }

    pub(crate) fn cluster(&self) -> ClusterClient<NodeChannel> {
        ClusterClient::new(self.channel.clone())
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("addresses", &self.0.builder.addresses).finish()
    }
}

/// Leaves out the password and the private key.
impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("addresses", &self.addresses)
            .field("user", &self.user)
            .field("uses_tls", &self.tls.is_some())
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}
