//! The caller's deadline.
//!
//! After the deadline the caller no longer reads the reply. So the node replies shortly before it
//! and reports whether a write may have happened. Streaming calls are not ended: their client does
//! that.

use std::time::Duration;

use shard_api::{Outcome, Pending};
use tokio::time::{Instant, sleep_until};

use super::limits::{REPLY_TIME_MAX, REPLY_TIME_MIN, WITHDRAW_TIME_MAX};

/// How often the node tries to withdraw a write before it gives up.
const WITHDRAW_ATTEMPTS: u32 = 10;

/// Divisors of a call's timeout. `REPLY_SHARE` gives the time that is reserved for the reply.
/// `WITHDRAW_SHARE` gives how long before the deadline the node begins to withdraw a write. Both times are
/// then clamped.
const REPLY_SHARE: u32 = 50;
const WITHDRAW_SHARE: u32 = 10;

/// The times at which a call gives up. All are before the caller's deadline, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline {
    /// From this time the node withdraws a write that certainly was not proposed.
    withdraw_at: Instant,
    /// At this time the node stops waiting for a write that may have happened.
    give_up_at: Instant,
    /// At this time every call without a reply gets a general error. The caller's own timeout
    /// follows later and has no details.
    pub end: Instant,
}

impl Deadline {
    pub fn after(timeout: Duration) -> Option<Self> {
        let end = Instant::now().checked_add(timeout)?;
        let reply = (timeout / REPLY_SHARE).clamp(REPLY_TIME_MIN, REPLY_TIME_MAX).min(timeout / 2);
        let withdraw = (timeout / WITHDRAW_SHARE).clamp(reply, WITHDRAW_TIME_MAX);
        Some(Self { withdraw_at: end - withdraw, give_up_at: end - reply, end: end - reply / 2 })
    }

    /// When a call that waits for entries returns without any.
    pub fn stop_waiting_at(&self) -> Instant {
        self.withdraw_at
    }

    /// Whether the caller's deadline is so near that the node has begun to give up. A timeout is then
    /// due to the caller's deadline, not to the node's own timeout.
    pub fn is_near(&self) -> bool {
        Instant::now() >= self.withdraw_at
    }
}

/// Waits for the reply to a write until shortly before the caller's deadline. Then it returns
/// [`shard_api::ProposeError::Expired`] if the write will certainly never happen, and
/// [`shard_api::ProposeError::Unknown`] if it may have happened.
pub async fn reply_before(mut pending: Pending, deadline: Option<Deadline>) -> Outcome {
    let Some(Deadline { withdraw_at, give_up_at, .. }) = deadline else { return pending.await };
    // Without a leader the gateway sends the write to one node after another, and each refuses it.
    // Withdrawing succeeds only between two of these attempts, so it is tried several times.
    for attempt in 0..=WITHDRAW_ATTEMPTS {
        let try_at = withdraw_at + (give_up_at - withdraw_at) * attempt / WITHDRAW_ATTEMPTS;
        tokio::select! {
            biased;
            outcome = &mut pending => return outcome,
            () = sleep_until(try_at) => if pending.withdraw() {
                return pending.await;
            }
        }
    }
    pending.give_up()
}
