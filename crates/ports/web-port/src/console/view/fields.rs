//! Renders the fields of a stream entry: as one line for lists, or in full, with JSON indented and
//! binary values as hex.

use std::fmt::Write;

use maud::{Markup, html};
use serde::de::IgnoredAny;
use streams::Texts;

use super::{names, units};

const PREVIEW_FIELDS_MAX: usize = 8;

/// A list shows a longer binary value by its size, instead of its escaped bytes.
const PREVIEW_BINARY_BYTES_MAX: usize = 32;

/// The most fields of an entry that a page shows. An export includes all fields.
const FIELDS_MAX: usize = 200;
const VALUE_BYTES_MAX: usize = 64 << 10;
/// No export has the results of jobs, so a page shows each whole.
const HEX_BYTES_MAX: usize = streams::limits::RESULT_BYTES_MAX;

const HEX_LINE_BYTES: usize = 16;

/// Each byte takes two digits and a space.
const HEX_COLUMNS: usize = 3 * HEX_LINE_BYTES;

/// Deeper JSON is indented no further: the spaces would outgrow the value.
const DEPTH_MAX: usize = 16;

pub(crate) fn preview(fields: &Texts) -> Markup {
    let more = (fields.count() / 2).saturating_sub(PREVIEW_FIELDS_MAX);
    html! {
        div.preview {
            @for (name, value) in fields.pairs().take(PREVIEW_FIELDS_MAX) {
                span { bdi.label { (names::short(name)) } " " (value_preview(value)) } " "
            }
            @if more > 0 { span.label { "and " (more) " more" } }
        }
    }
}

fn value_preview(value: &[u8]) -> Markup {
    html! {
        @if value.len() > PREVIEW_BINARY_BYTES_MAX && as_text(value).is_none() {
            span.muted { "binary, " (units::size(value.len() as u64)) }
        } @else {
            bdi { (names::short_prose(value)) }
        }
    }
}

pub(crate) fn all(fields: &Texts) -> Markup {
    let more = (fields.count() / 2).saturating_sub(FIELDS_MAX);
    html! {
        dl.fields {
            @for (name, value) in fields.pairs().take(FIELDS_MAX) {
                dt { (names::shown(name)) }
                dd { (value_box(value)) }
            }
        }
        @if more > 0 { p.muted { "The export has " (more) " more fields." } }
    }
}

pub(crate) fn value_box(value: &[u8]) -> Markup {
    let (text, shown_bytes) = readable(value);
    let size = units::size(value.len() as u64);
    html! {
        pre { (text) }
        @if shown_bytes < value.len() {
            p.muted { "The first part of " (size) ". The export has all." }
        }
    }
}

/// Formats a value as indented JSON, plain text or a hex dump. Also returns how many of the value's bytes are
/// shown, since a long value is truncated.
fn readable(value: &[u8]) -> (String, usize) {
    match as_text(value) {
        Some(text) if text.len() <= VALUE_BYTES_MAX && is_json(text) => {
            (indented(text), text.len())
        }
        Some(text) => {
            let end = text.floor_char_boundary(VALUE_BYTES_MAX);
            (text[..end].to_owned(), end)
        }
        None => {
            let end = value.len().min(HEX_BYTES_MAX);
            (hex(&value[..end]), end)
        }
    }
}

/// `None` for a binary value: one that is not UTF-8, or has control characters other than white space.
fn as_text(value: &[u8]) -> Option<&str> {
    let is_binary = |it: char| it.is_control() && !it.is_ascii_whitespace();
    str::from_utf8(value).ok().filter(|text| !text.contains(is_binary))
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Indents valid JSON. Only the white space changes, so numbers keep their exact digits.
fn indented(json: &str) -> String {
    let mut out = String::new();
    let mut depth = 0;
    let mut is_in_string = false;
    let mut is_escaped = false;
    let mut last = ' ';
    for char in json.chars() {
        if is_in_string {
            is_in_string = is_escaped || char != '"';
            is_escaped = !is_escaped && char == '\\';
        } else if char.is_ascii_whitespace() {
            continue;
        } else {
            let has_opened = matches!(last, '{' | '[');
            let closes = matches!(char, '}' | ']');
            depth = depth + usize::from(has_opened) - usize::from(closes);
            if has_opened != closes || last == ',' {
                out.push('\n');
                out.push_str(&"  ".repeat(depth.min(DEPTH_MAX)));
            } else if last == ':' {
                out.push(' ');
            }
            is_in_string = char == '"';
        }
        out.push(char);
        last = char;
    }
    out
}

fn hex(bytes: &[u8]) -> String {
    let mut out = String::new();
    for (at, line) in bytes.chunks(HEX_LINE_BYTES).enumerate() {
        let offset = at * HEX_LINE_BYTES;
        let digits: String = line.iter().map(|byte| format!("{byte:02x} ")).collect();
        let letter = |byte: &u8| if byte.is_ascii_graphic() { char::from(*byte) } else { '.' };
        let letters: String = line.iter().map(letter).collect();
        writeln!(out, "{offset:04x}  {digits:HEX_COLUMNS$} {letters}").expect("a string grows");
    }
    out
}

/// The value that a worker has saved for a job, if any.
pub(crate) fn saved(value: Option<&bytes::Bytes>) -> Markup {
    html! { @if let Some(value) = value { div { span.muted { "Saved: " } (value_box(value)) } } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_indented_with_its_numbers_and_strings_untouched() {
        let json = br#"{"n":18446744073709551617, "s":"a,\"{\\","e":[ ],"l":[1.10,{}]}"#;
        let expected = r#"{
  "n": 18446744073709551617,
  "s": "a,\"{\\",
  "e": [],
  "l": [
    1.10,
    {}
  ]
}"#;
        assert_eq!(readable(json).0, expected);
        assert_eq!(readable(b"{no json").0, "{no json");
    }

    #[test]
    fn a_list_shows_a_long_binary_value_by_its_size_and_the_entry_shows_its_bytes() {
        let image = "\0".repeat(2_000_000);
        let note = "n".repeat(100);
        let fields = Texts::of(["image", image.as_str(), "flag", "\u{1}", "note", note.as_str()]);
        let shown = preview(&fields).into_string();
        assert!(shown.contains("binary, 1.9 MiB") && !shown.contains(r"\x00"), "{shown}");
        assert!(shown.contains(r"\x01") && shown.contains(&note), "{shown}");
        assert!(all(&fields).into_string().contains("0000  00 00 00"));
    }

    #[test]
    fn binary_is_hex_and_markup_stays_text() {
        assert_eq!(readable(b"A\xff\0").0, format!("0000  {:47}  A..\n", "41 ff 00"));
        let fields = Texts::of(["<script>", "<img src=x>"]);
        for shown in [all(&fields), preview(&fields)].map(Markup::into_string) {
            assert!(!shown.contains("<script") && !shown.contains("<img"), "{shown}");
        }
    }
}
