//! Consumer groups: their pending entries, and the state behind each option of their policy.

pub(crate) mod backlog;
pub(crate) mod calls;
pub(crate) mod cancelled;
mod cancelling;
pub(crate) mod claim_order;
pub(super) mod controls;
pub(crate) mod deadlines;
pub(super) mod dormant;
pub(crate) mod grace;
pub(crate) mod group;
pub(crate) mod group_index;
mod group_search;
mod invariants;
pub(super) mod jitter;
mod job_state;
mod keeping_outcomes;
pub(crate) mod losses;
pub(crate) mod offer;
pub(crate) mod pending;
mod pending_list;
pub(super) mod promises;
pub(crate) mod rate;
pub(crate) mod reader_view;
pub(crate) mod reasons;
pub(super) mod retry_line;
pub(crate) mod warnings;
