//! Tells small reads from large ones before they are answered. `apply` never uses this, so it may change without a
//! new format.

use base::EntryId;

use super::transaction::LONE_READ_ENTRIES_MAX;
use crate::api::collection::Reading;
use crate::api::query::Query;
use crate::data::blocks::block::NoBlocks;
use crate::shard::state::State;

/// The largest expected reply to a small read.
const SMALL_REPLY_BYTES: u64 = 8 << 10;

/// What answering a query will probably take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadSize {
    /// The reply is large, or its size is unknown.
    Large,
    Small,
    /// The reply is small, and may as well come from the log, where all replicas build it: the query needs no old
    /// block, and nothing that only the leader knows.
    Loggable,
}

impl Query {
    /// The size to assume without a state.
    pub fn usual_size(&self) -> ReadSize {
        let has_one_value = !self.returns_data()
            || matches!(
                self,
                Self::String { .. }
                    | Self::Collection { reading: Reading::Length | Reading::One { .. }, .. }
            );
        if has_one_value { ReadSize::Loggable } else { ReadSize::Large }
    }
}

impl State {
    /// Judges a query by the current size of its keys.
    pub fn read_size(&self, query: &Query) -> ReadSize {
        match query {
            Query::Range { .. } | Query::Read { .. } => {
                let size = self.query_reply_size(query, Some(2 * SMALL_REPLY_BYTES));
                if size.above(SMALL_REPLY_BYTES).is_some() {
                    ReadSize::Large
                } else if self.reads_newest_entries(query) {
                    ReadSize::Loggable
                } else {
                    ReadSize::Small
                }
            }
            Query::String { .. } | Query::Strings { .. } | Query::Collection { .. } => {
                match self.query_bytes(&NoBlocks, query) {
                    Ok(..=SMALL_REPLY_BYTES) => ReadSize::Loggable,
                    Ok(_) | Err(_) => ReadSize::Large,
                }
            }
            _ => query.usual_size(),
        }
    }

    /// Whether a query asks for a few entries from the end of a stream that is in memory.
    fn reads_newest_entries(&self, query: &Query) -> bool {
        let Query::Range {
            key,
            end: EntryId::MAX,
            reverse: true,
            count: Some(..=LONE_READ_ENTRIES_MAX),
            ..
        } = query
        else {
            return false;
        };
        self.loaded(key).is_some()
    }
}
