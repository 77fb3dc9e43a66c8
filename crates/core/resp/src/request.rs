//! The parser of requests: arrays of bulk strings, or inline lines.
//!
//! A request stays in the input until it is complete, so that each argument is a slice of the
//! buffer in which it arrived. The parser records its position and parses no byte twice.

use std::ops::Range;

use bytes::{Buf, Bytes, BytesMut};

use crate::limits;
use crate::number::signed;
use crate::split::split;

mod oversized;

use oversized::Oversized;

/// The limits of one request. They may change between requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    pub args_max: usize,
    /// The longest argument.
    pub bulk_bytes_max: usize,
    /// The largest request, including the protocol's own bytes.
    pub request_bytes_max: usize,
    /// A request that exceeds one of the limits above is read to its end and
    /// refused if it is no larger than this. A larger one ends the connection.
    pub refused_bytes_max: usize,
    /// Whether the client has yet to authenticate; the errors mention it.
    pub unauthenticated: bool,
}

impl Limits {
    /// The limits after authentication.
    pub fn authenticated(bulk_bytes_max: usize, request_bytes_max: usize) -> Self {
        Self {
            args_max: limits::ARGS_MAX,
            bulk_bytes_max,
            request_bytes_max,
            refused_bytes_max: limits::REFUSED_BYTES_MAX,
            unauthenticated: false,
        }
    }

    /// The limits before authentication.
    pub fn unauthenticated() -> Self {
        Self {
            args_max: limits::UNAUTHENTICATED_ARGS_MAX,
            bulk_bytes_max: limits::UNAUTHENTICATED_BULK_BYTES_MAX,
            request_bytes_max: limits::UNAUTHENTICATED_REQUEST_BYTES_MAX,
            refused_bytes_max: 0,
            unauthenticated: true,
        }
    }
}

/// The client doesn't speak RESP, or a request is too large. The rest of the connection can't be
/// parsed. The messages are those of Redis, without the leading `ERR`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProtocolError {
    #[error("Protocol error: too big inline request")]
    InlineTooBig,
    #[error("Protocol error: unbalanced quotes in request")]
    UnbalancedQuotes,
    #[error("Protocol error: too big mbulk count string")]
    ArrayLineTooBig,
    #[error("Protocol error: invalid multibulk length")]
    ArrayLength,
    #[error("Protocol error: unauthenticated multibulk length")]
    UnauthenticatedArrayLength,
    #[error("Protocol error: too big bulk count string")]
    BulkLineTooBig,
    #[error("Protocol error: expected '$', got '{}'", printable(*.0))]
    ExpectedBulk(u8),
    #[error("Protocol error: invalid bulk length")]
    BulkLength,
    #[error("Protocol error: unauthenticated bulk length")]
    UnauthenticatedBulkLength,
    #[error("Protocol error: invalid CRLF in request")]
    LineEnd,
    #[error("Protocol error: too big request")]
    RequestTooBig,
}

fn printable(byte: u8) -> char {
    if byte.is_ascii_graphic() { char::from(byte) } else { ' ' }
}

/// The result of [`RequestParser::next`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Parsed {
    /// More bytes are needed.
    Incomplete,
    /// A complete request.
    Request,
    /// A request that exceeds the limits. Only its first argument is returned, truncated and
    /// possibly empty.
    TooLarge,
}

/// An incremental parser of one connection's requests. It keeps its position in a request that has
/// arrived only in part.
#[derive(Debug, Default)]
pub struct RequestParser {
    /// The bytes of the input that are parsed. The next line or bulk string starts here.
    at: usize,
    /// The input offset at which the search for a line end resumes. There is no line end between `at` and this
    /// offset.
    scanned: usize,
    /// The number of arguments still missing; `None` between requests.
    args_left: Option<usize>,
    /// The length of the bulk string that is arriving, from `at` on.
    bulk_bytes: Option<usize>,
    args: Vec<Range<usize>>,
    /// Set while a request that exceeds the limits is discarded.
    oversized: Option<Oversized>,
}

impl RequestParser {
    /// A parser at the start of a connection.
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes the next complete request out of `input`, and replaces `args` by its arguments. Skips
    /// empty requests, as Redis does. After an error the connection must be closed.
    pub fn next(
        &mut self,
        input: &mut BytesMut,
        limits: &Limits,
        args: &mut Vec<Bytes>,
    ) -> Result<Parsed, ProtocolError> {
        args.clear();
        loop {
            let complete = match (self.args_left, input.first()) {
                (None, None) => return Ok(Parsed::Incomplete),
                (None, Some(b'*')) => self.array_line(input, limits)?,
                (None, Some(_)) => self.inline(input, limits, args)?,
                (Some(_), _) => self.bulks(input, limits)?,
            };
            if !complete {
                return Ok(Parsed::Incomplete);
            }
            if let Some(Oversized { name, .. }) = self.oversized.take() {
                args.push(name);
                self.restart();
                return Ok(Parsed::TooLarge);
            }
            if self.args_left == Some(0) {
                self.take_args(input, args);
            }
            if !args.is_empty() {
                return Ok(Parsed::Request);
            }
        }
    }

    /// How many more bytes the arriving request certainly needs, and the caller thus has to buffer.
    pub fn bytes_missing(&self, input: &BytesMut) -> usize {
        let kept = self.bulk_bytes.filter(|_| self.oversized.is_none());
        kept.map_or(0, |bytes| (self.at + bytes + 2).saturating_sub(input.len()))
    }

