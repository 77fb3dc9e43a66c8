//! Events for listeners: notices that clients publish, delivered on every node of the cluster, and
//! key events of this node's replicas. Delivery is at most once and nobody waits: a node that is
//! unreachable or stalled misses what is sent meanwhile. Events are neither stored nor written to
//! the log.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use streams::event::Event;
use tokio::sync::Notify;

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
}

type SendToPeers = Box<dyn Fn(&Notice) + Send + Sync>;

/// The event bus of one node.
pub struct Bus {
    /// Sends a notice to every other connected node; `None` in tests without peers.
    send_to_peers: Option<SendToPeers>,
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
    /// `send_to_peers` sends a notice to every other connected node.
    pub fn new(send_to_peers: impl Fn(&Notice) + Send + Sync + 'static) -> Arc<Self> {
        Arc::new(Self { send_to_peers: Some(Box::new(send_to_peers)), ..Self::alone() })
    }

    /// A bus that reaches only the listeners of this node. For tests of the client ports.
    pub fn alone() -> Self {
        Self {
            send_to_peers: None,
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

    /// Delivers a notice to the listeners on every connected node.
    pub fn publish(&self, notice: &Notice) {
        self.deliver_notice(notice);
        if let Some(send) = &self.send_to_peers {
            send(notice);
        }
    }

    /// Delivers a notice to the listeners of this node.
    pub fn deliver_notice(&self, notice: &Notice) {
        self.live_listeners().iter().for_each(|listener| listener.on_notice(notice));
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

/// A message that a client published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// Kind of channel. The client ports define the numbers.
    pub class: u8,
    pub channel: Bytes,
    pub payload: Bytes,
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
