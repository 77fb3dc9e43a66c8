//! The writer of replies, which appends to a connection's output.

use bytes::{BufMut, BytesMut};

use crate::limits::ERROR_BYTES_MAX;

/// The version of the protocol, which a client chooses with `HELLO`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    #[default]
    Resp2,
    Resp3,
}

/// Writes RESP replies. In RESP2, the types that only RESP3 has are written as Redis writes them. To
/// write an aggregate, write its length first, then each of its items with a further call.
#[derive(Debug)]
pub struct Writer<'a> {
    out: &'a mut BytesMut,
    protocol: Protocol,
}

impl<'a> Writer<'a> {
    /// A writer that appends to `out`.
    pub fn new(out: &'a mut BytesMut, protocol: Protocol) -> Self {
        Self { out, protocol }
    }

    /// The RESP version in which replies are written.
    pub fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// Changes the RESP version for all replies that are written from now on.
    pub fn switch(&mut self, protocol: Protocol) {
        self.protocol = protocol;
    }

    /// The length of the output, including what it contained before.
    pub fn len(&self) -> usize {
        self.out.len()
    }

    /// Whether the output is empty.
    pub fn is_empty(&self) -> bool {
        self.out.is_empty()
    }

    /// Writes a simple string, such as `+OK`. The text must not contain line ends.
    pub fn simple(&mut self, text: &str) {
        debug_assert!(!text.contains(['\r', '\n']));
        self.out.put_u8(b'+');
        self.out.put_slice(text.as_bytes());
        self.end();
    }

