//! Asking about one job of a group, and cancelling it.

use weir_proto::v1;

use crate::call::method;
use crate::cluster::FORMAT_JOBS;
use crate::error::Effect;
use crate::groups::about;
use crate::{ConsumerGroup, Detail, EntryId, Error, JobState};

impl ConsumerGroup {
    /// Returns the state of a job. Unless the group keeps outcomes, a job that has ended is [`JobState::Unknown`].
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the stream or the group does not exist.
    pub async fn state(&self, id: EntryId) -> Result<JobState, Error> {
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
        self.client.require_format(FORMAT_JOBS).await?;
        let id = Some(id.into());
        let reason = reason.into();
        let message = about!(self, CancelJobRequest { id, reason });
        self.client.idempotent(message, method!(groups, cancel_job)).await.map(Into::into)
    }

    /// The first of these jobs: at least one.
    pub(crate) async fn read_jobs(&self, ids: Vec<v1::EntryId>) -> Result<Vec<v1::Job>, Error> {
        self.client.require_format(FORMAT_JOBS).await?;
        let message = about!(self, GetJobsRequest { ids });
        let jobs = self.client.unary(Effect::Read, message, method!(groups, get_jobs)).await?.jobs;
        if jobs.is_empty() {
            return Err(Error::Unexpected(Detail::new("the reply has no job")));
        }
        Ok(jobs)
    }
}
