//! Reads entries from a table. The first line names the columns, every other row is an entry.
//!
//! The CSV library accepts and misreads some malformed input, such as an unclosed quote or text
//! after a closing one. `Strict` refuses it and names the line.

use std::collections::VecDeque;
use std::io::{self, BufRead, Chain, Cursor, Read};

use bytes::Bytes;
use csv::ByteRecord;

use super::error::ENTRY_BYTES_MAX;
use super::error::{Flaw, InputError};
use super::record::{Place, Record, Records};
use crate::out;

/// The separators that are detected in the first line. A tab wins over the others, because column
/// names contain no tabs.
const SEPARATORS: [u8; 4] = *b"\t,;|";

/// The most bytes of a value that a warning repeats.
const SHOWN_BYTES_MAX: usize = 40;

/// The rows of a table after its header.
pub(super) struct Table<R> {
    reader: csv::Reader<Strict<Chain<Cursor<Vec<u8>>, R>>>,
    /// The columns' names. A column with an empty name must have no values.
    names: Vec<Bytes>,
    row: ByteRecord,
    /// The line of the header, until the first entry has been read.
    header_line: Option<u64>,
}

impl<R: BufRead> Table<R> {
    pub(super) fn new(mut input: R, mut separator: Option<u8>) -> Result<Self, InputError> {
        let mut line = 1;
        let mut was_return = false;
        let head = loop {
            let head = first_line(&mut input, separator).map_err(|flaw| flaw.at(line))?;
            // Excel writes the separator into a line before the header, for example `sep=;`.
            match head.strip_suffix(b"\n").or(head.strip_suffix(b"\r")).unwrap_or(&head) {
                [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', hint] => {
                    separator = separator.or(Some(*hint))
                }
                text if text.trim_ascii().is_empty() && !head.is_empty() => {}
                _ => break head,
            }
            // The line feed of a CR LF does not count as another line.
            let completes_line_end = was_return && head == b"\n";
            if !completes_line_end {
                line += 1;
            }
            was_return = head.ends_with(b"\r");
        };
        let found = match separator {
            Some(separator) => Some(separator),
            None => separator_of(&head).map_err(|flaw| flaw.at(line))?,
        };
        let separator = found.unwrap_or(b',');
        let strict = Strict {
            is_spaced: is_spaced(&head, separator),
            separator,
            is_sure: found.is_some(),
            input: Cursor::new(head).chain(input),
            line,
            position: Position::Record,
            quote_line: line,
            was_return: false,
            open_rows: VecDeque::new(),
            bytes_left: ENTRY_BYTES_MAX,
            error: None,
        };
        let mut reader = csv::ReaderBuilder::new()
            .has_headers(false)
            .flexible(true)
            .delimiter(separator)
            .from_reader(strict);
        let mut row = ByteRecord::new();
        read_row(&mut reader, &mut row)?;
        reader.get_mut().open_rows.clear();
        let names = row.iter().map(|name| text(name.trim_ascii())).collect::<Result<_, _>>();
        let names = names.map_err(|flaw| flaw.at(line))?;
        Ok(Self { reader, names, row, header_line: Some(line) })
    }

    /// The current row as the fields of an entry.
    fn fields(&self) -> Result<Vec<(Bytes, Bytes)>, Flaw> {
        let width = self.names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        if self.row.len() < width {
            return Err(Flaw::ShortRow { values: self.row.len(), columns: width });
        }
        let mut fields = Vec::new();
        for (column, value) in self.row.iter().enumerate() {
            match self.names.get(column).filter(|name| !name.is_empty()) {
                Some(name) => fields.push((name.clone(), text(value)?)),
                None if value.trim_ascii().is_empty() => {}
                None => {
                    return Err(Flaw::UnnamedColumn { column: column + 1, value: value.to_vec() });
                }
            }
        }
        Ok(fields)
    }
}

