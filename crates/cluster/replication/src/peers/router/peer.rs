//! What this node knows of a peer, from the headers of its frames. Membership is up to the meta
//! group.

use std::time::Duration;

use base::Format;
use transport::Envelope;

/// How long the reading of a peer's clock from its least delayed frame is kept. This is longer than the periods
/// in which an overloaded machine delays every frame, but short enough to notice a wrong clock in time.
pub(crate) const CLOCK_KEPT: Duration = Duration::from_secs(5);

/// What this node knows of a peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Peer {
    pub connected: bool,
    /// When the peer's last connection opened, on this node's monotonic clock.
    pub connected_at: Duration,
    /// When its last greeting arrived.
    pub(super) greeted_at: Duration,
    /// Whether the peer's process has probably ended: its connection has closed, and it has neither
    /// accepted nor sent a greeting since.
    pub(crate) is_gone: bool,
    /// The peer's wall clock minus this node's monotonic clock, in milliseconds, from the fastest
    /// frame. Jumps of this node's wall clock don't affect it.
    clock_ahead_ms: Option<i64>,
    /// When the frame arrived from which `clock_ahead_ms` was read.
    clock_read: Duration,
    /// When the last frame arrived.
    last_frame: Duration,
    /// Free bytes on the peer's disk, adjusted by the difference between the two nodes'
    /// `disk_free_min`. Comparing the value with this node's own `disk_free_min` tells whether the
    /// peer's disk is full.
    pub disk_free: Option<u64>,
    /// The peer accepts no log entries until its checkpoints have caught up.
    pub pressed: bool,
    /// The peer is shutting down and accepts no leadership.
    pub leaving: bool,
    /// The newest format that the peer's program supports, from its last greeting.
    pub format: Format,
}

impl Peer {
    pub(super) fn record_greeting(&mut self, format: Format, at: Duration) {
        self.format = format;
        self.greeted_at = at;
        self.is_gone = false;
    }

    /// Records a new connection to the peer. If `counts` is false, the peer is still treated as
    /// disconnected.
    pub(super) fn record_connection(&mut self, counts: bool, at: Duration) {
        self.connected = counts;
        self.connected_at = at;
        self.is_gone = false;
    }

    /// Records the header of a frame that arrived at `at` on this node's monotonic clock.
    pub(super) fn record(&mut self, envelope: &Envelope, at: Duration, disk_free_min: Option<u64>) {
        let clock_ms = i64::try_from(envelope.clock_ms).ok();
        let ahead = clock_ms.and_then(|clock_ms| clock_ms.checked_sub(millis(at)?));
        // A delayed frame makes its sender's clock look slow, never fast.
        if ahead > self.clock_ahead_ms || at.saturating_sub(self.clock_read) > CLOCK_KEPT {
            self.clock_ahead_ms = ahead;
            self.clock_read = at;
        }
        self.last_frame = at;
        self.disk_free = Some(match envelope.disk_free_min.zip(disk_free_min) {
            Some((theirs, own)) => envelope.disk_free.saturating_add(own).saturating_sub(theirs),
            None => envelope.disk_free,
        });
        self.pressed = envelope.pressed;
        self.leaving = envelope.leaving;
    }

    /// Time since the peer's last frame.
    pub fn silent(&self, now: Duration) -> Duration {
        now.saturating_sub(self.last_frame)
    }

    /// The peer's current wall clock time, in milliseconds.
    pub fn clock_ms(&self, now: Duration) -> Option<u64> {
        u64::try_from(self.clock_ahead_ms?.checked_add(millis(now)?)?).ok()
    }
}

fn millis(time: Duration) -> Option<i64> {
    i64::try_from(time.as_millis()).ok()
}
