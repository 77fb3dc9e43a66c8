//! What a node reports of its vacuum, and for how long it waits for something that makes no progress.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use parking_lot::Mutex;
use shard_api::{NodeVacuum, ProposeError, VacuumStage};
use tokio::time::{Instant, sleep};

/// The time between two looks at what a stage waits for.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// A node gives up if its report stays the same for this long.
const STALL_MINUTES: u64 = 10;

/// What a stage waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Wait {
    #[error("a split to end")]
    Split,
    #[error("its replica of shard {0} to be copied, repaired or deleted")]
    Replica(ShardId),
    #[error("the leader of shard {0}")]
    Leader(ShardId),
    #[error("a follower of shard {0} to catch up")]
    Follower(ShardId),
    #[error("a checkpoint of shard {0}")]
    Checkpoint(ShardId),
    #[error("shard {0} to remove the outcomes that no group keeps")]
    Outcomes(ShardId),
    #[error("damaged files to be repaired")]
    Repair,
    #[error("a backup, or the copy of a replica, to end")]
    Readers,
}

/// Why a node gives up a vacuum.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("it needs {} MiB more free disk space", .lacking_bytes.div_ceil(1 << 20))]
    NoRoom { lacking_bytes: u64 },
    #[error("its disk is full")]
    DiskFull,
    #[error("its directory `store` is a mount point or a link, so no copy can replace it")]
    Mounted,
    #[error(
        "its data directory has a `store.old` or `store.copy` of an operator: delete that, or move it away"
    )]
    NameTaken,
    #[error("it has made no progress for {STALL_MINUTES} minutes{}", .0.map(|it| format!(", waiting for {it}")).unwrap_or_default())]
    Stalled(Option<Wait>),
    #[error(
        "it has received data from its peers in each of its turns: try again when `weir status` shows no copies"
    )]
    Unsettled,
    #[error("a later vacuum has taken the place of this one")]
    Displaced,
    /// The node needs another turn.
    #[error("a replica was closed meanwhile")]
    Closed,
    #[error("shard {shard}: {error}")]
    Refused { shard: ShardId, error: ProposeError },
    #[error(transparent)]
    Disk(std::io::Error),
}

/// The report of one vacuum on this node. Clones share it.
#[derive(Clone)]
pub(super) struct Progress(Arc<Mutex<(NodeVacuum, Instant)>>);

impl Progress {
    pub(super) fn new(node: NodeId) -> Self {
        Self(Arc::new(Mutex::new((NodeVacuum::at(node, VacuumStage::Preparing), Instant::now()))))
    }

    pub(super) fn report(&self) -> NodeVacuum {
        self.0.lock().0.clone()
    }

    pub(super) fn begin(&self, stage: VacuumStage) {
        let mut shared = self.0.lock();
        *shared = (NodeVacuum::at(shared.0.node, stage), Instant::now());
    }

    pub(super) fn fail(&self, failure: &Failure) {
        self.begin(VacuumStage::Failed);
        self.0.lock().0.cause = Some(failure.to_string());
    }

    /// Notes that a step of the stage has ended, and has written so much.
    pub(super) fn add(&self, bytes: u64) {
        let (report, changed_at) = &mut *self.0.lock();
        report.bytes += bytes;
        report.cause = None;
        *changed_at = Instant::now();
    }

    /// Sets what the stage has yet to write.
    pub(super) fn set_left(&self, bytes: u64) {
        let (report, changed_at) = &mut *self.0.lock();
        if std::mem::replace(&mut report.bytes, bytes) != bytes {
            *changed_at = Instant::now();
        }
    }

    /// Pauses before the next look. Without a `cause`, the stage waits for the node's own work.
    pub(super) async fn wait(&self, cause: Option<Wait>) -> Result<(), Failure> {
        let changed_at = {
            let (report, changed_at) = &mut *self.0.lock();
            report.cause = cause.map(|it| it.to_string());
            *changed_at
        };
        if changed_at.elapsed() > Duration::from_mins(STALL_MINUTES) {
            return Err(Failure::Stalled(cause));
        }
        sleep(LOOK_EVERY).await;
        Ok(())
    }
}
