//! The table of keys as docs/reference/configuration.md shows it.

use std::fmt::Write;

use super::keys::{Allowed, CLUSTER_FILE, Fallback, KeySpec, NODE_FILE};

/// Renders the configuration reference as Markdown, with a section for each section of the two files.
pub fn page() -> String {
    let mut page = String::new();
    for file in [&CLUSTER_FILE, &NODE_FILE] {
        add(&mut page, format_args!("\n## {}\n", file.name));
        for section in file.sections {
            add(&mut page, format_args!("\n### `{}`\n\n{}\n\n", section.heading(), section.doc));
            page.push_str("| key | value | default | meaning |\n|---|---|---|---|\n");
            for key in section.keys {
                let name = key.name;
                let allowed = allowed(key.allowed);
                let fallback = fallback(key);
                add(
                    &mut page,
                    format_args!("| `{name}` | {allowed} | {fallback} | {} |\n", key.doc),
                );
            }
        }
    }
    page
}

fn allowed(allowed: Allowed) -> String {
    match allowed {
        Allowed::Text => "text".to_owned(),
        Allowed::Names => "`[\"NAME\", ...]`".to_owned(),
        Allowed::Path => "path".to_owned(),
        Allowed::Flag => "`true`, `false`".to_owned(),
        Allowed::Id => "1 or above".to_owned(),
        Allowed::Number(min, max) => format!("{} to {}", long(min), long(max)),
        Allowed::NumberPair(min, max) => {
            format!("`[low, high]`, {} to {}", long(min), long(max))
        }
        Allowed::Size(min, max) => format!("{} to {}", size(min), size(max)),
        Allowed::Choice(words) => {
            words.iter().map(|word| format!("`\"{word}\"`")).collect::<Vec<_>>().join(", ")
        }
        Allowed::ListenAddress => "`\"IP:PORT\"`".to_owned(),
        Allowed::PublicAddress => "`\"HOST:PORT\"`".to_owned(),
    }
}

fn fallback(key: &KeySpec) -> String {
    match key.fallback {
        Fallback::Required => "required".to_owned(),
        Fallback::Default(text) if key.allowed == Allowed::Flag => format!("`{text}`"),
        Fallback::Default(text) => format!("`\"{text}\"`"),
        Fallback::DefaultNumber(number) => format!("`{number}`"),
        Fallback::Computed(text) => text.to_owned(),
    }
}

/// A number with commas between its thousands.
fn long(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Bytes in the largest unit that divides them.
fn size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    let fits = |(shift, _): &&(u32, &str)| bytes > 0 && bytes.is_multiple_of(1 << shift);
    match units.iter().find(fits) {
        Some((shift, unit)) => format!("{} {unit}", bytes >> shift),
        None => bytes.to_string(),
    }
}

fn add(page: &mut String, text: std::fmt::Arguments<'_>) {
    page.write_fmt(text).expect("writing to a string does not fail");
}
