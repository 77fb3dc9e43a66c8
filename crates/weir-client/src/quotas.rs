//! The quotas of a group: turns among tenants, a rate, and a bound on its backlog.

use std::time::Duration;

use bytes::Bytes;
use weir_proto::v1;

use crate::IntoBytes;
use crate::pages;
use crate::policy::ms;

/// The options of a [`Policy`](crate::Policy) that share and limit a group. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Quotas {
    /// The field whose value is an entry's key, such as a tenant. The keys take turns in deliveries.
    /// Entries without the field share one key.
    pub fair_by: Option<Bytes>,
    /// With `fair_by`, the most pending entries of one key.
    pub per_key: Option<u64>,
    /// A rate limit: the most deliveries in any window of the given length, retries included.
    pub rate: Option<(u64, Duration)>,
    /// With this many unread and pending entries, appends fail with
    /// [`Error::Exhausted`](crate::Error::Exhausted) and the reason `BACKLOG_FULL`.
    pub backlog_max: Option<u64>,
}

impl Quotas {
    /// Delivers fairly: the entries are grouped by their value in this field, and the values take turns.
    /// A policy can't also have an order by key.
    #[must_use]
    pub fn fair_by(self, field: impl IntoBytes) -> Self {
        Self { fair_by: Some(field.into_bytes()), ..self }
    }

    /// Limits the pending entries of each key. With 1, a key's entries keep their order. 0 is no limit.
    #[must_use]
    pub fn per_key(self, entries: u64) -> Self {
        Self { per_key: Some(entries), ..self }
    }

    /// Allows this many deliveries, up to 10,000, in any window of this length.
    #[must_use]
    pub fn rate(self, deliveries: u64, window: Duration) -> Self {
        Self { rate: Some((deliveries, window)), ..self }
    }

    /// Refuses appends while this many entries are unread or pending. 0 is no limit.
    #[must_use]
    pub fn backlog_max(self, entries: u64) -> Self {
        Self { backlog_max: Some(entries), ..self }
    }
}

impl From<Quotas> for v1::Quotas {
    fn from(quotas: Quotas) -> Self {
        let (rate_deliveries, window) = quotas.rate.unwrap_or_default();
        Self {
            fair_by: String::new(),
            fair_by_bytes: quotas.fair_by.unwrap_or_default(),
            per_key: quotas.per_key.unwrap_or(0),
            rate_deliveries,
            rate_window_ms: ms(window),
            backlog_max: quotas.backlog_max.unwrap_or(0),
        }
    }
}

impl From<v1::Quotas> for Quotas {
    fn from(quotas: v1::Quotas) -> Self {
        let field = pages::name(quotas.fair_by, quotas.fair_by_bytes);
        let limit = |count: u64| (count > 0).then_some(count);
        let window = Duration::from_millis(quotas.rate_window_ms);
        Self {
            fair_by: (!field.is_empty()).then_some(field),
            per_key: limit(quotas.per_key),
            rate: limit(quotas.rate_deliveries).map(|count| (count, window)),
            backlog_max: limit(quotas.backlog_max),
        }
    }
}
