//! Asking about one job of a group, and cancelling it.

use weir_proto::v1;

use crate::call::{Route, method};
use crate::error::Effect;
use crate::groups::about;
use crate::shared_reads::{Read, ReadResult};
use crate::shared_writes::{Repeating, Write, WriteResult, mismatch};
use crate::{ConsumerGroup, Detail, EntryId, Error, JobHandle, JobName, JobState};

impl ConsumerGroup {
    /// Returns the state of a job. Unless the group keeps outcomes, a job that has ended is [`JobState::Unknown`].
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the stream or the group does not exist.
    pub async fn state(&self, id: EntryId) -> Result<JobState, Error> {
        self.job(id).state().await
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
        self.job(id).cancel(reason).await
    }

    /// Reads the states of jobs. The reply may omit the last ids, but never the first.
    pub(crate) async fn read_jobs(
        &self,
        message: v1::GetJobsRequest,
    ) -> Result<Vec<v1::Job>, Error> {
        let route = Route::LeaderOf(self.stream.clone());
        let jobs = self
            .client
            .unary_on(route, Effect::Read, message, method!(groups, get_jobs))
            .await?
            .jobs;
        if jobs.is_empty() {
            return Err(Error::Unexpected(Detail::new("the reply has no job")));
        }
        Ok(jobs)
    }
}

impl JobHandle {
    /// As [`ConsumerGroup::state`]. Until its entry is due, a job is [`JobState::Scheduled`].
    ///
    /// # Errors
    ///
    /// Those of [`ConsumerGroup::state`].
    pub async fn state(&self) -> Result<JobState, Error> {
        self.read().await.map(JobState::from)
    }

    /// The id of the job's entry. `None` while it is scheduled, and for a request that the stream doesn't remember.
    ///
    /// # Errors
    ///
    /// Those of [`ConsumerGroup::state`].
    pub async fn id(&self) -> Result<Option<EntryId>, Error> {
        match self.name {
            JobName::Id(id) => Ok(Some(id)),
            JobName::Request { .. } => Ok(self.read().await?.id.map(Into::into)),
        }
    }

    /// As [`ConsumerGroup::cancel`].
    ///
    /// # Errors
    ///
    /// Also [`Error::Refused`] with the reason `STILL_SCHEDULED`. Its metadata has the `name` for
    /// [`Client::unschedule`](crate::Client::unschedule).
    pub async fn cancel(&self, reason: impl Into<String>) -> Result<JobState, Error> {
        let client = &self.group.client;
        let (id, request) = self.name_after_own_request().await;
        let reason = reason.into();
        let message = about!(self.group, CancelJobRequest { id, request, reason });
        let first = Write::CancelJob(message.clone());
        let unknown = match client.write_shared(first, Repeating::IfUnsent).await {
            Ok(WriteResult::CancelJob(job)) => return Ok(job.into()),
            Ok(_) => return Err(mismatch()),
            Err(unknown @ Error::Unknown(_)) => unknown,
            Err(error) => return Err(error),
        };
        // A group without outcomes forgets a job that the first attempt has cancelled, and that job may be running.
        let repeated =
            client.idempotent(message, method!(groups, cancel_job)).await.map(JobState::from);
        repeated.ok().filter(|state| *state != JobState::Unknown).ok_or(unknown)
    }

    /// The fields that name the job, once this client has finished the append or the schedule that makes it.
    async fn name_after_own_request(&self) -> (Option<v1::EntryId>, Option<v1::JobRequest>) {
        let (id, request) = self.name.fields();
        if let Some(v1::JobRequest { producer, request_id }) = &request {
            self.group
                .client
                .0
                .open_requests
                .wait_for(&self.group.stream, producer, request_id)
                .await;
        }
        (id, request)
    }

    pub(crate) async fn read(&self) -> Result<v1::Job, Error> {
        let group = &self.group;
        let (id, request) = self.name_after_own_request().await;
        let ids = Vec::from_iter(id);
        let message = about!(group, GetJobsRequest { ids, request });
        let shared = group.client.read_shared(&group.stream, Read::GetJobs(message.clone()));
        if let Some(ReadResult::GetJobs(mut response)) = shared.await?
            && let Some(job) = response.jobs.pop()
        {
            return Ok(job);
        }
        Ok(group.read_jobs(message).await?.swap_remove(0))
    }
}
