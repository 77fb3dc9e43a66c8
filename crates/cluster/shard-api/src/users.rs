//! The cluster's users as this node knows them, and the lease that allows the node to serve clients
//! according to that list of users.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use topology::Users;

/// How long a node may serve clients after the meta group's leader has confirmed the node's list of
/// users. The lease outlasts a failover of the meta group. It is also how long a change of users waits
/// for a node that has just been lost. All nodes must agree on it, so it depends on no setting:
/// `[raft]` may differ between nodes, and a node with a longer lease would still use the old users
/// after their change was acknowledged.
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

    /// Whether the known users include every acknowledged change: true while this node's lease is
    /// valid, or if the cluster has no users and so needs no lease.
    pub fn is_current(&self) -> bool {
        self.known.borrow().is_current()
    }

    /// Waits until the known users are current, that is, include every acknowledged change.
    pub async fn current(&self) {
        drop(self.known.subscribe().wait_for(Known::is_current).await);
    }

    /// Waits until the known users are current, and then until this node's lease on them ends.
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

    /// Waits until this node knows a revision of the users that is later than `revision`.
    pub async fn newer_than(&self, revision: u64) {
        drop(self.known.subscribe().wait_for(|known| known.users.revision > revision).await);
    }

    /// Whether this node learned of the cluster's first users only after they had come into force.
    /// Clients that the node admitted until then may have had no right to access.
    pub fn has_missed_first(&self) -> bool {
        self.known.borrow().has_missed_first
    }

    /// Adopts a committed list of users, unless the same or a later revision is known. `is_fresh` says
    /// that the change that produced the list has not been acknowledged yet.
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

    /// Ends this node's lease now, so that it stops serving clients until its users are confirmed
    /// again.
    pub fn doubt(&self) {
        self.known.send_modify(|known| known.until = Some(Instant::now()));
    }

    /// Renews the lease: records that the known users were the newest revision at the time `at`.
    pub fn confirm(&self, at: Instant) {
        self.known
            .send_modify(|known| known.until = (known.users.revision > 0).then_some(at + LEASE));
    }
}
