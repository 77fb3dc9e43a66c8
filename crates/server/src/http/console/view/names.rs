//! Any bytes as text that a URL, a form and a reader all keep apart: `\xff` for a byte that is not
//! UTF-8 or would be invisible, and `\\` for a backslash.

use std::fmt::Write;

use bytes::Bytes;
use maud::{Markup, html};

/// A longer name is shown in part.
const SHOWN_BYTES_MAX: usize = 200;

pub(crate) fn text(name: &[u8]) -> String {
    let mut text = String::new();
    let escape = |text: &mut String, bytes: &[u8]| {
        bytes.iter().for_each(|byte| write!(text, "\\x{byte:02x}").expect("a string grows"));
    };
    for chunk in name.utf8_chunks() {
        for char in chunk.valid().chars() {
            match char {
                '\\' => text.push_str("\\\\"),
                _ if is_hidden(char) => escape(&mut text, char.to_string().as_bytes()),
                _ => text.push(char),
            }
        }
        escape(&mut text, chunk.invalid());
    }
    text
}

/// Reads what [`text`] wrote. Any other backslash stands for itself.
pub(crate) fn bytes(text: &str) -> Bytes {
    let digit = |byte: &u8| char::from(*byte).to_digit(16).and_then(|it| u8::try_from(it).ok());
    let mut name = Vec::new();
    let mut rest = text.as_bytes();
    while let [first, behind @ ..] = rest {
        let (byte, behind) = match (first, behind) {
            (b'\\', [b'\\', behind @ ..]) => (b'\\', behind),
            (b'\\', [b'x', high, low, later @ ..]) => match digit(high).zip(digit(low)) {
                Some((high, low)) => (high << 4 | low, later),
                None => (*first, behind),
            },
            _ => (*first, behind),
        };
        name.push(byte);
        rest = behind;
    }
    name.into()
}

/// The beginning of a name, as text.
pub(crate) fn short(name: &[u8]) -> String {
    let cut = if name.len() > SHOWN_BYTES_MAX { "…" } else { "" };
    text(&name[..name.len().min(SHOWN_BYTES_MAX)]) + cut
}

pub(crate) fn shown(name: &[u8]) -> Markup {
    html! { bdi.name { @if name.is_empty() { "\"\"" } @else { (short(name)) } } }
}

/// Control characters, those without a width, and those that reorder the text around them.
fn is_hidden(char: char) -> bool {
    char.is_control()
        || matches!(char, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use base::{Entropy, SeededEntropy};

    use super::*;

    #[test]
    fn every_name_comes_back_from_its_text() {
        let entropy = SeededEntropy::new(1);
        let alphabet = b"\\x4f \n\r\0\xff\xc3\xa4\xe2\x80\xae";
        for _ in 0..10_000 {
            let pick = |_| alphabet[entropy.below(alphabet.len() as u64) as usize];
            let name: Vec<u8> = (0..entropy.below(8)).map(pick).collect();
            assert_eq!(bytes(&text(&name)), name);
            assert!(!text(&name).chars().any(is_hidden));
        }
        assert_eq!(text("größe\u{202e}".as_bytes()), r"größe\xe2\x80\xae");
        assert_eq!(bytes(r"C:\dir\x"), r"C:\dir\x");
    }
}
