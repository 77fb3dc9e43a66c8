//! `AnyAuthority`: a connection wrapper that makes h2 accept any `:authority` header.
//!
//! h2 resets a call whose `:authority` is not a single host and port. But gRPC clients with several
//! addresses send `10.0.0.1:6381,10.0.0.2:6381`, and others a percent-encoded path. Weir does not
//! use the header, so this wrapper overwrites each character that h2 may refuse before h2 reads it.
//! No length changes, so the connection's HPACK table stays valid.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const NAME: &[u8] = b":authority";

/// The length of HTTP/2's connection preface, which precedes the first frame.
const PREFACE_BYTES: u32 = 24;

/// The lengths of the header of a frame, and of the priority in a HEADERS frame.
const FRAME_HEAD_BYTES: usize = 9;
const PRIORITY_BYTES: u32 = 5;

/// The types of frames with headers, and their flags (RFC 9113, 6.2 and 6.10).
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

/// A client's connection. Reading rewrites `:authority`, writing passes through.
#[derive(Debug)]
pub(super) struct AnyAuthority<S> {
    stream: S,
    frames: Frames,
}

impl<S> AnyAuthority<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, frames: Frames::default() }
    }
}

/// The position within the client's HTTP/2 frames.
#[derive(Debug)]
struct Frames {
    /// The frame header, and the padding length of a padded HEADERS frame.
    head: [u8; FRAME_HEAD_BYTES + 1],
    head_bytes: usize,
    /// How many bytes of the current frame remain before the header block, in it, and after it.
    before: u32,
    headers: u32,
    after: u32,
    block: HeaderBlock,
}

impl Default for Frames {
    fn default() -> Self {
        Self {
            head: [0; FRAME_HEAD_BYTES + 1],
            head_bytes: 0,
            before: PREFACE_BYTES,
            headers: 0,
            after: 0,
            block: HeaderBlock::default(),
        }
    }
}

impl Frames {
    /// Processes the next bytes of the connection. A frame may be split over several calls.
    fn rewrite(&mut self, mut bytes: &mut [u8]) {
        while !bytes.is_empty() {
            let sections = [&mut self.before, &mut self.headers, &mut self.after];
            let Some(index) = sections.iter().position(|remaining| **remaining > 0) else {
                self.head[self.head_bytes] = bytes[0];
                self.head_bytes += 1;
                self.begin_frame();
                bytes = &mut bytes[1..];
                continue;
            };
            let count = bytes.len().min(*sections[index] as usize);
            *sections[index] -= count as u32;
            let (section, rest) = bytes.split_at_mut(count);
            if index == 1 {
                section.iter_mut().for_each(|byte| self.block.rewrite(byte));
            }
            bytes = rest;
        }
    }

    /// Begins a frame once its header is complete. A padded HEADERS frame has one more byte, the
    /// length of the padding.
    fn begin_frame(&mut self) {
        let [a, b, c, kind, flags, .., padding] = self.head;
        let is_padded = kind == HEADERS && flags & PADDED != 0;
        if self.head_bytes < FRAME_HEAD_BYTES + usize::from(is_padded) {
            return;
        }
        self.head_bytes = 0;
        let length = u32::from_be_bytes([0, a, b, c]);
        if !matches!(kind, HEADERS | CONTINUATION) {
            self.before = length;
            return;
        }
        if kind == HEADERS {
            self.block = HeaderBlock::default();
            self.before = if flags & PRIORITY == 0 { 0 } else { PRIORITY_BYTES };
            self.after = if is_padded { padding.into() } else { 0 };
        }
        let others = self.before + self.after + u32::from(is_padded);
        self.headers = length.saturating_sub(others);
    }
}

/// The position within an HPACK header block (RFC 7541, 6).
#[derive(Debug, Default)]
struct HeaderBlock {
    part: Part,
    /// An integer that continues in the next byte: its value so far, and the shift of the next
    /// bits.
    number: Option<(u32, u32)>,
    /// The remaining bytes of a name or value.
    text_bytes: u32,
    is_authority: bool,
    is_huffman: bool,
    /// The unfinished Huffman code at the end of the last byte.
    code: Code,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Part {
    /// The start of a header: the index of its name, followed by its value.
    #[default]
    Index,
    /// A header or a table size that is encoded as one integer.
    Whole,
    /// A literal name.
    Name,
    /// A literal value.
    Value,
}

impl HeaderBlock {
    fn rewrite(&mut self, byte: &mut u8) {
        if self.text_bytes > 0 {
            self.rewrite_text(byte);
            return;
        }
        let (number, is_complete) = match self.number {
            Some((number, shift)) => {
                let more = u32::from(*byte & 0x7f).checked_shl(shift).unwrap_or(u32::MAX);
                let number = number.saturating_add(more);
                self.number = Some((number, shift.saturating_add(7)));
                (number, *byte & 0x80 == 0)
            }
            None => {
                let mask = self.begin_part(*byte);
                let number = u32::from(*byte) & mask;
                self.number = Some((number, 0));
                (number, number < mask)
            }
        };
        if is_complete {
            self.number = None;
            self.end_number(number);
        }
    }

