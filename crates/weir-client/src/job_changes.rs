//! Waits for a job's end under either of its names, and follows its changes until then.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::time::{Instant, sleep, timeout};
use weir_proto::v1;

use crate::job_waits::{outcome_of, timed_out};
use crate::policy::ms;
use crate::{ConsumerGroup, EntryId, Error, JobHandle, JobName, JobState, limits};

const READ_AGAIN: Duration = Duration::from_millis(limits::JOB_READ_AGAIN_MS);

/// How often a job is read that no node reports.
const POLL: Duration = Duration::from_millis(*limits::JOB_READ_INTERVAL_MS.end());

impl ConsumerGroup {
    /// Returns the state of a job now, and after each delivery, retry and save, through any outage of the cluster. It may skip
    /// states, but the last one is always the job's end.
    ///
    /// The stream fails with the reason `NO_OUTCOME` if the job is unknown, or the group keeps no outcomes.
    pub fn watch(&self, id: EntryId) -> BoxStream<'static, Result<JobState, Error>> {
        self.job(id).watch()
    }
}

impl JobHandle {
    /// As [`ConsumerGroup::wait`].
    ///
    /// # Errors
    ///
    /// Those of [`ConsumerGroup::wait`].
    pub async fn wait(&self, limit: Duration) -> Result<JobState, Error> {
        let began = Instant::now();
        let ended = async { self.group.outcome(self.id_once_due().await?, began, limit).await };
        let ended = timeout(limit.max(limits::JOB_FIRST_READ_TIME), ended).await;
        ended.map_err(|_| timed_out(&self.name, limit))?
    }

    /// As [`ConsumerGroup::watch`].
    pub fn watch(&self) -> BoxStream<'static, Result<JobState, Error>> {
        let next = |(handle, seen): (Self, Option<v1::Job>)| async move {
            let job = match &seen {
                Some(seen) if JobState::from(seen.clone()).has_ended() => return Ok(None),
                Some(seen) => handle.next_change(seen).await?,
                None => handle.read_through_outages().await?,
            };
            let state =
                outcome_of(&handle.name, job.clone()).unwrap_or_else(|| Ok(job.clone().into()))?;
            // The stream may forget the request before the job ends.
            let handle = job.id.map_or(handle.clone(), |id| handle.group.job(EntryId::from(id)));
            Ok(Some((state, (handle, Some(job)))))
        };
        stream::try_unfold((self.clone(), None), next).boxed()
    }

    async fn id_once_due(&self) -> Result<EntryId, Error> {
        if let JobName::Id(id) = self.name {
            return Ok(id);
        }
        let mut job = self.read_through_outages().await?;
        loop {
            if let Some(id) = job.id {
                return Ok(id.into());
            }
            outcome_of(&self.name, job.clone()).transpose()?;
            job = self.next_change(&job).await?;
        }
    }

    async fn next_change(&self, seen: &v1::Job) -> Result<v1::Job, Error> {
        let Some(id) = seen.id else { return self.read_until_changed(seen, READ_AGAIN).await };
        loop {
            tokio::select! {
                changed = self.read_until_changed(seen, READ_AGAIN) => return changed,
                job = self.group.reported(id.into(), Some(seen.version)) => if let Some(job) = job {
                    return Ok(job);
                },
            }
            if let Ok(changed) = timeout(READ_AGAIN, self.read_until_changed(seen, POLL)).await {
                return changed;
            }
        }
    }

    /// Reads at the multiples of `interval`, so that the watches of a client share their calls. No node reports a scheduled job,
    /// so that is also read when it is due.
    async fn read_until_changed(
        &self,
        seen: &v1::Job,
        interval: Duration,
    ) -> Result<v1::Job, Error> {
        let mut job = seen.clone();
        while (job.state, job.version) == (seen.state, seen.version) {
            let now_ms = ms(self.group.client.0.created_at.elapsed());
            let mut pause_ms = ms(interval) - now_ms % ms(interval);
            if job.state() == v1::JobState::Scheduled {
                pause_ms = pause_ms.min(job.due_in_ms.max(limits::SCHEDULED_JOB_PAUSE_MS));
            }
            sleep(Duration::from_millis(pause_ms)).await;
            job = self.read_through_outages().await?;
        }
        Ok(job)
    }

    async fn read_through_outages(&self) -> Result<v1::Job, Error> {
        loop {
            match self.read().await {
                Err(error) if error.is_temporary() => sleep(POLL).await,
                read => return read,
            }
        }
    }
}
