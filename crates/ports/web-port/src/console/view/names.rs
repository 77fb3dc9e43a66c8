//! Escapes arbitrary bytes as text, so that different names stay different in a URL, in a form and on
//! screen: `\xff` for a byte that is not UTF-8 or would be invisible, and `\\` for a backslash.

use std::fmt::Write;

use bytes::Bytes;
use maud::{Markup, html};

/// A longer name is shown in part.
const SHOWN_BYTES_MAX: usize = 200;

pub(crate) fn text(name: &[u8]) -> String {
    escaped(name, |_| false, r"\\")
}

/// Formats what people read rather than type, such as a value or a reason. Its backslashes, its white space and its marks of
/// direction stay as they are.
pub(crate) fn prose(value: &[u8]) -> String {
    escaped(
        value,
        |char| char.is_ascii_whitespace() || matches!(char, '\u{200e}' | '\u{200f}'),
        r"\",
    )
}

fn escaped(bytes: &[u8], is_kept: fn(char) -> bool, backslash: &str) -> String {
    let mut text = String::new();
    let escape = |text: &mut String, bytes: &[u8]| {
        bytes.iter().for_each(|byte| write!(text, "\\x{byte:02x}").expect("a string grows"));
    };
    for chunk in bytes.utf8_chunks() {
        for char in chunk.valid().chars() {
            match char {
                '\\' => text.push_str(backslash),
                _ if is_kept(char) || !is_hidden(char) || joins(&text, char) => text.push(char),
                _ => escape(&mut text, char.to_string().as_bytes()),
            }
        }
        escape(&mut text, chunk.invalid());
    }
    text
}

/// Whether a character without a width shapes the text before it, as in Persian words and in joined emoji. Behind an ASCII
/// letter it would only make two names look the same.
fn joins(before: &str, char: char) -> bool {
    matches!(char, '\u{200c}' | '\u{200d}')
        && before.ends_with(|last: char| !last.is_ascii() && !is_hidden(last))
}

/// Decodes a name that [`text`] has escaped. A backslash that begins neither `\\` nor `\xNN` is taken
/// literally.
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
    cut(name, SHOWN_BYTES_MAX, text)
}

/// The beginning of a value, as [`prose`].
pub(crate) fn short_prose(value: &[u8]) -> String {
    cut(value, SHOWN_BYTES_MAX, prose)
}

/// Formats the first `bytes_max` bytes at most. A character is never cut in the middle.
pub(crate) fn cut(bytes: &[u8], bytes_max: usize, format: fn(&[u8]) -> String) -> String {
    if bytes.len() <= bytes_max {
        return format(bytes);
    }
    let mut beginning = &bytes[..bytes_max];
    if let Some(last) = beginning.utf8_chunks().last() {
        beginning = &beginning[..bytes_max - last.invalid().len()];
    }
    format(beginning) + "…"
}

/// A name as one word of a shell's command; `None` if it is too long to show, or has a byte that
/// can't be copied from a page or that shells read differently.
pub(crate) fn shell_word(name: &[u8]) -> Option<String> {
    let word = short(name);
    if word.as_bytes() != name {
        return None;
    }
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "-_.:/".contains(char);
    if !word.is_empty() && word.chars().all(is_plain) {
        Some(word)
    } else {
        Some(format!("'{}'", word.replace('\'', r#"'"'"'"#)))
    }
}

pub(crate) fn shown(name: &[u8]) -> Markup {
    html! { bdi.name { @if name.is_empty() { "\"\"" } @else { (short(name)) } } }
}

/// Control characters, those without a width, and those that reorder the text around them.
fn is_hidden(char: char) -> bool {
    match char {
        '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' => true,
        '\u{2060}'..='\u{2069}' | '\u{feff}' => true,
        _ => char.is_control(),
    }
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

    #[test]
    fn ordinary_writing_is_not_escaped() {
        for word in ["می\u{200c}خواهم", "👩\u{200d}💻", "❤\u{fe0f}\u{200d}🔥"] {
            assert_eq!(text(word.as_bytes()), word);
        }
        assert_eq!(text("a\u{200c}b".as_bytes()), r"a\xe2\x80\x8cb");
        assert_eq!(prose(b"C:\\dir\n\tnext\x07"), "C:\\dir\n\tnext\\x07");
    }

    #[test]
    fn a_long_name_is_cut_between_characters() {
        assert_eq!(cut("größe".as_bytes(), 3, text), "gr…");
        assert_eq!(cut("größe".as_bytes(), 4, text), "grö…");
    }

    #[test]
    fn a_name_in_a_command_is_one_word_or_left_out() {
        let word = |name: &str| shell_word(name.as_bytes());
        assert_eq!(word("shop:orders").unwrap(), "shop:orders");
        assert_eq!(word("").unwrap(), "''");
        assert_eq!(word("{a} $(b) 'c").unwrap(), r#"'{a} $(b) '"'"'c'"#);
        assert_eq!(word("line\nbreak"), None);
        assert_eq!(word(&"x".repeat(SHOWN_BYTES_MAX + 1)), None);
        assert_eq!(shell_word(b"\xff"), None);
    }
}
