//! `weir append`: appends one entry from the arguments or many from stdin.

mod atomic;
mod csv;
mod decode;
mod error;
mod input;
mod json;
mod kept_ids;
mod later;
mod record;
mod sending;

use std::io::Write;
use std::sync::mpsc::Receiver;

use futures::{Stream, StreamExt};
use weir_client::{Append, Client, EntryId, Error, Trim};

use super::cluster;
use super::progress::Progress;
use crate::cli;
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::block_on;
use port_common::entry_json::Fields;
use record::InputPosition;

pub(crate) fn run(args: &cli::Append) -> Result<(), CommandError> {
    let fields = fields_in_arguments(args)?;
    block_on(async {
        let client = cluster::connect(&args.cluster).await?;
        match (args.later.schedule(&args.stream), fields) {
            (Some(blank), fields) => later::run(&client, args, &blank, fields).await,
            (None, fields) if args.together.atomic => atomic::run(&client, args, fields).await,
            (None, Some(fields)) => append_one(&client, args, fields).await,
            (None, None) => append_input(&client, args).await,
        }
    })
}

/// The entry's fields from the command line; `None` if the entries come from stdin.
fn fields_in_arguments(args: &cli::Append) -> Result<Option<Fields>, CommandError> {
    let (pairs, rest) = args.fields.as_chunks::<2>();
    if let [name] = rest {
        return Err(CommandError::request(format!(
            "`{name}` has no value: write names and values alternately"
        )));
    }
    if let Some([name, value]) = pairs.iter().find(|pair| pair.iter().all(|it| it.contains('='))) {
        out::note(format!(
            "hint: `{name}` is taken as a name, and `{value}` as its value; for two fields, write a \
             space instead of each ="
        ));
    }
    let fields = pairs.iter().map(|[name, value]| (name.clone().into(), value.clone().into()));
    Ok((!pairs.is_empty()).then(|| fields.collect()))
}

async fn append_one(
    client: &Client,
    args: &cli::Append,
    fields: Fields,
) -> Result<(), CommandError> {
    let append = Append { fields, ..template(args) };
    let appended = cluster::report_delay(client.append(append), cluster::obstacle(client)).await;
    let id = appended.map_err(|error| cluster::failed(&args.cluster, &error))?;
    out::print(id);
    Ok(())
}

async fn append_input(client: &Client, args: &cli::Append) -> Result<(), CommandError> {
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let (entries, ending) = input::entries(args, template(args))?;
    // Results arrive in the order of the entries, so the n-th result belongs to the n-th place.
    let (sent, places) = std::sync::mpsc::channel();
    let appends = entries.map(move |(place, append)| {
        let _ = sent.send(place);
        append
    });
    let mut results = sending::results(client, args, appends.take_until(stopped).boxed());
    let mut stop = Some(stop);
    let mut summary = Summary::default();
    let mut progress = Progress::new("appended", None);
    let mut stdout = std::io::BufWriter::new(std::io::stdout().lock());
    while let Some((place, result)) = next_result(client, &mut results, &places).await {
        match summary.add(place, result) {
            Some(id) => {
                progress.add();
                if args.ids {
                    out::note_written(writeln!(stdout, "{id}"));
                }
            }
            // Send no more entries, but wait for the results of those already sent.
            None => drop(stop.take()),
        }
    }
    out::note_written(stdout.flush());
    progress.finish();
    match summary.failed(args) {
        Some(failed) if summary.has_gaps() => Err(failed),
        Some(failed) => Err(input::resumable(failed, args, summary.appended_before)),
        None => ending
            .result()
            .await
            .map_err(|failed| input::resumable(failed, args, summary.appended_before)),
    }
}

/// Waits for the next append's result, and returns it with the entry's place in the input. Prints a note if the
/// cluster is slow, but not while it waits for stdin.
async fn next_result(
    client: &Client,
    results: &mut (impl Stream<Item = Result<EntryId, Error>> + Unpin),
    places: &Receiver<InputPosition>,
) -> Option<(InputPosition, Result<EntryId, Error>)> {
    let mut place = None;
    loop {
        let result = tokio::time::timeout(cluster::DELAY_REPORTED, results.next()).await;
        let was_waiting = place.is_some();
        place = place.or_else(|| places.try_recv().ok());
        match result {
            Ok(result) => return Some((place?, result?)),
            // An entry that was sent during the last wait gets one more before the delay is
            // reported.
            Err(_) if was_waiting => {
                out::note(cluster::obstacle(client).await);
                return Some((place?, results.next().await?));
            }
            Err(_) => {}
        }
    }
}

/// The most failures that are reported one by one.
const REPORTED_MAX: usize = 20;

