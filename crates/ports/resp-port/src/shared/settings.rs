//! What CONFIG SET changes on one node. After a restart the node's configuration file applies
//! again.

use port_common::number::Number;

use super::options::Options;

/// Redis's defaults.
const SLOW_US: u64 = 10_000;
const SLOW_COUNT: u64 = 128;

/// The settings of one node, shared by its ports.
#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) connections_max: Number,
    /// The most unsent output of one connection; a connection with more is closed.
    pub(crate) output_bytes_max: Number,
    /// The slow log keeps requests that took at least this many microseconds.
    pub(crate) slow_us: Number,
    /// The most requests that the slow log keeps.
    pub(crate) slow_count_max: Number,
    /// LATENCY records requests that took at least this many milliseconds; 0 records none.
    pub(crate) latency_ms: Number,
}

impl Settings {
    pub(crate) fn new(options: &Options) -> Self {
        Self {
            connections_max: Number::new(options.connections_max as u64),
            output_bytes_max: Number::new(options.output_bytes_max as u64),
            slow_us: Number::new(SLOW_US),
            slow_count_max: Number::new(SLOW_COUNT),
            latency_ms: Number::new(0),
        }
    }
}
