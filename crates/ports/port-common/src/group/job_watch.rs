//! `JobWatch`: reads the state of one job, and tells when that is worth repeating. All ports wait for jobs with it.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use base::ShardId;
use shard_api::{Outcome, ReplyKind, Wait, Wake};
use streams::jobs::{Job, JobName, JobState};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::time::{Instant, sleep, timeout};

use crate::limits::{JOB_READ_AGAIN_AFTER, JOB_READ_PAUSE};
use crate::shards::{Barrier, PortShards};

#[derive(Clone)]
pub struct JobWatch {
    pub shards: Arc<PortShards>,
    /// A query of [`Query::for_job`].
    pub query: Query,
}

/// This node has no replica of the job's shard that keeps up, so nothing would wake a wait.
pub(super) struct NotWatched;

impl JobWatch {
    pub(super) fn shard(&self) -> ShardId {
        self.shards.shard_of(self.query.keys().next().map_or(&[], |key| key))
    }

    pub async fn read(self, barrier: Barrier) -> Outcome {
        let shard = self.shard();
        // The probe is sent with the read of the job, so both need only one barrier. It finds out whether this node's
        // replica keeps up, and makes the leader tell that replica at once of the stream's commits.
        let _probe = (barrier == Barrier::Needed).then(|| {
            let query = Query::LastIds { keys: self.query.keys().cloned().collect() };
            self.shards.read_reserving(shard, query, ReplyKind::Whole)
        });
        barrier.read(&self.shards, shard, self.query, ReplyKind::Whole).await
    }

    /// Completes when this node's replica shows that the wait may be over.
    pub(super) async fn woken(&self) -> Result<(), NotWatched> {
        let mut subscription =
            self.shards.notify_when(self.shard(), Wait::for_hint(self.query.clone()));
        match poll_fn(|context| subscription.poll_woken(context)).await {
            Wake::Applied => Ok(()),
            Wake::Hint | Wake::Read(_) => Err(NotWatched),
        }
    }

    /// The job in a reply to the query, if the wait goes on.
    pub(super) fn awaited(&self, reply: &Reply<Entry>) -> Option<Job> {
        job_in(&self.query, reply.clone())
            .filter(|job| job.is_worth_waiting(self.query.seen_version()))
    }

    /// Goes on under the id of the job's newest entry. A replica wakes a wait only by that id, and the stream may forget a
    /// request id before the job ends.
    pub(super) fn follow(&mut self, job: &Job) {
        match (&mut self.query, job.id) {
            (Query::Job { job: name, .. }, Some(id)) => *name = JobName::Id(id),
            (Query::Jobs { ids, .. }, Some(id)) => *ids = vec![id],
            _ => {}
        }
    }

    /// Repeats `read`, which calls [`JobWatch::read`], until the wait is over or `end` completes. Returns the last reply.
    pub async fn until_end<E, Reading: Future<Output = Result<Reply<Entry>, E>>>(
        mut self,
        read: impl Fn(Self, Barrier) -> Reading,
        end: impl Future<Output = ()>,
    ) -> Result<Reply<Entry>, E> {
        let began = Instant::now();
        let mut end = pin!(end);
        let mut barrier = Barrier::Needed;
        loop {
            let reply = read(self.clone(), barrier).await?;
            let Some(job) = self.awaited(&reply) else { return Ok(reply) };
            self.follow(&job);
            barrier = tokio::select! {
                biased;
                // Not every change wakes the wait, so the last reply may be outdated.
                () = &mut end => return read(self.clone(), Barrier::Passed).await,
                barrier = self.next_read(&job, began) => barrier,
            };
        }
    }

    /// Completes when the job is worth reading again. Returns whether that read needs a barrier.
    async fn next_read(&self, job: &Job, began: Instant) -> Barrier {
        let (pause_min, pause_max) = JOB_READ_PAUSE.into_inner();
        if let JobState::Scheduled { due_in_ms, .. } = job.state {
            // The job has no id yet by which it could be woken.
            sleep(Duration::from_millis(due_in_ms).clamp(pause_min, JOB_READ_AGAIN_AFTER)).await;
            return Barrier::Needed;
        }
        match timeout(JOB_READ_AGAIN_AFTER, self.woken()).await {
            Ok(Ok(())) => return Barrier::Passed,
            Ok(Err(NotWatched)) => sleep((began.elapsed() / 4).clamp(pause_min, pause_max)).await,
            Err(_) => {}
        }
        Barrier::Needed
    }
}

/// The job in the reply to a query of [`Query::for_job`].
pub(super) fn job_in(query: &Query, reply: Reply<Entry>) -> Option<Job> {
    match reply {
        Reply::Job(job) => Some(*job),
        Reply::Jobs(jobs) => jobs.into_jobs(query.named_jobs()?.2.iter().copied()).next(),
        _ => None,
    }
}
