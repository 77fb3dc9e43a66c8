//! The cluster's users as this node knows them, and whether it may serve clients by them.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use topology::Users;

/// How long a node serves clients after the meta group's leader has confirmed its users. It covers
/// a failover of that group, and is as long as a change waits for a node that has just been lost.
/// All nodes must agree on it, so it follows no setting: `[raft]` may differ between nodes, and one
/// with a longer lease would serve clients by users whose change was already answered.
pub const LEASE: Duration = Duration::from_secs(4);

/// The users as this node knows them.
#[derive(Debug, Default)]
pub struct KnownUsers {
    known: watch::Sender<Known>,
}

#[derive(Debug, Default)]
struct Known {
    users: Arc<Users>,
    /// When the lease ends. A cluster without users needs none.
    until: Option<Instant>,
    has_missed_first: bool,
}

impl Known {
    fn is_current(&self) -> bool {
        self.until.is_none_or(|until| Instant::now() < until)
    }
}

impl KnownUsers {
    /// The newest known users, current or not.
    pub fn get(&self) -> Arc<Users> {
        Arc::clone(&self.known.borrow().users)
    }

    /// The revision of [`KnownUsers::get`].
    pub fn revision(&self) -> u64 {
        self.known.borrow().users.revision
    }

    /// Whether they contain every change that has been acknowledged.
    pub fn is_current(&self) -> bool {
        self.known.borrow().is_current()
    }

    /// Waits until they are current.
    pub async fn current(&self) {
        drop(self.known.subscribe().wait_for(Known::is_current).await);
    }

    /// Waits until current users stop being current.
    pub async fn lapsed(&self) {
        let mut known = self.known.subscribe();
        self.current().await;
        while self.is_current() {
            let until = known.borrow_and_update().until;
            match until {
                Some(until) => tokio::time::sleep_until(until).await,
                None => drop(known.changed().await),
            }
        }
    }

    /// Waits for a later revision.
    pub async fn newer_than(&self, revision: u64) {
        drop(self.known.subscribe().wait_for(|known| known.users.revision > revision).await);
    }

    /// Whether this node heard of the first users only after they had come into force. Clients that
    /// it admitted until then may have had no right to it.
    pub fn has_missed_first(&self) -> bool {
        self.known.borrow().has_missed_first
    }

    /// Adopts committed users, unless later ones are known. `is_fresh` says that their change has
    /// not been answered yet.
    pub fn learn(&self, users: Arc<Users>, is_fresh: bool) {
        self.known.send_if_modified(|known| {
            if users.revision <= known.users.revision {
                return false;
            }
            let is_first_in_time = is_fresh && users.revision == 1;
            if known.users.revision == 0 && !is_first_in_time {
                known.has_missed_first = true;
            }
            known.users = users;
            // Users that are in force already need the leader's confirmation.
            let first_lease = if is_fresh { LEASE } else { Duration::ZERO };
            known.until.get_or_insert_with(|| Instant::now() + first_lease);
            true
        });
    }

    /// Stops serving clients until the users are confirmed.
    pub fn doubt(&self) {
        self.known.send_modify(|known| known.until = Some(Instant::now()));
    }

    /// Records that the users were the newest at `at`.
    pub fn confirm(&self, at: Instant) {
        self.known
            .send_modify(|known| known.until = (known.users.revision > 0).then_some(at + LEASE));
    }
}
