//! Tracks the streams whose block indexes a checkpoint has yet to fold into pages, which can leave
//! memory. Replicas differ in their progress, so no reply may depend on it.

use std::collections::BTreeSet;

use crate::api::id::StreamNumber;
use crate::api::rules::{Behaviour, Rules};
use crate::data::key::Key;
use crate::data::stream::Stream;

/// The streams whose block indexes still have pages to fold.
#[derive(Clone, Debug, Default)]
pub(crate) struct Folding {
    /// The streams that the next checkpoints visit, changed or not. May also contain streams with
    /// nothing to fold.
    pub(crate) streams: BTreeSet<StreamNumber>,
    /// Whether folding `streams` is worth a checkpoint of its own. A page that a command has just
    /// unfolded is not, or a steady flow of XDEL would cause one checkpoint after the other.
    pub(crate) is_behind: bool,
}

impl Folding {
    /// Adds a stream to `streams` if its index has a page to fold. Returns whether it has such a page.
    pub(crate) fn note(&mut self, key: &Key, rules: Rules) -> bool {
        let is_due =
            rules.has(Behaviour::PagedIndex) && key.stream().is_some_and(Stream::has_page_to_fold);
        if is_due {
            self.streams.insert(key.number);
        }
        is_due
    }

    /// Removes and returns the streams that meet a condition.
    pub(crate) fn take(&mut self, meets: impl Fn(&StreamNumber) -> bool) -> Self {
        Self { streams: self.streams.extract_if(.., meets).collect(), is_behind: true }
    }
}
