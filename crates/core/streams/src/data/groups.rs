//! Consumer groups: their pending entries, and the state behind each option of their policy.

pub(crate) mod backlog;
pub(crate) mod calls;
pub(crate) mod claim_order;
pub(super) mod controls;
pub(crate) mod deadlines;
pub(super) mod dormant;
pub(crate) mod grace;
pub(crate) mod group;
pub(super) mod jitter;
pub(crate) mod losses;
pub(crate) mod offer;
pub(crate) mod pending;
pub(super) mod promises;
pub(crate) mod prospect;
pub(crate) mod rate;
pub(crate) mod reasons;
pub(super) mod retry_line;
