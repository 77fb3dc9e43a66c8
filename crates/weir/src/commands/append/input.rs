//! Reads entries from stdin on a thread of its own, up to the first invalid one.

use std::io::{BufRead, BufReader, Cursor, Read};

use bytes::Bytes;
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;
use weir_client::{Append, IdChoice};

use super::csv::Table;
use super::decode::Decoded;
use super::error::ENTRY_BYTES_MAX;
use super::error::{Flaw, InputError};
use super::json::Json;
use super::record::{Place, Record, Records};
use crate::cli;
use crate::command_error::CommandError;
use port_common::entry_json::Fields;

/// The most entries that are read ahead of the appends.
const AHEAD: usize = 1024;

/// Returns the entries of stdin with their places, and a channel for the error that ends them
/// early.
pub(super) fn entries(
    args: &cli::Append,
    entry: Append,
) -> (impl Stream<Item = (Place, Append)> + use<>, mpsc::Receiver<InputError>) {
    let (entries, receiver) = mpsc::channel(AHEAD);
    let (failed, error) = mpsc::channel(1);
    let args = args.clone();
    std::thread::spawn(move || {
        if let Err(error) = read(&args, &entry, &entries) {
            drop(failed.try_send(error));
        }
    });
    let entries = futures::stream::unfold(receiver, |mut receiver| async move {
        Some((receiver.recv().await?, receiver))
    });
    (entries, error)
}

/// Reads the fields of all entries on stdin, for a command that takes the whole input or nothing. Fails if
/// there is no entry. Fails with the message `too_many` if there are more than `count_max`.
pub(super) async fn all(
    args: &cli::Append,
    count_max: usize,
    too_many: &str,
) -> Result<Vec<Fields>, CommandError> {
    let refused = |text: &str| Err(CommandError::request(text).with_hint("nothing was changed"));
    let (entries, mut error) = entries(args, Append::default());
    let all: Vec<Fields> = entries.take(count_max + 1).map(|(_, it)| it.fields).collect().await;
    if all.len() > count_max {
        return refused(too_many);
    }
    match error.recv().await {
        Some(error) => refused(&error.to_string()),
        None if all.is_empty() => refused("the input has no entry"),
        None => Ok(all),
    }
}

/// Reads until stdin ends, an entry is invalid, or the receiver is dropped.
fn read(
    args: &cli::Append,
    entry: &Append,
    entries: &mpsc::Sender<(Place, Append)>,
) -> Result<(), InputError> {
    let mut records = records(args, std::io::stdin().lock())?;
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
        (_, true) => Box::new(Table::new(input, args.separator)?),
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
        let fields = vec![(self.field.clone(), line.into())];
        Ok((read > 0).then_some(Record { place: Place::Line(number), id: None, fields }))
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
