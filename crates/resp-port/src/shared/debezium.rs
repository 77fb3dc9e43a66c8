//! Debezium Server's Redis sink takes every reply to XADD for a success, except Redis's own sentence
//! about memory. It repeats its events only after that, or when its connection ends. So its
//! connection ends in place of a reply after which it should repeat them.

use super::clients::Client;
use super::counters::Counters;

/// The name that the sink gives its connection.
const SINK: &str = "debezium:redis:sink";

/// The first words of the errors that pass, or that leave the outcome open.
const PASSING: [&str; 7] =
    ["BUSY", "CLUSTERDOWN", "DAMAGED", "DISKFULL", "FULL", "TRYAGAIN", "UNKNOWN"];

/// Makes the client's connection end without further replies, if it would mistake this error.
pub(super) fn check_error(counters: &Counters, client: &Client, error: &str) {
    let code = error.split(' ').next().unwrap_or_default();
    if !PASSING.contains(&code) || client.name() != SINK {
        return;
    }
    client.withhold_replies();
    if counters.withheld_errors.add_and_should_log() {
        tracing::warn!(
            client = %client.address,
            error,
            "closed Debezium's connection in place of an error, so that it sends its events again"
        );
    }
}
