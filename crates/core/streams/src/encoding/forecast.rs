//! Forecasts as bytes.

use crate::api::error::Fault;
use crate::api::forecast::{Assumption, Forecast, Idleness};

use super::encoded::{Encoded, numbered, records};
use super::primitives::{Decoder, Put};

records! {
    Forecast { own_retention, defaults, entries_count, has_more_entries, outcomes_count, late_count, idleness }
}

numbered! {
    Assumption, "unknown assumption" {
        1 => Unchanged,
        2 => Retention(retention),
        3 => Defaults(defaults),
        4 => NoDefaults(prefix),
        5 => Policy { group, keep_outcomes_ms, start_within_ms, protects },
    }
    Idleness, "unknown idleness" {
        1 => Unlimited,
        2 => DeletedIn(ms),
        3 => Needed,
    }
}
