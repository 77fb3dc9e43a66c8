//! Asking about the jobs of a group, waiting for their end, and cancelling them.

use std::pin::pin;

use base::EntryId;
use streams::command::{Command, SettlementCommand};
use streams::delivery::cut_reason;
use streams::jobs::JobStates;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::time::{Instant, sleep, sleep_until};

use super::call::GroupCall;
use crate::checks::at_most;
use crate::failure::CallFailure;
use crate::limits::{ITEMS_MAX, JOB_READ_PAUSE};

/// Repeats `read`, a [`Query::Jobs`], until a job has ended or can get no outcome, or until `timeout` completes.
/// Returns the last reply. No node keeps anything for the wait, so a change of the leader only delays it.
pub async fn until_end<E, Reading: Future<Output = Result<Reply<Entry>, E>>>(
    read: impl Fn() -> Reading,
    timeout: impl Future<Output = ()>,
) -> Result<Reply<Entry>, E> {
    let began = Instant::now();
    let mut timeout = pin!(timeout);
    loop {
        let reply = read().await?;
        if !matches!(&reply, Reply::Jobs(jobs) if jobs.are_worth_waiting()) {
            return Ok(reply);
        }
        let pause = (began.elapsed() / 4).clamp(*JOB_READ_PAUSE.start(), *JOB_READ_PAUSE.end());
        tokio::select! {
            biased;
            () = &mut timeout => return Ok(reply),
            () = sleep(pause) => {}
        }
    }
}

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
        let waiting =
            until_end(|| self.backend.read(self.jobs_query(vec![id])), sleep_until(until));
        let reply = self.backend.stopping.run_until_cancelled(waiting).await;
        states(reply.ok_or_else(CallFailure::stopping)??)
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
