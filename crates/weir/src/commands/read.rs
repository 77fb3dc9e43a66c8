//! `weir read`: prints the entries of a stream.

use std::io::{self, ErrorKind, Write};

use futures::{FutureExt, StreamExt, TryStreamExt};
use weir_client::{Client, Entry, EntryId, Error, Range};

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
        start: args.from.as_deref().map(|text| id(text, 0)).transpose()?,
        end: args.to.as_deref().map(|text| id(text, u64::MAX)).transpose()?,
        limit: args.limit,
        reverse: args.reverse,
    };
    if args.limit == Some(0) {
        return Ok(());
    }
    block_on(async {
        let client = cluster::connect(&args.cluster).await?;
        if args.follow {
            follow(&client, args, range).await
        } else {
            print(&client, args, range).await
        }
    })
}

fn id(text: &str, seq: u64) -> Result<EntryId, CommandError> {
    cli::values::position(text, seq).map_err(|error| CommandError::request(error.to_string()))
}

async fn print(client: &Client, args: &cli::Read, range: Range) -> Result<(), CommandError> {
    let failed = |error: Error| cluster::failed(&args.cluster, &error);
    let total = match (&args.from, &args.to) {
        (None, None) => total(client, &range).await.map_err(failed)?,
        _ => range.limit,
    };
    let mut progress = Progress::new("read", total);
    let mut stdout = io::BufWriter::new(io::stdout().lock());
    let mut entries = client.range(range);
    loop {
        let next = cluster::report_delay(entries.try_next(), cluster::obstacle(client)).await;
        let Some(entry) = next.map_err(failed)? else { break };
        if let Err(error) = write(&mut stdout, args, &entry) {
            return write_failed(&error);
        }
        progress.add();
    }
    if let Err(error) = stdout.flush() {
        return write_failed(&error);
    }
    drop(stdout);
    progress.finish();
    Ok(())
}

/// Prints entries without an end, or until there were `limit`.
async fn follow(client: &Client, args: &cli::Read, range: Range) -> Result<(), CommandError> {
    let after = range.start.and_then(EntryId::previous).unwrap_or(EntryId::MIN);
    let limit = range.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
    let mut entries = client.tail(range.stream, Some(after)).take(limit);
    let mut stdout = io::BufWriter::new(io::stdout().lock());
    loop {
        let next = match entries.try_next().now_or_never() {
            Some(next) => next,
            None => {
                // Whatever was read is shown before the wait for more.
                if let Err(error) = stdout.flush() {
                    return write_failed(&error);
                }
                entries.try_next().await
            }
        };
        let Some(entry) = next.map_err(|error| cluster::failed(&args.cluster, &error))? else {
            return stdout.flush().or_else(|error| write_failed(&error));
        };
        if let Err(error) = write(&mut stdout, args, &entry) {
            return write_failed(&error);
        }
    }
}

/// Writes an entry, unless it lacks the field that was asked for.
fn write(out: &mut impl Write, args: &cli::Read, entry: &Entry) -> io::Result<()> {
    match line(args, entry) {
        Some(line) => out.write_all(&line),
        None => Ok(()),
    }
}

/// The result after writing to stdout failed. A closed pipe is no error: its reader has seen
/// enough.
fn write_failed(error: &io::Error) -> Result<(), CommandError> {
    match error.kind() {
        ErrorKind::BrokenPipe => Ok(()),
        _ => Err(CommandError::machine(format!("cannot write the entries: {error}"))),
    }
}

/// The number of entries for the progress bar; `None` if the stream does not exist.
async fn total(client: &Client, range: &Range) -> Result<Option<u64>, Error> {
    let description = client.describe(range.stream.clone());
    match cluster::report_delay(description, cluster::obstacle(client)).await {
        Ok(stream) => Ok(Some(range.limit.map_or(stream.length, |limit| limit.min(stream.length)))),
        // Reading would fail in the same way after another timeout.
        Err(error @ Error::Unavailable(_)) => Err(error),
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
        assert_eq!(id("7", 0), Ok(EntryId::new(7, 0)));
        assert_eq!(id("7-3", 0), Ok(EntryId::new(7, 3)));
        assert!(id("7-", 0).is_err());
    }
}
