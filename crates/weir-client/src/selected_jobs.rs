//! Lists and cancels the jobs that a selection matches.

use futures::stream::BoxStream;
use weir_proto::v1;

use crate::call::{Route, method};
use crate::error::Effect;
use crate::groups::about;
use crate::{ConsumerGroup, Entry, Error, JobState, Selection, limits, pages};

/// A job with its entry, from [`ConsumerGroup::jobs`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedJob {
    /// Its id and its fields.
    pub entry: Entry,
    /// Its state when its page was read.
    pub state: JobState,
}

impl ConsumerGroup {
    /// Lists the jobs that a selection matches, ordered by id, and dead ones by the time of their death. Without a state, it
    /// lists all but the unknown ones.
    pub fn jobs(&self, selection: Selection) -> BoxStream<'static, Result<ListedJob, Error>> {
        let group = self.clone();
        pages::items(move |page_token| {
            let group = group.clone();
            let selection = selection.clone();
            async move {
                let selection = Some(selection.checked()?);
                let page_size = limits::REQUEST_ITEMS as u32;
                let message = about!(group, ListJobsRequest { selection, page_size, page_token });
                let route = Route::LeaderOf(group.stream.clone());
                let page = group
                    .client
                    .unary_on(route, Effect::Read, message, method!(groups, list_jobs))
                    .await?;
                Ok((page.jobs, page.next_page_token))
            }
        })
    }

    /// Cancels the jobs that a selection matches, and returns their number. Without a state, those are the jobs that have yet to
    /// end. It leaves out what is appended meanwhile.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`] for a selection without a condition. After any other error some jobs may be cancelled.
    pub async fn cancel_all(
        &self,
        selection: Selection,
        reason: impl Into<String>,
    ) -> Result<u64, Error> {
        self.cancel_in_steps(selection, reason.into(), false).await
    }

    /// Counts the jobs that [`ConsumerGroup::cancel_all`] would cancel.
    ///
    /// # Errors
    ///
    /// Those of [`ConsumerGroup::cancel_all`].
    pub async fn cancel_all_dry_run(&self, selection: Selection) -> Result<u64, Error> {
        self.cancel_in_steps(selection, String::new(), true).await
    }

    async fn cancel_in_steps(
        &self,
        selection: Selection,
        reason: String,
        dry_run: bool,
    ) -> Result<u64, Error> {
        let selection = Some(selection.checked()?);
        let mut message = about!(self, CancelJobsRequest { selection, reason, dry_run });
        let mut count = 0;
        loop {
            let route = Route::LeaderOf(self.stream.clone());
            let step = self
                .client
                .idempotent_on(route, message.clone(), method!(groups, cancel_jobs))
                .await?;
            count += step.cancelled;
            if step.next_page_token.is_empty() {
                return Ok(count);
            }
            message.page_token = step.next_page_token;
        }
    }
}

impl From<v1::ListedJob> for ListedJob {
    fn from(listed: v1::ListedJob) -> Self {
        Self {
            entry: listed.entry.unwrap_or_default().into(),
            state: listed.job.unwrap_or_default().into(),
        }
    }
}
