//! An in-memory network for simulations, on tokio's (pausable) time, and deterministic for its
//! seed. It simulates delays, partitions in one or both directions, cut and refused connections,
//! and nodes that are gone.
//!
//! As with TCP, nothing is lost within a connection. Messages that a partition delays arrive when
//! it heals; or the connection times out, and all of them are lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use base::{Entropy, NodeId};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use shard_api::tasks::Gate;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};
use transport::{Affiliation, DialError, Frame, Lane, Link, LinkHandler, Message, SendError};

/// How long a connection survives a partition.
const KEEPALIVE: Duration = Duration::from_secs(4);

/// Interval between attempts to connect.
const DIAL_AGAIN: Duration = Duration::from_millis(100);

/// The largest message that passes a link which loses large packets.
const SMALL_BYTES_MAX: usize = 1400;

/// How long a connection survives with a packet that is never acknowledged.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(8);

/// Which connections of a running node are closed and refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// Refuses the connections that others dial, as when a proxy in front of the node is down.
    Incoming,
    /// All, as by a firewall that answers the peers with resets. To them the node looks dead, while
    /// it takes its connections for open.
    All,
}

/// The network between a simulation's nodes.
#[derive(Clone)]
pub(crate) struct SimNet(Arc<Net>);

struct Net {
    entropy: Arc<dyn Entropy>,
    delay: Mutex<(Duration, Duration)>,
    /// Additional delay of every message to or from a node.
    slow: Mutex<BTreeMap<NodeId, Duration>>,
    nodes: Mutex<BTreeMap<NodeId, Arc<SimLink>>>,
    pairs: Mutex<BTreeMap<(NodeId, NodeId), Arc<Wire>>>,
    blocked: watch::Sender<BTreeSet<(NodeId, NodeId)>>,
    /// The links (from, to) that lose large packets.
    narrow: Mutex<BTreeSet<(NodeId, NodeId)>>,
    /// A node that gets all messages except those on the lane of log entries, which take a minute.
    starved: Mutex<Option<NodeId>>,
    refusals: Mutex<BTreeMap<NodeId, Refusal>>,
    /// Closed connections (node, peer) that the node takes for open.
    unnoticed: Mutex<BTreeSet<(NodeId, NodeId)>>,
    /// Number of snapshot messages until the one that is lost with its connection; 0 disables this.
    transfer_cut: AtomicU64,
    frames_sent: AtomicU64,
    bytes_sent: AtomicU64,
    bulk_bytes: AtomicU64,
}

/// One node's link to the network.
pub(crate) struct SimLink {
    node: NodeId,
    net: Weak<Net>,
    handler: OnceLock<GatedHandler>,
    peers: Mutex<BTreeSet<NodeId>>,
    stopped: watch::Sender<bool>,
}

/// A node's handler, and the gate that its tasks run behind.
#[derive(Clone)]
struct GatedHandler {
    handler: Arc<dyn LinkHandler>,
    gate: Gate,
}

impl GatedHandler {
    /// Runs code as a part of the node.
    fn with<T>(&self, run: impl FnOnce(&dyn LinkHandler) -> T) -> T {
        self.gate.within(|| run(&*self.handler))
    }

    /// Delivers a frame once the node runs. Returns whether the node accepted it.
    async fn deliver(self, frame: Frame) -> bool {
        let handler = self.handler.clone();
        self.gate.run(async move { handler.frame(frame).is_ok() }).await
    }
}

/// A connection between two nodes.
struct Wire {
    closed: watch::Sender<bool>,
    pipes: BTreeMap<(NodeId, Lane), Pipe>,
    /// By their sender, and by [`Lane::socket_number`].
    sockets: BTreeMap<NodeId, [Arc<Socket>; 2]>,
}

/// One direction of a TCP connection.
#[derive(Default)]
struct Socket {
    delivered_bytes: AtomicU64,
    /// A packet is lost again and again, and all later ones wait behind it.
    is_stuck: AtomicBool,
}

/// One direction of one lane.
struct Pipe {
    sender: mpsc::UnboundedSender<(Instant, Frame, usize)>,
    bytes: Arc<AtomicUsize>,
}

fn pair(one: NodeId, other: NodeId) -> (NodeId, NodeId) {
    (one.min(other), one.max(other))
}

