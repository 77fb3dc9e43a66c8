//! Reads entries from JSON: one object per line, objects over several lines, or a list of objects.
//!
//! It never reads past the line in which an object ends, so that the output of a running program is
//! appended as it arrives.

use std::io::{self, BufRead, Read};

use serde::Deserialize;
use serde::de::IgnoredAny;
use weir_client::EntryId;

use super::error::ENTRY_BYTES_MAX;
use super::error::{Flaw, InputError, InvalidObject, Misplaced};
use super::record::{InputPosition, Record, Records};
use port_common::entry_json::{self, Form, Parsed, WithoutPosition};

/// JSON input: one object per line, objects over several lines, or a list of objects.
pub(super) struct Json<R> {
    input: Counted<R>,
    /// The number of objects read from a list; `None` if the input is not a list.
    listed: Option<u64>,
    is_begun: bool,
    keeps_ids: bool,
    /// Whether an earlier object was an entry with its id, as `weir read --json` writes it.
    is_export: bool,
}

/// A reader that counts lines and columns.
struct Counted<R> {
    input: R,
    line: u64,
    column: u64,
    /// The last byte was a carriage return. A line feed after it belongs to the same line end.
    was_return: bool,
    /// The bytes of the current object that were read so far.
    object: Vec<u8>,
}

impl<R: BufRead> Json<R> {
    pub(super) fn new(input: R, keeps_ids: bool) -> Self {
        let input = Counted { input, line: 1, column: 0, was_return: false, object: Vec::new() };
        Self { input, listed: None, is_begun: false, keeps_ids, is_export: false }
    }

    /// Skips to the next object and returns its line, or `None` at the end.
    fn find_object(&mut self) -> Result<Option<u64>, InputError> {
        let mut next = self.input.skip_space()?;
        let is_first = !self.is_begun;
        self.is_begun = true;
        if is_first && next == Some(b'[') {
            self.input.skip();
            self.listed = Some(0);
            next = self.input.skip_space()?;
        }
        if self.listed.is_some() {
            match next {
                Some(b']') => return self.end_list(),
                Some(b',') if !is_first => {
                    self.input.skip();
                    next = self.input.skip_space()?;
                }
                Some(_) if !is_first => return Err(self.error(Misplaced::NoComma)),
                _ => {}
            }
        }
        match next {
            Some(b'{') => Ok(Some(self.input.line)),
            None if self.listed.is_none() => Ok(None),
            None => Err(self.error(Misplaced::UnclosedList)),
            Some(_) => Err(self.error(Misplaced::NoObject)),
        }
    }

    /// Ends the list. Only blank lines may follow.
    fn end_list(&mut self) -> Result<Option<u64>, InputError> {
        self.input.skip();
        match self.input.skip_space()? {
            None => {
                self.listed = None;
                Ok(None)
            }
            Some(_) => Err(self.error(Misplaced::TextAfterList)),
        }
    }

    /// Reads an object. The error names its line and column in the input.
    fn object(&mut self) -> Result<Parsed<EntryId>, InputError> {
        let line = self.input.line;
        let column = self.input.column;
        self.parse_object().map_err(|(what, within)| {
            let flaw = match within.lines_before {
                0 => Flaw::Object { what, column: column + within.column },
                later => {
                    Flaw::ObjectOnLaterLine { what, line: line + later, column: within.column }
                }
            };
            flaw.at(line)
        })
    }

    fn parse_object(&mut self) -> Result<Parsed<EntryId>, (InvalidObject, Offset)> {
        let invalid = |error: serde_json::Error| {
            let within = Offset::of_error(&error);
            (InvalidObject::Json(WithoutPosition(error)), within)
        };
        // Skipping the object finds its end, and collects its bytes.
        self.input.object.clear();
        let mut reader = serde_json::Deserializer::from_reader(&mut self.input);
        IgnoredAny::deserialize(&mut reader).map_err(invalid)?;
        let object = &self.input.object;
        match std::str::from_utf8(object) {
            Ok(text) => entry_json::parse(text).map_err(invalid),
            Err(error) => {
                let through_invalid = &object[..=error.valid_up_to()];
                Err((InvalidObject::NotUtf8, Offset::of_end(through_invalid)))
            }
        }
    }

