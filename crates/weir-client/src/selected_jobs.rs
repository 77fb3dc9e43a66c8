//! Lists and cancels the jobs that a selection matches.

use bytes::Bytes;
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
    /// Its id and its fields. A scheduled job has no id yet: this is then 0-0, which no entry has, and its state has its name.
    pub entry: Entry,
    /// Its state when its page was read.
    pub state: JobState,
}

/// What a cancellation would end, from [`ConsumerGroup::preview_cancel`].
#[derive(Clone, Debug)]
pub struct CancelPreview {
    /// The number of jobs.
    pub count: u64,
    selection: Option<v1::Selection>,
    /// Limits the cancellation to the jobs that existed at the preview.
    page_token: Bytes,
}

impl ConsumerGroup {
    /// Lists the jobs that a selection matches, ordered by id, and dead ones by the time of their death. Without a state, it
    /// lists all but the scheduled and the unknown ones.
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
    /// end. It leaves out what is appended meanwhile. A scheduled match is unscheduled, or else named by the error `STILL_SCHEDULED`.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`] for a selection without a condition. After any other error some jobs may be cancelled.
    pub async fn cancel_all(
        &self,
        selection: Selection,
        reason: impl Into<String>,
    ) -> Result<u64, Error> {
        let message = about!(
            self,
            CancelJobsRequest { selection: Some(selection.checked()?), reason: reason.into() }
        );
        Ok(self.cancel_in_steps(message).await?.count)
    }

    /// Counts the jobs that [`ConsumerGroup::cancel_all`] would cancel.
    ///
    /// # Errors
    ///
    /// Those of [`ConsumerGroup::cancel_all`].
    pub async fn cancel_all_dry_run(&self, selection: Selection) -> Result<u64, Error> {
        Ok(self.preview_cancel(selection).await?.count)
    }

    /// As [`ConsumerGroup::cancel_all_dry_run`], for a program that asks a person before it calls [`ConsumerGroup::confirm_cancel`].
    ///
    /// # Errors
    ///
    /// Those of [`ConsumerGroup::cancel_all`].
    pub async fn preview_cancel(&self, selection: Selection) -> Result<CancelPreview, Error> {
        self.cancel_in_steps(about!(
            self,
            CancelJobsRequest { selection: Some(selection.checked()?), dry_run: true }
        ))
        .await
    }

    /// Cancels the jobs of a preview, and none that was appended, was scheduled or has died since. Returns their number.
    ///
    /// # Errors
    ///
    /// Those of [`ConsumerGroup::cancel_all`].
    pub async fn confirm_cancel(
        &self,
        preview: CancelPreview,
        reason: impl Into<String>,
    ) -> Result<u64, Error> {
        let CancelPreview { selection, page_token, .. } = preview;
        Ok(self
            .cancel_in_steps(about!(
                self,
                CancelJobsRequest { selection, page_token, reason: reason.into() }
            ))
            .await?
            .count)
    }

    async fn cancel_in_steps(
        &self,
        mut message: v1::CancelJobsRequest,
    ) -> Result<CancelPreview, Error> {
        let mut sum = CancelPreview {
            count: 0,
            selection: message.selection.clone(),
            page_token: Bytes::new(),
        };
        loop {
            let route = Route::LeaderOf(self.stream.clone());
            let step = self
                .client
                .idempotent_on(route, message.clone(), method!(groups, cancel_jobs))
                .await?;
            sum.count += step.cancelled;
            if message.page_token.is_empty() {
                sum.page_token = step.first_page_token;
            }
            if step.next_page_token.is_empty() {
                return Ok(sum);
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
