//! Asking about the jobs of a group, waiting for their end, and cancelling them.

use std::sync::Arc;

use base::EntryId;
use streams::command::{Command, SettlementCommand};
use streams::delivery::cut_reason;
use streams::jobs::JobStates;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

use super::call::GroupCall;
use super::job_watch::{JobWatch, NotWatched, is_worth_waiting};
use crate::backend::Answer;
use crate::checks::at_most;
use crate::failure::{CallFailure, Code, Effect};
use crate::limits::ITEMS_MAX;
use crate::rights::Step;
use crate::shards::Barrier;

impl GroupCall {
    /// The states of the first `ids`: of at least one, and of as many as fit one reply.
    pub async fn jobs(&self, ids: Vec<EntryId>) -> Result<JobStates, CallFailure> {
        at_most("the number of `ids`", ids.len() as u64, ITEMS_MAX.into())?;
        states(self.backend.read(self.jobs_query(ids)).await?)
    }

    /// The state of a job once it has ended or can get no outcome, and at `until` at the latest.
    pub async fn wait_for_job(
        &self,
        id: EntryId,
        until: Instant,
    ) -> Result<JobStates, CallFailure> {
        let watch = self.job_watch(id);
        let waiting = watch.until_end(|barrier| self.read_job(&watch, barrier), sleep_until(until));
        let reply = self.backend.stopping.run_until_cancelled(waiting).await;
        states(reply.ok_or_else(CallFailure::stopping)??)
    }

    /// The state of a job once this node's replica shows that it has ended or can get no outcome. It fails where
    /// [`GroupCall::wait_for_job`] would poll. Each read takes a permit of `reads`.
    pub async fn watch_job(
        &self,
        id: EntryId,
        reads: &Semaphore,
    ) -> Result<JobStates, CallFailure> {
        let watch = self.job_watch(id);
        let mut barrier = Barrier::Needed;
        loop {
            let permit = reads.acquire().await;
            let reply = self.read_job(&watch, barrier).await?;
            drop(permit);
            if !is_worth_waiting(&reply) {
                return states(reply);
            }
            watch.woken().await.map_err(|NotWatched| {
                let message = "this node has no replica of the stream that keeps up; poll the job";
                CallFailure::refused(Code::FailedPrecondition, "NOT_WATCHED", message)
            })?;
            barrier = Barrier::Passed;
        }
    }

    fn job_watch(&self, id: EntryId) -> JobWatch {
        JobWatch { shards: Arc::clone(&self.backend.shards), query: self.jobs_query(vec![id]) }
    }

    async fn read_job(&self, watch: &JobWatch, barrier: Barrier) -> Answer {
        self.backend.permit.admit(Step::Read(&watch.query))?;
        self.backend.answer(watch.shard(), Effect::Read, watch.read(barrier).await)
    }

    /// Cancels a job, and returns the state in which it was.
    pub async fn cancel(&self, id: EntryId, reason: &[u8]) -> Result<JobStates, CallFailure> {
        let cancel = SettlementCommand::Cancel {
            key: self.key.clone(),
            group: self.group.clone(),
            id,
            reason: cut_reason(reason),
        };
        states(self.backend.write(Command::Settlement(cancel), self.deadline).await?)
    }

    fn jobs_query(&self, ids: Vec<EntryId>) -> Query {
        Query::Jobs { key: self.key.clone(), group: self.group.clone(), ids }
    }
}

fn states(reply: Reply<Entry>) -> Result<JobStates, CallFailure> {
    match reply {
        Reply::Jobs(jobs) => Ok(jobs),
        _ => Err(CallFailure::unexpected_reply("the states of jobs")),
    }
}