impl SimNet {
    /// A network whose messages take between the two durations.
    pub(crate) fn new(entropy: Arc<dyn Entropy>, delay: (Duration, Duration)) -> Self {
        Self(Arc::new(Net {
            entropy,
            delay: Mutex::new(delay),
            slow: Mutex::default(),
            nodes: Mutex::default(),
            pairs: Mutex::default(),
            blocked: watch::Sender::default(),
            narrow: Mutex::default(),
            starved: Mutex::default(),
            refusals: Mutex::default(),
            unnoticed: Mutex::default(),
            transfer_cut: AtomicU64::new(0),
            frames_sent: AtomicU64::new(0),
            bytes_sent: AtomicU64::new(0),
            bulk_bytes: AtomicU64::new(0),
        }))
    }

    /// Number of frames that all nodes have sent. Each has one message.
    #[cfg(all(test, feature = "slow"))]
    pub(crate) fn frames_sent(&self) -> u64 {
        self.0.frames_sent.load(Ordering::Relaxed)
    }

    /// The size of the messages that all nodes have sent.
    #[cfg(all(test, feature = "slow"))]
    pub(crate) fn bytes_sent(&self) -> u64 {
        self.0.bytes_sent.load(Ordering::Relaxed)
    }

    /// Bytes that all nodes have sent on the lane of snapshots.
    #[cfg(all(test, feature = "slow"))]
    pub(crate) fn bulk_bytes(&self) -> u64 {
        self.0.bulk_bytes.load(Ordering::Relaxed)
    }

    /// Whether the message that [`SimNet::cut_transfer`] has chosen is yet to come.
    #[cfg(all(test, feature = "slow"))]
    pub(crate) fn is_cut_pending(&self) -> bool {
        self.0.transfer_cut.load(Ordering::SeqCst) > 0
    }

    /// Creates a node's link. A restarted node gets a new one.
    pub(crate) fn link(&self, node: NodeId) -> Arc<SimLink> {
        let link = Arc::new(SimLink {
            node,
            net: Arc::downgrade(&self.0),
            handler: OnceLock::new(),
            peers: Mutex::default(),
            stopped: watch::Sender::new(false),
        });
        let before = self.0.nodes.lock().insert(node, link.clone());
        if let Some(before) = before {
            before.stop();
        }
        link
    }

    /// Blocks all messages from one node to another.
    pub(crate) fn block(&self, from: NodeId, to: NodeId) {
        self.0.blocked.send_modify(|blocked| {
            blocked.insert((from, to));
        });
    }

    /// Makes the link from one node to another lose large packets, as with a wrong MTU.
    pub(crate) fn narrow(&self, from: NodeId, to: NodeId) {
        self.0.narrow.lock().insert((from, to));
    }

    #[cfg(all(test, feature = "slow"))]
    pub(crate) fn hold_log_entries(&self, node: NodeId) {
        *self.0.starved.lock() = Some(node);
    }

    /// Partitions a node from all others, in both directions.
    pub(crate) fn isolate(&self, node: NodeId) {
        let others: Vec<NodeId> = self.0.nodes.lock().keys().copied().collect();
        for other in others.into_iter().filter(|other| *other != node) {
            self.block(node, other);
            self.block(other, node);
        }
    }

    /// Removes all partitions.
    pub(crate) fn heal(&self) {
        self.0.narrow.lock().clear();
        self.0.blocked.send_modify(BTreeSet::clear);
    }

    /// Sets the shortest and the longest delay of messages.
    pub(crate) fn set_delay(&self, delay: (Duration, Duration)) {
        *self.0.delay.lock() = delay;
    }

    /// Delays every message from or to a node by this much more.
    pub(crate) fn slow_down(&self, node: NodeId, by: Duration) {
        self.0.slow.lock().insert(node, by);
    }

    /// Removes a node: its connections close, and nothing reaches it.
    pub(crate) fn remove(&self, node: NodeId) {
        let link = self.0.nodes.lock().remove(&node);
        if let Some(link) = link {
            link.stop();
        }
    }

    /// Closes the connection between two nodes. It is opened again.
    pub(crate) fn cut(&self, one: NodeId, other: NodeId) {
        self.0.close(pair(one, other));
    }

