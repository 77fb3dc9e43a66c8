//! Renews this node's lease on the users and, on the meta group's leader, grants leases and spreads
//! changes. It checks no client's permissions.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use replica::meta::view;
use replication::group::shard::RaftGroup;
use replication::peers::router::Router;
use replication::peers::router::call::{CallError, Method};
use replication::requests::barrier::confirm_by_heartbeat;
use replication::requests::meta;
use shard_api::{KnownUsers, LEASE, ProposeError, Unavailable};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use topology::{Meta, MetaCommand, MetaReply, Users};

use crate::common::CommonParts;
use crate::local::groups::Groups;
use crate::users::leases::Leases;

/// Time between two renewals of the lease, and between two attempts.
const RENEW_EVERY: Duration = Duration::from_millis(500);
const RETRY_EVERY: Duration = Duration::from_millis(20);

/// How long a node that starts without users waits to learn whether the cluster has any. After that it serves
/// clients, so that a lone node of a cluster without users can be inspected.
const FIRST_WAIT: Duration = Duration::from_secs(2);

/// After applying a change of the users, this node waits this long for the leader to send the same change. It
/// then adopts the users from its own replica.
const SPREAD_WAIT: Duration = Duration::from_millis(100);

/// Keeps the users that this node knows current.
pub(crate) struct UserSync {
    me: NodeId,
    known: KnownUsers,
    leases: Mutex<Leases>,
    groups: Arc<Groups>,
    router: Arc<Router>,
    request_timeout: Duration,
}

