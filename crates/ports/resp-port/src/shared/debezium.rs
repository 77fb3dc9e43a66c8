//! Debezium Server's Redis sink takes every reply to XADD for a success, except Redis's own error about
//! memory. It sends its events again only after that error, or when its connection ends. So the node
//! closes the sink's connection instead of sending an error after which the sink should retry.

use port_common::metrics;

use super::clients::Client;
use super::counters::Counters;

/// The name that the sink gives its connection.
const SINK: &str = "debezium:redis:sink";

/// The first words of the errors that are temporary, that leave the outcome unknown, or that a new connection may not get.
const PASSING: [&str; 9] = [
    "BUSY",
    "CLUSTERDOWN",
    "DAMAGED",
    "DISKFULL",
    "FULL",
    "NOAUTH",
    "READONLY",
    "TRYAGAIN",
    "UNKNOWN",
];

/// If the client is Debezium's Redis sink, makes its connection end without further replies, so that it sends its events
/// again. If that can't help, counts the event that the sink drops.
pub(super) fn check_error(counters: &Counters, client: &Client, error: &str) {
    let code = error.split(' ').next().unwrap_or_default();
    if code == "OOM" || client.name() != SINK {
        return;
    }
    if PASSING.contains(&code) {
        client.withhold_replies();
        if counters.withheld_errors.add_and_should_log() {
            tracing::warn!(
                client = %client.address,
                error,
                "closed Debezium's connection in place of an error, so that it sends its events again"
            );
        }
    } else if !client.are_replies_withheld() && metrics::observe_dropped_event().is_power_of_two() {
        tracing::warn!(client = %client.address, error, "Debezium drops an event after this error");
    }
}
