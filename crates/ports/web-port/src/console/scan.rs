//! Searches the entries of a stream within a budget, and says where to continue.

use base::EntryId;
use memchr::memmem::Finder;
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::range::{Cursor, entry_bytes};
use streams::{ReadStory, Texts};

use super::view::{fields, names, reasons};

/// The most entries that one search request examines. That costs some tens of milliseconds, and reads
/// some tens of megabytes.
pub(super) const ENTRIES_MAX: u64 = 20_000;
const BYTES_MAX: usize = 16 << 20;

/// The conditions that an entry must meet in a search. The default matches every entry.
#[derive(Default)]
pub(super) struct Filter {
    text: Option<Sought>,
    /// The reason of a dead letter, as [`names::short`] shows it.
    reason: Option<String>,
}

struct Sought {
    anywhere: Finder<'static>,
    /// The text as `NAME=VALUE`, if it has that form.
    field: Option<(Vec<u8>, Vec<u8>)>,
}

#[derive(Default)]
pub(super) struct Scanned {
    pub(super) found: Vec<(EntryId, Texts)>,
    /// The number of entries that the search has examined.
    pub(super) count: u64,
    /// The id of the first entry that the search has not examined; `None` if it has reached the end.
    pub(super) next: Option<EntryId>,
}

impl Filter {
    pub(super) fn new(text: Option<&str>, reason: Option<&str>) -> Self {
        let sought = |text: &str| Sought {
            anywhere: Finder::new(&names::bytes(text).to_ascii_lowercase()).into_owned(),
            field: text
                .split_once('=')
                .map(|(name, value)| (names::bytes(name).into(), names::bytes(value).into())),
        };
        Self { text: text.map(str::trim).map(sought), reason: reason.map(str::to_owned) }
    }

    pub(super) fn matches(&self, fields: &Texts) -> bool {
        let has_reason = |reason: &String| {
            ReadStory::of(fields).is_some_and(|it| reasons::headline(&it.reason) == *reason)
        };
        self.text.as_ref().is_none_or(|it| it.is_in(fields))
            && self.reason.as_ref().is_none_or(has_reason)
    }
}

impl Sought {
    fn is_in(&self, fields: &Texts) -> bool {
        let is_field =
            |pair| self.field.as_ref().is_some_and(|(name, value)| pair == (&name[..], &value[..]));
        fields::pairs(fields).any(is_field)
            || fields.iter().any(|text| self.anywhere.find(&text.to_ascii_lowercase()).is_some())
    }
}

/// Reads entries from `cursor` until `matches` has accepted `found_max` of them, the entries end, or the
/// request's budget of entries or bytes is spent.
pub(super) async fn scan(
    backend: &Backend,
    mut cursor: Cursor,
    found_max: usize,
    mut matches: impl FnMut(&Texts) -> bool,
) -> Result<Scanned, CallFailure> {
    let mut scanned = Scanned::default();
    let mut bytes = 0;
    loop {
        let entries = cursor.read(backend).await?;
        if entries.is_empty() {
            return Ok(scanned);
        }
        for entry in entries {
            let is_spent = scanned.count >= ENTRIES_MAX || bytes >= BYTES_MAX;
            if is_spent || scanned.found.len() >= found_max {
                return Ok(Scanned { next: Some(entry.id), ..scanned });
            }
            scanned.count += 1;
            bytes += entry_bytes(&entry);
            if let Some(fields) = entry.fields.filter(&mut matches) {
                scanned.found.push((entry.id, fields));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_found_anywhere_in_any_case_and_a_field_exactly() {
        let fields = Texts::of(["order", "1067", "note", "Card a=b"]);
        let is_found = |text| Filter::new(Some(text), None).matches(&fields);
        assert!(["106", " card ", "NOTE", "order=1067", "a=b"].into_iter().all(is_found));
        assert!(!["1068", "order=106"].into_iter().any(is_found));
    }
}
