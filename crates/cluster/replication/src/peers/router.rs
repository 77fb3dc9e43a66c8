//! The router delivers every incoming message: replies to their pending calls, appends to their
//! session, calls to the host. It checks that each frame comes from this cluster, from the node
//! that it claims, and is for this node. What a call does is up to the host.

pub mod call;
mod delivery;
pub mod fence;
mod health;
pub mod host;
pub mod kind;
mod liveness;
mod notice;
pub mod peer;
pub mod report;
mod standbys;
mod violation;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::{Clock, ClusterId, Format, Incarnation, NodeId, ShardId, majority_of};
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use shard_api::format::{InUse, UnsupportedFormat};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use topology::{Meta, Nodes};
use transport::{
    Affiliation, Envelope, Frame, Greeting, Lane, Link, LinkHandler, Message, Rejection, SendError,
};

use crate::peers::batching::Batching;
use crate::peers::grace_period::GracePeriod;
use crate::peers::router::call::{CallError, Content, Method, send_with_retries};
use crate::peers::router::fence::FenceGate;
use crate::peers::router::host::Host;
use crate::peers::router::peer::Peer;
use crate::peers::router::report::Report;
use crate::peers::wire::Appended;

/// This node's identity, for greetings and frame headers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Me {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub incarnation: Incarnation,
    /// Checksum of the `[cluster]` section.
    pub cluster_checksum: u32,
}

/// A call that waits for its reply.
struct PendingCall {
    peer: NodeId,
    answer: oneshot::Sender<Result<Content, CallError>>,
}

/// Passes the replies to one session of appends to the session.
struct Mailbox {
    peer: NodeId,
    shard: ShardId,
    answers: mpsc::UnboundedSender<Appended>,
}

/// Delivers messages between this node and its peers.
pub struct Router {
    pub link: Arc<dyn Link>,
    clock: Arc<dyn Clock>,
    me: RwLock<Me>,
    disk_free: AtomicU64,
    /// The free disk space in bytes below which this node accepts only commands that free space: see
    /// `Options::disk_free_min` in the crate `shards`.
    pub disk_free_min: OnceLock<u64>,
    pressed: AtomicBool,
    leaving: AtomicBool,
    /// The cluster's format version.
    pub format: InUse,
    pub fence: Arc<FenceGate>,
    pub(crate) batching: Batching,
    /// The requests whose commands this node has sent to a leader on another node, including repeats.
    pub forwarded_count: AtomicU64,
    /// The checksums of `[cluster]` sections that differ from this node's only in the number of shards:
    /// see `Options::related_checksums` in the crate `shards`.
    pub related_checksums: OnceLock<BTreeSet<u32>>,
    peers: Mutex<BTreeMap<NodeId, Peer>>,
    /// The last report of each peer. Counts as changed, too, when a peer connects or disconnects, and
    /// when this node begins or ceases to shed clients.
    pub reports: watch::Sender<BTreeMap<NodeId, Report>>,
    /// Notified when the shards that this node leads may have changed, so a new report is due.
    pub report_outdated: Notify,
    pub(crate) grace_period: GracePeriod,
    health: health::HealthState,
    /// Changes when a peer is found to be [gone](Peer::is_gone).
    pub(crate) gone: watch::Sender<()>,
    /// The report that each peer has received on its current connection.
    reported: Mutex<BTreeMap<NodeId, Bytes>>,
    /// Nodes that were replaced or are being replaced. Their frames are refused.
    replaced: Mutex<BTreeSet<NodeId>>,
    standbys: RwLock<Nodes>,
    /// The next number for calls and sessions. Incarnations of this node share no numbers: a peer
    /// may still reply to a call of the previous one.
    next: AtomicU64,
    calls: Mutex<BTreeMap<u64, PendingCall>>,
    mailboxes: Mutex<BTreeMap<u64, Mailbox>>,
    host: Mutex<Option<Arc<dyn Host>>>,
}

/// The first number of an incarnation: its random bits, without the lowest ones, so that the
/// encoding stays short. A node that belongs to no cluster yet has no random bits and begins at 1.
fn first_number(incarnation: Incarnation) -> u64 {
    const SPARED_BITS: u32 = 16;
    1 + (incarnation.random >> SPARED_BITS)
}

