//! Renders the reason for which an entry's processing has failed. A reason is often a stack trace, of
//! which lists and filters show one line.

use maud::{Markup, html};

use super::names;

const HEADLINE_BYTES_MAX: usize = 70;

/// The most bytes of a reason that are shown. A consumer can't state a reason this long, but any entry can be
/// appended to a dead-letter stream.
const SHOWN_BYTES_MAX: usize = 4 << 10;

/// The first line of a Python traceback. The traceback's last line names the exception.
const TRACEBACK: &[u8] = b"Traceback (most recent call last):";

fn lines(reason: &[u8]) -> impl Iterator<Item = &[u8]> {
    reason.trim_ascii().split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end)
}

/// Summarises a failure reason in one shortened line: its first line, or the last line of a traceback.
/// Dead letters are counted and filtered by this summary.
pub(crate) fn headline(reason: &[u8]) -> String {
    let mut lines = lines(reason);
    let first = lines.next().unwrap_or_default();
    let line = match (first.strip_suffix(TRACEBACK), lines.last()) {
        (Some(before), Some(last)) => [before, last.trim_ascii()].concat(),
        _ => first.to_vec(),
    };
    names::cut(&line, HEADLINE_BYTES_MAX)
}

/// Renders a failure reason up to [`SHOWN_BYTES_MAX`], keeping its line breaks and tabs.
pub(crate) fn with_lines(reason: &[u8]) -> Markup {
    let with_tabs =
        |line: &[u8]| Vec::from_iter(line.split(|byte| *byte == b'\t').map(names::text)).join("\t");
    let shown = reason.get(..SHOWN_BYTES_MAX).unwrap_or(reason);
    let text = Vec::from_iter(lines(shown).map(with_tabs)).join("\n");
    html! { bdi.name { (text) @if shown.len() < reason.len() { "…" } } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stack_trace_is_listed_by_its_exception_and_shown_with_its_lines() {
        let java = b"rejected: IOException: <closed>\r\n\tat Shop.bill\r\n";
        let python = b"rejected: Traceback (most recent call last):\n  File \"a\"\nKeyError: 7\n";
        assert_eq!(headline(java), "rejected: IOException: <closed>");
        assert_eq!(headline(python), "rejected: KeyError: 7");
        assert!(with_lines(java).into_string().contains("&lt;closed&gt;\n\tat Shop.bill<"));
    }
}