impl UserSync {
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>) -> Self {
        Self {
            me: parts.me,
            known: KnownUsers::default(),
            leases: Mutex::default(),
            groups,
            router: parts.router.clone(),
            request_timeout: parts.options.request_timeout,
        }
    }

    pub(crate) fn known(&self) -> &KnownUsers {
        &self.known
    }

    /// Renews this node's lease until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut member_since = None;
        let mut saved_revision = 0;
        loop {
            let Ok(group) = self.groups.meta_group() else {
                sleep(RETRY_EVERY).await;
                continue;
            };
            let meta = view(&group.replica);
            self.learn_applied(&meta).await;
            self.leases.lock().observe(&group);
            // Until the log has come to this node's own admission, it says nothing about the
            // present.
            let is_member = meta.state_of(self.me).is_some();
            if is_member {
                member_since.get_or_insert_with(Instant::now);
            }
            let has_waited = member_since.is_some_and(|since| since.elapsed() >= FIRST_WAIT);
            let needs_no_lease = self.known.revision() == 0
                && (self.known.is_current() || (is_member && has_waited));
            let is_confirmed = if needs_no_lease {
                self.known.confirm(Instant::now());
                true
            } else if is_member {
                self.renew(&group).await.is_ok()
            } else {
                false
            };
            // A node that restarts alone does not know which log entries are committed.
            let revision = meta.users().revision;
            if revision > saved_revision {
                group.replica.request_checkpoint();
            }
            saved_revision = revision;
            // The group must not be kept alive while this task sleeps.
            drop(group);
            sleep(if is_confirmed { RENEW_EVERY } else { RETRY_EVERY }).await;
        }
    }

    /// Adopts the users that this node has applied, unless the leader's message comes first.
    async fn learn_applied(&self, meta: &Meta) {
        let revision = self.known.revision();
        if revision < meta.users().revision {
            drop(timeout(SPREAD_WAIT, self.known.newer_than(revision)).await);
            self.known.learn(Arc::clone(meta.users()), false);
        }
    }

    async fn renew(&self, group: &RaftGroup) -> Result<(), Unavailable> {
        let asked = Instant::now();
        let leader = group.leader().ok_or(Unavailable::NoLeader)?;
        let reply = tokio::select! {
            biased;
            reply = timeout(LEASE, self.ask_for_lease(leader)) => {
                reply.map_err(|_| CallError::TimedOut)??
            }
            () = group.leader_other_than(leader) => return Err(Unavailable::LeaderChanged),
        };
        if !reply.is_empty() {
            self.receive(&reply, false)?;
        }
        self.known.confirm(asked);
        Ok(())
    }

    async fn ask_for_lease(&self, leader: NodeId) -> Result<Bytes, Unavailable> {
        let revision = Bytes::copy_from_slice(&self.known.revision().to_le_bytes());
        if leader == self.me {
            return self.grant(self.me, &revision).await;
        }
        let reply =
            self.router.call(leader, ShardId::META, Method::UsersLease, revision, LEASE).await?;
        Ok(reply.head)
    }

    /// Adopts the encoded users that the meta group's leader has sent. `is_fresh` says that the request
    /// which changed them has not been answered yet.
    pub(crate) fn receive(&self, users: &[u8], is_fresh: bool) -> Result<(), Unavailable> {
        let users = Users::decode(users).map_err(Unavailable::malformed)?;
        self.known.learn(Arc::new(users), is_fresh);
        Ok(())
    }

    /// Runs on the meta group's leader: grants node `to` a lease on its copy of the users. Returns the
    /// encoded users, or empty bytes if `revision` is still their current revision.
    pub(crate) async fn grant(&self, to: NodeId, revision: &[u8]) -> Result<Bytes, Unavailable> {
        let group = self.groups.meta_group()?;
        confirm_by_heartbeat(&group).await.map_err(|_| Unavailable::NoMajority)?;
        self.leases.lock().grant(to);
        let meta = view(&group.replica);
        let is_known = meta.users().revision.to_le_bytes() == revision;
        Ok(if is_known { Bytes::new() } else { meta.users().encode().into() })
    }

    /// Changes users or their token key. Returns false if another change has outdated the command.
    pub(crate) async fn change(&self, command: MetaCommand) -> Result<bool, ProposeError> {
        self.groups.check_fence()?;
        let group = self.groups.meta_group().map_err(|_| ProposeError::Expired)?;

        let here = |command| self.propose_here(command);
        match meta::propose_with(&self.router, &group, &command, self.request_timeout, here).await {
            Some(MetaReply::Done) => Ok(true),
            Some(MetaReply::Outdated) => Ok(false),
            Some(MetaReply::Refused(_)) => {
                Err(ProposeError::Overloaded("there is no room for more users or rules"))
            }
            _ => Err(ProposeError::Unknown),
        }
    }

    /// Runs on the meta group's leader: proposes any command to the meta group, and returns once no node
    /// serves clients with an older revision of the users.
    pub(crate) async fn propose_here(&self, command: Bytes) -> Result<Bytes, Unavailable> {
        let group = self.groups.meta_group()?;
        let changes_users = matches!(
            MetaCommand::decode(&command),
            Ok(MetaCommand::ChangeUsers { .. } | MetaCommand::SetTokenKey(_))
        );
        let reply = meta::propose_here(&self.router, &group, command).await?;
        if changes_users && let Some(meta) = self.groups.meta() {
            self.spread(&group, &meta).await;
        }
        Ok(reply)
    }

    /// Returns once every other node has the users, or has lost its lease.
    async fn spread(&self, group: &RaftGroup, meta: &Meta) {
        self.known.learn(Arc::clone(meta.users()), true);
        let users = Bytes::from(meta.users().encode());
        let mut sends = Vec::new();
        for peer in meta.nodes().keys().copied().filter(|id| *id != self.me) {
            let lease_end = self.leases.lock().end(group, peer);
            sends.push(self.send_users(peer, users.clone(), lease_end));
        }
        join_all(sends).await;
    }

    async fn send_users(&self, peer: NodeId, users: Bytes, lease_end: Instant) {
        match self.router.call(peer, ShardId::META, Method::UsersChanged, users, LEASE).await {
            // With the first users, a node's first lease begins.
            Ok(_) => self.leases.lock().grant(peer),
            Err(_) => sleep_until(lease_end).await,
        }
    }
}
