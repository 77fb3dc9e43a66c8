//! The steps of an erasure. They name ids alone, so that neither a log nor a peer learns by which fields a client has
//! selected them.
//!
//! Here a *result* is any text that a group keeps of a job: the result or reason of its outcome, or why it was last given back.

use base::EntryId;
use bytes::Bytes;

/// What the ids of an [`Erasure`] name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Erasable {
    /// Entries with their results. Their unfinished jobs end as cancelled.
    Entries,
    /// The results of entries that the stream no longer has.
    Results,
    /// Scheduled entries, by their positions.
    Scheduled,
}

/// One bounded step. It can be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erasure {
    pub key: Bytes,
    pub of: Erasable,
    /// At most [`ERASED_IDS_MAX`](super::limits::ERASED_IDS_MAX).
    pub ids: Vec<EntryId>,
    /// The step skips the groups before this name, which earlier steps have visited.
    pub from_group: Bytes,
}

/// A place among the results of a stream, which are ordered by group and then by id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResultsPosition {
    pub group: Bytes,
    pub id: EntryId,
}

/// What a step has erased, or what a query has found to erase.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Erased {
    /// The entries or scheduled entries. Entries go only with the step that visits the last group.
    pub ids: Vec<EntryId>,
    pub results_count: u64,
    /// Where the next step begins; `None` after the last one.
    pub next: Option<ResultsPosition>,
}
