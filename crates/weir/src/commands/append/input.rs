//! Reads entries from stdin on a thread of its own, up to the first invalid one or a signal to stop. A regular file
//! is checked as a whole first.

use std::fs::File;
use std::io::{BufRead, BufReader, Cursor, Read, Seek, SeekFrom};
use std::os::fd::AsFd;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::Shared;
use futures::{FutureExt, Stream, StreamExt};
use tokio::sync::mpsc;
use weir_client::{Append, IdChoice};

use super::csv::{Layout, Table};
use super::decode::{BYTE_ORDER_MARK, Decoded};
use super::error::ENTRY_BYTES_MAX;
use super::error::{Flaw, InputError};
use super::json::Json;
use super::record::{InputPosition, Record, Records};
use crate::cli;
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::StopSignals;
use port_common::entry_json::Fields;

/// The most entries that are read ahead of the appends.
const AHEAD: usize = 1024;

/// The exit code of a shell's command that Ctrl-C has ended.
const INTERRUPTED: u8 = 130;

/// Tells why the entries of stdin have ended.
pub(super) struct Ending {
    error: oneshot::Receiver<InputError>,
    signal: Shared<oneshot::Receiver<()>>,
}

impl Ending {
    /// Fails unless the input was read to its end.
    pub(super) async fn result(self) -> Result<(), CommandError> {
        tokio::select! {
            biased;
            Ok(()) = self.signal => Err(CommandError::with_code(INTERRUPTED, "interrupted")),
            error = self.error => error.map_or(Ok(()), |error| Err(CommandError::request(error.to_string()))),
        }
    }
}

/// Returns the entries of stdin with their places. Fails if stdin is a regular file with an invalid entry.
pub(super) fn entries(
    args: &cli::Append,
    entry: Append,
) -> Result<(impl Stream<Item = (InputPosition, Append)> + use<>, Ending), CommandError> {
    check_file(args).map_err(|error| {
        CommandError::request(error.to_string()).with_hint("nothing was changed")
    })?;
    let signal = first_signal()?.shared();
    let (entries, receiver) = mpsc::channel(AHEAD);
    let (failed, error) = oneshot::channel();
    let args = args.clone();
    std::thread::spawn(move || {
        if let Err(error) = read(&args, &entry, &entries) {
            drop(failed.send(error));
        }
    });
    let entries = futures::stream::unfold(receiver, |mut receiver| async move {
        Some((receiver.recv().await?, receiver))
    });
    Ok((entries.take_until(signal.clone()), Ending { error, signal }))
}

/// Adds to the error of a load how to go on, if exactly its first `stored_count` entries are stored.
pub(super) fn resumable(
    failed: CommandError,
    args: &cli::Append,
    stored_count: u64,
) -> CommandError {
    let done_count = args.skip + stored_count;
    if stored_count == 0 || args.keep_ids {
        return failed;
    }
    failed.with_hint(&format!("the first {done_count} entries are stored. To go on without duplicates, repeat the command with --skip {done_count}"))
}

/// After the first signal to stop, the command waits for the entries that it has sent, so that it can say how far it
/// has come. A second signal ends it at once.
fn first_signal() -> Result<oneshot::Receiver<()>, CommandError> {
    let mut signals = StopSignals::listen()?;
    let (stop, stopped) = oneshot::channel();
    tokio::spawn(async move {
        signals.requested().await;
        let _ = stop.send(());
        signals.requested().await;
        out::error("interrupted again; the last entries that were read may or may not be stored");
        std::process::exit(INTERRUPTED.into());
    });
    Ok(stopped)
}

/// Reads stdin to its end and rewinds it, if it is a regular file.
fn check_file(args: &cli::Append) -> Result<(), InputError> {
    let unreadable = |error| Flaw::Unreadable(error).at(1);
    let mut file = File::from(std::io::stdin().as_fd().try_clone_to_owned().map_err(unreadable)?);
    if !file.metadata().map_err(unreadable)?.is_file() {
        return Ok(());
    }
    let start = file.stream_position().map_err(unreadable)?;
    let mut records = records(args, &file)?;
    while records.next()?.is_some() {}
    drop(records);
    file.seek(SeekFrom::Start(start)).map(drop).map_err(unreadable)
}

/// Reads the fields of all entries on stdin, for a command that takes the whole input or nothing. Fails if
/// there is no entry. Fails with the message `too_many` if there are more than `count_max`.
pub(super) async fn all(
    args: &cli::Append,
    count_max: usize,
    too_many: &str,
) -> Result<Vec<Fields>, CommandError> {
    let refused = |text: &str| Err(CommandError::request(text).with_hint("nothing was changed"));
    let (entries, ending) = entries(args, Append::default())?;
    let all: Vec<Fields> = entries.take(count_max + 1).map(|(_, it)| it.fields).collect().await;
    if all.len() > count_max {
        return refused(too_many);
    }
    ending.result().await.map_err(|failed| failed.with_hint("nothing was changed"))?;
    if all.is_empty() { refused("the input has no entry") } else { Ok(all) }
}

/// Reads until stdin ends, an entry is invalid, or the receiver is dropped.
fn read(
    args: &cli::Append,
    entry: &Append,
    entries: &mpsc::Sender<(InputPosition, Append)>,
) -> Result<(), InputError> {
    let mut records = records(args, std::io::stdin().lock())?;
    let mut skipped_count = 0;
    while skipped_count < args.skip {
        records.next()?.ok_or_else(|| Flaw::SkipsTooMany { count: skipped_count }.at(1))?;
        skipped_count += 1;
    }
    while let Some(Record { place, id, fields }) = records.next()? {
        let id = id.map_or(IdChoice::Auto, IdChoice::Exact);
        if entries.blocking_send((place, Append { fields, id, ..entry.clone() })).is_err() {
            break;
        }
    }
    Ok(())
}

