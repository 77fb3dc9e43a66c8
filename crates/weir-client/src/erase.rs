//! Erases entries with all that the cluster keeps of their data, and removes freed bytes from the nodes' files.

use std::ops::RangeInclusive;

use weir_proto::v1;
pub use weir_proto::v1::{NodeVacuum, VacuumResponse as VacuumProgress, VacuumStage};

use crate::call::method;
use crate::format;
use crate::{Client, Detail, EntryId, Error, IntoBytes};

/// What [`Client::erase`] removes from one stream. It needs ids, or at least one other condition.
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct Erasure {
    request: v1::EraseRequest,
    /// A condition that is empty by a slip would leave a wider selection than was meant.
    has_empty_condition: bool,
}

impl Erasure {
    /// Selects nothing yet.
    pub fn of(stream: impl IntoBytes) -> Self {
        Self {
            request: v1::EraseRequest { stream_bytes: stream.into_bytes(), ..Default::default() },
            has_empty_condition: false,
        }
    }

    /// Selects these entries, up to 10,000.
    pub fn ids(mut self, ids: impl IntoIterator<Item = EntryId>) -> Self {
        self.request.ids = ids.into_iter().map(Into::into).collect();
        self.has_empty_condition |= self.request.ids.is_empty();
        self
    }

    /// Selects only entries in this range. [`EntryId::MIN`] and [`EntryId::MAX`] set no condition.
    pub fn within(mut self, ids: RangeInclusive<EntryId>) -> Self {
        self.request.after = ids.start().previous().map(Into::into);
        self.request.end = Some(*ids.end()).filter(|end| *end != EntryId::MAX).map(Into::into);
        self
    }

    /// Selects only entries that contain this text, or that have the field `NAME=VALUE`.
    pub fn containing(mut self, text: impl Into<String>) -> Self {
        self.request.filter = text.into();
        self.has_empty_condition |= self.request.filter.is_empty();
        self
    }

    /// Selects only entries with exactly the field `NAME=VALUE`, or with any field `NAME`.
    pub fn having(mut self, field: impl Into<String>) -> Self {
        self.request.having = field.into();
        self.has_empty_condition |= self.request.having.is_empty();
        self
    }

    /// Also removes all results whose entries are gone, whoever they belong to.
    pub fn remove_unmatched_results(mut self, removes: bool) -> Self {
        self.request.remove_unmatched_results = removes;
        self
    }

    /// Only counts.
    pub fn dry_run(mut self, is_dry_run: bool) -> Self {
        self.request.dry_run = is_dry_run;
        self
    }
}

/// What an erasure has removed, or a dry run has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Erased {
    /// Entries of the stream.
    pub entries: u64,
    /// Dead letters that came from the stream.
    pub dead_letters: u64,
    /// Scheduled entries.
    pub scheduled: u64,
    /// Results and reasons, in all groups.
    pub results: u64,
    /// Results that stay, because their entries are gone and so can't be matched.
    pub unmatched_results: u64,
}

impl Client {
    /// Removes entries, their results and reasons in every group, and the dead letters and scheduled entries that match.
    /// Unfinished jobs end as cancelled. The bytes stay on the nodes' disks until a vacuum.
    ///
    /// # Errors
    ///
    /// The selection or one of its conditions is empty, the stream doesn't exist, or a call fails. Some entries may then be erased; repeat the erasure.
    pub async fn erase(&self, erasure: Erasure) -> Result<Erased, Error> {
        let Erasure { mut request, has_empty_condition } = erasure;
        if has_empty_condition {
            return Err(Error::Invalid(Detail::new(
                "an empty list of ids, text or field would match every entry",
            )));
        }
        self.require_format(format::NEWEST).await?;
        let mut erased = Erased::default();
        loop {
            let step = self.idempotent(request.clone(), method!(streams, erase)).await?;
            erased.entries += step.entries;
            erased.dead_letters += step.dead_letters;
            erased.scheduled += step.scheduled;
            erased.results += step.results;
            erased.unmatched_results += step.unmatched_results;
            if step.next_page_token.is_empty() {
                return Ok(erased);
            }
            request.page_token = step.next_page_token;
        }
    }

    /// Takes the vacuum with this random `id` one step further. Repeat the call a few times a second, until it is done or a
    /// node has failed.
    ///
    /// # Errors
    ///
    /// The upgrade to this version is not finished, or the call fails.
    pub async fn vacuum(&self, id: u64) -> Result<VacuumProgress, Error> {
        self.require_format(format::NEWEST).await?;
        self.idempotent(v1::VacuumRequest { id }, method!(cluster, vacuum)).await
    }
}