    /// Reads the type of a part from its first byte. Returns the mask of the integer in that byte.
    fn begin_part(&mut self, byte: u8) -> u32 {
        if matches!(self.part, Part::Name | Part::Value) {
            self.is_huffman = byte & 0x80 != 0;
            return 0x7f;
        }
        let (part, mask) = match byte.leading_zeros() {
            0 => (Part::Whole, 0x7f),
            1 => (Part::Index, 0x3f),
            2 => (Part::Whole, 0x1f),
            _ => (Part::Index, 0x0f),
        };
        self.part = part;
        mask
    }

    /// Handles the complete integer of a part: an index or a length.
    fn end_number(&mut self, number: u32) {
        match self.part {
            Part::Whole => self.part = Part::Index,
            Part::Index => {
                // 1 is `:authority` in HPACK's static table. After 0 follows a literal name.
                self.is_authority = number == 1;
                self.part = if number == 0 { Part::Name } else { Part::Value };
            }
            Part::Name | Part::Value => {
                self.text_bytes = number;
                self.code = Code::default();
                if self.part == Part::Name {
                    self.is_authority = number as usize == NAME.len() && !self.is_huffman;
                }
                self.end_text();
            }
        }
    }

    /// Processes a byte of a name or value, and overwrites it if it belongs to `:authority`.
    fn rewrite_text(&mut self, byte: &mut u8) {
        match self.part {
            Part::Name => {
                let index = NAME.len().checked_sub(self.text_bytes as usize);
                let expected = index.map(|index| NAME[index]);
                self.is_authority &= expected == Some(*byte);
            }
            _ if !self.is_authority => {}
            _ if self.is_huffman => self.code.rewrite(byte),
            _ if byte.is_ascii_alphanumeric() || *byte == b'.' => {}
            _ => *byte = b'-',
        }
        self.text_bytes -= 1;
        self.end_text();
    }

    fn end_text(&mut self) {
        if self.text_bytes == 0 {
            self.part = if self.part == Part::Name { Part::Value } else { Part::Index };
        }
    }
}

/// The bits read so far of a Huffman code (RFC 7541, appendix B).
#[derive(Clone, Copy, Debug, Default)]
struct Code {
    bits: u32,
    count: u32,
}

/// Pairs of a length in bits and a bound. Bits of that length are a complete code if they are below
/// the bound; otherwise the code continues. Longer codes belong to characters that no client has in
/// an authority.
const COMPLETE: &[(u32, u32)] = &[
    (5, 0x0a),
    (6, 0x2e),
    (7, 0x7c),
    (8, 0xfe),
    (10, 0x3fd),
    (11, 0x7fd),
    (12, 0xffc),
    (13, 0x1ffe),
];

/// Triples of a length, the bits read so far and the new value of the last one. The code then
/// becomes that of another character with the same length. Only the last bit changes, because h2
/// may already have read the byte with the bits before it.
const FORCED: &[(u32, u32, u8)] = &[
    (5, 0b01010, 1),           // space and % become - and .
    (6, 0b01_1000, 1),         // / becomes 3
    (7, 0b101_1100, 1),        // : becomes B
    (12, 0b1111_1111_1101, 0), // @ and [ become $, together with the next line
    (13, 0b1_1111_1111_1010, 1),
    (13, 0b1_1111_1111_1100, 1), // ] becomes ~
];

impl Code {
    fn rewrite(&mut self, byte: &mut u8) {
        for position in (0..8).rev() {
            self.bits = self.bits << 1 | u32::from(*byte >> position & 1);
            self.count += 1;
            let forced =
                FORCED.iter().find(|(count, bits, _)| (*count, *bits) == (self.count, self.bits));
            if let Some((.., bit)) = forced {
                *byte = *byte & !(1 << position) | bit << position;
            }
            if COMPLETE.iter().any(|(count, bound)| *count == self.count && self.bits < *bound) {
                *self = Self::default();
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for AnyAuthority<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.frames.rewrite(&mut buffer.filled_mut()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for AnyAuthority<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
