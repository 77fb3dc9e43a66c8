//! Prints a list as a table or as lines of JSON, while it arrives.

use std::pin::pin;
use std::time::Duration;

use futures::{Stream, StreamExt};
use serde_json::Value;
use weir_client::Error;

use crate::out;

/// A longer list becomes several tables, so that it is never in memory as a whole.
const TABLE_ROWS: usize = 10_000;

/// An item of a list.
pub(super) trait Row {
    const HEAD: &[&str];
    /// The note for a list without items.
    const EMPTY: &str;

    fn cells(&self) -> Vec<String>;
    fn json(&self) -> Value;
}

pub(super) async fn print<R: Row>(
    rows: impl Stream<Item = Result<R, Error>>,
    json: bool,
) -> Result<(), Error> {
    let mut chunks = pin!(rows.chunks(TABLE_ROWS));
    let mut is_empty = true;
    while let Some(rows) = chunks.next().await {
        print_rows(&rows.into_iter().collect::<Result<Vec<_>, _>>()?, json);
        is_empty = false;
    }
    if is_empty {
        out::note(R::EMPTY);
    }
    Ok(())
}

pub(super) fn print_rows<R: Row>(rows: &[R], json: bool) {
    if json {
        rows.iter().for_each(|row| out::print(row.json()))
    } else {
        out::print(out::table(R::HEAD, &rows.iter().map(R::cells).collect::<Vec<_>>()))
    }
}

/// Prints the number of entries for each action of a command, as `verb: count` lines or as JSON.
pub(super) fn print_counts(counts: &[(&str, u64)], json: bool) {
    if json {
        out::print(counts.iter().copied().collect::<Value>())
    } else {
        counts.iter().for_each(|(verb, count)| out::print(format!("{verb}: {count}")))
    }
}

/// A cell for a value that may be missing.
pub(super) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// A duration in the form that arguments take.
pub(super) fn duration(duration: Duration) -> String {
    const DAY_SECONDS: u64 = 86_400;
    let days = duration.as_secs() / DAY_SECONDS;
    // The library would write 90 days as months and a fraction of a day.
    let rest = duration - Duration::from_secs(days * DAY_SECONDS);
    let text = humantime::format_duration(rest).to_string().replace(' ', "");
    match days {
        0 => text,
        _ if rest.is_zero() => format!("{days}d"),
        _ => format!("{days}d{text}"),
    }
}
