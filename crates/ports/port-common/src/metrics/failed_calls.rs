//! Counts the errors of gRPC and HTTP.

use super::refusals::count_error;
use super::subjects::Port;
use crate::failure::{CallFailure, Code};

/// Counts an error that a client of gRPC or HTTP gets.
pub fn observe_failure(port: Port, failure: &CallFailure) {
    // These two have problems of their own, which say more.
    let is_reported = matches!(failure.reason(), "BACKLOG_FULL" | "TOO_MANY_CONNECTIONS");
    count_error(port, failure.reason(), failure.code() == Code::ResourceExhausted && !is_reported);
}
