//! For how long a stream remembers request ids, and how many.

use crate::api::limits::{IDEMPOTENCE_IDS_MAX, IDEMPOTENCE_MS_MAX, NUMBERED_ID_MS, SURPLUS_ID_MS};
use crate::api::settings::ShardSettings;

/// How long a stream remembers ids, and how many.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Window {
    pub(crate) duration_ms: u64,
    /// The most ids of each producer.
    pub(crate) ids_max: u64,
}

/// Why a stream remembers an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tier {
    /// The id is within the window.
    Guaranteed,
    /// Newer ids have pushed the id out of the window, but it is young enough for its request to be retried.
    Surplus,
    /// The producer numbers its requests, and may not have the answer to the request with this id.
    Numbered,
}

impl Tier {
    pub(crate) const ALL: [Self; 3] = [Self::Guaranteed, Self::Surplus, Self::Numbered];
}

impl Window {
    /// The window of the streams that have none of their own.
    pub(crate) fn of(settings: &ShardSettings) -> Self {
        Self {
            duration_ms: settings.idempotence_ms.clamp(1, IDEMPOTENCE_MS_MAX),
            ids_max: settings.idempotence_ids_max.clamp(1, IDEMPOTENCE_IDS_MAX),
        }
    }

    /// The age at which an id in `tier` expires. If the user has lowered `ids_max`, surplus ids expire at once.
    pub(crate) fn lifetime_ms(self, tier: Tier) -> u64 {
        match tier {
            Tier::Guaranteed => self.duration_ms,
            Tier::Surplus if self.ids_max < IDEMPOTENCE_IDS_MAX => 0,
            Tier::Surplus => self.duration_ms.min(SURPLUS_ID_MS),
            Tier::Numbered => NUMBERED_ID_MS,
        }
    }

    pub(crate) fn is_expired(self, tier: Tier, added_ms: u64, now_ms: u64) -> bool {
        now_ms.saturating_sub(added_ms) >= self.lifetime_ms(tier)
    }
}

/// The ids that a change has forgotten before the window's duration was over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Dropped {
    pub(crate) count: u64,
    /// When the youngest of them was added.
    pub(crate) added_ms: u64,
}

impl Dropped {
    pub(super) fn add(&mut self, added_ms: u64) {
        self.count += 1;
        self.added_ms = self.added_ms.max(added_ms);
    }
}
