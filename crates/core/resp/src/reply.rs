//! The parser of replies, for clients: the benchmark, the demonstration, tests.
//!
//! It has a stack of unfinished aggregates instead of recursion. A reply may therefore arrive in
//! any pieces, no byte is parsed twice, and the nesting can be limited.

use bytes::{Buf, Bytes, BytesMut};

use crate::limits;
use crate::number::signed;
use crate::value::Value;

/// The size of a line that announces a length of up to five digits, such as `$12345\r\n`.
const SHORT_LINE_BYTES: usize = 8;

/// The server doesn't speak RESP. The client must close the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplyError {
    #[error("a reply can't begin with byte {0}")]
    Kind(u8),
    #[error("a length or number of a reply is malformed")]
    Number,
    #[error("a line of a reply is too long")]
    Line,
    #[error("the arrays of a reply are nested too deeply")]
    Depth,
    #[error("a string of a reply is not as long as announced")]
    End,
}

/// An incremental parser of RESP replies. It keeps its position in a reply that has arrived only in
/// part.
#[derive(Debug, Default)]
pub struct ReplyParser {
    /// The unfinished aggregates, the innermost last.
    open: Vec<Open>,
    /// The bytes of the input known to contain no line end.
    scanned: usize,
    /// Whether the parser skips the items of an aggregate and returns a null for each
    /// ([`ReplyParser::shallow`]).
    is_shallow: bool,
    /// The announced values that a shallow parser has yet to skip.
    unskipped: usize,
}

/// An aggregate whose items have not all arrived.
#[derive(Debug)]
struct Open {
    kind: u8,
    items_count: usize,
    items: Vec<Value>,
}

/// The result of parsing one line.
enum Step {
    Whole(Value),
    Opened(Open),
    Incomplete,
}

impl ReplyParser {
    /// A parser at the start of a connection.
    pub fn new() -> Self {
        Self::default()
    }

    /// A parser that only counts the items of an aggregate: each becomes [`Value::Null`]. Building
    /// the values of a long reply costs a load generator as much as the reply costs its server.
    pub fn shallow() -> Self {
        Self { is_shallow: true, ..Self::default() }
    }

    /// Takes the next complete reply out of `input`; `None` if more bytes are needed.
    pub fn next(&mut self, input: &mut BytesMut) -> Result<Option<Value>, ReplyError> {
        loop {
            if self.unskipped > 0 {
                return self.skip_items(input);
            }
            match self.step(input)? {
                Step::Incomplete => return Ok(None),
                Step::Opened(open) if open.items_count > 0 => {
                    if self.open.len() == limits::REPLY_DEPTH_MAX {
                        return Err(ReplyError::Depth);
                    }
                    self.unskipped = if self.is_shallow { open.items_count } else { 0 };
                    self.open.push(open);
                }
                Step::Opened(open) => {
                    if let Some(value) = self.close(open.into_value()) {
                        return Ok(Some(value));
                    }
                }
                Step::Whole(value) => {
                    if let Some(value) = self.close(value) {
                        return Ok(Some(value));
                    }
                }
            }
        }
    }

    /// Skips the values inside the unfinished aggregate. Once all have arrived, returns the aggregate with a
    /// null for each item.
    fn skip_items(&mut self, input: &mut BytesMut) -> Result<Option<Value>, ReplyError> {
        let mut rest = &input[..];
        while self.unskipped > 0
            && let Some(end) = self.line_end(rest)?
        {
            let text = rest[1..end].strip_suffix(b"\r").ok_or(ReplyError::End)?;
            let (bytes, items) = match rest[0] {
                b'$' | b'=' | b'!' => (length(text)?.map_or(0, |it| it.saturating_add(2)), 0),
                b'*' | b'~' | b'>' => (0, length(text)?.unwrap_or(0)),
                b'%' => (0, length(text)?.unwrap_or(0).saturating_mul(2)),
                _ => (0, 0),
            };
            let Some(after) = rest[end + 1..].get(bytes..) else { break };
            rest = after;
            self.scanned = 0;
            self.unskipped = (self.unskipped - 1).saturating_add(items);
        }
        input.advance(input.len() - rest.len());
        let Some(mut open) = self.open.pop_if(|_| self.unskipped == 0) else { return Ok(None) };
        open.items.resize(open.items_count, Value::Null);
        Ok(Some(open.into_value()))
    }

    /// Adds a value to the innermost aggregate. Returns the reply if it is complete now.
    fn close(&mut self, mut value: Value) -> Option<Value> {
        while let Some(open) = self.open.last_mut() {
            open.items.push(value);
            value = self.open.pop_if(|open| open.items.len() == open.items_count)?.into_value();
        }
        Some(value)
    }