    fn error(&self, what: Misplaced) -> InputError {
        Flaw::BetweenObjects { what, column: self.input.column + 1 }.at(self.input.line)
    }
}

/// A position within an object.
struct Offset {
    lines_before: u64,
    column: u64,
}

impl Offset {
    fn of_error(error: &serde_json::Error) -> Self {
        // An error without a position has line 0.
        let lines_before = error.line().saturating_sub(1);
        Self { lines_before: lines_before as u64, column: error.column() as u64 }
    }

    fn of_end(bytes: &[u8]) -> Self {
        let mut lines = bytes.rsplit(|byte| *byte == b'\n');
        let last = lines.next().unwrap_or_default();
        Self { lines_before: lines.count() as u64, column: last.len() as u64 }
    }
}

impl<R: BufRead> Records for Json<R> {
    fn next(&mut self) -> Result<Option<Record>, InputError> {
        let Some(line) = self.find_object()? else { return Ok(None) };
        let Parsed { form, fields } = self.object()?;
        let id = match form {
            Form::Entry { id } => id,
            _ if self.keeps_ids => return Err(Flaw::NoFields.at(line)),
            Form::PlainWithFieldsMember if self.is_export => {
                return Err(Flaw::DamagedExport.at(line));
            }
            Form::Plain | Form::PlainWithFieldsMember => None,
        };
        self.is_export |= id.is_some();
        let place = match &mut self.listed {
            Some(count) => {
                *count += 1;
                InputPosition::Listed(*count)
            }
            // An entry is returned only if the rest of its line is blank.
            None if self.input.is_rest_blank()? => InputPosition::Line(line),
            None => return Err(self.error(Misplaced::TextAfterEntry)),
        };
        let id: Option<EntryId> = id.filter(|_| self.keeps_ids);
        Ok(Some(Record { place, id, fields }))
    }
}

impl<R: BufRead> Counted<R> {
    fn peek(&mut self) -> Result<Option<u8>, InputError> {
        let line = self.line;
        let bytes = self.input.fill_buf().map_err(|error| Flaw::from(error).at(line))?;
        Ok(bytes.first().copied())
    }

    fn skip(&mut self) {
        let next = self.input.fill_buf().ok().and_then(|bytes| bytes.first().copied());
        if let Some(byte) = next {
            self.count(byte);
            self.input.consume(1);
        }
    }

    fn count(&mut self, byte: u8) {
        match byte {
            b'\n' if self.was_return => {}
            b'\n' | b'\r' => {
                self.line += 1;
                self.column = 0;
            }
            _ => self.column += 1,
        }
        self.was_return = byte == b'\r';
    }

    /// Skips white space and returns the next byte without consuming it.
    fn skip_space(&mut self) -> Result<Option<u8>, InputError> {
        while let Some(byte) = self.peek()? {
            if !byte.is_ascii_whitespace() {
                return Ok(Some(byte));
            }
            self.skip();
        }
        Ok(None)
    }

    /// Whether the rest of the line is blank.
    fn is_rest_blank(&mut self) -> Result<bool, InputError> {
        while let Some(byte) = self.peek()? {
            match byte {
                b'\n' | b'\r' => break,
                b' ' | b'\t' => self.skip(),
                _ => return Ok(false),
            }
        }
        Ok(true)
    }
}

