//! Warnings about trouble that no call returns, such as a failed handler or an outage that a worker waits out.

use std::fmt::Arguments;
use std::io::{Write, stderr};

use tracing::subscriber::NoSubscriber;

/// Logs through `tracing`. In a program without a subscriber, the warning goes to the standard error instead.
pub(crate) fn warn(message: Arguments<'_>) {
    if tracing::dispatcher::get_default(|it| it.is::<NoSubscriber>()) {
        drop(writeln!(stderr(), "weir: {message}"));
    } else {
        tracing::warn!("{message}");
    }
}
