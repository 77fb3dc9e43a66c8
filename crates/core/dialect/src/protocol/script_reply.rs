//! Writes what a script returned.

use std::borrow::Cow;

use resp::Writer;
use resp::limits::ERROR_BYTES_MAX;
use streams::scripting::Item;

/// Writes the value that a script returned. Returns its text if it is an error.
pub(crate) fn write(out: &mut Writer<'_>, items: &[Item]) -> Option<Cow<'static, str>> {
    for item in items {
        match item {
            Item::Nil => out.null(),
            Item::Integer(number) => out.integer(*number),
            Item::Text(text) => out.bulk(text),
            Item::Status(text) => out.simple(&line(text)),
            Item::Error(text) => out.error(&error_line(text)),
            Item::List(length) => out.array(*length as usize),
        }
    }
    match items {
        [Item::Error(text)] => Some(error_line(text).into()),
        _ => None,
    }
}

fn error_line(text: &[u8]) -> String {
    line(&text[..text.len().min(ERROR_BYTES_MAX)])
}

/// Replaces line ends by spaces. A script chooses the text, and a line end in it would begin another reply.
fn line(text: &[u8]) -> String {
    String::from_utf8_lossy(text).replace(['\r', '\n'], " ")
}