impl<R: BufRead> Read for Counted<R> {
    /// Returns one byte at a time, so that the parser reads no further than the end of an object.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.object.len() as u64 == ENTRY_BYTES_MAX {
            return Err(io::Error::other(format!(
                "the entry is longer than {ENTRY_BYTES_MAX} bytes"
            )));
        }
        let Some(byte) = self.input.fill_buf()?.first().copied() else { return Ok(0) };
        let Some(first) = buffer.first_mut() else { return Ok(0) };
        *first = byte;
        self.count(byte);
        self.input.consume(1);
        self.object.push(byte);
        Ok(1)
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::tests::{Unfinished, all, text_of};
    use super::*;

    fn json(text: &str) -> (String, Option<String>) {
        let (records, error) = all(&mut Json::new(text.as_bytes(), false));
        (text_of(&records), error)
    }

    #[test]
    fn objects_may_be_one_per_line_over_several_lines_or_in_a_list() {
        for text in [
            "{\"a\":1}\n{\"a\":2}",
            "{\"a\":1}\r{\"a\":2}\r",
            "\n{\"a\":1}\r\n\r\n  {\"a\":2}  \n\n",
            "{\"fields\":{\"a\":1}}\n{\"fields\":[[\"a\",2]]}\n",
            "{\n  \"a\": 1\n}\n{\n  \"a\": 2\n}\n",
            "[{\"a\":1},{\"a\":2}]",
            "[\n  {\"a\": 1},\n  {\n    \"a\": 2\n  }\n]\n",
        ] {
            let (records, error) = json(text);
            assert_eq!(
                (records.replace(['\n', ' '], ""), error),
                ("a=1a=2".to_owned(), None),
                "{text}"
            );
        }
        assert_eq!(json("[]\n"), (String::new(), None));
        assert_eq!(json(" \n"), (String::new(), None));
    }

    #[test]
    fn an_invalid_entry_is_refused_with_its_line() {
        for (text, before, error) in [
            ("{\"a\":1}\n{", "a=1", "line 2: EOF while parsing an object at column 1"),
            ("{\"a\":1} {\"a\":2}", "", "line 1: text follows the entry"),
            ("{\"a\":1},\n{\"a\":2}", "", "line 1: text follows the entry"),
            (
                "\n{\"a\":1\n{\"a\":2}",
                "",
                "line 2: the entry that begins here is invalid: expected `,` or `}` at line 3, \
                 column 1",
            ),
            ("// exported\n{\"a\":1}", "", "line 1: expected an entry"),
            ("{\"a\":1}\n7", "a=1", "line 2: expected an entry"),
            ("[{\"a\":1},]", "a=1", "line 1: expected an entry"),
            ("[{\"a\":1}\n{\"a\":2}]", "a=1", "line 2: expected `,` or `]`"),
            ("[{\"a\":1},\n", "a=1", "line 2: the list of entries has no end"),
            ("[{\"a\":1}]\n{\"a\":2}", "a=1", "line 2: text follows the list"),
            ("{\"a\":1}\n{\"b\":null}", "a=1", "line 2: an entry needs at least one field"),
            (
                "{\"id\":\"5-1\",\"fields\":{\"a\":1}}\n{\"id\":\"5-x\",\"fields\":{\"a\":2}}",
                "a=1",
                "line 2: the entry has an invalid id",
            ),
        ] {
            let (records, found) = json(text);
            assert_eq!(records, before, "{text}");
            assert!(found.as_ref().is_some_and(|it| it.starts_with(error)), "{text}: {found:?}");
        }
        let (_, error) = all(&mut Json::new(&b"{\"a\":\"\xe4\"}"[..], false));
        let error = error.unwrap();
        assert!(error.starts_with("line 1: the text is not UTF-8"), "{error}");
        assert!(error.ends_with("at column 7"), "{error}");
    }

    #[test]
    fn an_entry_without_fields_has_no_id_to_keep() {
        let (records, error) = all(&mut Json::new(
            &b"{\"id\":\"5-1\",\"fields\":{\"a\":1}}\n{\"id\":\"5-2\"}"[..],
            true,
        ));
        assert_eq!(records[0].id, Some(EntryId::new(5, 1)));
        assert!(error.unwrap().starts_with("line 2: the entry has no `fields`"));
    }

    #[test]
    fn an_entry_is_returned_at_the_end_of_its_line_without_waiting_for_more_input() {
        let mut json = Json::new(io::BufReader::new(Unfinished(b"{\"a\":1}\n")), false);
        assert_eq!(text_of(&[json.next().unwrap().unwrap()]), "a=1");
    }
}
