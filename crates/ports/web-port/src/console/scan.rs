//! Searches the entries of a stream within a budget, and says where to continue.

use base::EntryId;
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use port_common::search::{self, Examined};
use streams::{DeadLetterMetadata, Texts};

use super::view::{names, reasons};

/// The conditions that an entry must meet in a search. The default matches every entry.
#[derive(Default)]
pub(super) struct Filter {
    text: Option<search::Filter>,
    /// The reason of a dead letter, as [`names::short`] shows it.
    reason: Option<String>,
}

#[derive(Default)]
pub(super) struct Scanned {
    pub(super) found: Vec<(EntryId, Texts)>,
    pub(super) examined: Examined,
    /// The id of the first entry that the search has not examined; `None` if it has reached the end.
    pub(super) next: Option<EntryId>,
}

impl Filter {
    pub(super) fn new(text: Option<&str>, reason: Option<&str>) -> Self {
        let text = text.and_then(|it| search::Filter::new(&names::bytes(it.trim())));
        Self { text, reason: reason.map(str::to_owned) }
    }

    pub(super) fn matches(&self, fields: &Texts) -> bool {
        let has_reason = |reason: &String| {
            DeadLetterMetadata::of(fields)
                .is_some_and(|it| reasons::headline(&it.reason) == *reason)
        };
        self.text.as_ref().is_none_or(|it| it.matches(fields))
            && self.reason.as_ref().is_none_or(has_reason)
    }
}

/// Reads entries from `cursor` until `matches` has accepted `found_max` of them, the entries end, or the
/// request's budget of entries or bytes is spent. It also ends early while the node's memory for replies is full.
pub(super) async fn scan(
    backend: &Backend,
    mut cursor: Cursor,
    found_max: usize,
    mut matches: impl FnMut(&Texts) -> bool,
) -> Result<Scanned, CallFailure> {
    let mut scanned = Scanned::default();
    let mut kept = backend.shards.client_memory().charge(0);
    loop {
        let entries = cursor.read(backend).await?;
        if entries.is_empty() {
            return Ok(scanned);
        }
        for entry in entries {
            if scanned.examined.fills_request() || scanned.found.len() >= found_max {
                return Ok(Scanned { next: Some(entry.id), ..scanned });
            }
            scanned.examined.add(&entry);
            if let Some(fields) = entry.fields.filter(&mut matches) {
                kept.set(kept.bytes() + fields.encoded_bytes());
                scanned.found.push((entry.id, fields));
            }
        }
        if cursor.note_kept(&kept) {
            return Ok(Scanned { next: cursor.position(), ..scanned });
        }
    }
}