    /// Writes an error reply, such as `-ERR ...`. The text starts with the error code. It may quote a
    /// request, so line ends become spaces and long texts are truncated: no part of it can be mistaken
    /// for a reply.
    pub fn error(&mut self, text: &str) {
        self.out.put_u8(b'-');
        let mut cut = text.len().min(ERROR_BYTES_MAX);
        while !text.is_char_boundary(cut) {
            cut -= 1;
        }
        let clean = text.as_bytes()[..cut].iter();
        self.out.extend(clean.map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte }));
        self.end();
    }

    /// Appends replies that are already encoded, in the same RESP version.
    pub fn written(&mut self, replies: &[u8]) {
        self.out.extend_from_slice(replies);
    }

    /// Writes an integer, such as `:42`.
    pub fn integer(&mut self, value: i64) {
        self.line(b':', itoa::Buffer::new().format(value));
    }

    /// Writes an unsigned integer, such as `:42`. Values above `i64::MAX` are written as `i64::MAX`.
    pub fn unsigned(&mut self, value: u64) {
        self.line(b':', itoa::Buffer::new().format(value.min(i64::MAX as u64)));
    }

    /// Writes a bulk string, such as `$5\r\nhello`.
    pub fn bulk(&mut self, bytes: impl AsRef<[u8]>) {
        let bytes = bytes.as_ref();
        self.out.reserve(bytes.len() + 32);
        self.length(b'$', bytes.len());
        self.out.extend_from_slice(bytes);
        self.end();
    }

    /// Writes a text for people as a verbatim string (`=15\r\ntxt:...`), or as a bulk string in RESP2.
    pub fn verbatim(&mut self, text: &str) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(text),
            Protocol::Resp3 => {
                self.length(b'=', text.len() + 4);
                self.out.put_slice(b"txt:");
                self.out.put_slice(text.as_bytes());
                self.end();
            }
        }
    }

    /// A null string: `$-1`, `_` in RESP3.
    pub fn null(&mut self) {
        self.out.put_slice(match self.protocol {
            Protocol::Resp2 => b"$-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        });
    }

    /// A null array: `*-1`, `_` in RESP3.
    pub fn null_array(&mut self) {
        self.out.put_slice(match self.protocol {
            Protocol::Resp2 => b"*-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        });
    }

    /// Writes a boolean: `#t` or `#f` in RESP3, `:1` or `:0` in RESP2.
    pub fn boolean(&mut self, value: bool) {
        self.out.put_slice(match (self.protocol, value) {
            (Protocol::Resp2, false) => b":0\r\n",
            (Protocol::Resp2, true) => b":1\r\n",
            (Protocol::Resp3, false) => b"#f\r\n",
            (Protocol::Resp3, true) => b"#t\r\n",
        });
    }

    /// Writes a floating-point number: like `,1.5` in RESP3, as a bulk string in RESP2.
    pub fn double(&mut self, value: f64) {
        let text = match value {
            value if value.is_nan() => "nan".to_owned(),
            value if value.is_infinite() => if value > 0.0 { "inf" } else { "-inf" }.to_owned(),
            value => value.to_string(),
        };
        self.double_text(&text);
    }

    /// As [`Self::double`], for a number that the caller has written as text.
    pub fn double_text(&mut self, text: &str) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(text),
            Protocol::Resp3 => self.line(b',', text),
        }
    }

    /// The start of an array.
    pub fn array(&mut self, items_count: usize) {
        self.length(b'*', items_count);
    }

    /// The start of a map; in RESP2, of an array with twice as many items.
    pub fn map(&mut self, pairs_count: usize) {
        match self.protocol {
            Protocol::Resp2 => self.length(b'*', pairs_count * 2),
            Protocol::Resp3 => self.length(b'%', pairs_count),
        }
    }

    /// The start of a set; in RESP2, of an array.
    pub fn set(&mut self, items_count: usize) {
        self.length(self.either(b'*', b'~'), items_count);
    }

    /// The start of a push message; in RESP2, of an array.
    pub fn push(&mut self, items_count: usize) {
        self.length(self.either(b'*', b'>'), items_count);
    }

    fn either(&self, resp2: u8, resp3: u8) -> u8 {
        match self.protocol {
            Protocol::Resp2 => resp2,
            Protocol::Resp3 => resp3,
        }
    }

    /// Writes a line that announces a length. A stream entry has five such lines, mostly short. For a length
    /// below 1000, the line is built in a fixed-size array, which is copied without a function call.
    fn length(&mut self, kind: u8, length: usize) {
        let digit = |place: usize| b'0' + (length / place % 10) as u8;
        match length {
            0..10 => self.out.extend_from_slice(&[kind, digit(1), b'\r', b'\n']),
            10..100 => self.out.extend_from_slice(&[kind, digit(10), digit(1), b'\r', b'\n']),
            100..1000 => {
                self.out.extend_from_slice(&[kind, digit(100), digit(10), digit(1), b'\r', b'\n']);
            }
            _ => self.line(kind, itoa::Buffer::new().format(length)),
        }
    }

    fn line(&mut self, kind: u8, text: &str) {
        self.out.extend_from_slice(&[kind]);
        self.out.extend_from_slice(text.as_bytes());
        self.end();
    }

    fn end(&mut self) {
        self.out.extend_from_slice(b"\r\n");
    }
}

/// Writes a request as clients do: an array of bulk strings.
pub fn write_request<A: AsRef<[u8]>>(out: &mut BytesMut, args: &[A]) {
    let mut writer = Writer::new(out, Protocol::Resp2);
    writer.array(args.len());
    for arg in args {
        writer.bulk(arg);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(write: impl Fn(&mut Writer<'_>), resp2: &str, resp3: &str) {
        for (protocol, expected) in [(Protocol::Resp2, resp2), (Protocol::Resp3, resp3)] {
            let mut out = BytesMut::new();
            write(&mut Writer::new(&mut out, protocol));
            assert_eq!(String::from_utf8_lossy(&out), expected);
        }
    }

    #[test]
    fn lengths_of_any_number_of_digits_are_decimal() {
        for length in 0..1100 {
            let mut out = BytesMut::new();
            Writer::new(&mut out, Protocol::Resp2).array(length);
            assert_eq!(out, format!("*{length}\r\n"));
        }
    }

    #[test]
    fn each_type_has_its_form_in_both_versions() {
        check(|w| w.simple("OK"), "+OK\r\n", "+OK\r\n");
        check(|w| w.integer(-5), ":-5\r\n", ":-5\r\n");
        check(|w| w.unsigned(u64::MAX), ":9223372036854775807\r\n", ":9223372036854775807\r\n");
        check(|w| w.bulk("ab"), "$2\r\nab\r\n", "$2\r\nab\r\n");
        check(|w| w.verbatim("ab"), "$2\r\nab\r\n", "=6\r\ntxt:ab\r\n");
        check(|w| w.null(), "$-1\r\n", "_\r\n");
        check(|w| w.null_array(), "*-1\r\n", "_\r\n");
        check(|w| w.boolean(true), ":1\r\n", "#t\r\n");
        check(|w| w.double(1.5), "$3\r\n1.5\r\n", ",1.5\r\n");
        check(|w| w.double(f64::NEG_INFINITY), "$4\r\n-inf\r\n", ",-inf\r\n");
        check(|w| w.array(2), "*2\r\n", "*2\r\n");
        check(|w| w.map(2), "*4\r\n", "%2\r\n");
        check(|w| w.set(2), "*2\r\n", "~2\r\n");
        check(|w| w.push(2), "*2\r\n", ">2\r\n");
    }

    #[test]
    fn an_error_is_one_line_whatever_it_quotes() {
        check(|w| w.error("ERR a\r\n+OK\r\nb"), "-ERR a  +OK  b\r\n", "-ERR a  +OK  b\r\n");
        let mut out = BytesMut::new();
        Writer::new(&mut out, Protocol::Resp2).error(&"ä".repeat(1 << 20));
        assert!(out.len() <= ERROR_BYTES_MAX + 3);
    }
}
