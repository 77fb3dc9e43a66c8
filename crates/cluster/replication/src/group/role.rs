//! Tells the tasks of a replica when its vote, its role, its leader or its members change. openraft's own
//! metrics of these also change at each heartbeat and append, which would wake all those tasks.

use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::{Raft, ServerState};
use replica::runtime::types::{LogId, TypeConfig, Vote};
use replica::state_machine::StateMachine;
use tokio::sync::watch;

/// A replica's place in its group.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Role {
    vote: Vote,
    state: ServerState,
    leader: Option<u64>,
    /// The log entries that have set the membership in effect, and the committed one.
    memberships: [Option<LogId>; 2],
}

/// Closes when the group ends.
pub(crate) type RoleChanges = watch::Receiver<Role>;

impl Role {
    fn of(metrics: &RaftServerMetrics<TypeConfig>) -> Self {
        let memberships = [&metrics.membership_config, &metrics.committed_membership_config];
        Self {
            vote: metrics.vote,
            state: metrics.state,
            leader: metrics.current_leader,
            memberships: memberships.map(|it| *it.log_id()),
        }
    }
}

/// Starts a task that passes on the changes until the group ends.
pub(super) fn watch(raft: &Raft<TypeConfig, StateMachine>) -> RoleChanges {
    let mut metrics = raft.server_metrics();
    let (sender, changes) = watch::channel(Role::of(&metrics.borrow_and_update()));
    shard_api::tasks::spawn(async move {
        while metrics.changed().await.is_ok() {
            let role = Role::of(&metrics.borrow_and_update());
            if *sender.borrow() != role {
                sender.send_replace(role);
            }
        }
    });
    changes
}
