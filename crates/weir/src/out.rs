//! Output of the commands: results to stdout, everything else to stderr. A closed pipe is no error. Any other failure to
//! write a result makes the command fail at its end.

use std::fmt::Display;
use std::io::{self, Write};
use std::sync::OnceLock;

use bytes::Bytes;

use crate::command_error::CommandError;

/// The first error in writing a result to stdout.
static WRITE_ERROR: OnceLock<String> = OnceLock::new();

/// Prints a line of the result to stdout.
pub(crate) fn print(line: impl Display) {
    note_written(try_print(line));
}

/// Prints a line that must arrive before the command goes on.
pub(crate) fn try_print(line: impl Display) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    writeln!(stdout, "{line}").and_then(|()| stdout.flush())
}

/// Takes the result of a write to stdout, for [`check_written`].
pub(crate) fn note_written(result: io::Result<()>) {
    if let Some(error) = result.err().filter(|it| it.kind() != io::ErrorKind::BrokenPipe) {
        WRITE_ERROR.get_or_init(|| error.to_string());
    }
}

/// Fails if a part of the result was lost.
pub(crate) fn check_written() -> Result<(), CommandError> {
    let failed = |error| {
        CommandError::machine(format!(
            "the command has run, but its output cannot be written: {error}"
        ))
    };
    WRITE_ERROR.get().map_or(Ok(()), |error| Err(failed(error)))
}

/// Prints a line about the progress, or a question, to stderr.
pub(crate) fn note(line: impl Display) {
    drop(writeln!(io::stderr().lock(), "{}", without_controls(&line.to_string())));
}

/// Escapes the characters by which a name could make a terminal hide or change a message.
fn without_controls(text: &str) -> String {
    let shown = |one: char| match one {
        _ if one.is_control() && one != '\n' => one.escape_debug().to_string(),
        _ => one.to_string(),
    };
    text.chars().map(shown).collect()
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
    note(format_args!("weir: {line}"));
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
