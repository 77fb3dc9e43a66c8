//! Renders the reason for which an entry's processing has failed. A reason is often a stack trace, of
//! which lists and filters use one line.

use maud::{Markup, html};

use super::names;

/// A list shows so many characters from each end of a long line. Its end often has the code of the error.
const END_CHARS: usize = 35;

/// The most bytes of a reason that are used. A consumer can't state a reason this long, but any entry can be
/// appended to a dead-letter stream.
const BYTES_MAX: usize = 4 << 10;

/// The first line of a Python traceback. The traceback's last line names the exception.
const TRACEBACK: &[u8] = b"Traceback (most recent call last):";

/// The first line of a reason, or the last line of a traceback. Dead letters are counted and filtered by it.
pub(crate) fn headline(reason: &[u8]) -> Vec<u8> {
    let mut lines = reason.trim_ascii().split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end);
    let first = lines.next().unwrap_or_default();
    let mut line = match (first.strip_suffix(TRACEBACK), lines.next_back()) {
        (Some(before), Some(last)) => [before, last.trim_ascii()].concat(),
        _ => first.to_vec(),
    };
    line.truncate(BYTES_MAX);
    line
}

/// Renders the [`headline`] of a reason, without its middle if it is long.
pub(crate) fn short(reason: &[u8]) -> Markup {
    let line = names::prose(&headline(reason));
    let chars = Vec::from_iter(line.chars());
    html! {
        @if let Some(end) = chars.len().checked_sub(END_CHARS).filter(|end| *end > END_CHARS) {
            bdi title=(line) { (String::from_iter(&chars[..END_CHARS])) "…" (String::from_iter(&chars[end..])) }
        } @else {
            bdi { (line) }
        }
    }
}

/// Renders a reason with its line breaks and tabs.
pub(crate) fn with_lines(reason: &[u8]) -> Markup {
    html! { bdi.name { (names::cut(reason.trim_ascii(), BYTES_MAX, names::prose)) } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stack_trace_is_listed_by_its_exception_and_shown_with_its_lines() {
        let java = b"rejected: IOException: <closed>\r\n\tat Shop.bill\r\n";
        let python = b"rejected: Traceback (most recent call last):\n  File \"a\"\nKeyError: 7\n";
        assert_eq!(headline(java), b"rejected: IOException: <closed>");
        assert_eq!(headline(python), b"rejected: KeyError: 7");
        assert!(with_lines(java).into_string().contains("&lt;closed&gt;\r\n\tat Shop.bill<"));
    }

    #[test]
    fn a_long_reason_is_shown_with_its_end() {
        let reason = "é".repeat(100) + " failed: 503";
        assert!(short(reason.as_bytes()).into_string().ends_with("é failed: 503</bdi>"));
    }
}
