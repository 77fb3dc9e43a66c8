//! The result of the demonstration: compares the workers' counts with the event log and checks
//! every entry.

use std::collections::BTreeMap;
use std::io;

use super::history::History;
use super::progress::{COMMITS, Counts, FILES, Shared};
use crate::bench::commands;
use crate::command_error::CommandError;
use crate::out;
use resp_load::Connection;

/// The most directories in the table. The others are added up in one row.
const ROWS_MAX: usize = 15;
/// The number of entries in one read.
const PAGE: usize = 1_000;

/// Reads the streams, prints the results, and fails if an entry is lost or duplicated or a count
/// differs.
pub(super) async fn judge(
    history: &History,
    addresses: &[String],
    shared: &Shared,
) -> Result<(), CommandError> {
    let stored = stored(&addresses[0]).await;
    let stored =
        stored.map_err(|error| CommandError::machine(format!("{}: {error}", addresses[0])))?;
    let progress = shared.borrow();
    out::print("");
    out::print(compare(history, &progress));
    out::print("");
    let lost = lost(history, &stored, &progress);
    let doubled = doubled(&stored, &progress);
    let counts = [
        ("appended", progress.appended.to_string()),
        ("acknowledged", progress.acknowledged.to_string()),
        ("delivered", progress.delivered.to_string()),
        ("redelivered", progress.redelivered.to_string()),
        ("lost", lost.to_string()),
        ("doubled", doubled.to_string()),
        ("longest pause", format!("{:.2} s", progress.longest_pause.as_secs_f64())),
    ];
    for (name, value) in counts {
        out::print(format!("{name:<14}{value:>10}"));
    }
    let equal = progress.lines == history.lines && progress.commits == history.commits;
    match (equal, lost, doubled) {
        (true, 0, 0) => {
            out::print("\nthe counts are equal: nothing was lost, nothing was counted twice");
            Ok(())
        }
        _ => Err(CommandError::request("counts differ, or entries were lost or doubled")),
    }
}

/// How often each entry is in the streams, by its number.
async fn stored(address: &str) -> io::Result<BTreeMap<u64, u32>> {
    let mut connection = Connection::open(address).await?;
    let mut stored = BTreeMap::new();
    for stream in [COMMITS, FILES] {
        let mut after: Option<String> = None;
        loop {
            let page = commands::range(&mut connection, stream, after.as_deref(), PAGE).await?;
            let Some(last) = page.last() else { break };
            after = Some(last.id.clone());
            for entry in &page {
                let number = entry.fields.iter().find(|(name, _)| &name[..] == b"n");
                let text = number.map(|(_, value)| String::from_utf8_lossy(value).into_owned());
                if let Some(number) = text.and_then(|text| text.parse().ok()) {
                    *stored.entry(number).or_default() += 1;
                }
            }
        }
    }
    Ok(stored)
}

/// The number of entries that are missing in the streams or were not counted by a worker.
fn lost(history: &History, stored: &BTreeMap<u64, u32>, progress: &Counts) -> usize {
    let all = 0..history.entries.len() as u64;
    all.filter(|n| !stored.contains_key(n) || !progress.counted.contains_key(n)).count()
}

/// The number of entries stored more than once, plus the number of entries that the workers counted more than
/// once.
fn doubled(stored: &BTreeMap<u64, u32>, progress: &Counts) -> usize {
    let twice = |times: &BTreeMap<u64, u32>| times.values().filter(|times| **times > 1).count();
    twice(stored) + twice(&progress.counted)
}

/// The table that compares the event log with the counts.
fn compare(history: &History, progress: &Counts) -> String {
    let mut names: Vec<&String> = history.lines.keys().chain(progress.lines.keys()).collect();
    let log = |name: &String| history.lines.get(name).copied().unwrap_or(0);
    let weir = |name: &String| progress.lines.get(name).copied().unwrap_or(0);
    names.sort_by_key(|name| (std::cmp::Reverse(log(name)), (*name).clone()));
    names.dedup();
    let row = |name: String, log: u64, weir: u64| {
        let equal = if log == weir { "equal" } else { "DIFFERS" };
        vec![name, log.to_string(), weir.to_string(), equal.to_owned()]
    };
    let shown = names.len().min(ROWS_MAX);
    let mut rows: Vec<Vec<String>> =
        names[..shown].iter().map(|name| row((*name).clone(), log(name), weir(name))).collect();
    let rest = &names[shown..];
    if !rest.is_empty() {
        let log = rest.iter().map(|n| log(n)).sum();
        let weir = rest.iter().map(|n| weir(n)).sum();
        rows.push(row(format!("{} others", rest.len()), log, weir));
    }
    rows.push(row("(commits)".to_owned(), history.commits, progress.commits));
    out::table(&["lines changed in", history.source(), "weir", ""], &rows)
}

/// Prints commands to try next.
pub(super) fn print_next_steps() {
    // The name as the user typed it, because the program may not be in PATH.
    let weir = std::env::args().next().unwrap_or_else(|| "weir".to_owned());
    out::print(format!(
        "\nAll nodes are stopped. Next steps:\n\
         \x20 {weir} dev      # starts a cluster; then, in another terminal:\n\
         \x20 redis-cli -p 6379 XADD orders '*' item 7      # or port 6389, 6399\n\
         \x20 python3 -c \"import redis; print(redis.Redis().xadd('orders', {{'item': 8}}))\"\n\
         \x20 kill -9 <pid of a node>; redis-cli -p 6389 XRANGE orders - +",
    ));
}

#[cfg(test)]
mod tests {
    use super::super::history;
    use super::*;

    fn counted(numbers: &[u64]) -> BTreeMap<u64, u32> {
        let mut times = BTreeMap::new();
        numbers.iter().for_each(|number| *times.entry(*number).or_default() += 1);
        times
    }

    #[test]
    fn missing_and_duplicate_entries_are_found_in_streams_and_counts() {
        let log = "\u{1}a\tAnn\tOne\n\n1\t1\tsrc/a.rs\n2\t0\tsrc/b.rs\n";
        let history = history::of_text(log);
        let progress = Counts { counted: counted(&[0, 1, 2]), ..Counts::default() };
        assert_eq!(lost(&history, &counted(&[0, 1, 2]), &progress), 0);
        assert_eq!(lost(&history, &counted(&[0, 2]), &progress), 1);
        let progress = Counts { counted: counted(&[0, 1, 1]), ..Counts::default() };
        assert_eq!(lost(&history, &counted(&[0, 1, 2]), &progress), 1);
        assert_eq!(doubled(&counted(&[0, 1, 2, 2]), &progress), 2);
        assert!(compare(&history, &progress).contains("DIFFERS"));
    }
}
