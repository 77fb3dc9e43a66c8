//! A line over the last seconds, as SVG.

use std::time::Duration;

use maud::{Markup, html};

/// The time that a chart spans.
pub(crate) const WINDOW: Duration = Duration::from_secs(60);

const WIDTH: f64 = 300.0;
const HEIGHT: f64 = 80.0;

/// `points` are values with their ages, the oldest first. `shown` gives a value its unit.
pub(crate) fn chart(title: &str, points: &[(Duration, f64)], shown: fn(f64) -> String) -> Markup {
    let peak = points.iter().map(|(_, value)| *value).fold(0.0, f64::max);
    let top = (peak * 1.15).max(f64::MIN_POSITIVE);
    let x = |age: &Duration| WIDTH * (1.0 - age.div_duration_f64(WINDOW)).max(0.0);
    let place = |(age, value): &(Duration, f64)| {
        format!("{:.1},{:.1}", x(age), (HEIGHT - 1.0) * (1.0 - value / top))
    };
    let line = points.iter().map(place).collect::<Vec<_>>().join(" ");
    html! {
        figure.chart {
            figcaption {
                span.label { (title) }
                strong { (points.last().map_or("…".to_owned(), |(_, value)| shown(*value))) }
            }
            svg viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none" aria-hidden="true" {
                @if let Some(((first, _), (last, _))) = points.first().zip(points.last()) {
                    polygon points=(format!("{:.1},{HEIGHT} {line} {:.1},{HEIGHT}", x(first), x(last))) {}
                    polyline points=(line) {}
                }
            }
            div.axis { span { "last " (WINDOW.as_secs()) " s" } span { "peak " (shown(peak)) } }
        }
    }
}
