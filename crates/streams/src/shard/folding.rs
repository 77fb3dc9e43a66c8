//! The streams whose indexes a checkpoint has yet to fold. Replicas differ in this, so no reply may
//! depend on it.

use std::collections::BTreeSet;

use crate::api::id::StreamNumber;
use crate::api::rules::Rules;
use crate::data::stream::Stream;

/// What is left to fold.
#[derive(Clone, Debug, Default)]
pub(crate) struct Folding {
    /// The streams that the next checkpoints visit, changed or not. May name others.
    pub(crate) streams: BTreeSet<StreamNumber>,
    /// Whether they are worth a checkpoint of their own. A page that a command has just unfolded is
    /// not, or a steady flow of XDEL would cause one checkpoint after the other.
    pub(crate) is_behind: bool,
}

impl Folding {
    /// Notes a stream if it has a page to fold. Returns whether it has.
    pub(crate) fn note(&mut self, stream: &Stream, rules: Rules) -> bool {
        let is_due = rules >= Rules::V11 && stream.has_page_to_fold();
        if is_due {
            self.streams.insert(stream.number);
        }
        is_due
    }

    /// Removes and returns the streams that meet a condition.
    pub(crate) fn take(&mut self, meets: impl Fn(&StreamNumber) -> bool) -> Self {
        Self { streams: self.streams.extract_if(.., meets).collect(), is_behind: true }
    }
}
