//! Converts input to UTF-8. The encoding comes from the byte-order mark or the command line.
//! Without either, the bytes pass unchanged.

use std::io::{self, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

/// The byte-order mark in UTF-8.
pub(super) const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The most bytes read ahead of the decoder.
const RAW_BYTES: usize = 16 << 10;

/// A reader that converts `input` to UTF-8, or passes it on unchanged if no encoding is given.
pub(super) struct Decoded<R> {
    input: R,
    /// The decoder and its encoding's name for error messages; `None` if the bytes pass unchanged.
    decoder: Option<(Decoder, &'static str)>,
    /// Bytes read from `input`. Those from `next` on are not decoded yet.
    raw: Vec<u8>,
    next: usize,
    /// Whether a zero character is refused. It is a sign of an encoding that nobody has named.
    is_text: bool,
    is_ended: bool,
    /// The decoder has returned everything and must not be called again.
    is_finished: bool,
    /// The next bytes are malformed. The text before them has been returned.
    is_broken: bool,
}

impl<R: Read> Decoded<R> {
    /// Reads as few bytes as it needs to detect a byte-order mark, because a running program may
    /// write the next ones much later. `is_text` means that the input is text even if it names no encoding.
    pub(super) fn new(
        mut input: R,
        encoding: Option<&'static Encoding>,
        is_text: bool,
    ) -> io::Result<Self> {
        let mut raw = Vec::new();
        while matches!(raw[..], [] | [0xef | 0xfe | 0xff] | [0xef, 0xbb]) {
            let read = input.by_ref().take(1).read_to_end(&mut raw)?;
            if read == 0 {
                break;
            }
        }
        let (found, next) = match Encoding::for_bom(&raw) {
            // The readers of formats say in which line UTF-8 is malformed.
            Some((marked, mark_bytes)) => (Some(marked).filter(|it| *it != UTF_8), mark_bytes),
            None => (encoding, 0),
        };
        let decoder =
            found.map(|encoding| (encoding.new_decoder_without_bom_handling(), encoding.name()));
        Ok(Self {
            input,
            decoder,
            raw,
            next,
            is_text: is_text || found.is_some(),
            is_ended: false,
            is_finished: false,
            is_broken: false,
        })
    }

    fn decode(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let Some((decoder, name)) = &mut self.decoder else {
                if self.next == self.raw.len() {
                    return self.input.read(buffer);
                }
                let read = (&self.raw[self.next..]).read(buffer)?;
                self.next += read;
                return Ok(read);
            };
            if self.is_broken {
                return Err(io::Error::other(format!("the input is not {name}")));
            }
            if self.is_finished {
                return Ok(0);
            }
            let raw = &self.raw[self.next..];
            let (result, read, written) =
                decoder.decode_to_utf8_without_replacement(raw, buffer, self.is_ended);
            self.next += read;
            self.is_broken = matches!(result, DecoderResult::Malformed(..));
            self.is_finished = self.is_ended && result == DecoderResult::InputEmpty;
            if written > 0 || (self.is_ended && !self.is_broken) {
                return Ok(written);
            }
            if result == DecoderResult::InputEmpty {
                self.raw.resize(RAW_BYTES, 0);
                let read = self.input.read(&mut self.raw)?;
                self.raw.truncate(read);
                self.next = 0;
                self.is_ended = read == 0;
            }
        }
    }
}

impl<R: Read> Read for Decoded<R> {
    /// `buffer` must have room for one character.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.decode(buffer)?;
        if self.is_text && buffer[..count].contains(&0) {
            return Err(io::Error::other(
                "the input has a zero character: save it as UTF-8, or name its encoding with --encoding",
            ));
        }
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(
        bytes: &[u8],
        encoding: Option<&'static Encoding>,
        is_text: bool,
    ) -> io::Result<String> {
        let mut text = String::new();
        Decoded::new(bytes, encoding, is_text)?.read_to_string(&mut text)?;
        Ok(text)
    }

    fn utf_16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn a_byte_order_mark_determines_the_encoding_and_is_removed() {
        let text = "größe 😀\n";
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf_16(&marked, u16::to_le_bytes),
            utf_16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(decoded(&bytes, None, false).unwrap(), text);
            // The mark overrides the encoding from the command line.
            let encoding = (bytes != text.as_bytes()).then_some(encoding_rs::WINDOWS_1252);
            assert_eq!(decoded(&bytes, encoding, true).unwrap(), text);
        }
        assert_eq!(decoded(b"", None, true).unwrap(), "");
        assert_eq!(decoded(b"\xe4\x80", Some(encoding_rs::WINDOWS_1252), true).unwrap(), "ä€");
    }

    /// Readers of lines read again after the end.
    #[test]
    fn reading_after_the_end_returns_nothing() {
        let bytes = utf_16("\u{feff}ab", u16::to_le_bytes);
        let mut decoded = Decoded::new(bytes.as_slice(), None, false).unwrap();
        let mut text = String::new();
        for _ in 0..3 {
            decoded.read_to_string(&mut text).unwrap();
        }
        assert_eq!(text, "ab");
    }

    #[test]
    fn text_with_a_zero_character_is_refused() {
        let order: [fn(u16) -> [u8; 2]; 2] = [u16::to_le_bytes, u16::to_be_bytes];
        for to_bytes in order {
            let bytes = utf_16("{\"a\":1}", to_bytes);
            assert!(decoded(&bytes, None, true).unwrap_err().to_string().contains("--encoding"));
            assert_eq!(decoded(&bytes, None, false).unwrap().as_bytes(), bytes);
        }
    }

    #[test]
    fn malformed_input_is_an_error_after_the_text_before_it() {
        let mut bytes = utf_16("\u{feff}ab", u16::to_le_bytes);
        bytes.extend([0, 0xd8, b'c', 0]);
        let mut decoded = Decoded::new(bytes.as_slice(), None, false).unwrap();
        let mut text = Vec::new();
        let error = decoded.read_to_end(&mut text).unwrap_err();
        assert_eq!(
            (text.as_slice(), error.to_string().as_str()),
            (&b"ab"[..], "the input is not UTF-16LE")
        );
        assert!(self::decoded(b"\xff\xfe\0\0a\0\0\0", None, false).is_err());
    }
}