impl Router {
    pub fn new(link: Arc<dyn Link>, clock: Arc<dyn Clock>, me: Me) -> Arc<Self> {
        Arc::new(Self {
            forwarded_count: AtomicU64::new(0),
            link,
            clock,
            me: RwLock::new(me),
            disk_free: AtomicU64::new(u64::MAX),
            disk_free_min: OnceLock::new(),
            pressed: AtomicBool::new(false),
            leaving: AtomicBool::new(false),
            format: InUse::default(),
            fence: Arc::default(),
            batching: Batching::default(),
            related_checksums: OnceLock::new(),
            peers: Mutex::default(),
            reports: watch::Sender::default(),
            report_outdated: Notify::new(),
            grace_period: GracePeriod::default(),
            health: health::HealthState::default(),
            gone: watch::Sender::default(),
            reported: Mutex::default(),
            replaced: Mutex::default(),
            standbys: RwLock::default(),
            next: AtomicU64::new(first_number(me.incarnation)),
            calls: Mutex::default(),
            mailboxes: Mutex::default(),
            host: Mutex::new(None),
        })
    }

    /// Starts communication with peers on behalf of `host`.
    pub fn start(self: &Arc<Self>, host: Arc<dyn Host>) {
        *self.host.lock() = Some(host);
        self.link.start(self.clone());
    }

    /// Stops all communication and drops the host.
    pub fn stop(&self) {
        self.link.stop();
        let peers: Vec<NodeId> = self.peers.lock().keys().copied().collect();
        peers.into_iter().for_each(|peer| self.forget(peer));
        *self.host.lock() = None;
    }

    pub fn me(&self) -> Me {
        *self.me.read()
    }

    /// Sets the cluster that this node belongs to from now on.
    pub fn set_identity(&self, cluster: ClusterId, incarnation: Incarnation) {
        let mut me = self.me.write();
        me.cluster = cluster;
        me.incarnation = incarnation;
    }

    /// Bytes free on this node's disk.
    pub fn disk_free(&self) -> u64 {
        self.disk_free.load(Ordering::Relaxed)
    }

    pub fn set_disk_free(&self, bytes: u64) {
        self.disk_free.store(bytes, Ordering::Relaxed);
    }

    /// The lowest free disk space of all known nodes, this one included.
    pub fn disk_free_lowest(&self) -> u64 {
        let peers = self.peers.lock();
        peers.values().filter_map(|peer| peer.disk_free).fold(self.disk_free(), u64::min)
    }

    /// Sets the flag that tells peers that this node accepts no log entries until checkpoints catch up.
    pub fn set_pressed(&self, pressed: bool) {
        self.pressed.store(pressed, Ordering::Relaxed);
    }

    /// Sets the replaced nodes, whose frames are refused: a lost node that comes back would vote,
    /// and lead.
    pub fn set_replaced(&self, replaced: BTreeSet<NodeId>) {
        let before = std::mem::replace(&mut *self.replaced.lock(), replaced.clone());
        replaced.difference(&before).for_each(|peer| self.forget(*peer));
    }

    /// Adopts the meta group's format, and disconnects peers whose program doesn't support it.
    ///
    /// # Errors
    /// This program doesn't support the format.
    pub fn follow_format(&self, meta: &Meta) -> Result<(), UnsupportedFormat> {
        self.format.follow(meta)?;
        for (id, peer) in self.peers() {
            if peer.connected && peer.format < self.format.get() {
                self.link.cut(id);
            }
        }
        Ok(())
    }

    /// Tells peers from now on that this node is shutting down.
    pub fn leave(&self) {
        self.leaving.store(true, Ordering::Relaxed);
    }

    pub fn peers(&self) -> BTreeMap<NodeId, Peer> {
        self.peers.lock().clone()
    }

    /// The state of a peer; the default for an unknown one.
    pub fn peer(&self, peer: NodeId) -> Peer {
        self.peers.lock().get(&peer).copied().unwrap_or_default()
    }

    pub fn is_connected(&self, peer: NodeId) -> bool {
        self.peer(peer).connected
    }

    /// Whether a majority of these nodes is reachable: this node, and those that are connected.
    pub fn reaches_majority(&self, of: &[NodeId]) -> bool {
        let me = self.me().node;
        let peers = self.peers.lock();
        let is_connected = |node| peers.get(node).is_some_and(|peer| peer.connected);
        of.iter().filter(|node| **node == me || is_connected(node)).count() >= majority_of(of.len())
    }

