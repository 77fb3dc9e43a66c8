//! Types for reporting a shard clock that has run ahead of the nodes' clocks, the future times that
//! such a clock leaves in keys, and outages of a shard.

use bytes::Bytes;

/// A part of the list of keys with times from a clock that was ahead.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AheadPage {
    /// How far the shard clock is ahead of the leader's; 0 unless it is far ahead.
    pub ahead_ms: u64,
    /// The time that the shard clock reached while it was wrongly ahead; 0 if it never was ahead, or if
    /// the real time has caught up with that time.
    pub wrong_ms: u64,
    pub keys: Vec<(Bytes, TimeAhead)>,
    /// The SCAN position of the next part; 0 at the end.
    pub next: u64,
}

/// A kind of future time in a key. Clients have seen these times, so they stay when the shard clock is
/// lowered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimeAhead {
    /// The stream's last id.
    Id,
    Expiry,
    /// The end of a group's pause.
    Pause,
    /// The stream has scheduled entries, whose due times may come from the clock that was ahead. Only
    /// reading their stored pages would tell.
    Schedule,
}

impl TimeAhead {
    /// In the order of the numbers by which they are encoded.
    pub const ALL: [Self; 4] = [Self::Id, Self::Expiry, Self::Pause, Self::Schedule];

    /// The name in the gRPC API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Id => "id",
            Self::Expiry => "expiry",
            Self::Pause => "pause",
            Self::Schedule => "schedule",
        }
    }
}

/// A period in which a shard could commit nothing, measured by its leader's timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    pub from_ms: u64,
    pub until_ms: u64,
}

impl Outage {
    /// The shortest period that counts as an outage. Anything shorter is an ordinary delay.
    pub const MS_MIN: u64 = 250;

    pub fn length_ms(self) -> u64 {
        self.until_ms.saturating_sub(self.from_ms)
    }
}
