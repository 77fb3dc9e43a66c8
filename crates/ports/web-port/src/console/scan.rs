//! Searches the entries of a stream within a budget, and says where to continue.

use base::EntryId;
use bytes::Bytes;
use port_common::backend::Backend;
use port_common::failure::{CallFailure, if_found};
use port_common::range::Cursor;
use port_common::search::{self, Examined};
use streams::letters::Renamings;
use streams::{DeadLetterMetadata, Texts};

use super::view::{names, reasons};
use crate::params::Params;

/// The conditions that an entry must meet in a search.
pub(super) struct Filter {
    /// The text as the user has typed it, and the search for it.
    text: Option<(String, search::Filter)>,
    /// The [headline](reasons::headline) of a dead letter's reason.
    reason: Option<Bytes>,
    /// The stream and the group that have given up a dead letter.
    origin: Option<(Bytes, Bytes)>,
    /// Tell the present names of the streams that the letters name.
    renamings: Renamings,
}

#[derive(Default)]
pub(super) struct Scanned {
    pub(super) found: Vec<(EntryId, Texts)>,
    pub(super) examined: Examined,
    /// The id of the first entry that the search has not examined; `None` if it has reached the end.
    pub(super) next: Option<EntryId>,
}

impl Filter {
    /// The parameters that make a filter.
    pub(super) const PARAMS: [&str; 4] = ["q", "reason", "source", "group"];

    pub(super) fn of(params: &Params) -> Self {
        let name = |param| params.first(param).map(names::bytes);
        let text = params.first("q").unwrap_or_default().trim();
        let text = search::Filter::new(&names::bytes(text)).map(|it| (text.to_owned(), it));
        Self {
            text,
            reason: name("reason"),
            origin: name("source").zip(name("group")),
            renamings: Renamings::default(),
        }
    }

    /// The filter for the entries of the stream `key`, whose letters may name their stream as it was called earlier.
    pub(super) async fn for_stream(
        self,
        backend: &Backend,
        key: &Bytes,
    ) -> Result<Self, CallFailure> {
        let Some((source, _)) =
            self.origin.as_ref().filter(|(source, _)| backend.permit.may_use(source))
        else {
            return Ok(self);
        };
        let found = if_found(backend.whereabouts(source, None, Vec::new()).await)?.flatten();
        let stream = found.into_iter().flat_map(|it| it.letter_streams).find(|it| it.key == key);
        Ok(Self { renamings: stream.map(|it| it.renamings).unwrap_or_default(), ..self })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.text.is_none() && self.reason.is_none() && self.origin.is_none()
    }

    pub(super) fn with_any_reason(self) -> Self {
        Self { reason: None, ..self }
    }

    pub(super) fn matches(&self, id: EntryId, fields: &Texts) -> bool {
        let fits = |letter: DeadLetterMetadata| {
            self.reason.as_ref().is_none_or(|it| reasons::headline(&letter.reason) == *it)
                && self.origin.as_ref().is_none_or(|(key, group)| {
                    *key == self.renamings.present_name(id, letter.stream.clone())
                        && *group == letter.group
                })
        };
        let needs_letter = self.reason.is_some() || self.origin.is_some();
        self.text.as_ref().is_none_or(|(_, it)| it.matches(fields))
            && (!needs_letter || DeadLetterMetadata::of(fields).is_some_and(fits))
    }

    /// Each condition in words.
    pub(super) fn conditions(&self) -> impl Iterator<Item = String> {
        let origin = self.origin.as_ref().map(|(key, group)| {
            format!("given up by {} of {}", names::short(group), names::short(key))
        });
        let reason =
            self.reason.as_ref().map(|it| format!("with the reason “{}”", names::prose(it)));
        let text = self.text.as_ref().map(|(text, _)| format!("with the text “{text}”"));
        [origin, reason, text].into_iter().flatten()
    }
}

/// Reads entries from `cursor` until `matches` has accepted `found_max` of them, the entries end, or the
/// request's budget of entries or bytes is spent. It also ends early while the node's memory for replies is full.
pub(super) async fn scan(
    backend: &Backend,
    mut cursor: Cursor,
    found_max: usize,
    mut matches: impl FnMut(EntryId, &Texts) -> bool,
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
            if let Some(fields) = entry.fields.filter(|fields| matches(entry.id, fields)) {
                kept.set(kept.bytes() + fields.encoded_bytes());
                scanned.found.push((entry.id, fields));
            }
        }
        if cursor.note_kept(&kept) {
            return Ok(Scanned { next: cursor.position(), ..scanned });
        }
    }
}
