//! `--[=== x ===]` is a short comment in Lua: only `[`, any number of `=` and another `[` begin a long
//! one. The lexer of `ottavino` takes every `--[=` for the beginning of a long comment.

/// Returns a copy of the source in which a space replaces the `[` of each short comment that starts with `--[`.
/// The lexer could otherwise mistake the comment for a long one. String literals are unchanged.
pub(super) fn with_plain_short_comments(source: &[u8]) -> Vec<u8> {
    let mut copy = source.to_vec();
    let mut at = 0;
    while at < source.len() {
        at += match &source[at..] {
            [b'-', b'-', comment @ ..] => {
                let long = long_bracket_bytes(comment);
                if long.is_none() && comment.starts_with(b"[") {
                    copy[at + 2] = b' ';
                }
                2 + long.unwrap_or_else(|| line_bytes(comment))
            }
            [quote @ (b'"' | b'\''), rest @ ..] => 1 + string_bytes(*quote, rest),
            rest => long_bracket_bytes(rest).unwrap_or(1),
        };
    }
    copy
}

/// The length of the long string at the beginning of `text`, if there is one.
fn long_bracket_bytes(text: &[u8]) -> Option<usize> {
    let rest = text.strip_prefix(b"[")?;
    let level = rest.iter().take_while(|byte| **byte == b'=').count();
    let inner = rest[level..].strip_prefix(b"[")?;
    // Each run of `=` is counted once, so that no script takes quadratic time.
    let closes = |at: &usize| {
        let after = &inner[at + 1..];
        let signs = after.iter().take_while(|byte| **byte == b'=').count();
        signs == level && after.get(signs) == Some(&b']')
    };
    let close = (0..inner.len()).filter(|at| inner[*at] == b']').find(closes);
    Some(close.map_or(text.len(), |at| at + 2 * (level + 2)))
}

fn line_bytes(text: &[u8]) -> usize {
    text.iter().take_while(|byte| !matches!(byte, b'\n' | b'\r')).count()
}

/// The length of the rest of a quoted string, with its closing quote.
fn string_bytes(quote: u8, rest: &[u8]) -> usize {
    let mut at = 0;
    while rest.get(at).is_some_and(|byte| *byte != quote) {
        at += if rest[at] == b'\\' { 2 } else { 1 };
    }
    at + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_bracket_of_a_short_comment_is_replaced() {
        let plain =
            |text: &str| String::from_utf8(with_plain_short_comments(text.as_ref())).unwrap();
        assert_eq!(plain("--[=== x ===]\nreturn 1 --[="), "-- === x ===]\nreturn 1 -- =");
        assert_eq!(plain("--[==[ ]] ' ]==] --[= x"), "--[==[ ]] ' ]==] -- = x");
        assert_eq!(plain("-- it's\n--[= x"), "-- it's\n-- = x");
        for text in ["'--[= x'", "\"\\\"--[= x\"", "[[--[= x]]", "[=[]]--[= x]=]", "'open --[="] {
            assert_eq!(plain(text), text);
        }
        assert!(crate::compile(b"--[=== x ===]\nreturn 1").is_ok());
    }
}