/// The results of the entries.
#[derive(Default)]
struct Summary {
    count: u64,
    /// The failures to report one by one, in order.
    failures: Vec<FailedRange>,
    /// The number of other entries that failed.
    more_failed: u64,
    /// The number of entries appended before the first failure.
    appended_before: u64,
    /// The number of entries appended after the first failure.
    appended_after: u64,
}

/// Consecutive entries that failed with the same error.
struct FailedRange {
    first: InputPosition,
    last: InputPosition,
    /// The position of this range's last entry among all results, counted from 1.
    last_result: u64,
    error: Error,
}

impl Summary {
    /// Records a result. Returns the id of an appended entry.
    fn add(&mut self, place: InputPosition, result: Result<EntryId, Error>) -> Option<EntryId> {
        self.count += 1;
        let number = self.count;
        let error = match result {
            Ok(id) => {
                if self.failures.is_empty() {
                    self.appended_before += 1;
                } else {
                    self.appended_after += 1;
                }
                return Some(id);
            }
            Err(error) => error,
        };
        // Every unknown outcome is reported: before repeating a line, the user must check whether
        // it was appended.
        let is_full = self.failures.len() >= REPORTED_MAX && !matches!(error, Error::Unknown(_));
        match self.failures.last_mut() {
            Some(range) if range.last_result + 1 == number && range.error == error => {
                range.last = place;
                range.last_result = number;
            }
            _ if is_full => self.more_failed += 1,
            _ => self.failures.push(FailedRange {
                first: place,
                last: place,
                last_result: number,
                error,
            }),
        }
        None
    }

    /// Whether an entry after the first failure was appended, or may have been.
    fn has_gaps(&self) -> bool {
        self.appended_after > 0
            || self.failures.iter().any(|it| matches!(it.error, Error::Unknown(_)))
    }

    /// The failures, one per line. The exit code is the greatest one, so an unknown outcome wins.
    fn failed(&self, args: &cli::Append) -> Option<CommandError> {
        let failed = |range: &FailedRange| {
            cluster::failed(&args.cluster, &range.error).with_context(&range.place())
        };
        let failures: Vec<CommandError> = self.failures.iter().map(failed).collect();
        let code = failures.iter().map(CommandError::exit_code).max()?;
        let mut text: Vec<String> = failures.iter().map(ToString::to_string).collect();
        if self.more_failed > 0 {
            text.push(format!("{} more entries failed", self.more_failed));
        }
        if self.appended_after > 0 {
            text.push(format!(
                "{} entries after the first of these were appended",
                self.appended_after
            ));
        }
        Some(CommandError::with_code(code, text.join("\n")))
    }
}

impl FailedRange {
    /// Describes where these entries are in the input, such as `lines 3 to 7`. Also says if their outcome is
    /// unknown.
    fn place(&self) -> String {
        let place = match (self.first, self.last) {
            (InputPosition::Line(first), InputPosition::Line(last)) if first != last => {
                format!("lines {first} to {last}")
            }
            (InputPosition::Listed(first), InputPosition::Listed(last)) if first != last => {
                format!("entries {first} to {last} of the list")
            }
            (place, _) => place.to_string(),
        };
        match self.error {
            Error::Unknown(_) => format!("{place} may or may not have been appended"),
            _ => place,
        }
    }
}

/// An append without fields, for every entry of this command.
fn template(args: &cli::Append) -> Append {
    let trim = args.keep_newest.map(Trim::NewestAbout);
    Append { trim, ..Append::to(args.stream.clone()) }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn every_failed_line_is_named_and_an_unknown_outcome_decides_the_exit_code() {
        let args = cli::Cli::parse_from(["weir", "append", "--stream", "s"]);
        let cli::Command::Append(args) = args.command else { panic!("another command") };
        let detail =
            |message: &str| weir_client::Detail { message: message.into(), ..Default::default() };
        let big = Error::Invalid(detail("too big"));
        let gone = Error::Unknown(detail("gone"));
        let mut summary = Summary::default();
        // The sixth line is blank.
        let results = [Ok(()), Err(&big), Ok(()), Err(&big), Err(&gone), Err(&gone)];
        for (line, result) in [1, 2, 3, 4, 5, 7].into_iter().zip(results) {
            let result = result.map(|()| EntryId::default()).map_err(Clone::clone);
            summary.add(InputPosition::Line(line), result);
        }
        let failed = summary.failed(&args).unwrap();
        assert_eq!(failed.exit_code(), 3);
        assert_eq!(
            failed.to_string(),
            "line 2: invalid: too big\n\
             line 4: invalid: too big\n\
             lines 5 to 7 may or may not have been appended: the outcome is unknown: gone\n\
             1 entries after the first of these were appended"
        );
    }
}
