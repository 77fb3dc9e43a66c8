//! Asking about one job of a group, and cancelling it.

use weir_proto::v1;

use crate::call::{Route, method};
use crate::error::Effect;
use crate::groups::about;
use crate::shared_reads::{Read, ReadResult};
use crate::shared_writes::{Repeating, Write, WriteResult, mismatch};
use crate::{ConsumerGroup, Detail, EntryId, Error, JobState};

impl ConsumerGroup {
    /// Returns the state of a job. Unless the group keeps outcomes, a job that has ended is [`JobState::Unknown`].
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the stream or the group does not exist.
    pub async fn state(&self, id: EntryId) -> Result<JobState, Error> {
        let ids = vec![id.into()];
        let read = Read::GetJobs(about!(self, GetJobsRequest { ids }));
        if let Some(ReadResult::GetJobs(mut response)) =
            self.client.read_shared(&self.stream, read).await?
            && let Some(job) = response.jobs.pop()
        {
            return Ok(job.into());
        }
        Ok(self.read_jobs(vec![id.into()]).await?.swap_remove(0).into())
    }

    /// Ends a job unless it has ended, and returns the state in which it was. After [`JobState::Running`] the work may
    /// still happen. Other groups still get the entry. The `reason` is kept with the outcome, and may be empty.
    ///
    /// If a node fails meanwhile, the call is repeated, and may find that it has already cancelled the job.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the stream or the group does not exist.
    pub async fn cancel(&self, id: EntryId, reason: impl Into<String>) -> Result<JobState, Error> {
        let id = Some(id.into());
        let reason = reason.into();
        let message = about!(self, CancelJobRequest { id, reason });
        let first = Write::CancelJob(message.clone());
        let unknown = match self.client.write_shared(first, Repeating::IfUnsent).await {
            Ok(WriteResult::CancelJob(job)) => return Ok(job.into()),
            Ok(_) => return Err(mismatch()),
            Err(unknown @ Error::Unknown(_)) => unknown,
            Err(error) => return Err(error),
        };
        // A group without outcomes forgets a job that the first attempt has cancelled, and that job may be running.
        let repeated =
            self.client.idempotent(message, method!(groups, cancel_job)).await.map(JobState::from);
        repeated.ok().filter(|state| *state != JobState::Unknown).ok_or(unknown)
    }

    /// Reads the states of jobs. The reply may omit the last ids, but never the first.
    pub(crate) async fn read_jobs(&self, ids: Vec<v1::EntryId>) -> Result<Vec<v1::Job>, Error> {
        let message = about!(self, GetJobsRequest { ids });
        let jobs = self
            .client
            .unary_on(
                Route::LeaderOf(self.stream.clone()),
                Effect::Read,
                message,
                method!(groups, get_jobs),
            )
            .await?
            .jobs;
        if jobs.is_empty() {
            return Err(Error::Unexpected(Detail::new("the reply has no job")));
        }
        Ok(jobs)
    }
}
