//! Whether any worker serves a group. A group sees no connections, so this is judged by how long its
//! consumers have been idle.

use streams::controls::{Holds, Pause};
use streams::jobs::is_worker_gone;
use streams::reply::{ConsumerInfo, GroupStatus};

/// Whether the group has no consumer, or has entries to deliver that none of its consumers asks for.
pub fn has_no_worker(group: &GroupStatus, holds: &Holds, consumers: &[ConsumerInfo]) -> bool {
    let ack_wait_ms = group.policy.as_ref().and_then(|policy| policy.ack_wait_ms);
    let is_gone = |it: &ConsumerInfo| is_worker_gone(it.idle_ms, it.pending_count > 0, ack_wait_ms);
    consumers.is_empty() || has_entries_ready(group, holds) && consumers.iter().all(is_gone)
}

fn has_entries_ready(group: &GroupStatus, holds: &Holds) -> bool {
    let usage = holds.quotas.unwrap_or_default();
    let is_held_back =
        holds.pause != Pause::None || usage.rate_wait_ms > 0 || holds.is_pending_full == Some(true);
    let lag = group.info.lag.or(group.info.unread).unwrap_or(0);
    let has_free_key =
        usage.keys_in_line > 0 || holds.blocked_count > 0 && group.info.pending_count == 0;
    !is_held_back && (lag > holds.blocked_count || has_free_key)
}
