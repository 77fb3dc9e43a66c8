//! The result of a benchmark: rate, latencies and errors, as text with a histogram or as JSON.

use resp_load::Report;
use serde_json::json;

use crate::out;

/// The width of the longest bar of the histogram.
const BAR_WIDTH: u64 = 50;

/// The result as a line of JSON.
pub(crate) fn json(report: &Report) -> String {
    json!({
        "acknowledged": report.done_count(),
        "seconds": report.duration.as_secs_f64(),
        "per_second": report.per_second(),
        "p50_ms": report.percentile_ms(0.5),
        "p99_ms": report.percentile_ms(0.99),
        "p999_ms": report.percentile_ms(0.999),
        "max_ms": report.latencies_us.max() as f64 / 1000.0,
        "errors": report.errors,
        "acknowledged_each_second": report.each_second,
        "held_back": report.held_back,
    })
    .to_string()
}

/// The result as text.
pub(crate) fn text(report: &Report) -> String {
    let mut lines = vec![
        format!(
            "{} appends acknowledged in {:.0} s: {:.0} a second, {} errors",
            report.done_count(),
            report.duration.as_secs_f64(),
            report.per_second(),
            report.errors_count(),
        ),
        format!(
            "latency  p50 {:.2} ms   p99 {:.2} ms   p99.9 {:.2} ms   max {:.2} ms",
            report.percentile_ms(0.5),
            report.percentile_ms(0.99),
            report.percentile_ms(0.999),
            report.latencies_us.max() as f64 / 1000.0,
        ),
    ];
    if report.held_back > 0 {
        let count = report.held_back;
        lines.push(format!("  {count} appends of the rate were not sent: the pipelines were full"));
    }
    lines.extend(report.errors.iter().map(|(text, count)| format!("  {count} x {text}")));
    if !report.latencies_us.is_empty() {
        lines.push(String::new());
        lines.push(histogram(report));
    }
    lines.join("\n")
}

/// A histogram of the latencies whose buckets double in width.
fn histogram(report: &Report) -> String {
    let buckets: Vec<(u64, u64)> = report
        .latencies_us
        .iter_log(62, 2.0)
        .map(|step| (step.value_iterated_to(), step.count_since_last_iteration()))
        .skip_while(|(_, count)| *count == 0)
        .collect();
    let max = buckets.iter().map(|(_, count)| *count).max().unwrap_or(1).max(1);
    let rows: Vec<Vec<String>> = buckets
        .iter()
        .map(|(bound_us, count)| {
            let width = (count * BAR_WIDTH).div_ceil(max);
            let share = *count as f64 * 100.0 / report.done_count() as f64;
            let bar = "#".repeat(usize::try_from(width).unwrap_or(0));
            let bound = format!("<= {:.2} ms", *bound_us as f64 / 1000.0);
            vec![bound, format!("{share:.1}%"), bar]
        })
        .collect();
    out::table(&["latency", "share", ""], &rows)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn report() -> Report {
        let mut report = Report::new(Duration::from_secs(2));
        for ms in 1..=100u64 {
            let at = if ms <= 60 { 0 } else { 1 };
            report.done(Duration::from_secs(at), Duration::from_millis(ms));
        }
        report.error("BUSY over a limit");
        report.held_back = 7;
        report
    }

    #[test]
    fn rate_and_percentiles_count_acknowledged_appends() {
        let json: serde_json::Value = serde_json::from_str(&json(&report())).unwrap();
        assert_eq!(json["acknowledged"], 100);
        assert_eq!(json["per_second"], 50.0);
        assert!((json["p50_ms"].as_f64().unwrap() - 50.0).abs() < 0.1, "{json}");
        assert!((json["p99_ms"].as_f64().unwrap() - 99.0).abs() < 0.1, "{json}");
        assert_eq!(json["errors"]["BUSY over a limit"], 1);
        assert_eq!(json["acknowledged_each_second"], serde_json::json!([60, 40]));
        assert_eq!(json["held_back"], 7);
    }

    #[test]
    fn the_text_has_counts_errors_and_a_histogram() {
        let text = text(&report());
        assert!(text.contains("100 appends acknowledged in 2 s: 50 a second, 1 errors"), "{text}");
        assert!(text.contains("<= 126.97 ms  37.0%"), "{text}");
        assert!(text.contains("  1 x BUSY over a limit"), "{text}");
        assert!(text.contains("  7 appends of the rate were not sent"), "{text}");
    }
}
