//! Figures for metrics and the log.

use crate::api::activity::Activity;
use crate::api::jobs::NewDeadline;
use crate::api::schedule::ExpiredScheduled;

/// What has happened on one replica since it loaded its state.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// The activity of all consumer groups together.
    pub activity: Activity,
    /// The streams that were deleted for IDLE-MS.
    pub idle_deleted_count: u64,
    /// The scheduled entries that the expiry of their keys has dropped.
    pub expired_scheduled: ExpiredScheduled,
    /// The transactions and scripts that a limit has ended after a change that could not be undone.
    pub interrupted_count: u64,
    /// How often scripts have used a key outside the slots of their declared keys. After a split, they would fail.
    pub cross_slot_uses: u64,
    /// The entries that EVERY and CRON have appended.
    pub repeated_count: u64,
    /// The deadlines that the log has yet to name: see [`State::take_new_deadlines`](crate::State::take_new_deadlines).
    pub(crate) new_deadlines: Vec<NewDeadline>,
}
