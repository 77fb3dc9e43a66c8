//! Debezium Server's Redis sink takes every reply to XADD for a success, except Redis's own error about
//! memory. It sends its events again only after that error, or when its connection ends. So the node
//! closes the sink's connection instead of sending an error after which the sink should retry.

use super::clients::Client;
use super::counters::Counters;

/// The name that the sink gives its connection.
const SINK: &str = "debezium:redis:sink";

/// The first words of the errors that are temporary, or that leave the outcome unknown.
const PASSING: [&str; 7] =
    ["BUSY", "CLUSTERDOWN", "DAMAGED", "DISKFULL", "FULL", "TRYAGAIN", "UNKNOWN"];

/// If the client is Debezium's Redis sink, which would take this temporary error for a success, makes
/// its connection end without further replies. The sink then sends its events again.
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
