//! Asking about the jobs of a group, waiting for them, and cancelling them.

use std::sync::Arc;

use base::EntryId;
use streams::command::{Command, SettlementCommand};
use streams::delivery::cut_reason;
use streams::jobs::{Job, JobName};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

use super::call::GroupCall;
use super::job_watch::{JobWatch, NotWatched, job_in};
use crate::backend::Answer;
use crate::checks::at_most;
use crate::failure::{CallFailure, Code, Effect};
use crate::limits::ITEMS_MAX;
use crate::rights::Step;
use crate::shards::Barrier;

impl GroupCall {
    /// The jobs with the first `ids`: at least one, and as many as fit one reply.
    pub async fn jobs(&self, ids: Vec<EntryId>) -> Result<Vec<Job>, CallFailure> {
        at_most("the number of `ids`", ids.len() as u64, ITEMS_MAX.into())?;
        let query =
            Query::Jobs { key: self.key.clone(), group: self.group.clone(), ids: ids.clone() };
        match self.backend.read(query).await? {
            Reply::Jobs(jobs) => Ok(jobs.into_jobs(ids).collect()),
            _ => Err(CallFailure::unexpected_reply("the states of jobs")),
        }
    }

    pub async fn job(&self, name: JobName) -> Result<Job, CallFailure> {
        let query = self.job_query(name, None);
        only_job(&query, self.backend.read(query.clone()).await?)
    }

    /// A job once it has ended, can get no outcome, or has another version than `seen`; at `until` at the latest.
    pub async fn wait_for_job(
        &self,
        name: JobName,
        seen: Option<u64>,
        until: Instant,
    ) -> Result<Job, CallFailure> {
        let watch = self.job_watch(name, seen);
        let query = watch.query.clone();
        let waiting =
            watch.until_end(|watch, barrier| self.read_job(watch, barrier), sleep_until(until));
        let reply = self.backend.stopping.run_until_cancelled(waiting).await;
        only_job(&query, reply.ok_or_else(CallFailure::stopping)??)
    }

    /// As [`GroupCall::wait_for_job`] without a limit, but it fails where that would poll. Each read takes a permit of
    /// `reads`.
    pub async fn watch_job(
        &self,
        id: EntryId,
        seen: Option<u64>,
        reads: &Semaphore,
    ) -> Result<Job, CallFailure> {
        let mut watch = self.job_watch(JobName::Id(id), seen);
        let mut barrier = Barrier::Needed;
        loop {
            let permit = reads.acquire().await;
            let reply = self.read_job(watch.clone(), barrier).await?;
            drop(permit);
            let Some(job) = watch.awaited(&reply) else { return only_job(&watch.query, reply) };
            watch.follow(&job);
            watch.woken().await.map_err(|NotWatched| {
                let message = "this node has no replica of the stream that keeps up; poll the job";
                CallFailure::refused(Code::FailedPrecondition, "NOT_WATCHED", message)
            })?;
            barrier = Barrier::Passed;
        }
    }

    fn job_watch(&self, name: JobName, seen: Option<u64>) -> JobWatch {
        JobWatch { shards: Arc::clone(&self.backend.shards), query: self.job_query(name, seen) }
    }

    async fn read_job(&self, watch: JobWatch, barrier: Barrier) -> Answer {
        self.backend.permit.admit(Step::Read(&watch.query))?;
        self.backend.answer(watch.shard(), Effect::Read, watch.read(barrier).await)
    }

    /// Cancels a job, and returns it in the state in which it was.
    pub async fn cancel(&self, name: JobName, reason: &[u8]) -> Result<Job, CallFailure> {
        let cancel = SettlementCommand::Cancel {
            key: self.key.clone(),
            group: self.group.clone(),
            job: name.clone(),
            reason: cut_reason(reason),
        };
        let reply = self.backend.write(Command::Settlement(cancel), self.deadline).await?;
        only_job(&self.job_query(name, None), reply)
    }

    fn job_query(&self, name: JobName, seen: Option<u64>) -> Query {
        Query::for_job(self.key.clone(), self.group.clone(), name, seen)
    }
}

fn only_job(query: &Query, reply: Reply<Entry>) -> Result<Job, CallFailure> {
    job_in(query, reply).ok_or_else(|| CallFailure::unexpected_reply("the state of a job"))
}
