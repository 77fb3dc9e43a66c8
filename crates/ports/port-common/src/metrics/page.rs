//! The table of metrics as docs/reference/metrics.md shows it.

use super::observations::LATENCY_BOUNDS;
use super::table::METRICS;

/// Renders the reference of all metrics as a Markdown table, followed by the histograms' bucket bounds.
pub fn page() -> String {
    let mut page = "\n| metric | type | labels | meaning |\n|---|---|---|---|\n".to_owned();
    for metric in METRICS {
        let labels: Vec<String> =
            metric.source.labels().iter().map(|label| format!("`{label}`")).collect();
        let name = metric.name;
        let kind = metric.source.kind();
        let labels = labels.join(", ");
        page.push_str(&format!("| `{name}` | {kind} | {labels} | {} |\n", metric.help));
    }
    let bounds = LATENCY_BOUNDS.map(|bound| bound.to_string()).join(", ");
    page.push_str(&format!("\nUpper bounds of the histograms' buckets, in seconds: {bounds}.\n"));
    page
}
