//! `JobWatch`: reads the state of one job, and tells when that is worth repeating. All ports wait for jobs with it.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use base::ShardId;
use shard_api::{Outcome, ReplyKind, Wait, Wake};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::time::{Instant, sleep, timeout};

use crate::limits::{JOB_READ_AGAIN_AFTER, JOB_READ_PAUSE};
use crate::shards::{Barrier, PortShards};

pub struct JobWatch {
    pub shards: Arc<PortShards>,
    /// A [`Query::Jobs`] with one id.
    pub query: Query,
}

/// This node has no replica of the job's shard that keeps up, so nothing would wake a wait.
pub(super) struct NotWatched;

impl JobWatch {
    pub(super) fn shard(&self) -> ShardId {
        self.shards.shard_of(self.query.keys().next().map_or(&[], |key| key))
    }

    pub async fn read(&self, barrier: Barrier) -> Outcome {
        let shard = self.shard();
        // This read shares the barrier of the next one. It finds out whether this node's replica keeps up, and makes the
        // leader tell that replica at once of the stream's commits.
        let _probe = (barrier == Barrier::Needed).then(|| {
            let query = Query::LastIds { keys: self.query.keys().cloned().collect() };
            self.shards.read_reserving(shard, query, ReplyKind::Whole)
        });
        barrier.read(&self.shards, shard, self.query.clone(), ReplyKind::Whole).await
    }

    /// Completes when this node's replica shows that the job may have ended.
    pub(super) async fn woken(&self) -> Result<(), NotWatched> {
        let mut subscription =
            self.shards.notify_when(self.shard(), Wait::for_hint(self.query.clone()));
        match poll_fn(|context| subscription.poll_woken(context)).await {
            Wake::Applied => Ok(()),
            Wake::Hint | Wake::Read(_) => Err(NotWatched),
        }
    }

    /// Repeats `read`, which calls [`JobWatch::read`], until the job has ended or can get no outcome, or until `end`
    /// completes. Returns the last reply.
    pub async fn until_end<E, Reading: Future<Output = Result<Reply<Entry>, E>>>(
        &self,
        read: impl Fn(Barrier) -> Reading,
        end: impl Future<Output = ()>,
    ) -> Result<Reply<Entry>, E> {
        let began = Instant::now();
        let mut end = pin!(end);
        let mut barrier = Barrier::Needed;
        loop {
            let reply = read(barrier).await?;
            if !is_worth_waiting(&reply) {
                return Ok(reply);
            }
            let woken = tokio::select! {
                biased;
                // Nothing wakes the wait when a job only begins to run, so the last reply may be outdated.
                () = &mut end => return read(Barrier::Passed).await,
                woken = timeout(JOB_READ_AGAIN_AFTER, self.woken()) => woken,
            };
            barrier = if matches!(woken, Ok(Ok(()))) { Barrier::Passed } else { Barrier::Needed };
            if matches!(woken, Ok(Err(NotWatched))) {
                let pause =
                    (began.elapsed() / 4).clamp(*JOB_READ_PAUSE.start(), *JOB_READ_PAUSE.end());
                tokio::select! {
                    biased;
                    () = &mut end => return Ok(reply),
                    () = sleep(pause) => {}
                }
            }
        }
    }
}

pub(super) fn is_worth_waiting(reply: &Reply<Entry>) -> bool {
    matches!(reply, Reply::Jobs(jobs) if jobs.are_worth_waiting())
}
