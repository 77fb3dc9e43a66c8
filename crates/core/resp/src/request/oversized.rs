//! Requests that exceed the limits. They are discarded as they arrive, so that the client gets an
//! error and keeps its connection. No more of them is buffered than one read of the socket returns.

use bytes::{Buf, Bytes, BytesMut};

use super::{Limits, ProtocolError, RequestParser};

/// The longest command name that is kept.
const NAME_BYTES_MAX: usize = 64;

/// A request that is being discarded.
#[derive(Debug)]
pub(super) struct Oversized {
    /// The request's first argument, the command name, truncated; empty if that argument is itself too
    /// large.
    pub(super) name: Bytes,
    /// The request's size in bytes, according to the lengths that it has announced so far.
    bytes: usize,
}

impl RequestParser {
    /// Starts to discard the request, because its next bulk string exceeds a limit. Fails with `error`
    /// if the request is too large even to be read and discarded.
    pub(super) fn discard(
        &mut self,
        input: &mut BytesMut,
        bulk_bytes: usize,
        limits: &Limits,
        error: ProtocolError,
    ) -> Result<(), ProtocolError> {
        let bytes = self.at.saturating_add(bulk_bytes);
        if limits.unauthenticated || bytes > limits.refused_bytes_max {
            return Err(error);
        }
        let name = self.args.first().map_or(&[][..], |name| &input[name.clone()]);
        let name = Bytes::copy_from_slice(&name[..name.len().min(NAME_BYTES_MAX)]);
        // A copy of the rest, because the buffer may have grown to the size of the largest request.
        *input = BytesMut::from(&input[self.at..]);
        self.args = Vec::new();
        self.at = 0;
        self.scanned = 0;
        self.bulk_bytes = Some(bulk_bytes);
        self.oversized = Some(Oversized { name, bytes });
        Ok(())
    }

    /// Discards the bytes of the oversized request that have arrived. Returns whether the request has
    /// ended.
    pub(super) fn discard_bulks(
        &mut self,
        input: &mut BytesMut,
        limits: &Limits,
    ) -> Result<bool, ProtocolError> {
        while let Some(left) = self.args_left.filter(|left| *left > 0) {
            let bytes = match self.bulk_bytes {
                Some(bytes) => bytes,
                None => match self.next_discarded(input, limits)? {
                    Some(bytes) => bytes,
                    None => return Ok(false),
                },
            };
            let there = bytes.min(input.len());
            input.advance(there);
            self.bulk_bytes = Some(bytes - there);
            match input.get(..2) {
                _ if there < bytes => return Ok(false),
                None => return Ok(false),
                Some(b"\r\n") => input.advance(2),
                Some(_) => return Err(ProtocolError::LineEnd),
            }
            self.bulk_bytes = None;
            self.args_left = Some(left - 1);
        }
        Ok(true)
    }

    /// Parses and discards the length line of the next bulk string. Returns the length, or `None` if the line
    /// is incomplete.
    fn next_discarded(
        &mut self,
        input: &mut BytesMut,
        limits: &Limits,
    ) -> Result<Option<usize>, ProtocolError> {
        let Some(bulk_bytes) = self.bulk_line(input)? else { return Ok(None) };
        let line_bytes = self.at;
        input.advance(line_bytes);
        self.at = 0;
        self.scanned = 0;
        if let Some(oversized) = &mut self.oversized {
            oversized.bytes = oversized.bytes.saturating_add(line_bytes).saturating_add(bulk_bytes);
            if oversized.bytes > limits.refused_bytes_max {
                return Err(ProtocolError::RequestTooBig);
            }
        }
        Ok(Some(bulk_bytes))
    }
}
