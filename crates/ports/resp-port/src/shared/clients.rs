//! The connected clients of a node: what CLIENT LIST shows of each, and the counts in INFO.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use bytes::Bytes;
use dialect::spec::Spec;
use parking_lot::{Mutex, MutexGuard};
use port_common::access::audit;
use tokio_util::sync::CancellationToken;

use super::inbox::{Inbox, PushMessage};
use super::redact;
use super::subscriptions::{Counts, Subscriptions};
use crate::dispatch::blocked::{StreamRead, Unblock};

/// One client, as other connections see it.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) id: u64,
    pub(crate) address: SocketAddr,
    pub(crate) local_address: SocketAddr,
    /// When the client connected, by the monotonic clock. `active_ms` uses the same clock.
    connected_ms: u64,
    /// Time of the last input.
    active_ms: AtomicU64,
    /// Whether the client has authenticated. Also true if the node has no password.
    is_authenticated: AtomicBool,
    /// What it blocks on, while it is blocked.
    blocked_on: Mutex<Option<BlockedOn>>,
    is_monitor: AtomicBool,
    are_replies_withheld: AtomicBool,
    is_sent_away: AtomicBool,
    info: Mutex<ClientInfo>,
    subscriptions: Mutex<Subscriptions>,
    pub(crate) inbox: Inbox,
    /// Cancelled once the client's connection has ended.
    pub(crate) ended: CancellationToken,
}

/// What a client said about itself, and the state of its connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientInfo {
    pub(crate) name: String,
    pub(crate) library_name: String,
    pub(crate) library_version: String,
    pub(crate) resp3: bool,
    /// The name of the client's user; `None` until the client has authenticated.
    pub(crate) user: Option<Bytes>,
    pub(crate) last_command: Option<&'static Spec>,
    /// Requests since MULTI; `None` outside a transaction.
    pub(crate) queued_count: Option<usize>,
    pub(crate) watched_count: usize,
}

/// The streams that a blocked client reads.
#[derive(Clone, Debug)]
struct BlockedOn {
    keys: Vec<Bytes>,
    /// XREADGROUP: it is unblocked with an error when the key is deleted.
    in_group: bool,
}

/// The client types that CLIENT LIST and CLIENT KILL distinguish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientKind {
    Normal,
    PubSub,
}

impl Client {
    pub(crate) fn new(
        id: u64,
        address: SocketAddr,
        local_address: SocketAddr,
        now_ms: u64,
    ) -> Self {
        Self {
            id,
            address,
            local_address,
            connected_ms: now_ms,
            active_ms: AtomicU64::new(now_ms),
            is_authenticated: AtomicBool::new(false),
            blocked_on: Mutex::default(),
            is_monitor: AtomicBool::new(false),
            are_replies_withheld: AtomicBool::new(false),
            is_sent_away: AtomicBool::new(false),
            info: Mutex::default(),
            subscriptions: Mutex::default(),
            inbox: Inbox::default(),
            ended: CancellationToken::new(),
        }
    }

    pub(crate) fn kind(&self) -> ClientKind {
        if self.subscriptions().counts().is_zero() {
            ClientKind::Normal
        } else {
            ClientKind::PubSub
        }
    }