impl<R: BufRead> Records for Table<R> {
    fn next(&mut self) -> Result<Option<Record>, InputError> {
        loop {
            if !read_row(&mut self.reader, &mut self.row)? {
                return Ok(None);
            }
            let (line, is_quoted) = self.reader.get_mut().open_rows.pop_front().unwrap_or_default();
            // Spreadsheets write an empty row as separators only. An empty value in quotes is
            // intended.
            if !is_quoted && self.row.iter().all(|value| value.trim_ascii().is_empty()) {
                continue;
            }
            let fields = self.fields().map_err(|flaw| flaw.at(line))?;
            // A title above several columns makes their rows too long, which is an error.
            if let (Some(header_line), [(name, value)]) = (self.header_line.take(), &fields[..])
                && line > header_line + 1
            {
                out::note(format!(
                    "warning: {:?} in line {header_line} is taken for the header, and {:?} for the first value. \
                     If that line is a title, remove it",
                    String::from_utf8_lossy(name),
                    String::from_utf8_lossy(&value[..value.len().min(SHOWN_BYTES_MAX)]),
                ));
            }
            return Ok(Some(Record { place: Place::Line(line), id: None, fields }));
        }
    }
}

fn text(value: &[u8]) -> Result<Bytes, Flaw> {
    match std::str::from_utf8(value) {
        Ok(_) => Ok(Bytes::copy_from_slice(value)),
        Err(_) => Err(Flaw::ValueNotUtf8(value.to_vec())),
    }
}

/// Reads the next row. Returns `false` at the end.
fn read_row(
    reader: &mut csv::Reader<Strict<impl Read>>,
    row: &mut ByteRecord,
) -> Result<bool, InputError> {
    reader.read_byte_record(row).map_err(|of_library| {
        let strict = reader.get_mut();
        match strict.error.take() {
            Some(error) => error,
            None => Flaw::Unreadable(of_library.into()).at(strict.line),
        }
    })
}

/// Tracks quotes in a line whose separator may be unknown. A quote opens a quoted value only at the
/// value's beginning.
struct Quotes {
    separator: Option<u8>,
    is_open: bool,
    /// A value begins here, or a quoted value continues after a doubled quote.
    may_open: bool,
}

impl Quotes {
    fn new(separator: Option<u8>) -> Self {
        Self { separator, is_open: false, may_open: true }
    }

    /// Processes a byte. Returns whether it is part of a quoted value, its quotes included.
    fn take(&mut self, byte: u8) -> bool {
        let was_open = self.is_open;
        if byte == b'"' {
            self.is_open = !was_open && self.may_open;
            self.may_open = was_open;
            return was_open || self.is_open;
        }
        let separates = match self.separator {
            Some(separator) => byte == separator,
            None => SEPARATORS.contains(&byte),
        };
        self.may_open = separates || (self.may_open && byte == b' ');
        was_open
    }
}

/// Reads up to and including the first line end outside of quotes.
fn first_line(input: &mut impl BufRead, separator: Option<u8>) -> Result<Vec<u8>, Flaw> {
    let mut line = Vec::new();
    let mut quotes = Quotes::new(separator);
    while let Some(byte) = input.fill_buf()?.first().copied() {
        input.consume(1);
        line.push(byte);
        let is_quoted = quotes.take(byte);
        if !is_quoted && matches!(byte, b'\r' | b'\n') {
            break;
        }
        if line.len() as u64 > ENTRY_BYTES_MAX {
            return Err(Flaw::LongLine);
        }
    }
    Ok(line)
}

/// Detects the separator in the first line. `None` if the line has a single column.
fn separator_of(head: &[u8]) -> Result<Option<u8>, Flaw> {
    let mut quotes = Quotes::new(None);
    let unquoted: Vec<u8> = head.iter().copied().filter(|byte| !quotes.take(*byte)).collect();
    let mut found = SEPARATORS.into_iter().filter(|separator| unquoted.contains(separator));
    match (found.next(), found.next()) {
        (None, _) => Ok(None),
        (Some(only), None) | (Some(only @ b'\t'), _) => Ok(Some(only)),
        (Some(one), Some(other)) => {
            Err(Flaw::TwoSeparators { one: one.into(), other: other.into() })
        }
    }
}

/// Whether a space follows every separator in the first line. Then the space belongs to the
/// separator in every row.
fn is_spaced(head: &[u8], separator: u8) -> bool {
    let mut behind = head.split(|byte| *byte == separator).skip(1).peekable();
    behind.peek().is_some() && behind.all(|value| value.starts_with(b" "))
}

