//! Output of the commands: results to stdout, everything else to stderr. A closed pipe is no error.

use std::io::Write;

use bytes::Bytes;

/// Prints a line of the result to stdout.
pub(crate) fn print(line: impl std::fmt::Display) {
    let mut stdout = std::io::stdout().lock();
    drop(writeln!(stdout, "{line}").and_then(|()| stdout.flush()));
}

/// Prints a line about the progress to stderr.
pub(crate) fn note(line: impl std::fmt::Display) {
    drop(writeln!(std::io::stderr().lock(), "{line}"));
}

/// Prints a note if this is not a release build, so that nobody takes its speed for Weir's.
pub(crate) fn note_slow_build() {
    if cfg!(debug_assertions) {
        note(
            "this is not a release build, and several times slower; for speed: cargo build --release",
        );
    }
}

/// Prints an error to stderr.
pub(crate) fn error(line: &str) {
    drop(writeln!(std::io::stderr().lock(), "weir: {line}"));
}

/// Formats a table whose columns are as wide as their widest cell. Numbers are aligned to the
/// right.
pub(crate) fn table(head: &[&str], rows: &[Vec<String>]) -> String {
    let mut widths: Vec<usize> = head.iter().map(|cell| cell.chars().count()).collect();
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let line = |cells: &mut dyn Iterator<Item = &str>| {
        let mut line = String::new();
        for (cell, width) in cells.zip(&widths) {
            let number = cell.starts_with(|first: char| first.is_ascii_digit())
                && cell.chars().all(|c| c.is_ascii_digit() || ",.%".contains(c));
            let padding = " ".repeat(width - cell.chars().count());
            line +=
                &if number { format!("{padding}{cell}  ") } else { format!("{cell}{padding}  ") };
        }
        line.trim_end().to_owned()
    };
    let mut lines = vec![line(&mut head.iter().copied())];
    lines.extend(rows.iter().map(|row| line(&mut row.iter().map(String::as_str))));
    lines.join("\n")
}

/// Formats the fields of an entry as pairs `name=value`.
pub(crate) fn fields(fields: &[(Bytes, Bytes)]) -> String {
    let pairs = fields.iter().map(|(name, value)| format!("{}={}", word(name), word(value)));
    pairs.collect::<Vec<_>>().join(" ")
}

/// Formats a name or value as one word. Special characters are escaped as in Rust.
pub(crate) fn word(bytes: &[u8]) -> String {
    let plain = |byte: &u8| byte.is_ascii_graphic() && !matches!(byte, b'"' | b'=' | b'\\');
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && bytes.iter().all(plain) => text.to_owned(),
        Ok(text) => format!("{text:?}"),
        Err(_) => format!("\"{}\"", bytes.escape_ascii()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up() {
        let rows = vec![vec!["a".to_owned(), "1,000".to_owned()], vec!["bcd".into(), "7".into()]];
        assert_eq!(table(&["name", "n"], &rows), "name  n\na     1,000\nbcd       7");
    }
}