    pub(crate) fn subscriptions(&self) -> MutexGuard<'_, Subscriptions> {
        self.subscriptions.lock()
    }

    pub(crate) fn is_blocked(&self) -> bool {
        self.blocked_on.lock().is_some()
    }

    /// Whole seconds since the client connected.
    pub(crate) fn age_s(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.connected_ms) / 1000
    }

    pub(crate) fn set_active(&self, now_ms: u64) {
        self.active_ms.store(now_ms, Ordering::Relaxed);
    }

    pub(crate) fn info(&self) -> ClientInfo {
        self.info.lock().clone()
    }

    pub(crate) fn name(&self) -> String {
        self.info.lock().name.clone()
    }

    pub(crate) fn update_info(&self, change: impl FnOnce(&mut ClientInfo)) {
        change(&mut self.info.lock());
    }

    /// The name of the client's user.
    pub(crate) fn user(&self) -> Bytes {
        self.info.lock().user.clone().unwrap_or(Bytes::from_static(acl::DEFAULT.as_bytes()))
    }

    /// Stops all further replies to the client. Its connection ends once its pending requests have
    /// finished, so that none of them overtakes a request that the client sends again.
    pub(crate) fn withhold_replies(&self) {
        self.are_replies_withheld.store(true, Ordering::Relaxed);
    }

    pub(crate) fn are_replies_withheld(&self) -> bool {
        self.are_replies_withheld.load(Ordering::Relaxed)
    }

    /// Makes the connection end once the requests that have started are answered.
    pub(crate) fn send_away(&self) {
        self.is_sent_away.store(true, Ordering::Relaxed);
        self.inbox.wake();
    }

    pub(crate) fn is_sent_away(&self) -> bool {
        self.is_sent_away.load(Ordering::Relaxed)
    }

    pub(crate) fn is_monitor(&self) -> bool {
        self.is_monitor.load(Ordering::Relaxed)
    }

    /// Writes a request to the audit log, if its command belongs there.
    pub(crate) fn audit(&self, spec: &Spec, args: &[Bytes], result: &str) {
        if spec.flags.audited {
            let action = redact::for_audit(spec, args);
            audit::record(&self.user(), self.address, &action, result);
        }
    }

    /// The client's line of CLIENT LIST.
    pub(crate) fn line(&self, now_ms: u64) -> String {
        let info = self.info();
        let ClientInfo { name, library_name, library_version, resp3, last_command, .. } = &info;
        let age = self.age_s(now_ms);
        let flags = self.flags(info.queued_count.is_some());
        let multi = info.queued_count.map_or_else(|| "-1".to_owned(), |count| count.to_string());
        let watch = info.watched_count;
        let user = String::from_utf8_lossy(&self.user()).into_owned();
        let idle = now_ms.saturating_sub(self.active_ms.load(Ordering::Relaxed)) / 1000;
        let Counts { channels, patterns, sharded } = self.subscriptions().counts();
        let command = last_command.map_or_else(|| "NULL".to_owned(), Spec::path);
        format!(
            "id={} addr={} laddr={} name={name} age={age} idle={idle} flags={flags} db=0 \
             sub={channels} psub={patterns} ssub={sharded} multi={multi} watch={watch} \
             cmd={command} user={user} redir=-1 resp={} lib-name={library_name} \
             lib-ver={library_version}\n",
            self.id,
            self.address,
            self.local_address,
            if *resp3 { 3 } else { 2 },
        )
    }

    /// Redis's letter for the client's state.
    fn flags(&self, in_transaction: bool) -> &'static str {
        match self.kind() {
            ClientKind::Normal if in_transaction => "x",
            ClientKind::Normal if self.is_blocked() => "b",
            ClientKind::Normal if self.is_monitor.load(Ordering::Relaxed) => "O",
            ClientKind::Normal => "N",
            ClientKind::PubSub => "P",
        }
    }
}

/// Every client of a node, by id.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    by_id: Mutex<BTreeMap<u64, Arc<Client>>>,
    last_id: AtomicU64,
    unauthenticated: AtomicUsize,
    blocked: AtomicUsize,
    monitors: AtomicUsize,
}

impl Clients {
    /// An id that no client had before.
    pub(crate) fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Adds a client, which counts as unauthenticated at first.
    pub(crate) fn insert(&self, client: Arc<Client>) {
        self.unauthenticated.fetch_add(1, Ordering::Relaxed);
        self.by_id.lock().insert(client.id, client);
    }

    pub(crate) fn remove(&self, client: &Client) {
        self.set_authenticated(client, true);
        self.set_blocked_on(client, None);
        self.set_monitor(client, false);
        self.by_id.lock().remove(&client.id);
    }