    /// Closes connections of a node, and refuses new ones until [`SimNet::admit`].
    pub(crate) fn refuse(&self, node: NodeId, refusal: Refusal) {
        self.admit(node);
        self.0.refusals.lock().insert(node, refusal);
        let open: Vec<_> = self.0.pairs.lock().keys().copied().collect();
        for (low, high) in open.into_iter().filter(|(low, high)| self.0.is_refused(*high, *low)) {
            if refusal == Refusal::All {
                self.0.unnoticed.lock().insert((node, if low == node { high } else { low }));
            }
            self.0.close((low, high));
        }
    }

    /// Ends the refusal of a node's connections. It now notices those that have closed.
    pub(crate) fn admit(&self, node: NodeId) {
        self.0.refusals.lock().remove(&node);
        let closed: Vec<_> = self.0.unnoticed.lock().extract_if(.., |it| it.0 == node).collect();
        closed.into_iter().for_each(|(here, there)| self.0.report_down(here, there));
    }

    /// Closes the connection that carries the `nth` snapshot message from now on (1 is the next).
    /// The message is lost.
    pub(crate) fn cut_transfer(&self, nth: u64) {
        self.0.transfer_cut.store(nth, Ordering::SeqCst);
    }
}

impl Net {
    /// Whether this message is the one to lose with its connection.
    fn is_cut(&self, lane: Lane) -> bool {
        let left = || self.transfer_cut.load(Ordering::SeqCst);
        lane == Lane::Bulk && left() > 0 && self.transfer_cut.fetch_sub(1, Ordering::SeqCst) == 1
    }

    fn is_blocked(&self, one: NodeId, other: NodeId) -> bool {
        let blocked = self.blocked.borrow();
        blocked.contains(&(one, other)) || blocked.contains(&(other, one))
    }

    /// Whether a connection that `from` dials is refused.
    fn is_refused(&self, from: NodeId, to: NodeId) -> bool {
        let refusals = self.refusals.lock();
        refusals.contains_key(&to) || refusals.get(&from) == Some(&Refusal::All)
    }

    /// Whether one of the nodes is paused: its machine is up, but it doesn't respond.
    fn is_stopped(&self, one: NodeId, other: NodeId) -> bool {
        [one, other].into_iter().filter_map(|node| self.handler(node)).any(|it| !it.gate.is_open())
    }

    fn node(&self, node: NodeId) -> Option<Arc<SimLink>> {
        self.nodes.lock().get(&node).cloned()
    }

    fn handler(&self, node: NodeId) -> Option<GatedHandler> {
        self.node(node)?.handler.get().cloned()
    }

    fn delay(&self, one: NodeId, other: NodeId) -> Duration {
        let (least, most) = *self.delay.lock();
        let spread = u64::try_from((most - least).as_micros()).unwrap_or(u64::MAX);
        let slow = self.slow.lock();
        let more = [one, other].map(|node| slow.get(&node).copied().unwrap_or_default());
        least + Duration::from_micros(self.entropy.below(spread + 1)) + more[0] + more[1]
    }

    fn close(&self, ends: (NodeId, NodeId)) {
        let wire = self.pairs.lock().remove(&ends);
        let Some(wire) = wire else { return };
        wire.closed.send_replace(true);
        for (here, there) in [ends, (ends.1, ends.0)] {
            if !self.unnoticed.lock().contains(&(here, there)) {
                self.report_down(here, there);
            }
        }
    }

    fn report_down(&self, here: NodeId, there: NodeId) {
        if let Some(handler) = self.handler(here) {
            handler.with(|handler| handler.down(there));
        }
    }

    /// Has two nodes exchange greetings. Returns their handlers if both accept.
    fn greet(&self, from: NodeId, to: NodeId) -> Option<(GatedHandler, GatedHandler)> {
        let running = |node| self.node(node).filter(|link| !*link.stopped.borrow());
        let one = running(from)?.handler.get()?.clone();
        let other = running(to)?.handler.get()?.clone();
        if self.is_blocked(from, to) || self.is_refused(from, to) {
            return None;
        }
        let greeting = one.with(|handler| handler.greeting(to));
        let answer =
            other.with(|handler| handler.check_greeting(&greeting).map(|_| handler.greeting(from)));
        let welcome = answer.and_then(|answer| one.with(|handler| handler.check_greeting(&answer)));
        if let Err(why) = welcome {
            tracing::info!(%from, %to, %why, "refused a peer");
            return None;
        }
        Some((one, other))
    }

