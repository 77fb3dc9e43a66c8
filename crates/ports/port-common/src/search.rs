//! Reads the entries of a stream that match a filter, in steps of one query each. Each step says how far
//! it has come, and whether entries were trimmed before it could read them. The copies that redrives append are no news, and are skipped.

use std::ops::RangeInclusive;

use base::EntryId;
use memchr::memmem::Finder;
use streams::reply::Entry;
use streams::{Texts, copies};

use super::backend::Backend;
use super::checks::{self, UNIX_MS};
use super::failure::CallFailure;
use super::range::{Cursor, Page, entry_bytes};

/// The most entries that a search examines in one HTTP request. Examining them takes some tens of milliseconds.
const REQUEST_ENTRIES_MAX: u64 = 20_000;
const REQUEST_BYTES_MAX: usize = 16 << 20;

/// Matches an entry that has a text in a name or a value, ignoring the case of ASCII letters. A text
/// `NAME=VALUE` also matches a field with exactly that name and value.
#[derive(Clone, Debug)]
pub struct Filter {
    anywhere: Box<Finder<'static>>,
    field: Option<FieldFilter>,
}

/// The values by which programs write that a flag is not set.
const UNSET_FLAGS: [&str; 5] = ["false", "0", "no", "null", "none"];

/// Matches an entry that has the field `NAME` with any value, or exactly `NAME=VALUE`.
#[derive(Clone, Debug)]
pub(crate) struct FieldFilter {
    name: Vec<u8>,
    value: Option<Vec<u8>>,
}

impl FieldFilter {
    /// `None` for an empty text.
    pub(crate) fn new(text: &[u8]) -> Option<Self> {
        let mut parts = text.splitn(2, |byte| *byte == b'=').map(<[u8]>::to_vec);
        Some(Self { name: parts.next().filter(|_| !text.is_empty())?, value: parts.next() })
    }

    pub(crate) fn matches(&self, fields: &Texts) -> bool {
        fields.pairs().any(|(name, value)| {
            name == self.name && self.value.as_ref().is_none_or(|it| it == value)
        })
    }

    /// Whether an entry ends a search. A name without a value asks for a flag that is set, so `done=false` ends none.
    fn marks_end(&self, fields: &Texts) -> bool {
        let is_unset =
            |value: &[u8]| UNSET_FLAGS.iter().any(|it| value.eq_ignore_ascii_case(it.as_bytes()));
        match self.value {
            Some(_) => self.matches(fields),
            None => fields.pairs().any(|(name, value)| name == self.name && !is_unset(value)),
        }
    }
}

/// The entries that a client wants. An empty text sets no condition.
#[derive(Clone, Copy, Debug, Default)]
pub struct Selection<'a> {
    /// The text of a [`Filter`].
    pub containing: &'a str,
    /// `NAME` or `NAME=VALUE`: a field that each entry must have.
    pub having: &'a str,
    /// `NAME` or `NAME=VALUE`: the search ends after the first entry with this field, whether that matches or not.
    pub until: &'a str,
}

impl Filter {
    /// `None` for an empty text.
    pub fn new(text: &[u8]) -> Option<Self> {
        let anywhere = Box::new(Finder::new(&text.to_ascii_lowercase()).into_owned());
        let field = FieldFilter::new(text);
        (!text.is_empty()).then_some(Self { anywhere, field })
    }

    pub fn matches(&self, fields: &Texts) -> bool {
        self.field.as_ref().is_some_and(|it| it.matches(fields))
            || fields.iter().any(|text| self.occurs_in(text))
    }

    fn occurs_in(&self, text: &[u8]) -> bool {
        if text.iter().any(u8::is_ascii_uppercase) {
            self.anywhere.find(&text.to_ascii_lowercase()).is_some()
        } else {
            self.anywhere.find(text).is_some()
        }
    }
}

/// The conditions of a [`Selection`] that each entry must meet.
#[derive(Clone, Debug)]
pub struct Conditions {
    filter: Option<Filter>,
    having: Option<FieldFilter>,
}

impl Conditions {
    /// The texts are those of a [`Selection`]. An empty one sets no condition.
    pub fn new(containing: &[u8], having: &[u8]) -> Self {
        Self { filter: Filter::new(containing), having: FieldFilter::new(having) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.filter.is_none() && self.having.is_none()
    }

    pub(crate) fn are_met_by(&self, fields: &Texts) -> bool {
        self.filter.as_ref().is_none_or(|it| it.matches(fields))
            && self.having.as_ref().is_none_or(|it| it.matches(fields))
    }
}

/// The entries in a range of ids that meet some conditions. Erasures and the calls for many jobs select by it.
#[derive(Clone, Debug)]
pub struct Matching {
    pub ids: RangeInclusive<EntryId>,
    pub conditions: Conditions,
}

impl Matching {
    /// Whether it has no condition, and leaves out no id.
    pub fn is_everything(&self) -> bool {
        self.has_all_ids() && self.conditions.is_empty()
    }