    pub(crate) fn set_authenticated(&self, client: &Client, is_authenticated: bool) {
        let before = client.is_authenticated.swap(is_authenticated, Ordering::Relaxed);
        if is_authenticated && !before {
            self.unauthenticated.fetch_sub(1, Ordering::Relaxed);
        } else if before && !is_authenticated {
            self.unauthenticated.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// MONITOR: sets whether a client is sent every request of this node.
    pub(crate) fn set_monitor(&self, client: &Client, is_monitor: bool) {
        // Waits for a line that another thread is sending: none may follow the end of MONITOR.
        let _sending = client.is_monitor.load(Ordering::Relaxed).then(|| self.by_id.lock());
        let before = client.is_monitor.swap(is_monitor, Ordering::Relaxed);
        if is_monitor && !before {
            self.monitors.fetch_add(1, Ordering::Relaxed);
        } else if before && !is_monitor {
            self.monitors.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Sends a line to every monitoring client. `line` runs only if there is one.
    pub(crate) fn send_to_monitors(&self, line: impl FnOnce() -> String) {
        if self.monitors.load(Ordering::Relaxed) == 0 {
            return;
        }
        let line: Arc<str> = line().into();
        let clients = self.by_id.lock();
        let monitors = clients.values().filter(|it| it.is_monitor.load(Ordering::Relaxed));
        monitors.for_each(|it| it.inbox.push(PushMessage::MonitorLine(Arc::clone(&line))));
    }

    pub(crate) fn unauthenticated_count(&self) -> usize {
        self.unauthenticated.load(Ordering::Relaxed)
    }

    pub(crate) fn count(&self) -> usize {
        self.by_id.lock().len()
    }

    pub(crate) fn list(&self) -> Vec<Arc<Client>> {
        self.by_id.lock().values().map(Arc::clone).collect()
    }

    /// Makes every connection run another round of its loop, since something changed for all of
    /// them.
    pub(crate) fn wake_all(&self) {
        self.by_id.lock().values().for_each(|client| client.inbox.wake());
    }

    /// Sets what a client blocks on; `None` if it isn't blocked.
    pub(crate) fn set_blocked_on(&self, client: &Client, read: Option<&StreamRead>) {
        let mut blocked_on = client.blocked_on.lock();
        if blocked_on.is_some() == read.is_some() {
            return;
        }
        match read {
            Some(_) => self.blocked.fetch_add(1, Ordering::Relaxed),
            None => self.blocked.fetch_sub(1, Ordering::Relaxed),
        };
        *blocked_on = read.map(|read| BlockedOn {
            keys: read.keys().cloned().collect(),
            in_group: matches!(read, StreamRead::InGroup(_)),
        });
        // An unblock that arrived too late must not end the next blocking request.
        client.inbox.take_unblock();
    }

    pub(crate) fn blocked_count(&self) -> usize {
        self.blocked.load(Ordering::Relaxed)
    }

    /// The number of keys that clients block on, and how many of them are read in a group.
    pub(crate) fn blocking_keys_count(&self) -> (usize, usize) {
        let clients = self.list();
        let blocked: Vec<BlockedOn> =
            clients.iter().filter_map(|one| one.blocked_on.lock().clone()).collect();
        let keys: BTreeSet<&Bytes> = blocked.iter().flat_map(|one| &one.keys).collect();
        let in_group = blocked.iter().filter(|one| one.in_group).flat_map(|one| &one.keys);
        (keys.len(), in_group.collect::<BTreeSet<_>>().len())
    }

    /// CLIENT UNBLOCK. Returns whether the client was blocked.
    pub(crate) fn unblock(&self, id: u64, how: Unblock) -> bool {
        let client = self.by_id.lock().get(&id).map(Arc::clone);
        // Under the lock, so that the client can't go on to its next blocking request meanwhile.
        client.is_some_and(|client| {
            client.blocked_on.lock().as_ref().inspect(|_| client.inbox.unblock(how)).is_some()
        })
    }
}
