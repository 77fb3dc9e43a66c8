//! Writes what a script returned, and words its refusals.

use std::borrow::Cow;

use resp::Writer;
use resp::limits::ERROR_BYTES_MAX;
use streams::scripting::{Item, ScriptRefusal};

use super::error::Echo;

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

/// A script chooses these texts, and a line end in one would begin another reply.
fn line(text: &[u8]) -> String {
    String::from_utf8_lossy(text).replace(['\r', '\n'], " ")
}

pub(super) fn script_refusal_text(refusal: &ScriptRefusal) -> Cow<'static, str> {
    Cow::Borrowed(match refusal {
        ScriptRefusal::UndeclaredKey(key) => {
            let key = Echo::new(key);
            return format!("ERR the script uses the key '{key}', which is not in its KEYS").into();
        }
        ScriptRefusal::ReadOnly => "ERR Write commands are not allowed from read-only scripts.",
        ScriptRefusal::OverBudget => {
            "ERR the scripts of one request or transaction may read and write 64 MiB; do less at a \
             time"
        }
        ScriptRefusal::Undecodable => "ERR the script's program is damaged",
    })
}
