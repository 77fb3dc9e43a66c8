//! Writes Prometheus's text format, version 0.0.4. This module does not decide what is counted.
//!
//! The crate `prometheus-client` writes OpenMetrics instead: there the type line of a counter has its
//! name without `_total`, so readers of this format would take every counter for untyped.

use std::fmt::{Display, Write};

use super::metric::Metric;

/// Builds the text of `/metrics` line by line. The lines of one metric must follow each other.
#[derive(Debug, Default)]
pub(super) struct Page {
    text: String,
    /// The metric whose help and type were written last. They are written once.
    headed: &'static str,
}

impl Page {
    /// Adds a value. `labels` are made by [`label`] and joined by commas.
    pub(super) fn value(&mut self, metric: &Metric, labels: &str, value: impl Display) {
        self.head(metric);
        self.line(metric.name, labels, value);
    }

    /// Adds a histogram. `counts` has one more element than `bounds`: the last counts the values above the
    /// highest bound.
    pub(super) fn histogram(
        &mut self,
        metric: &Metric,
        labels: &str,
        bounds: &[f64],
        counts: &[u64],
        sum: f64,
    ) {
        self.head(metric);
        let name = metric.name;
        let mut below = 0;
        for (index, count) in counts.iter().enumerate() {
            below += count;
            let bound = bounds.get(index).map_or_else(|| "+Inf".to_owned(), f64::to_string);
            let comma = if labels.is_empty() { "" } else { "," };
            let labels = format!("{labels}{comma}{}", label("le", &bound));
            self.line(&format!("{name}_bucket"), &labels, below);
        }
        self.line(&format!("{name}_sum"), labels, sum);
        self.line(&format!("{name}_count"), labels, below);
    }

    pub(super) fn into_text(self) -> String {
        self.text
    }

    fn head(&mut self, metric: &Metric) {
        let Metric { name, help, source } = metric;
        if self.headed != *name {
            let kind = source.kind();
            let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}");
            self.headed = name;
        }
    }

    fn line(&mut self, name: &str, labels: &str, value: impl Display) {
        let _ = match labels {
            "" => writeln!(self.text, "{name} {value}"),
            labels => writeln!(self.text, "{name}{{{labels}}} {value}"),
        };
    }
}

/// Formats a Prometheus label as `name="value"`, with the value escaped.
pub(super) fn label(name: &str, value: &str) -> String {
    let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    format!("{name}=\"{value}\"")
}

/// The longest stream or group name that is used unchanged as a label value.
const NAME_BYTES_MAX: usize = 200;

/// How many leading characters of a name are kept before the digest in a shortened label value.
const HEAD_CHARS: usize = 80;

/// Stands between the head of a name and its digest. A name that contains it gets a digest, too, so
/// that no name can have the label of another one.
const DIGEST_MARK: char = '…';

/// A label for the name of a stream or a group: of bounded size, and different for any two names.
pub(super) fn name_label(name: &str, value: &[u8]) -> String {
    let head: String = match std::str::from_utf8(value) {
        Ok(text) if text.len() <= NAME_BYTES_MAX && !text.contains(DIGEST_MARK) => {
            return label(name, text);
        }
        Ok(text) => text.chars().take(HEAD_CHARS).collect(),
        Err(_) => value.escape_ascii().take(HEAD_CHARS).map(char::from).collect(),
    };
    let digest = sha1_smol::Sha1::from(value).digest();
    label(name, &format!("{head}{DIGEST_MARK}{digest}"))
}
