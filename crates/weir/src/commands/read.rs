//! `weir read`: prints the entries of a stream.

use std::io::{self, ErrorKind, Write};

use futures::TryStreamExt;
use weir_client::{Client, Description, Entry, EntryId, EntryPage, Error, Follow, Range, Search};

use super::cluster;
use super::progress::Progress;
use crate::cli;
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::block_on;
use port_common::entry_json;

pub(crate) fn run(args: &cli::Read) -> Result<(), CommandError> {
    let range = Range {
        stream: args.stream.clone().into(),
        start: args
            .from
            .as_deref()
            .map(|text| cli::values::position(text, 0))
            .transpose()
            .map_err(invalid)?,
        end: args.to.as_deref().map(cli::values::last_position).transpose().map_err(invalid)?,
        limit: args.limit,
        reverse: args.reverse,
        allows_gaps: allows_gaps(args),
    };
    if range.start.zip(range.end).is_some_and(|(start, end)| start > end) {
        out::note("warning: the range is empty; --from is its older end, also with --reverse");
    }
    if args.limit == Some(0) {
        return Ok(());
    }
    block_on(async {
        let client = cluster::connect(&args.cluster).await?;
        let stream = describe(&client, args).await?;
        for position in range.start.into_iter().chain(range.end) {
            stream
                .iter()
                .filter_map(|it| cli::values::implausible_time_warning(position, it.last_id))
                .for_each(out::note);
        }
        if args.follow {
            follow(&client, args, range).await
        } else {
            print(&client, args, range, stream.map(|it| it.length)).await
        }
    })
}

/// A read that resumes at an id must miss nothing. One that begins at a time only warns.
fn allows_gaps(args: &cli::Read) -> bool {
    let is_id = |text: &str| text.contains('-') && text.trim().parse::<EntryId>().is_ok();
    args.allow_gaps || !args.from.as_deref().is_some_and(is_id)
}

fn failed(args: &cli::Read, error: &Error) -> CommandError {
    let failed = cluster::failed(&args.cluster, error);
    match error {
        Error::NotFound(detail)
            if detail.reason == "TRIMMED"
                || detail.reason == "POSITION_LOST" && args.until.is_none() =>
        {
            failed.with_hint("--allow-gaps reads on")
        }
        _ => failed,
    }
}

/// The client takes an empty text for an option that is not set.
fn invalid(error: impl ToString) -> CommandError {
    CommandError::request(error.to_string())
}

/// `length` is that of the whole stream, if it is known.
async fn print(
    client: &Client,
    args: &cli::Read,
    range: Range,
    length: Option<u64>,
) -> Result<(), CommandError> {
    let length = length.filter(|_| range.start.or(range.end).is_none());
    let mut progress = match args.filter.as_ref().or(args.having.as_ref()) {
        Some(_) => Progress::new("searched", length),
        None => Progress::new("read", length.into_iter().chain(range.limit).min()),
    };
    let mut examined_count = 0;
    let search = args.filter.iter().fold(Search::of(range), Search::containing);
    let search = args.having.iter().fold(search, Search::having);
    let mut pages = client.search(search);
    loop {
        let next = cluster::report_delay(pages.try_next(), cluster::obstacle(client)).await;
        let Some(page) = next.map_err(|error| failed(args, &error))? else {
            break;
        };
        if let Err(error) = progress.suspend(|| write(args, &page)) {
            return write_failed(&error);
        }
        examined_count += page.examined_count;
        progress.set(examined_count);
    }
    progress.finish();
    Ok(())
}

