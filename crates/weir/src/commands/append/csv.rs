//! Reads entries from a table. The first line names the columns, and every other row is an entry. A row that repeats
//! the header begins a further file, as after `cat`.
//!
//! The CSV library accepts and misreads some malformed input, such as an unclosed quote or text
//! after a closing one. `Strict` refuses it and names the line.

use std::collections::VecDeque;
use std::io::{self, BufRead, Chain, Cursor, Read};

use bytes::Bytes;
use csv::ByteRecord;

use super::decode::BYTE_ORDER_MARK;
use super::error::ENTRY_BYTES_MAX;
use super::error::{Flaw, InputError};
use super::record::{InputPosition, Record, Records};
use crate::cli::Quoting;

/// The separators that are detected in the first line. A tab wins over the others, because column
/// names contain no tabs.
const SEPARATORS: [u8; 4] = *b"\t,;|";

/// What the user has said about a table.
#[derive(Clone, Copy, Default)]
pub(super) struct Layout {
    pub(super) separator: Option<u8>,
    pub(super) header_line: Option<u64>,
    pub(super) quoting: Option<Quoting>,
}

impl Layout {
    fn has_quotes(self) -> bool {
        self.quoting != Some(Quoting::Text)
    }
}

/// How a row is written.
#[derive(Clone, Copy, Default)]
struct RowForm {
    /// Its first line.
    line: u64,
    has_quoted_value: bool,
    /// Whether any value has the space behind its separator that the header has there. `None` if no value shows that.
    has_space: Option<bool>,
}

/// The rows of a table after its header.
pub(super) struct Table<R> {
    reader: csv::Reader<Strict<Chain<Cursor<Vec<u8>>, R>>>,
    /// The columns' names. A column with an empty name must have no values.
    names: Vec<Bytes>,
    row: ByteRecord,
    header: RowForm,
    /// Whether the first row has yet to show that the header is no title.
    may_be_title: bool,
}

