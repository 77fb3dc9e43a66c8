//! Events for listeners: notices that clients publish, delivered on every node of the cluster, and
//! key events of this node's replicas. Delivery is at most once and nobody waits: a node that is
//! unreachable or stalled misses what is sent meanwhile. Events are neither stored nor written to
//! the log.

mod message;
mod sequencer;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use base::{NodeId, ShardId};
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use streams::event::Event;
use streams::scripting::Message;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

pub use message::{BusMessage, MessagePosition, Notice};
use sequencer::Sequencer;

/// A listener on this node. Calls must not block.
pub trait BusListener: Send + Sync {
    /// A client published a notice, on this node or another.
    fn on_notice(&self, notice: &Notice);

    /// Keys changed. Events come in the order in which this node applied them.
    fn on_events(&self, events: &[Event]);

    /// Whether the listener wants key events.
    fn wants_events(&self) -> bool;

    /// Converts key events to the notices that report them to nodes without a replica of the shard.
    fn notices_of(&self, _events: &[Event]) -> Vec<Notice> {
        Vec::new()
    }

    /// Answers a question of [`Bus::ask_peers`]. The listeners define its contents.
    fn answer(&self, _question: &Bytes) -> Option<Bytes> {
        None
    }
}

/// The answers of all connected peers, or a connected peer that has not answered.
pub type PeerAnswers = Result<Vec<Bytes>, NodeId>;

/// The links of a bus to the other nodes. Calls must not block.
pub trait BusPeers: Send + Sync {
    fn own_id(&self) -> NodeId;

    /// Sends a message to every connected peer. Each gets the messages of this node in order.
    fn broadcast(&self, message: &BusMessage);

    /// Sends a message to a peer, so that it arrives before any later reply to that peer's commands.
    fn send_before_replies(&self, peer: NodeId, message: &BusMessage);

    /// Has every connected peer call [`Bus::answer`]. Asks nobody while the cluster's format doesn't allow it.
    fn ask_all(&self, question: Bytes) -> BoxFuture<'_, PeerAnswers>;
}

/// What the scripts of one log entry have published.
#[derive(Debug, Default)]
pub struct Publication {
    pub messages: Vec<Message>,
    /// The nodes that have sent those scripts, or have asked again for the reply to an earlier one.
    pub client_nodes: BTreeSet<NodeId>,
}

/// The event bus of one node.
pub struct Bus {
    /// `None` in tests without peers.
    peers: Option<Arc<dyn BusPeers>>,
    /// Locked while notices are delivered and sent, so that they keep the order that the sequencer has chosen.
    sequencer: Mutex<Sequencer>,
    /// Notified when the sequencer holds notices back.
    held: Notify,
    listeners: Mutex<Vec<Weak<dyn BusListener>>>,
    /// Set while any listener wants key events.
    events_wanted: Arc<AtomicBool>,
    /// Another node wants events of shards that it has no replica of. Locked while
    /// `events_wanted` is updated.
    peers_want_events: Mutex<bool>,
    /// Notified when the listeners may have changed whether they want key events.
    pub refreshed: Notify,
}

impl Bus {
    pub fn new(peers: Arc<dyn BusPeers>) -> Arc<Self> {
        Arc::new(Self { peers: Some(peers), ..Self::alone() })
    }

    /// A bus that reaches only the listeners of this node. For tests of the client ports.
    pub fn alone() -> Self {
        Self {
            peers: None,
            sequencer: Mutex::default(),
            held: Notify::new(),
            listeners: Mutex::default(),
            events_wanted: Arc::default(),
            peers_want_events: Mutex::new(false),
            refreshed: Notify::new(),
        }
    }

    /// Registers a listener for as long as it lives.
    pub fn attach(&self, listener: Weak<dyn BusListener>) {
        self.listeners.lock().push(listener);
        self.refresh();
    }

    /// Asks the listeners on the other nodes about their subscribers.
    pub async fn ask_peers(&self, question: Bytes) -> PeerAnswers {
        match &self.peers {
            Some(peers) => peers.ask_all(question).await,
            None => Ok(Vec::new()),
        }
    }

    /// This node's answer to a peer; empty if it has no listener yet.
    pub fn answer(&self, question: &Bytes) -> Bytes {
        self.live_listeners()
            .iter()
            .find_map(|listener| listener.answer(question))
            .unwrap_or_default()
    }

    /// Asks every listener again whether it wants key events.
    pub fn refresh(&self) {
        self.update_wanted(&self.peers_want_events.lock());
        self.refreshed.notify_one();
    }

    pub fn set_peers_want_events(&self, want: bool) {
        let mut peers_want_events = self.peers_want_events.lock();
        *peers_want_events = want;
        self.update_wanted(&peers_want_events);
    }

    fn update_wanted(&self, by_peers: &MutexGuard<'_, bool>) {
        self.events_wanted.store(**by_peers || self.listeners_want_events(), Ordering::SeqCst);
    }

    pub fn listeners_want_events(&self) -> bool {
        self.live_listeners().iter().any(|listener| listener.wants_events())
    }

    pub fn notices_of(&self, events: &[Event]) -> Vec<Notice> {
        self.live_listeners().iter().flat_map(|listener| listener.notices_of(events)).collect()
    }