    /// Calls a peer and waits for its reply.
    pub async fn call(
        &self,
        to: NodeId,
        shard: ShardId,
        method: Method,
        content: impl Into<Content>,
        deadline: Duration,
    ) -> Result<Content, CallError> {
        let Content { head, body } = content.into();
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        self.calls.lock().insert(number, PendingCall { peer: to, answer });
        let _forget = ForgetCall { router: self, number };
        let session = method.number();
        let message = Message { shard, kind: kind::CALL, session, number, head, body };
        let sent = send_with_retries(&*self.link, to, method.lane(), message, deadline).await;
        sent.map_err(CallError::NotSent)?;
        match tokio::time::timeout(deadline, answered).await {
            Ok(answered) => answered.unwrap_or(Err(CallError::Down)),
            Err(_) => Err(CallError::TimedOut),
        }
    }

    pub fn connected_peers(&self) -> Nodes {
        self.peers.lock().iter().filter(|(_, peer)| peer.connected).map(|(id, _)| *id).collect()
    }

    /// The connected peers and this node.
    pub fn connected(&self) -> Nodes {
        let mut nodes = self.connected_peers();
        nodes.insert(self.me().node);
        nodes
    }

    /// Makes the next call of `report` send to every peer, even if the report is unchanged.
    pub fn repeat_report(&self) {
        self.reported.lock().clear();
    }

    /// Sends this node's report to the peers that don't have it.
    pub fn report(&self, report: &Report) {
        let message = Message { kind: kind::REPORT, head: report.encode(), ..Message::default() };
        for peer in self.connected_peers() {
            let has_it = self.reported.lock().get(&peer) == Some(&message.head);
            if !has_it && self.link.send(peer, Lane::Urgent, message.clone()).is_ok() {
                self.reported.lock().insert(peer, message.head.clone());
            }
        }
    }

    /// The highest term in which a connected peer says that it leads a shard, and that peer.
    pub fn reported_leader(&self, shard: ShardId) -> Option<(u64, NodeId)> {
        let reports = self.reports.borrow();
        let leaders =
            reports.iter().filter_map(|(peer, report)| Some((report.leading_term(shard)?, *peer)));
        leaders.filter(|(_, peer)| self.is_connected(*peer)).max()
    }

    /// Whether a peer's last report says that it doesn't lead a shard. That also holds for a peer that has just
    /// been elected, until its next report arrives, so no single request may fail because of it.
    pub fn denies_leading(&self, peer: NodeId, shard: ShardId) -> bool {
        self.reports.borrow().get(&peer).is_some_and(|report| report.leading_term(shard).is_none())
    }

    /// Opens a session for append requests. Returns its number and the receiver of its replies.
    pub(crate) fn open_session(
        &self,
        peer: NodeId,
        shard: ShardId,
    ) -> Result<(u64, mpsc::UnboundedReceiver<Appended>), SendError> {
        let session = self.next.fetch_add(1, Ordering::Relaxed);
        let (answers, receiver) = mpsc::unbounded_channel();
        // The mailboxes are locked first, so that a connection that closes meanwhile also closes
        // the session.
        let mut mailboxes = self.mailboxes.lock();
        if !self.is_connected(peer) {
            return Err(SendError::Down);
        }
        mailboxes.insert(session, Mailbox { peer, shard, answers });
        Ok((session, receiver))
    }

    pub(crate) fn close_session(&self, session: u64) {
        self.mailboxes.lock().remove(&session);
    }

    fn host(&self) -> Option<Arc<dyn Host>> {
        self.host.lock().clone()
    }

    /// Marks a peer as disconnected and fails its pending calls and sessions.
    fn forget(&self, peer: NodeId) {
        if let Some(peer) = self.peers.lock().get_mut(&peer) {
            peer.connected = false;
        }
        self.reports.send_modify(|_| ());
        self.mailboxes.lock().retain(|_, mailbox| mailbox.peer != peer);
        let calls: Vec<_> = self.calls.lock().extract_if(.., |_, call| call.peer == peer).collect();
        for (_, call) in calls {
            drop(call.answer.send(Err(CallError::Down)));
        }
        if let Some(host) = self.host() {
            host.forget_appends(peer);
        }
    }