/// Prints entries as they are appended, up to `--limit` or `--until`.
async fn follow(client: &Client, args: &cli::Read, range: Range) -> Result<(), CommandError> {
    if !range.allows_gaps {
        // A follower takes the id before `5-0` for a time, and would not notice that the stream ends before it.
        let first = client.range(range.clone().limit(1)).try_next().await;
        first.map_err(|error| failed(args, &error))?;
    }
    let after = range.start.and_then(EntryId::previous).unwrap_or(EntryId::MIN);
    let mut left = range.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
    let follow = args.filter.iter().fold(Follow::of(range.stream).after(after), Follow::containing);
    let follow = args.having.iter().fold(follow, Follow::having);
    let follow = args.until.iter().fold(follow, Follow::until);
    let mut pages = client.follow(if allows_gaps(args) { follow.allow_gaps() } else { follow });
    while left > 0
        && let Some(mut page) = pages.try_next().await.map_err(|error| failed(args, &error))?
    {
        match page.position_lost {
            Some(EntryId::MIN) => out::note("warning: the stream was deleted or has expired"),
            Some(id) => out::note(format!(
                "warning: the stream ends at {id}, before the position of this read"
            )),
            None => {}
        }
        page.entries.truncate(left);
        left -= page.entries.len();
        if let Err(error) = write(args, &page) {
            return write_failed(&error);
        }
    }
    Ok(())
}

pub(super) fn warn_if_trimmed(page: &EntryPage) {
    if let Some(id) = page.trimmed_id {
        out::note(format!("warning: entries up to {id} were trimmed, and are missing"));
    }
}

fn write(args: &cli::Read, page: &EntryPage) -> io::Result<()> {
    warn_if_trimmed(page);
    let lines = Vec::from_iter(page.entries.iter().filter_map(|entry| line(args, entry)));
    io::stdout().write_all(&lines.concat())
}

/// The result after writing to stdout failed. A closed pipe is no error: its reader has seen
/// enough.
fn write_failed(error: &io::Error) -> Result<(), CommandError> {
    match error.kind() {
        ErrorKind::BrokenPipe => Ok(()),
        _ => Err(CommandError::machine(format!("cannot write the entries: {error}"))),
    }
}

/// `None` if the stream does not exist, or if the user may only read it.
async fn describe(client: &Client, args: &cli::Read) -> Result<Option<Description>, CommandError> {
    let description = client.describe(args.stream.clone());
    match cluster::report_delay(description, cluster::obstacle(client)).await {
        Ok(stream) => Ok(Some(stream)),
        // Reading would fail in the same way after another timeout.
        Err(error @ Error::Unavailable(_)) => Err(cluster::failed(&args.cluster, &error)),
        Err(Error::NotFound(_)) => {
            let name = out::word(args.stream.as_bytes());
            out::note(format!(
                "warning: the stream {name} does not exist; `weir stream ls` lists the streams"
            ));
            Ok(None)
        }
        Err(_) => Ok(None),
    }
}

/// The output for an entry; `None` if it lacks the field that was asked for.
fn line(args: &cli::Read, entry: &Entry) -> Option<Vec<u8>> {
    let mut line = match &args.field {
        Some(name) => entry.value(name)?.to_vec(),
        None if args.json => entry_json::line(entry.id, &entry.fields).into_bytes(),
        None => text(entry).into_bytes(),
    };
    line.push(b'\n');
    Some(line)
}

/// Formats an entry as its id and `name=value` pairs. Special characters are escaped as in Rust.
fn text(entry: &Entry) -> String {
    format!("{} {}", entry.id, out::fields(&entry.fields))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn ambiguous_values_are_quoted() {
        let fields = [("a", "1"), ("b", "two words"), ("c", ""), ("d", "x=y\n")];
        let fields = fields.map(|(name, value)| (name.into(), value.into())).to_vec();
        let entry = Entry { id: EntryId::new(1, 2), fields };
        assert_eq!(text(&entry), r#"1-2 a=1 b="two words" c="" d="x=y\n""#);
        assert_eq!(out::word(&Bytes::from_static(b"\xff\x00")), r#""\xff\x00""#);
    }

    #[test]
    fn milliseconds_alone_are_a_valid_id() {
        assert_eq!(cli::values::position("7", 0), Ok(EntryId::new(7, 0)));
        assert_eq!(cli::values::position("7-3", 0), Ok(EntryId::new(7, 3)));
        assert!(cli::values::position("7-", 0).is_err());
    }
}