impl<R: BufRead> Table<R> {
    pub(super) fn new(mut input: R, mut layout: Layout) -> Result<Self, InputError> {
        let (head, line) = find_header(&mut input, &mut layout)?;
        if head.is_empty() && layout.header_line > Some(1) {
            return Err(Flaw::NoHeader.at(line));
        }
        let found = match layout.separator {
            Some(separator) => Some(separator),
            None => separator_of(&head, layout).map_err(|flaw| flaw.at(line))?,
        };
        let separator = found.unwrap_or(b',');
        let strict = Strict {
            is_spaced: is_spaced(&head, separator),
            separator,
            is_sure: found.is_some(),
            quoting: layout.quoting,
            has_quoted_tab: false,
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
            .quoting(layout.has_quotes())
            .from_reader(strict);
        let mut row = ByteRecord::new();
        read_row(&mut reader, &mut row)?;
        let header = reader.get_mut().open_rows.pop_front().unwrap_or_default();
        reader.get_mut().open_rows.clear();
        let names = row.iter().map(|name| text(name.trim_ascii())).collect::<Result<_, _>>();
        let names = names.map_err(|flaw| flaw.at(line))?;
        Ok(Self { reader, names, row, header, may_be_title: layout.header_line.is_none() })
    }

    /// Whether the current row is the header of a further file with the same columns.
    fn repeats_header(&self, form: RowForm) -> Result<bool, Flaw> {
        // Behind a byte-order mark, the library takes the quotes of the first name for text.
        let marked = self.row.get(0).and_then(|it| it.strip_prefix(BYTE_ORDER_MARK));
        let first = marked
            .map(|it| it.strip_prefix(b"\"").and_then(|it| it.strip_suffix(b"\"")).unwrap_or(it));
        let values = first
            .into_iter()
            .chain(self.row.iter().skip(first.iter().len()))
            .map(<[u8]>::trim_ascii);
        let values = values.filter(|it| !it.is_empty());
        let names = || self.names.iter().map(|it| &it[..]).filter(|it| !it.is_empty());
        if !values.clone().eq(names()) {
            let is_reordered = values.clone().count() == names().count()
                && names().all(|name| values.clone().any(|it| it.eq_ignore_ascii_case(name)));
            return if marked.is_some() || is_reordered {
                Err(Flaw::OtherHeader)
            } else {
                Ok(false)
            };
        }
        match (marked, names().count()) {
            (None, 1) if form.has_quoted_value && !self.header.has_quoted_value => Ok(false),
            (None, 1) => Err(Flaw::HeaderOrValue),
            _ => Ok(true),
        }
    }

    /// Refuses a header that looks like a title, judging by the first row. A title with fewer columns than its table makes
    /// that row too long, so this is about titles such as `Sales` above one column, or `Sales, March` above two.
    fn check_header(&self, first_row: RowForm) -> Result<(), InputError> {
        let reads_as_prose = self.names.len() == 1 || self.reader.get_ref().is_spaced;
        let stands_apart =
            first_row.line > self.header.line + 1 || first_row.has_space == Some(false);
        if reads_as_prose && stands_apart {
            return Err(Flaw::MayBeTitle { next_line: first_row.line }.at(self.header.line));
        }
        // A header may have numbers as names, such as years above columns of figures. But the line is no header if it has
        // only numbers, or a number above a word, as `Account,12345` may have.
        let is_above_word = |(name, value): (&Bytes, &[u8])| {
            is_number(name) && value.iter().any(u8::is_ascii_alphabetic) && !is_number(value)
        };
        if self.names.iter().all(|it| is_number(it))
            || self.names.iter().zip(&self.row).any(is_above_word)
        {
            return Err(Flaw::NumberAsName { line: self.header.line }.at(self.header.line));
        }
        Ok(())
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
            let form = self.reader.get_mut().open_rows.pop_front().unwrap_or_default();
            let line = form.line;
            // Spreadsheets write an empty row as separators only. An empty value in quotes is
            // intended.
            if !form.has_quoted_value && self.row.iter().all(|value| value.trim_ascii().is_empty())
            {
                continue;
            }
            if self.repeats_header(form).map_err(|flaw| flaw.at(line))? {
                continue;
            }
            let fields = self.fields().map_err(|flaw| flaw.at(line))?;
            if std::mem::take(&mut self.may_be_title) {
                self.check_header(form)?;
            }
            return Ok(Some(Record { place: InputPosition::Line(line), id: None, fields }));
        }
    }
}

/// Reads up to the end of the header. Returns the header and its line, and notes a separator that a line above it names.
fn find_header(
    input: &mut impl BufRead,
    layout: &mut Layout,
) -> Result<(Vec<u8>, u64), InputError> {
    let mut line = 1;
    let mut was_return = false;
    loop {
        let is_skipped = Some(line) < layout.header_line;
        // A title may have a quote without a partner.
        let of_line =
            if is_skipped { Layout { quoting: Some(Quoting::Text), ..*layout } } else { *layout };
        let head = first_line(input, of_line).map_err(|flaw| flaw.at(line))?;
        // Excel writes the separator into a line before the header, for example `sep=;`.
        match head.strip_suffix(b"\n").or(head.strip_suffix(b"\r")).unwrap_or(&head) {
            [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', hint] => {
                layout.separator = layout.separator.or(Some(*hint))
            }
            text if (is_skipped || text.trim_ascii().is_empty()) && !head.is_empty() => {}
            _ => return Ok((head, line)),
        }
        // The line feed of a CR LF does not count as another line.
        let completes_line_end = was_return && head == b"\n";
        if !completes_line_end {
            line += 1;
        }
        was_return = head.ends_with(b"\r");
    }
}

fn is_number(value: &[u8]) -> bool {
    str::from_utf8(value).is_ok_and(|it| it.trim().parse().is_ok_and(f64::is_finite))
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
    layout: Layout,
    is_open: bool,
    /// A value begins here, or a quoted value continues after a doubled quote.
    may_open: bool,
}