/// A reader in front of the CSV library that fails before the first byte that the library would
/// misread. It counts lines and accepts every line end: LF, CR LF and CR.
struct Strict<R> {
    input: R,
    separator: u8,
    /// The separator was named or detected. Otherwise it is the default, a comma.
    is_sure: bool,
    is_spaced: bool,
    position: Position,
    line: u64,
    /// The line in which the last quoted value begins.
    quote_line: u64,
    was_return: bool,
    /// For each row that the library has not returned yet: its first line, and whether it has a
    /// quoted value.
    open_rows: VecDeque<(u64, bool)>,
    /// The remaining bytes of the limit for one row.
    bytes_left: u64,
    /// Why reading has stopped. The library gets only an `io::Error` in its place.
    error: Option<InputError>,
}

/// The position of the next byte in its row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    /// At the beginning of a row or between two rows.
    Record,
    /// At the beginning of a value.
    Value,
    /// After a separator, in input where a following space counts as part of the separator.
    Space,
    /// In a value without quotes.
    Plain,
    /// In a quoted value.
    Quoted,
    /// After a quote in a quoted value. A second quote is part of the value, anything else ends the
    /// value.
    Quote,
}

impl<R: Read> Strict<R> {
    /// Checks the next byte. Returns `false` if the library must not get it.
    fn check(&mut self, byte: u8) -> Result<bool, InputError> {
        let is_end = matches!(byte, b'\r' | b'\n');
        let position = self.position;
        let line = self.line;
        let completes_line_end = self.was_return && byte == b'\n';
        if is_end && !completes_line_end {
            self.line += 1;
        }
        self.was_return = byte == b'\r';
        if position == Position::Record && !is_end {
            self.open_rows.push_back((line, false));
            self.bytes_left = ENTRY_BYTES_MAX;
        }
        self.bytes_left = self.bytes_left.checked_sub(1).ok_or_else(|| match position {
            Position::Quoted => self.unclosed_quote(),
            _ => Flaw::LongRow.at(line),
        })?;
        self.position = match position {
            Position::Quoted if byte == b'"' => Position::Quote,
            Position::Quoted => Position::Quoted,
            Position::Quote if byte == b'"' => Position::Quoted,
            _ if is_end => Position::Record,
            _ if byte == self.separator => {
                if self.is_spaced {
                    Position::Space
                } else {
                    Position::Value
                }
            }
            Position::Space if byte == b' ' => {
                self.position = Position::Value;
                return Ok(false);
            }
            Position::Quote => return Err(Flaw::TextAfterQuote.at(line)),
            Position::Record | Position::Value | Position::Space if byte == b'"' => {
                self.quote_line = line;
                if let Some((_, is_quoted)) = self.open_rows.back_mut() {
                    *is_quoted = true;
                }
                Position::Quoted
            }
            _ if !self.is_sure && SEPARATORS.contains(&byte) => {
                return Err(Flaw::LateSeparator(byte).at(line));
            }
            _ => Position::Plain,
        };
        Ok(true)
    }

    fn unclosed_quote(&self) -> InputError {
        Flaw::UnclosedQuote.at(self.quote_line)
    }

    /// Checks bytes up to the first invalid one. Moves those for the library to the front, and
    /// returns their number.
    fn filter(&mut self, bytes: &mut [u8]) -> usize {
        let mut kept = 0;
        for next in 0..bytes.len() {
            match self.check(bytes[next]) {
                Ok(true) => {
                    bytes[kept] = bytes[next];
                    kept += 1;
                }
                Ok(false) => {}
                Err(error) => {
                    self.error = Some(error);
                    break;
                }
            }
        }
        kept
    }
}

