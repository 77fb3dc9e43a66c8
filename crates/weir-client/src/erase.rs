//! Erases entries with all that the cluster keeps of their data, and removes freed bytes from the nodes' files.

use std::ops::RangeInclusive;

use weir_proto::v1;
pub use weir_proto::v1::{NodeVacuum, VacuumResponse as VacuumProgress, VacuumStage};

use crate::call::method;
use crate::{Client, Detail, EntryId, Error, IntoBytes, Selection};

/// What [`Client::erase`] removes from one stream. It needs ids, or at least one other condition.
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct Erasure {
    request: v1::EraseRequest,
    ids: Option<Vec<EntryId>>,
    selection: Selection,
}

impl Erasure {
    /// Selects nothing yet.
    pub fn of(stream: impl IntoBytes) -> Self {
        let request = v1::EraseRequest { stream_bytes: stream.into_bytes(), ..Default::default() };
        Self { request, ids: None, selection: Selection::default() }
    }

    /// Selects these entries, up to 10,000.
    pub fn ids(self, ids: impl IntoIterator<Item = EntryId>) -> Self {
        Self { ids: Some(ids.into_iter().collect()), ..self }
    }

    /// Replaces all conditions. The selection can't have a state, since that differs from group to group.
    pub fn selection(self, selection: Selection) -> Self {
        Self { selection, ..self }
    }

    /// As [`Selection::within`].
    pub fn within(self, ids: RangeInclusive<EntryId>) -> Self {
        Self { selection: self.selection.within(ids), ..self }
    }

    /// As [`Selection::containing`].
    pub fn containing(self, text: impl Into<String>) -> Self {
        Self { selection: self.selection.containing(text), ..self }
    }

    /// As [`Selection::having`].
    pub fn having(self, field: impl Into<String>) -> Self {
        Self { selection: self.selection.having(field), ..self }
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

    fn checked(self) -> Result<v1::EraseRequest, Error> {
        let v1::Selection { after, end, filter, having, state } = self.selection.checked()?;
        if self.ids.as_ref().is_some_and(Vec::is_empty) {
            return Err(Error::Invalid(Detail::new("an empty `ids` would match every entry")));
        }
        if !state.is_empty() {
            return Err(Error::Invalid(Detail::new("an erasure can't select by a state")));
        }
        let ids = self.ids.into_iter().flatten().map(Into::into).collect();
        Ok(v1::EraseRequest { ids, after, end, filter, having, ..self.request })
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
        let mut request = erasure.checked()?;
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
    /// The call fails.
    pub async fn vacuum(&self, id: u64) -> Result<VacuumProgress, Error> {
        self.idempotent(v1::VacuumRequest { id }, method!(cluster, vacuum)).await
    }
}
