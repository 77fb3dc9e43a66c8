//! openraft's state machine over a replica: applies log entries, creates and installs snapshots,
//! and records checkpoints.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{OptionalSend, Raft};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::runtime::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig};
use crate::snapshot::{Snapshot, SnapshotData, pin_checkpoint};
use crate::state::{Positions, Replica};

/// Log entries that are applied before the task yields to others of the thread.
const APPLY_ENTRIES_MAX: usize = 64;

/// After applying for this long, as a large script may, the task pauses for [`APPLY_PAUSE`]. A heartbeat
/// passes a timer and several tasks of this thread, so yielding once would not get it out.
const APPLY_BUSY_MAX: Duration = Duration::from_millis(40);
const APPLY_PAUSE: Duration = Duration::from_millis(2);

/// A replica behind openraft's state machine trait.
#[derive(Clone)]
pub struct StateMachine(pub Arc<Replica>);

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok(self.0.applied_state())
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut applied_count = 0;
        let mut busy = Duration::ZERO;
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let began = Instant::now();
            let applied = self.0.apply(entry, responder.is_some());
            let took = began.elapsed();
            self.0.note_apply(took);
            busy += took;
            let applied = applied.map_err(|broken| self.0.break_in_apply(&broken))?;
            if let Some(responder) = responder {
                responder.send(applied);
            }
            applied_count += 1;
            if busy >= APPLY_BUSY_MAX {
                busy = Duration::ZERO;
                tokio::time::sleep(APPLY_PAUSE).await;
            } else if applied_count % APPLY_ENTRIES_MAX == 0 {
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        let has_snapshot = force || self.0.checkpoint().is_some();
        has_snapshot.then(|| SnapshotBuilder::new(self.0.clone(), force))
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder::new(self.0.clone(), true)
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: SnapshotData,
    ) -> io::Result<()> {
        data.install(&self.0, meta).await.map_err(|broken| self.0.break_with(&broken))
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        pin_checkpoint(&self.0).map_err(|broken| self.0.break_with(&broken))
    }
}

/// Returns the existing checkpoint as a snapshot, so that openraft records its position. Creates a
/// checkpoint only if `create` is set.
pub struct SnapshotBuilder {
    replica: Arc<Replica>,
    create: bool,
}

impl SnapshotBuilder {
    pub(crate) fn new(replica: Arc<Replica>, create: bool) -> Self {
        Self { replica, create }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let replica = &self.replica;
        if self.create {
            let created = crate::checkpoint::create(replica).await;
            created.map_err(|broken| replica.break_with(&broken))?;
        }
        let current = pin_checkpoint(replica).map_err(|broken| replica.break_with(&broken))?;
        let nothing =
            || Snapshot { meta: SnapshotMeta::default(), snapshot: SnapshotData::Nothing };
        Ok(current.unwrap_or_else(nothing))
    }
}

/// How long openraft may take to record a checkpoint before the request is repeated.
const RECORD_AGAIN: Duration = Duration::from_secs(1);

/// Reports a shard's checkpoints to its Raft group, and purges its log as far as allowed, until the
/// group or the replica ends. One such task runs for each replica, with [`Replica::positions`].
pub async fn follow(
    raft: Raft<TypeConfig, StateMachine>,
    mut positions: watch::Receiver<Positions>,
) {
    positions.mark_changed();
    while positions.changed().await.is_ok() {
        let target = *positions.borrow_and_update();
        if !record(&raft, target.checkpoint).await {
            return;
        }
        let Some(upto) = target.purge else { continue };
        if raft.trigger().purge_log(upto).await.is_err() {
            return;
        }
    }
}

/// Makes openraft record a checkpoint, and waits until it has: openraft purges nothing beyond the
/// snapshot that it knows of. Returns `false` when the Raft group has ended.
async fn record(raft: &Raft<TypeConfig, StateMachine>, checkpoint: Option<LogId>) -> bool {
    let mut metrics = raft.metrics();
    while metrics.borrow_watched().snapshot < checkpoint {
        if raft.trigger().snapshot().await.is_err() {
            return false;
        }
        // openraft ignores the request while it is busy with an earlier one. Its metrics also
        // change for other reasons, each request among them: repeating the request at every change
        // would keep it busy with nothing else.
        let recorded = async {
            while metrics.borrow_watched().snapshot < checkpoint {
                if metrics.changed().await.is_err() {
                    return false;
                }
            }
            true
        };
        if let Ok(false) = tokio::time::timeout(RECORD_AGAIN, recorded).await {
            return false;
        }
    }
    true
}