impl<R: Read> Read for Strict<R> {
    /// The bytes before an invalid one are returned first, and the next call fails.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.error.is_none() {
            match self.input.read(buffer) {
                Err(error) => self.error = Some(Flaw::from(error).at(self.line)),
                Ok(0) if self.position == Position::Quoted => {
                    self.error = Some(self.unclosed_quote());
                }
                Ok(0) => return Ok(0),
                Ok(read) => {
                    let kept = self.filter(&mut buffer[..read]);
                    if kept > 0 {
                        return Ok(kept);
                    }
                }
            }
        }
        Err(io::ErrorKind::InvalidData.into())
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::tests::{Unfinished, all, text_of};
    use super::*;

    fn table(text: &str) -> (String, Option<String>) {
        match Table::new(text.as_bytes(), None) {
            Ok(mut table) => {
                let (records, error) = all(&mut table);
                (text_of(&records), error)
            }
            Err(error) => (String::new(), Some(error.to_string())),
        }
    }

    #[test]
    fn every_spelling_of_a_table_gives_the_same_entries() {
        let plain = "item,note\n7,\"a, \"\"b\"\"\"\n8,5\" pipe\n";
        for text in [
            plain.to_owned(),
            plain.replace('\n', "\r\n"),
            plain.replace('\n', "\r"),
            plain.trim_end().to_owned(),
            plain.replace('\n', "\n\n"),
            plain.replace("\n8", "\n,\n8") + ",\n,\n",
            plain.replace('\n', ",\n"),
            format!("\n{plain}"),
            "item;note\n7;a, \"b\"\n8;5\" pipe\n".to_owned(),
            "item\tnote\n7\ta, \"b\"\n8\t5\" pipe\n".to_owned(),
            "sep=;\r\nitem;note\r\n7;a, \"b\"\r\n8;5\" pipe\r\n".to_owned(),
            "sep=\t\nitem\tnote\n7\ta, \"b\"\n8\t5\" pipe\n".to_owned(),
            "item, note\n7, \"a, \"\"b\"\"\"\n8, 5\" pipe\n".to_owned(),
            "\"item\" ,\"note\"\n\"7\",\"a, \"\"b\"\"\"\n\"8\",\"5\"\" pipe\"\n"
                .replace("\" ,", "\","),
        ] {
            let expected = "item=7 note=a, \"b\"\nitem=8 note=5\" pipe";
            assert_eq!(table(&text), (expected.to_owned(), None), "{text:?}");
        }
        assert_eq!(table("a\n1\n\n2\n").0, "a=1\na=2");
        assert_eq!(table("a\n\"\"\n\nx\n").0, "a=\na=x", "an empty value in quotes is kept");
        assert_eq!(table("5\" pipe;b\n1;2\n").0, "5\" pipe=1 b=2");
        assert_eq!(table(""), (String::new(), None));
        assert_eq!(table("a,b\n"), (String::new(), None));
    }

    #[test]
    fn a_quoted_value_keeps_its_lines_and_spaces_and_its_entry_has_the_first_line() {
        let text = "a,b\r\n\" 1\r\n\r\n2\",x\r\n3,4\r\n";
        let (records, error) = all(&mut Table::new(text.as_bytes(), None).unwrap());
        assert_eq!((text_of(&records).as_str(), error), ("a= 1\r\n\r\n2 b=x\na=3 b=4", None));
        assert_eq!(
            records.iter().map(|record| record.place).collect::<Vec<_>>(),
            [Place::Line(2), Place::Line(5)]
        );
    }

    #[test]
    fn ambiguous_input_is_refused_with_its_line() {
        for (text, before, error) in [
            ("a,b\n1,2\n3\n", "a=1 b=2", "line 3: the row has 1 values for 2 columns"),
            ("a,b\n1,2\n3,4,5\n", "a=1 b=2", "line 3: column 3 has the value \"5\" but no name"),
            ("Report\n\na,b\n", "", "line 3: column 2 has the value \"b\" but no name"),
            (
                "a,b\r1,2\r\r3,\"4\r5,6\r",
                "a=1 b=2",
                "line 4: the quoted value that begins here has",
            ),
            ("a,b\n1,\"2\"x\n", "", "line 2: text follows a quoted value"),
            ("a,b;c\n1,2;3\n", "", "line 1: the separator may be `,` or `;`"),
            (
                "Report\nid;name\n1;Ann\n",
                "",
                "line 2: `;` may separate columns, but the first line has",
            ),
            ("sep=;\r\n\r\na;b\r\n1;2;3\r\n", "", "line 4: column 3 has the value"),
        ] {
            let (records, found) = table(text);
            assert_eq!(records, before, "{text}");
            assert!(found.as_ref().is_some_and(|it| it.starts_with(error)), "{text}: {found:?}");
        }
        let mut latin = Table::new(&b"a\nb\n\xe4\n"[..], None).unwrap();
        assert!(all(&mut latin).1.unwrap().starts_with("line 3: \"\\xe4\" is not UTF-8"));
    }

    #[test]
    fn a_row_is_returned_at_its_end_without_waiting_for_more_input() {
        for text in [&b"a,b\r\n1,2\r\n"[..], b"a,b\r1,2\r", b"a,b\n1,2\n"] {
            let mut table = Table::new(io::BufReader::new(Unfinished(text)), None).unwrap();
            assert_eq!(text_of(&[table.next().unwrap().unwrap()]), "a=1 b=2");
        }
    }
}
