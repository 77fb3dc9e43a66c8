//! Faults that a simulation injects into a node, and what it checks in the journal. The program
//! calls none of this.

use base::ShardId;

use super::ShardService;

/// The message of a simulated panic.
pub const SIMULATED_PANIC: &str = "a simulated error in the core";

impl ShardService {
    /// Makes a group's core panic, as an error in openraft would.
    pub async fn panic_core(&self, shard: ShardId) {
        if let Some(group) = self.parts().groups.get(shard) {
            let panicked = group.raft.with_raft_state(|_| panic!("{SIMULATED_PANIC}"));
            let _: Result<(), _> = panicked.await;
        }
    }

    /// Makes the task panic that applies a group's log entries, as an error in `apply` would.
    pub async fn panic_state_machine(&self, shard: ShardId) {
        if let Some(group) = self.parts().groups.get(shard) {
            let panicked =
                group.raft.external_state_machine_request(|_| panic!("{SIMULATED_PANIC}"));
            drop(panicked.await);
        }
    }

    /// Pauses or resumes checkpoints, as if the disk accepted no writes. It only works with
    /// [`Driver::Task`](crate::Driver::Task).
    pub fn hold_checkpoints(&self, hold: bool) {
        if let Some(storage) = self.parts().groups.storage() {
            storage.hold_checkpoints(hold);
        }
    }

    /// The status of the archive, which costs less to gather than the node's.
    pub fn archive_status(&self) -> archive::Status {
        self.parts().groups.storage().map(|storage| storage.archive().status()).unwrap_or_default()
    }

    /// Whether this node's journal has synced a log entry of a shard. openraft learns of it later.
    pub fn is_synced(&self, shard: ShardId, index: u64) -> bool {
        self.parts()
            .groups
            .storage()
            .is_none_or(|storage| storage.journal().is_synced(shard, index))
    }

    /// The term of a shard's log entry, if this node's journal has it.
    pub fn term_of(&self, shard: ShardId, index: u64) -> Option<u64> {
        self.parts().groups.storage()?.journal().term_of(shard, index)
    }
}