impl Quotes {
    fn new(layout: Layout) -> Self {
        Self { layout, is_open: false, may_open: true }
    }

    /// Processes a byte. Returns whether it is part of a quoted value, its quotes included.
    fn take(&mut self, byte: u8) -> bool {
        let was_open = self.is_open;
        if byte == b'"' && self.layout.has_quotes() {
            self.is_open = !was_open && self.may_open;
            self.may_open = was_open;
            return was_open || self.is_open;
        }
        let separates = match self.layout.separator {
            Some(separator) => byte == separator,
            None => SEPARATORS.contains(&byte),
        };
        self.may_open = separates || (self.may_open && byte == b' ');
        was_open
    }
}

/// Reads up to and including the first line end outside of quotes.
fn first_line(input: &mut impl BufRead, layout: Layout) -> Result<Vec<u8>, Flaw> {
    let mut line = Vec::new();
    let mut quotes = Quotes::new(layout);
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
fn separator_of(head: &[u8], layout: Layout) -> Result<Option<u8>, Flaw> {
    let mut quotes = Quotes::new(layout);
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
    quoting: Option<Quoting>,
    /// The last quoted value has a tab.
    has_quoted_tab: bool,
    position: Position,
    line: u64,
    /// The line in which the last quoted value begins.
    quote_line: u64,
    was_return: bool,
    /// The rows that the library has not returned yet.
    open_rows: VecDeque<RowForm>,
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
            self.open_rows.push_back(RowForm { line, ..RowForm::default() });
            self.bytes_left = ENTRY_BYTES_MAX;
        }
        self.bytes_left = self.bytes_left.checked_sub(1).ok_or_else(|| match position {
            Position::Quoted => self.unclosed_quote(),
            _ => Flaw::LongRow.at(line),
        })?;
        if position == Position::Space
            && !is_end
            && byte != self.separator
            && let Some(row) = self.open_rows.back_mut()
        {
            row.has_space = row.has_space.max(Some(byte == b' '));
        }
        self.position = match position {
            Position::Quoted if byte == b'"' => Position::Quote,
            Position::Quoted => self.check_quoted(byte).map(|()| Position::Quoted)?,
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
            Position::Record | Position::Value | Position::Space
                if byte == b'"' && self.quoting != Some(Quoting::Text) =>
            {
                self.quote_line = line;
                self.has_quoted_tab = false;
                if let Some(row) = self.open_rows.back_mut() {
                    row.has_quoted_value = true;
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

    /// Spreadsheets quote values in tab-separated text, and most other programs don't. A value with both a tab and a line
    /// end is more likely a few rows between two stray quotes.
    fn check_quoted(&mut self, byte: u8) -> Result<(), InputError> {
        self.has_quoted_tab |= byte == b'\t';
        let joins_rows =
            self.separator == b'\t' && self.has_quoted_tab && self.line > self.quote_line;
        if joins_rows && self.quoting.is_none() {
            Err(Flaw::QuoteJoinsRows.at(self.quote_line))
        } else {
            Ok(())
        }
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
        match Table::new(text.as_bytes(), Layout::default()) {
            Ok(mut table) => {
                let (records, error) = all(&mut table);
                (text_of(&records), error)
            }
            Err(error) => (String::new(), Some(error.to_string())),
        }
    }

    fn read_as(text: &str, layout: Layout) -> (String, Option<String>) {
        let (records, error) = all(&mut Table::new(text.as_bytes(), layout).unwrap());
        (text_of(&records), error)
    }

    #[track_caller]
    fn assert_refused(text: &str, start: &str) {
        let (_, error) = read_as(text, Layout::default());
        assert!(error.as_ref().is_some_and(|it| it.starts_with(start)), "{text:?}: {error:?}");
    }

    #[test]
    fn stray_quotes_in_tab_separated_text_join_no_rows() {
        let text = "id\tsize\n1\t\"small\n2\tplain\n3\t5\"\n";
        assert_refused(text, "line 2: the quote that begins a value here would join several rows");
        let with = |quoting| read_as(text, Layout { quoting: Some(quoting), ..Layout::default() });
        assert_eq!(
            with(Quoting::Text),
            ("id=1 size=\"small\nid=2 size=plain\nid=3 size=5\"".into(), None)
        );
        assert_eq!(with(Quoting::Csv), ("id=1 size=small\n2\tplain\n3\t5".into(), None));
        let of_spreadsheet = read_as("id\tnote\n1\t\"two\nlines\"\n", Layout::default());
        assert_eq!(of_spreadsheet, ("id=1 note=two\nlines".into(), None));
    }

    #[test]
    fn the_header_of_a_second_file_becomes_no_entry() {
        for header in ["a,b", "\u{feff}a,b", "\"a\",\"b\"", "\u{feff}\"a\",\"b\"", "a,b,"] {
            let text = format!("a,b\n1,2\n{header}\r\n3,4\n");
            assert_eq!(
                read_as(&text, Layout::default()),
                ("a=1 b=2\na=3 b=4".into(), None),
                "{header}"
            );
        }
        assert_refused("a,b\n1,2\nb,a\n4,3\n", "line 3: a second file begins here");
        assert_refused("a,b\n1,2\n\u{feff}c,d\n4,3\n", "line 3: a second file begins here");
        assert_refused("word\nx\nword\n", "line 3: this row repeats the header");
        assert_eq!(read_as("word\n\"word\"\n", Layout::default()), ("word=word".into(), None));
    }

    #[test]
    fn a_title_becomes_no_header() {
        for (text, header_line) in [
            ("Sales, March\na,b\n1,2\n", 2),
            ("Sales, March\r\n\r\na, b\r\n1, 2\r\n", 3),
            ("The 5\" \"pipes, March\n\na,b\n1,2\n", 3),
        ] {
            assert_refused(text, "line 1: this line may be a title");
            let layout = Layout { header_line: Some(header_line), ..Layout::default() };
            assert_eq!(read_as(text, layout), ("a=1 b=2".into(), None), "{text:?}");
        }
        assert_refused("Sales\n\na\n1\n", "line 1: this line may be a title");
        assert_refused("Account,12345\ndate,amount\n", "line 1: this line has a number");
        assert_refused("1,2\n3,4\n", "line 1: this line has a number");
        assert_eq!(table("country,2020\nPeru,7\n").0, "country=Peru 2020=7");
        assert_eq!(table("a, b, c\n1,\"2\", 3\n").0, "a=1 b=2 c=3");
        let confirmed = Layout { header_line: Some(1), ..Layout::default() };
        assert_eq!(read_as("a, b\n1,2\n", confirmed), ("a=1 b=2".into(), None));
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
        let (records, error) = all(&mut Table::new(text.as_bytes(), Layout::default()).unwrap());
        assert_eq!((text_of(&records).as_str(), error), ("a= 1\r\n\r\n2 b=x\na=3 b=4", None));
        assert_eq!(
            records.iter().map(|record| record.place).collect::<Vec<_>>(),
            [InputPosition::Line(2), InputPosition::Line(5)]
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
        let mut latin = Table::new(&b"a\nb\n\xe4\n"[..], Layout::default()).unwrap();
        assert!(all(&mut latin).1.unwrap().starts_with("line 3: \"\\xe4\" is not UTF-8"));
    }

    #[test]
    fn a_row_is_returned_at_its_end_without_waiting_for_more_input() {
        for text in [&b"a,b\r\n1,2\r\n"[..], b"a,b\r1,2\r", b"a,b\n1,2\n"] {
            let mut table =
                Table::new(io::BufReader::new(Unfinished(text)), Layout::default()).unwrap();
            assert_eq!(text_of(&[table.next().unwrap().unwrap()]), "a=1 b=2");
        }
    }
}
