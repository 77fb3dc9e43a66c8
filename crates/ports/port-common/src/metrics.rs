//! Metrics: observations, and the page `/metrics`. Never asks the shards anything: their status is
//! handed in.

mod busiest;
mod disk;
mod facts;
mod failed_calls;
pub mod figures;
mod groups;
mod losses;
mod meter;
mod metric;
mod observations;
mod page;
mod read_streams;
mod refusals;
mod series;
mod subjects;
mod table;
mod text;
mod troubles;

pub use busiest::Busiest;
pub use disk::TimedDisk;
pub use facts::{Facts, resident_bytes};
pub use failed_calls::observe_failure;
pub use groups::{Groups, reached_pending_max};
pub use meter::Meter;
pub use observations::{
    CERTIFICATE_EXPIRY, LATENCY_BOUNDS, STARTED_AT, observe_backup, observe_request,
    observe_requests,
};
pub use observations::{
    observe_connection_closed, observe_connection_opened, observe_dropped_log_line,
};
pub use page::page;
pub use refusals::{observe_connection_refused, observe_dropped_event, observe_error_reply};
pub use subjects::Port;
use table::METRICS;
use text::Page;

/// The page `/metrics`. Without `facts`, while the data is being opened, it has no metrics of the
/// node and its shards. It names only the streams for which `sees` holds.
pub fn render(facts: Option<&Facts>, groups: &Groups, sees: &dyn Fn(&[u8]) -> bool) -> String {
    let mut page = Page::default();
    let groups = groups.labelled(sees);
    METRICS.iter().for_each(|metric| metric.show(&mut page, facts, &groups, sees));
    page.into_text()
}

/// The page for a client whose rights a node can't check before its data is open. It tells no more
/// than `/readyz` does.
pub fn render_not_ready() -> String {
    let mut page = Page::default();
    let ready = METRICS.iter().filter(|metric| matches!(metric.source, metric::Source::Ready));
    ready.for_each(|metric| metric.show(&mut page, None, &Default::default(), &|_| false));
    page.into_text()
}

#[cfg(test)]
mod tests;
