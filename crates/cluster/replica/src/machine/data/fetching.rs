//! The methods with which other tasks find out what a data shard's machine needs from the store, so
//! that they can fetch it without holding the replica's lock.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use streams::command::ReadLimits;
use streams::query::Query;
use streams::{FetchForecast, Need};
use tokio::sync::Notify;

use super::Data;
use super::cursors::{CursorName, Renewal};
use super::held::Held;
use super::reader::PagesInMemory;
use super::source::Source;
use crate::cache::Reservation;
use crate::machine::Broken;

/// A fetch for one query also gets the values for up to this many queries that follow it.
const FOLLOWING_MAX: usize = 64;

/// The size limit of a forecast, the list of values that queries will need. Once a forecast has this
/// many bytes, no further query is added to it.
pub(crate) const FORECAST_BYTES: u64 = 4 << 20;

/// A read of up to this many entries is attempted without a forecast, because a failed attempt wastes little.
const FEW_ENTRIES: u64 = 1000;

/// The values that must be fetched from the store, each with its approximate size in bytes.
pub(crate) type Missing = BTreeMap<Need, u64>;

impl Data {
    /// Runs an operation without letting it read from the store. If it needed values that are not in
    /// memory, the error names the first. The operation must not change replicated state.
    ///
    /// If the operation answers a `query` for many entries, it is not even started while a value is missing: it
    /// might build most of a large reply in vain.
    pub fn without_store<T>(
        &mut self,
        query: Option<&Query>,
        run: impl FnOnce(&mut Self) -> T,
    ) -> Result<T, Need> {
        if let Some(need) =
            query.filter(|it| asks_for_many(it)).and_then(|it| self.first_missing(it))
        {
            return Err(need);
        }
        self.blocks.may_block = false;
        let done = run(self);
        self.blocks.may_block = true;
        self.blocks.lacked.take().map_or(Ok(done), Err)
    }

    /// Runs an operation whose queries and forecasts end a read of entries at `bytes_max`.
    pub fn reading_at_most<T>(
        &mut self,
        bytes_max: Option<u64>,
        run: impl FnOnce(&mut Self) -> T,
    ) -> T {
        self.read_bytes_max = bytes_max;
        let done = run(self);
        self.read_bytes_max = None;
        done
    }

    /// The first value of a query's forecast that must be fetched.
    fn first_missing(&self, query: &Query) -> Option<Need> {
        let pages = PagesInMemory(&self.blocks);
        let mut forecast = FetchForecast::new(&pages).within(self.read_bytes_max);
        forecast.add_query(&self.state, query);
        // The last block is ignored, because the read may end before it. Only blocks that are read enter the
        // cache, so every repeat of the query would otherwise fetch that block again.
        forecast.needs.pop_if(|(need, _)| matches!(need, Need::Block(_)));
        forecast.needs.into_iter().map(|(need, _)| need).find(|need| self.blocks.must_fetch(*need))
    }

    /// Runs an operation with access to the fetched values in `held` that are still valid. The next
    /// fetch for `held` must be decided inside an operation that this method runs.
    pub(crate) fn holding<T>(&mut self, held: &mut Held, run: impl FnOnce(&mut Self) -> T) -> T {
        held.enter(self.blocks.epoch);
        std::mem::swap(&mut self.blocks.held, held);
        let done = run(self);
        std::mem::swap(&mut self.blocks.held, held);
        done
    }

    pub fn source(&self) -> Source {
        self.blocks.source.clone()
    }

    /// An empty reservation of the node's memory for fetched values.
    pub(crate) fn reservation(&self) -> Reservation {
        self.blocks.cache.reservation()
    }

    /// The blocks, pages and streams that were read from the store under the replica's lock, since
    /// the replica was opened.
    #[cfg(test)]
    pub(crate) fn blocking_reads(&self) -> u64 {
        self.blocks.blocking_reads.get()
    }

    /// The values to fetch for the first query, and for a limited number of the queries after it.
    pub(crate) fn missing_for(&self, queries: &[Query]) -> Missing {
        let pages = PagesInMemory(&self.blocks);
        let mut forecast = FetchForecast::new(&pages).within(self.read_bytes_max);
        for query in queries.iter().take(1 + FOLLOWING_MAX) {
            if forecast.bytes >= FORECAST_BYTES {
                break;
            }
            forecast.add_query(&self.state, query);
        }
        self.missing_among(forecast.needs)
    }

    fn missing_among(&self, needs: Vec<(Need, u64)>) -> Missing {
        needs.into_iter().filter(|(need, _)| self.blocks.must_fetch(*need)).collect()
    }

    /// A signal that is notified when there is something to read ahead.
    pub(crate) fn cursors_due(&self) -> Arc<Notify> {
        self.cursors.wake.clone()
    }

    /// Takes the keys of evicted streams for [`Data::load_ahead`].
    pub(crate) fn take_streams_to_load(&mut self) -> Vec<Bytes> {
        self.cursors.take_streams_to_load()
    }

    /// Loads an evicted stream, and schedules read-ahead for its consumer groups that lag behind.
    pub(crate) fn load_ahead(&mut self, key: &[u8]) -> Result<(), Broken> {
        self.blocks.open(|blocks| self.state.load_key(blocks, key))?;
        self.cursors.stream_loaded(&self.state, key);
        Ok(())
    }

    /// Takes the cursors that need a new window, each with the bytes of its last read.
    pub(crate) fn take_due_cursors(&mut self) -> BTreeMap<CursorName, u64> {
        self.cursors.take_due()
    }

    /// Chooses the start and the size of a cursor's next read-ahead window; `None` if the cursor no
    /// longer needs a new window.
    pub(crate) fn begin_renewal(&mut self, name: CursorName, read_bytes: u64) -> Option<Renewal> {
        self.cursors.begin_renewal(&self.state, &self.blocks, name, read_bytes)
    }

    /// The values of a cursor's next read-ahead window that must still be fetched.
    pub(crate) fn missing_in(&self, renewal: &Renewal) -> Missing {
        let forecast = renewal.forecast(&self.state, &self.blocks);
        self.missing_among(forecast.map(|(_, needs)| needs).unwrap_or_default())
    }

    /// Replaces a cursor's read-ahead window by the one that `renewal` describes. The new window gets
    /// only the values that are in memory now.
    pub(crate) fn end_renewal(&mut self, renewal: Renewal) {
        self.cursors.end_renewal(&self.state, &self.blocks, renewal);
    }
}

/// Whether a read has no COUNT (0 for XREAD) or one above [`FEW_ENTRIES`]. Reads with another limit or a
/// condition are excluded, because they may need much less than their forecast names.
fn asks_for_many(query: &Query) -> bool {
    match query {
        Query::Range { count, trimmed_up_to: None, .. } => {
            count.is_none_or(|count| count > FEW_ENTRIES)
        }
        Query::RangeRest(rest) => rest.count > FEW_ENTRIES,
        Query::Read { count, limits, .. } => {
            *limits == ReadLimits::default() && (*count == 0 || *count > FEW_ENTRIES)
        }
        _ => false,
    }
}