    /// Refuses a range that is probably a slip, for a call that changes what it selects. `last_id` tells whether the stream's ids are times.
    pub(crate) fn check_plausible(&self, last_id: EntryId) -> Result<(), CallFailure> {
        if self.ids.start() > self.ids.end() {
            return Err(CallFailure::invalid("BAD_RANGE", "the range ends before it begins"));
        }
        if UNIX_MS.contains(&last_id.ms) {
            checks::time_ms("the start of the range", self.ids.start().ms)?;
            checks::time_ms("the end of the range", self.ids.end().ms)?;
        }
        Ok(())
    }

    pub(crate) fn has_all_ids(&self) -> bool {
        // No entry has the id 0-0, so a range that begins after it leaves out none.
        Some(*self.ids.start()) <= EntryId::MIN.next() && *self.ids.end() == EntryId::MAX
    }
}

/// The entries that a search has looked at.
#[derive(Clone, Copy, Debug, Default)]
pub struct Examined {
    pub count: u64,
    pub last_id: Option<EntryId>,
    bytes: usize,
}

impl Examined {
    pub fn add(&mut self, entry: &Entry) {
        self.count += 1;
        self.last_id = Some(entry.id);
        self.bytes += entry_bytes(entry);
    }

    /// Whether a request with a single response must end here, and leave the rest to the next one.
    pub fn fills_request(&self) -> bool {
        self.count >= REQUEST_ENTRIES_MAX || self.bytes >= REQUEST_BYTES_MAX
    }
}

#[derive(Clone, Debug)]
pub struct Search {
    pub cursor: Cursor,
    conditions: Conditions,
    until: Option<FieldFilter>,
    matches_left: u64,
    /// The sum of all steps.
    pub examined: Examined,
}

impl Search {
    /// Finds up to `limit` entries.
    pub fn new(cursor: Cursor, selection: Selection<'_>, limit: Option<u64>) -> Self {
        let conditions =
            Conditions::new(selection.containing.as_bytes(), selection.having.as_bytes());
        let until = FieldFilter::new(selection.until.as_bytes());
        let matches_left = limit.unwrap_or(u64::MAX);
        let cursor = if conditions.is_empty() { cursor.at_most(matches_left) } else { cursor };
        Self { cursor, conditions, until, matches_left, examined: Examined::default() }
    }

    /// Ends the search if these are the fields of its last entry.
    pub(crate) fn end_if_last(&mut self, fields: Option<&Texts>) {
        if self.until.as_ref().zip(fields).is_some_and(|(until, fields)| until.marks_end(fields)) {
            self.matches_left = 0;
        }
    }

    pub fn has_filter(&self) -> bool {
        !self.conditions.is_empty()
    }

    pub fn is_at_limit(&self) -> bool {
        self.matches_left == 0
    }

    /// The next step; `None` at the end.
    pub async fn read(&mut self, backend: &Backend) -> Result<Option<Page>, CallFailure> {
        if self.is_at_limit() {
            return Ok(None);
        }
        let page = self.cursor.read_page(backend).await?;
        Ok(self.examine(page))
    }

    fn examine(&mut self, mut page: Page) -> Option<Page> {
        if page.is_empty() {
            return None;
        }
        page.entries.retain(|entry| !self.is_at_limit() && self.accept(entry));
        Some(page)
    }

    fn accept(&mut self, entry: &Entry) -> bool {
        self.examined.add(entry);
        if entry.fields.as_ref().is_some_and(|it| copies::original_of(entry.id, it).is_some()) {
            self.cursor.allow_one_more();
            return false;
        }
        let is_match = entry.fields.as_ref().is_some_and(|it| self.conditions.are_met_by(it));
        self.matches_left -= u64::from(is_match);
        self.end_if_last(entry.fields.as_ref());
        is_match
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_found_anywhere_in_any_case_and_a_field_exactly() {
        let fields = Texts::of(["order", "1067", "note", "Card a=b"]);
        let is_found = |text: &str| Filter::new(text.as_bytes()).unwrap().matches(&fields);
        assert!(["106", "card", "NOTE", "order=1067", "a=b"].into_iter().all(is_found));
        assert!(!["1068", "order=106"].into_iter().any(is_found));
    }
}
