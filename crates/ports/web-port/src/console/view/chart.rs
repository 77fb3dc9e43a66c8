//! Draws a line chart of the last minute's values as SVG.

use std::time::Duration;

use maud::{Markup, html};

/// The longest time that a chart spans.
pub(crate) const WINDOW: Duration = Duration::from_secs(60);

/// The shortest time that a chart spans. Sampling begins when somebody looks, so a chart starts short and
/// grows.
const SPAN_MIN: Duration = Duration::from_secs(5);

/// The size of the drawing. The style sheet stretches it.
const WIDTH: f64 = 300.0;
const HEIGHT: f64 = 80.0;

/// The top of a chart, as a multiple of its peak.
const HEADROOM: f64 = 1.15;

/// Renders a line chart. `points` are values with their ages, oldest first. `shown` formats a value with
/// its unit.
pub(crate) fn chart(title: &str, points: &[(Duration, f64)], shown: fn(f64) -> String) -> Markup {
    let peak = points.iter().map(|(_, value)| *value).fold(0.0, f64::max);
    let span = points.first().map_or(SPAN_MIN, |(age, _)| SPAN_MIN.max(*age));
    let latest = points.last().map_or("…".to_owned(), |(_, value)| shown(*value));
    let view_box = format!("0 0 {WIDTH} {HEIGHT}");
    html! {
        figure.chart {
            figcaption {
                span.label { (title) }
                strong { (latest) }
            }
            svg viewBox=(view_box) preserveAspectRatio="none" aria-hidden="true" {
                (line_and_area(points, span, peak))
            }
            div.axis {
                span { "last " (span.as_secs_f64().ceil()) " s" }
                span { "peak " (shown(peak)) }
            }
        }
    }
}

fn line_and_area(points: &[(Duration, f64)], span: Duration, peak: f64) -> Markup {
    let (Some((oldest, _)), Some((newest, _))) = (points.first(), points.last()) else {
        return Markup::default();
    };
    let top = f64::max(peak * HEADROOM, f64::MIN_POSITIVE);
    let place = |age: Duration, value: f64| {
        let x = WIDTH * (1.0 - age.div_duration_f64(span));
        let y = HEIGHT * (1.0 - value / top);
        format!("{x:.1},{y:.1}")
    };
    let places: Vec<String> = points.iter().map(|(age, value)| place(*age, *value)).collect();
    let line = places.join(" ");
    let area = format!("{} {line} {}", place(*oldest, 0.0), place(*newest, 0.0));
    html! {
        polygon points=(area) {}
        polyline points=(line) {}
    }
}