    /// Parses a line such as `*3\r\n`. Skips arrays with a length of 0 or less.
    fn array_line(&mut self, input: &mut BytesMut, limits: &Limits) -> Result<bool, ProtocolError> {
        let Some(line) = self.line(input, ProtocolError::ArrayLineTooBig)? else {
            return Ok(false);
        };
        let line = ended(&input[line])?;
        let count = signed(&line[1..]).ok_or(ProtocolError::ArrayLength)?;
        let count = usize::try_from(count).unwrap_or(0);
        if count > limits::ARGS_MAX {
            return Err(ProtocolError::ArrayLength);
        }
        if limits.unauthenticated && count > limits.args_max {
            return Err(ProtocolError::UnauthenticatedArrayLength);
        }
        if count == 0 {
            self.consume(input);
        } else {
            self.args_left = Some(count);
        }
        Ok(true)
    }

    /// Parses the bulk strings that have arrived. Returns whether the request is complete.
    fn bulks(&mut self, input: &mut BytesMut, limits: &Limits) -> Result<bool, ProtocolError> {
        if self.oversized.is_some() {
            return self.discard_bulks(input, limits);
        }
        while let Some(left) = self.args_left.filter(|left| *left > 0) {
            let bytes = match self.bulk_bytes {
                Some(bytes) => bytes,
                None => {
                    let Some(bytes) = self.bulk_line(input)? else { return Ok(false) };
                    if let Err(error) = self.check_length(bytes, limits) {
                        self.discard(input, bytes, limits, error)?;
                        return self.discard_bulks(input, limits);
                    }
                    self.bulk_bytes = Some(bytes);
                    bytes
                }
            };
            let end = self.at + bytes;
            match input.get(end..end + 2) {
                None => return Ok(false),
                Some(b"\r\n") => {}
                Some(_) => return Err(ProtocolError::LineEnd),
            }
            self.args.push(self.at..end);
            self.at = end + 2;
            self.scanned = self.at;
            self.bulk_bytes = None;
            self.args_left = Some(left - 1);
        }
        Ok(true)
    }

    /// Parses a line such as `$5\r\n`.
    fn bulk_line(&mut self, input: &[u8]) -> Result<Option<usize>, ProtocolError> {
        match input.get(self.at) {
            None => return Ok(None),
            Some(b'$') => {}
            Some(other) => return Err(ProtocolError::ExpectedBulk(*other)),
        }
        let Some(line) = self.line(input, ProtocolError::BulkLineTooBig)? else {
            return Ok(None);
        };
        let line = ended(&input[line])?;
        let bytes = signed(&line[1..]).and_then(|bytes| usize::try_from(bytes).ok());
        bytes.map(Some).ok_or(ProtocolError::BulkLength)
    }

    /// Checks the limits for a bulk string of `bytes` bytes that starts at `at`.
    fn check_length(&self, bytes: usize, limits: &Limits) -> Result<(), ProtocolError> {
        if bytes > limits.bulk_bytes_max {
            return Err(if limits.unauthenticated {
                ProtocolError::UnauthenticatedBulkLength
            } else {
                ProtocolError::BulkLength
            });
        }
        if self.at + bytes + 2 > limits.request_bytes_max || self.args.len() >= limits.args_max {
            return Err(ProtocolError::RequestTooBig);
        }
        Ok(())
    }

    /// Parses an inline request.
    fn inline(
        &mut self,
        input: &mut BytesMut,
        limits: &Limits,
        args: &mut Vec<Bytes>,
    ) -> Result<bool, ProtocolError> {
        let Some(line) = self.line(input, ProtocolError::InlineTooBig)? else {
            return Ok(false);
        };
        let bytes = input.split_to(self.at).freeze().slice(line);
        self.restart();
        split(&bytes, args).map_err(|_| ProtocolError::UnbalancedQuotes)?;
        if args.len() > limits.args_max {
            return Err(ProtocolError::UnauthenticatedArrayLength);
        }
        Ok(true)
    }

    /// Returns the range of the line that starts at `at`, without its `\n`. Advances `at` to the next line.
    fn line(
        &mut self,
        input: &[u8],
        too_big: ProtocolError,
    ) -> Result<Option<Range<usize>>, ProtocolError> {
        let from = self.scanned.max(self.at);
        let end = memchr::memchr(b'\n', &input[from..]).map(|found| from + found);
        if end.unwrap_or(input.len()) - self.at > limits::LINE_BYTES_MAX {
            return Err(too_big);
        }
        self.scanned = end.map_or(input.len(), |end| end + 1);
        let Some(end) = end else { return Ok(None) };
        let line = self.at..end;
        self.at = end + 1;
        Ok(Some(line))
    }

    /// Returns the arguments of the complete request, and prepares for the next one.
    fn take_args(&mut self, input: &mut BytesMut, args: &mut Vec<Bytes>) {
        let bytes = input.split_to(self.at).freeze();
        args.extend(self.args.drain(..).map(|range| bytes.slice(range)));
        if self.args.capacity() > limits::REPLY_ITEMS_AHEAD_MAX {
            self.args = Vec::new();
        }
        self.restart();
    }

    fn consume(&mut self, input: &mut BytesMut) {
        input.advance(self.at);
        self.restart();
    }

    fn restart(&mut self) {
        self.at = 0;
        self.scanned = 0;
        self.args_left = None;
    }
}

/// A protocol line without its `\r`, which must be at the end and nowhere else.
fn ended(line: &[u8]) -> Result<&[u8], ProtocolError> {
    line.strip_suffix(b"\r")
        .filter(|line| memchr::memchr(b'\r', line).is_none())
        .ok_or(ProtocolError::LineEnd)
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