fn records<'a>(
    args: &cli::Append,
    input: impl Read + 'a,
) -> Result<Box<dyn Records + 'a>, InputError> {
    let decoded = Decoded::new(input, args.encoding, args.json || args.csv);
    let input = BufReader::new(decoded.map_err(|error| Flaw::from(error).at(1))?);
    Ok(match (args.json, args.csv) {
        (true, _) => Box::new(Json::new(input, args.keep_ids)),
        (_, true) => Box::new(Table::new(
            input,
            Layout {
                separator: args.separator,
                header_line: args.header_line,
                quoting: args.quotes,
            },
        )?),
        _ => Box::new(Lines::new(input, args.field.clone().into())),
    })
}

/// Plain text. Every line is an entry, also a blank one.
///
/// CR ends a line only in a text without LF. Elsewhere it is a part of its line, as in a log with a
/// progress bar.
struct Lines<R> {
    input: R,
    /// The bytes that were read while searching for an LF without finding one. They are read again, with CR
    /// as the line end.
    ahead: Cursor<Vec<u8>>,
    line_end: u8,
    line: u64,
    field: Bytes,
}

impl<R: BufRead> Lines<R> {
    fn new(input: R, field: Bytes) -> Self {
        Self { input, ahead: Cursor::default(), line_end: b'\n', line: 0, field }
    }

    /// The next line with its end.
    fn read_line(&mut self) -> std::io::Result<Vec<u8>> {
        let mut line = Vec::new();
        let rest = (&mut self.ahead).chain(&mut self.input);
        rest.take(ENTRY_BYTES_MAX).read_until(self.line_end, &mut line)?;
        if self.line == 1 && line.last() != Some(&self.line_end) && line.contains(&b'\r') {
            self.line_end = b'\r';
            self.ahead = Cursor::new(line);
            return self.read_line();
        }
        Ok(line)
    }
}

impl<R: BufRead> Records for Lines<R> {
    fn next(&mut self) -> Result<Option<Record>, InputError> {
        self.line += 1;
        let number = self.line;
        let mut line = self.read_line().map_err(|error| Flaw::from(error).at(number))?;
        let read = line.len();
        if read as u64 == ENTRY_BYTES_MAX {
            return Err(Flaw::LongLine.at(number));
        }
        let end = line.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n'));
        line.truncate(end.map_or(0, |at| at + 1));
        // Files that were joined by `cat` each begin with their own byte-order mark.
        if line.starts_with(BYTE_ORDER_MARK) {
            line.drain(..BYTE_ORDER_MARK.len());
        }
        let fields = vec![(self.field.clone(), line.into())];
        Ok((read > 0).then_some(Record { place: InputPosition::Line(number), id: None, fields }))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::super::record::tests::{Unfinished, all, text_of};
    use super::*;

    fn read(options: &[&str], input: &[u8]) -> String {
        let args = ["weir", "append", "--stream", "s"].iter().chain(options);
        let cli::Command::Append(args) = cli::Cli::parse_from(args).command else {
            panic!("another command")
        };
        let (found, error) = all(&mut *records(&args, input).unwrap());
        assert_eq!(error, None);
        text_of(&found)
    }

    #[test]
    fn every_encoding_of_a_file_gives_the_same_entries() {
        let utf_16 = |text: &str, to_bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            format!("\u{feff}{text}").encode_utf16().flat_map(to_bytes).collect()
        };
        for (options, text) in [
            (&["--field", "ort"][..], "Köln\r\nHalle\r\n"),
            (&["--json"], "{\"ort\":\"Köln\"}\r\n{\"ort\":\"Halle\"}\r\n"),
            (&["--csv"], "ort\r\nKöln\r\nHalle\r\n"),
        ] {
            for bytes in [
                text.as_bytes().to_vec(),
                format!("\u{feff}{text}").into_bytes(),
                utf_16(text, u16::to_le_bytes),
                utf_16(text, u16::to_be_bytes),
            ] {
                assert_eq!(read(options, &bytes), "ort=Köln\nort=Halle", "{options:?}");
            }
            let latin = encoding_rs::WINDOWS_1252.encode(text).0;
            let options = [options, &["--encoding", "windows-1252"]].concat();
            assert_eq!(read(&options, &latin), "ort=Köln\nort=Halle", "{options:?}");
        }
    }

    #[test]
    fn blank_lines_are_entries_in_plain_text_only() {
        assert_eq!(read(&[], b"a\n\nb"), "line=a\nline=\nline=b");
        assert_eq!(read(&["--json"], b"{\"a\":1}\n\n{\"a\":2}"), "a=1\na=2");
        assert_eq!(read(&["--csv"], b"a\n1\n\n2"), "a=1\na=2");
    }

    #[test]
    fn a_line_of_text_is_returned_at_its_end_without_waiting_for_more_input() {
        let args = ["weir", "append", "--stream", "s"];
        let cli::Command::Append(args) = cli::Cli::parse_from(args).command else {
            panic!("another command")
        };
        let mut records = records(&args, Unfinished(b"\n")).unwrap();
        assert_eq!(text_of(&[records.next().unwrap().unwrap()]), "line=");
    }

    #[test]
    fn cr_ends_a_line_only_in_a_text_without_lf() {
        assert_eq!(read(&[], b"a\r\rb"), "line=a\nline=\nline=b");
        assert_eq!(read(&[], b"a\rb\r"), "line=a\nline=b");
        assert_eq!(read(&[], b"a\rb\nc\rd").matches("line=").count(), 2);
    }
}