    /// Opens a connection if both nodes want it.
    fn open(self: &Arc<Self>, ends: (NodeId, NodeId)) {
        let Some((other, one)) = self.greet(ends.1, ends.0) else { return };
        let closed = watch::Sender::new(false);
        let mut pipes = BTreeMap::new();
        let sockets: BTreeMap<_, [Arc<Socket>; 2]> =
            [ends.0, ends.1].map(|from| (from, Default::default())).into();
        for (from, to) in [ends, (ends.1, ends.0)] {
            for lane in Lane::ALL {
                let socket = sockets[&from][lane.socket_number()].clone();
                pipes.insert((from, lane), self.pipe((from, to), lane, socket, &closed));
            }
        }
        self.pairs.lock().insert(ends, Arc::new(Wire { closed, pipes, sockets }));
        one.with(|handler| handler.up(ends.1));
        other.with(|handler| handler.up(ends.0));
    }

    fn pipe(
        self: &Arc<Self>,
        (from, to): (NodeId, NodeId),
        lane: Lane,
        socket: Arc<Socket>,
        closed: &watch::Sender<bool>,
    ) -> Pipe {
        let (sender, mut frames) = mpsc::unbounded_channel::<(Instant, Frame, usize)>();
        let bytes = Arc::new(AtomicUsize::new(0));
        let waiting = bytes.clone();
        let mut closed = closed.subscribe();
        let this = Arc::downgrade(self);
        let mut blocked = self.blocked.subscribe();
        tokio::spawn(async move {
            let deliver = async {
                while let Some((at, frame, size)) = frames.recv().await {
                    tokio::time::sleep_until(at).await;
                    let passes = |blocked: &BTreeSet<_>| !blocked.contains(&(from, to));
                    if blocked.wait_for(passes).await.is_err() {
                        return;
                    }
                    waiting.fetch_sub(size, Ordering::SeqCst);
                    let Some(net) = this.upgrade() else { return };
                    let Some(handler) = net.handler(to) else { return };
                    let is_lost = size > SMALL_BYTES_MAX && net.narrow.lock().contains(&(from, to));
                    let is_stuck = socket.is_stuck.fetch_or(is_lost, Ordering::Relaxed) || is_lost;
                    let is_cut = net.is_cut(lane) || is_stuck;
                    drop(net);
                    if is_stuck {
                        sleep(UNACKNOWLEDGED_MAX).await;
                    }
                    socket.delivered_bytes.fetch_add(size as u64, Ordering::Relaxed);
                    let accepted = !is_cut && handler.deliver(frame).await;
                    if let Some(net) = this.upgrade().filter(|_| !accepted) {
                        net.close(pair(from, to));
                    }
                }
            };
            tokio::select! {
                biased;
                _ = closed.wait_for(|closed| *closed) => {}
                () = deliver => {}
            }
        });
        Pipe { sender, bytes }
    }
}

/// Keeps two nodes connected.
async fn keep_connected(net: Weak<Net>, link: Arc<SimLink>, peer: NodeId) {
    let ends = pair(link.node, peer);
    let mut stopped = link.stopped.subscribe();
    let mut blocked_since: Option<Instant> = None;
    loop {
        let Some(net) = net.upgrade() else { return };
        let open = net.pairs.lock().contains_key(&ends);
        let blocked = net.is_blocked(ends.0, ends.1) || net.is_stopped(ends.0, ends.1);
        match (open, blocked, blocked_since) {
            (false, false, _) => net.open(ends),
            (true, true, None) => blocked_since = Some(Instant::now()),
            (true, true, Some(since)) if since.elapsed() >= KEEPALIVE => {
                net.close(ends);
                blocked_since = None;
            }
            (_, false, _) => blocked_since = None,
            _ => {}
        }
        let wait = DIAL_AGAIN + net.delay(ends.0, ends.1);
        drop(net);
        tokio::select! {
            biased;
            _ = stopped.wait_for(|stopped| *stopped) => return,
            () = sleep(wait) => {}
        }
    }
}

impl SimLink {
    /// Waits as long as a new connection to a peer takes. Returns false if that has timed out.
    async fn connect_once(&self, net: &Net, peer: NodeId) -> bool {
        sleep(net.delay(self.node, peer) + net.delay(peer, self.node)).await;
        let is_silent = net.is_blocked(self.node, peer) || net.is_stopped(self.node, peer);
        if is_silent {
            sleep(KEEPALIVE).await;
        }
        !is_silent
    }