    fn check_header(&self, envelope: &Envelope) -> Result<(), Rejection> {
        let me = self.me();
        if envelope.to != me.node {
            return Err(Rejection::WrongNode { this: me.node, meant: envelope.to });
        }
        // A node without a cluster may only call to form or join one.
        let unformed = me.cluster == ClusterId(0) || envelope.cluster == ClusterId(0);
        if envelope.cluster != me.cluster && !unformed {
            return Err(Rejection::OtherCluster {
                peer: envelope.from,
                theirs: envelope.cluster,
                ours: me.cluster,
            });
        }
        // A replaced node with an empty disk learns that it was replaced, and ends.
        if !unformed && self.replaced.lock().contains(&envelope.from) {
            return Err(Rejection::Replaced(envelope.from));
        }
        Ok(())
    }

    fn record_header(&self, envelope: &Envelope) {
        let mut peers = self.peers.lock();
        let peer = peers.entry(envelope.from).or_default();
        peer.record(envelope, self.clock.monotonic(), self.disk_free_min.get().copied());
    }
}

/// Removes a pending call when its caller stops waiting.
struct ForgetCall<'a> {
    router: &'a Router,
    number: u64,
}

impl Drop for ForgetCall<'_> {
    fn drop(&mut self) {
        self.router.calls.lock().remove(&self.number);
    }
}

impl LinkHandler for Router {
    fn greeting(&self, peer: NodeId) -> Greeting {
        let Me { cluster, node, incarnation, cluster_checksum } = self.me();
        let format = Format::NEWEST.number();
        Greeting { cluster, from: node, to: peer, incarnation, cluster_checksum, format }
    }

    fn check_greeting(&self, greeting: &Greeting) -> Result<(), Rejection> {
        let me = self.me();
        if greeting.from == me.node {
            return Err(Rejection::SameId(me.node));
        }
        let Greeting { cluster, from, to, .. } = *greeting;
        self.check_header(&Envelope { cluster, from, to, ..Envelope::default() })?;
        let one_has_cluster = cluster != ClusterId(0) || me.cluster != ClusterId(0);
        let related = self.related_checksums.get();
        let is_related =
            one_has_cluster && related.is_some_and(|it| it.contains(&greeting.cluster_checksum));
        if greeting.cluster_checksum != me.cluster_checksum && !is_related {
            return Err(Rejection::OtherSettings { peer: from, this: me.node });
        }
        let known = Format::of(greeting.format);
        self.peers.lock().entry(from).or_default().record_greeting(known, self.clock.monotonic());
        match self.format.get() {
            used if known >= used => Ok(()),
            Format::OLDEST => Err(Rejection::TooOldProgram(from)),
            used => Err(Rejection::OldProgram { peer: from, used, known }),
        }
    }

    fn affiliation(&self) -> Affiliation {
        let Me { cluster, node, .. } = self.me();
        Affiliation { cluster, node, lineage: self.fence.lineage().encode().into() }
    }

    fn envelope(&self, peer: NodeId) -> Envelope {
        let me = self.me();
        Envelope {
            cluster: me.cluster,
            from: me.node,
            to: peer,
            clock_ms: self.clock.wall_ms(),
            disk_free: self.disk_free(),
            disk_free_min: self.disk_free_min.get().copied(),
            pressed: self.pressed.load(Ordering::Relaxed),
            leaving: self.leaving.load(Ordering::Relaxed),
        }
    }

    fn up(&self, peer: NodeId) {
        // A replaced node keeps reconnecting and is refused each time. It doesn't count as
        // connected, and its clock is ignored.
        let counts = !self.replaced.lock().contains(&peer);
        self.peers
            .lock()
            .entry(peer)
            .or_default()
            .record_connection(counts, self.clock.monotonic());
        self.reported.lock().remove(&peer);
        self.health.arrivals.lock().remove(&peer);
        self.reports.send_modify(|_| ());
        if let Some(host) = self.host() {
            host.connected(peer, true);
        }
    }

    fn down(&self, peer: NodeId) {
        self.forget(peer);
        if let Some(host) = self.host() {
            host.connected(peer, false);
        }
    }

    fn frame(&self, frame: Frame) -> Result<(), Rejection> {
        self.check_header(&frame.envelope)?;
        self.record_header(&frame.envelope);
        for message in frame.messages {
            self.deliver(&frame.envelope, message)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod refused_peers;
#[cfg(test)]
mod tests;