    /// Delivers a notice to the listeners on every connected node, behind the messages of the scripts that
    /// this node has answered.
    pub fn publish(&self, notice: &Notice) {
        let mut sequencer = self.sequencer.lock();
        for message in sequencer.outgoing(notice.clone(), Instant::now()) {
            self.broadcast(&mut sequencer, message);
        }
    }

    /// Takes the messages of a log entry from this node's replica. The node that has proposed the entry
    /// sends them to all others, and must call this before it replies.
    pub fn publish_applied(
        &self,
        shard: ShardId,
        index: u64,
        publication: Publication,
        is_proposer: bool,
    ) {
        let mut sequencer = self.sequencer.lock();
        for (ordinal, message) in (0..).zip(publication.messages) {
            let position = MessagePosition { shard, index, ordinal };
            if is_proposer {
                self.broadcast(&mut sequencer, BusMessage::OfScript(position, message.into()));
            } else {
                self.deliver(sequencer.applied(position, message.into()));
            }
        }
        if is_proposer && let (Some(peers), Some(last)) = (&self.peers, sequencer.passed(shard)) {
            for node in publication.client_nodes {
                if node == peers.own_id() {
                    self.accept(&mut sequencer, node, BusMessage::Answered(last));
                } else {
                    peers.send_before_replies(node, &BusMessage::Answered(last));
                }
            }
        }
    }

    pub fn receive(&self, from: NodeId, message: BusMessage) {
        self.accept(&mut self.sequencer.lock(), from, message);
    }

    /// Delivers the notices that have waited too long for a script's message. Never returns.
    pub async fn end_overdue_waits(self: Arc<Self>) {
        loop {
            let deadline = self.sequencer.lock().next_deadline();
            match deadline {
                Some(deadline) => sleep_until(deadline).await,
                None => self.held.notified().await,
            }
            let mut sequencer = self.sequencer.lock();
            self.deliver(sequencer.expire(Instant::now()));
        }
    }

    fn broadcast(&self, sequencer: &mut Sequencer, message: BusMessage) {
        self.peers.iter().for_each(|peers| peers.broadcast(&message));
        let own_id = self.peers.as_ref().map(|peers| peers.own_id());
        self.accept(sequencer, own_id.unwrap_or_default(), message);
    }

    fn accept(&self, sequencer: &mut Sequencer, from: NodeId, message: BusMessage) {
        self.deliver(sequencer.receive(from, message, Instant::now()));
        if sequencer.next_deadline().is_some() {
            self.held.notify_one();
        }
    }

    fn deliver(&self, notices: Vec<Notice>) {
        if notices.is_empty() {
            return;
        }
        for listener in self.live_listeners() {
            notices.iter().for_each(|notice| listener.on_notice(notice));
        }
    }

    /// Delivers key events to the listeners of this node.
    pub fn deliver_events(&self, events: &[Event]) {
        self.live_listeners().iter().for_each(|listener| listener.on_events(events));
    }

    /// A flag that is set while any listener wants key events.
    pub fn events_wanted(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.events_wanted)
    }

    /// The listeners that are still alive.
    fn live_listeners(&self) -> Vec<Arc<dyn BusListener>> {
        let mut listeners = self.listeners.lock();
        listeners.retain(|listener| listener.strong_count() > 0);
        listeners.iter().filter_map(Weak::upgrade).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Recorder {
        notices: Mutex<Vec<Notice>>,
        events: Mutex<Vec<Event>>,
        wants: AtomicBool,
    }

    impl BusListener for Recorder {
        fn on_notice(&self, notice: &Notice) {
            self.notices.lock().push(notice.clone());
        }

        fn on_events(&self, events: &[Event]) {
            self.events.lock().extend_from_slice(events);
        }

        fn wants_events(&self) -> bool {
            self.wants.load(Ordering::SeqCst)
        }
    }

    #[test]
    fn a_notice_reaches_every_live_listener() {
        let bus = Bus::alone();
        let first = Arc::new(Recorder::default());
        let second = Arc::new(Recorder::default());
        let listeners: [Weak<dyn BusListener>; 2] =
            [Arc::downgrade(&first) as _, Arc::downgrade(&second) as _];
        listeners.into_iter().for_each(|listener| bus.attach(listener));
        let notice = Notice { class: 1, channel: "c".into(), payload: "p".into() };
        bus.publish(&notice);
        drop(second);
        bus.publish(&notice);
        assert_eq!(*first.notices.lock(), vec![notice.clone(), notice]);
        assert_eq!(bus.live_listeners().len(), 1);
    }

    #[test]
    fn events_are_wanted_while_a_listener_wants_them() {
        let bus = Bus::alone();
        let listener = Arc::new(Recorder::default());
        bus.attach(Arc::downgrade(&listener) as _);
        assert!(!bus.events_wanted().load(Ordering::SeqCst));
        listener.wants.store(true, Ordering::SeqCst);
        bus.refresh();
        assert!(bus.events_wanted().load(Ordering::SeqCst));
        let event = Event::Removed { key: "k".into() };
        bus.deliver_events(std::slice::from_ref(&event));
        assert_eq!(*listener.events.lock(), vec![event]);
        drop(listener);
        bus.refresh();
        assert!(!bus.events_wanted().load(Ordering::SeqCst));
    }
}