    /// Dials every peer with a lower id that isn't dialled yet.
    fn dial(&self, new: impl IntoIterator<Item = NodeId>) {
        let Some(net) = self.net.upgrade() else { return };
        let Some(this) = net.node(self.node) else { return };
        if self.handler.get().is_none() {
            return;
        }
        for peer in new.into_iter().filter(|peer| *peer < self.node) {
            tokio::spawn(keep_connected(self.net.clone(), this.clone(), peer));
        }
    }
}

impl Link for SimLink {
    fn start(&self, handler: Arc<dyn LinkHandler>) {
        let gate = Gate::current().unwrap_or_else(|| Gate::new(0));
        drop(self.handler.set(GatedHandler { handler, gate }));
        let peers = self.peers.lock().clone();
        self.dial(peers);
    }

    fn send(&self, to: NodeId, lane: Lane, message: Message) -> Result<(), SendError> {
        let net = self.net.upgrade().ok_or(SendError::Down)?;
        let handler = self.handler.get().ok_or(SendError::Down)?;
        if *self.stopped.borrow() {
            return Err(SendError::Down);
        }
        let wire = net.pairs.lock().get(&pair(self.node, to)).cloned().ok_or(SendError::Down)?;
        let pipe = wire.pipes.get(&(self.node, lane)).ok_or(SendError::Down)?;
        let size = message.bytes();
        if pipe.bytes.load(Ordering::SeqCst) >= lane.queued_bytes_max() {
            return Err(SendError::Full);
        }
        pipe.bytes.fetch_add(size, Ordering::SeqCst);
        net.frames_sent.fetch_add(1, Ordering::Relaxed);
        net.bytes_sent.fetch_add(size as u64, Ordering::Relaxed);
        if lane == Lane::Bulk {
            net.bulk_bytes.fetch_add(size as u64, Ordering::Relaxed);
        }
        let frame = Frame { envelope: handler.handler.envelope(to), messages: vec![message] };
        let is_starved = lane == Lane::Log && *net.starved.lock() == Some(to);
        let at = Instant::now()
            + if is_starved { Duration::from_secs(60) } else { net.delay(self.node, to) };
        pipe.sender.send((at, frame, size)).map_err(|_| SendError::Down)
    }

    fn received_bytes(&self, peer: NodeId) -> Option<[u64; 2]> {
        let wire = self.net.upgrade()?.pairs.lock().get(&pair(self.node, peer)).cloned()?;
        Some(wire.sockets[&peer].each_ref().map(|it| it.delivered_bytes.load(Ordering::Relaxed)))
    }

    fn cut(&self, peer: NodeId) {
        if let Some(net) = self.net.upgrade() {
            net.close(pair(self.node, peer));
        }
    }

    fn set_peers(&self, peers: BTreeMap<NodeId, String>) {
        let new: Vec<NodeId> = {
            let mut known = self.peers.lock();
            let new = peers.keys().filter(|peer| !known.contains(peer)).copied().collect();
            *known = peers.into_keys().collect();
            new
        };
        self.dial(new);
    }

    fn greet(&self, peer: NodeId) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Some(net) = self.net.upgrade() else { return false };
            let is_reached = self.connect_once(&net, peer).await;
            is_reached && !*self.stopped.borrow() && net.greet(self.node, peer).is_some()
        })
    }

    fn affiliation_of<'a>(
        &'a self,
        peer: NodeId,
        _address: &'a str,
    ) -> BoxFuture<'a, Result<Affiliation, DialError>> {
        Box::pin(async move {
            let net = self.net.upgrade().ok_or(DialError::Stopping)?;
            let is_reached = self.connect_once(&net, peer).await;
            let link = net.node(peer).filter(|link| !*link.stopped.borrow());
            let handler = link.and_then(|link| link.handler.get().cloned());
            let handler = handler.filter(|_| is_reached && !net.is_refused(self.node, peer));
            Ok(handler.ok_or(DialError::TimedOut)?.with(|handler| handler.affiliation()))
        })
    }

    fn stop(&self) {
        self.stopped.send_replace(true);
        let Some(net) = self.net.upgrade() else { return };
        let ends: Vec<_> = net.pairs.lock().keys().copied().collect();
        for ends in ends.into_iter().filter(|ends| ends.0 == self.node || ends.1 == self.node) {
            net.close(ends);
        }
    }
}