    /// Parses one scalar, or the line that announces an aggregate.
    fn step(&mut self, input: &mut BytesMut) -> Result<Step, ReplyError> {
        let Some(end) = self.line_end(input)? else { return Ok(Step::Incomplete) };
        let kind = input[0];
        let text = input[1..end].strip_suffix(b"\r").ok_or(ReplyError::End)?;
        if matches!(kind, b'$' | b'=' | b'!') {
            return match length(text)? {
                None => Ok(self.whole(input, end + 1, Value::Null)),
                Some(bytes) => self.string(input, kind, end + 1, bytes),
            };
        }
        let opened = |items_count: usize| {
            let ahead = items_count.min(limits::REPLY_ITEMS_AHEAD_MAX);
            Open { kind, items_count, items: Vec::with_capacity(ahead) }
        };
        match kind {
            b'*' | b'~' | b'>' | b'%' => {
                let Some(count) = length(text)? else {
                    return Ok(self.whole(input, end + 1, Value::NullArray));
                };
                let per_item = if kind == b'%' { 2 } else { 1 };
                let count = count.checked_mul(per_item).ok_or(ReplyError::Number)?;
                self.skip(input, end + 1);
                Ok(Step::Opened(opened(count)))
            }
            _ => {
                let value = scalar(kind, text)?;
                Ok(self.whole(input, end + 1, value))
            }
        }
    }

    /// Parses the payload of a length-prefixed string: `bytes` bytes from offset `start`, just after the length
    /// line.
    fn string(
        &mut self,
        input: &mut BytesMut,
        kind: u8,
        start: usize,
        bytes: usize,
    ) -> Result<Step, ReplyError> {
        let end = start.checked_add(bytes).ok_or(ReplyError::Number)?;
        match input.get(end..end.saturating_add(2)) {
            None => return Ok(Step::Incomplete),
            Some(b"\r\n") => {}
            Some(_) => return Err(ReplyError::End),
        }
        self.skip(input, start);
        let text = input.split_to(bytes).freeze();
        input.advance(2);
        Ok(Step::Whole(match kind {
            b'$' => Value::Bulk(text),
            b'!' => Value::Error(text),
            _ if bytes >= 4 => Value::Verbatim([text[0], text[1], text[2]], text.slice(4..)),
            _ => return Err(ReplyError::Number),
        }))
    }

    fn whole(&mut self, input: &mut BytesMut, line_bytes: usize, value: Value) -> Step {
        self.skip(input, line_bytes);
        Step::Whole(value)
    }

    fn skip(&mut self, input: &mut BytesMut, line_bytes: usize) {
        input.advance(line_bytes);
        self.scanned = 0;
    }

    /// The position of the first `\n`.
    fn line_end(&mut self, input: &[u8]) -> Result<Option<usize>, ReplyError> {
        match input.first() {
            None => return Ok(None),
            Some(b'+' | b'-' | b':' | b'$' | b'*' | b'_' | b'#' | b',' | b'(' | b'!' | b'=') => {}
            Some(b'%' | b'~' | b'>') => {}
            Some(other) => return Err(ReplyError::Kind(*other)),
        }
        let from = self.scanned.min(input.len());
        let rest = &input[from..];
        // Most lines are short lengths, for which a search with vectors takes longer to set up.
        let near = rest.iter().take(SHORT_LINE_BYTES).position(|byte| *byte == b'\n');
        let found = near.or_else(|| memchr::memchr(b'\n', rest)).map(|found| from + found);
        if found.unwrap_or(input.len()) > limits::LINE_BYTES_MAX {
            return Err(ReplyError::Line);
        }
        // The line of a string is searched again while its bytes arrive, so its end stays recorded.
        self.scanned = found.unwrap_or(input.len());
        Ok(found)
    }
}

impl Open {
    fn into_value(self) -> Value {
        match self.kind {
            b'~' => Value::Set(self.items),
            b'>' => Value::Push(self.items),
            b'%' => {
                let mut items = self.items.into_iter();
                let mut pairs = Vec::with_capacity(self.items_count / 2);
                while let (Some(name), Some(value)) = (items.next(), items.next()) {
                    pairs.push((name, value));
                }
                Value::Map(pairs)
            }
            _ => Value::Array(self.items),
        }
    }
}

fn scalar(kind: u8, text: &[u8]) -> Result<Value, ReplyError> {
    let bytes = || Bytes::copy_from_slice(text);
    Ok(match kind {
        b'+' => Value::Simple(bytes()),
        b'-' => Value::Error(bytes()),
        b':' => Value::Integer(signed(text).ok_or(ReplyError::Number)?),
        b'_' => Value::Null,
        b'#' => Value::Boolean(text == b"t"),
        b'(' => Value::BigNumber(bytes()),
        _ => {
            let text = std::str::from_utf8(text).map_err(|_| ReplyError::Number)?;
            Value::Double(text.parse().map_err(|_| ReplyError::Number)?)
        }
    })
}

/// A length; `None` for `-1`.
fn length(text: &[u8]) -> Result<Option<usize>, ReplyError> {
    match signed(text) {
        Some(-1) => Ok(None),
        Some(length) => usize::try_from(length).map(Some).map_err(|_| ReplyError::Number),
        None => Err(ReplyError::Number),
    }
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
