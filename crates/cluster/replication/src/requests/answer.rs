//! Answers queries from this node's replica. Whether they may be answered here is up to the caller.
//!
//! A query is *cold* if it needs data that only the store has. That data is fetched on another thread.
//! The replica may apply more log entries meanwhile, which is safe: a later state also contains every
//! write that the query must see.
//!
//! A reply for which its [`ReplyRoom`] has no memory is [`Refusal::ReplyNeedsMemory`].

use std::collections::BTreeSet;

use replica::fetch::{Fetcher, Unanswered};
use replica::machine::Broken;
use replica::machine::data::Data;
use shard_api::ReplyRoom;
use shard_api::client_memory::SMALL_BYTES;
use streams::command::Stamp;
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::{Entry, Reply};

use crate::group::typed::DataGroup;
use crate::requests::queued::{Caller, RequestError};

/// After this many bytes of replies other tasks get a turn, so that large reads don't delay
/// heartbeats.
const TURN_BYTES: usize = 256 << 10;

/// Once the replies to one request take this many bytes, its further queries stay unanswered, and
/// the gateway sends them again.
pub(crate) const ANSWER_BYTES: usize = 4 << 20;

/// A node answers its own small queries beyond [`ANSWER_BYTES`], until all replies have this size.
const ANSWER_BYTES_WITH_SMALL: usize = 2 * ANSWER_BYTES;

/// The approximate limit for one reply. A larger one doesn't fit through the link between two
/// nodes, and would break the connection every time.
const REPLY_BYTES_MAX: usize = 192 << 20;

/// Answers queries from the state applied on one replica.
#[derive(Clone, Copy)]
pub struct Answerer<'a> {
    pub group: &'a DataGroup,
    /// The time as of which keys expire and entries are idle.
    pub stamp: Stamp,
    /// How often the shard had been split in the map of the node that sent the queries. If it has been
    /// split more often by now, the queries are refused.
    pub splits: u16,
}

/// The size of the replies to one request.
#[derive(Clone, Copy, Default)]
pub(crate) struct Replied {
    bytes: usize,
    /// The bytes since other tasks had a turn, which may include those of earlier requests.
    since_turn: usize,
}

impl Replied {
    /// Resets the size of the replies for the task's next request. The count of bytes since the task
    /// last yielded is kept.
    pub(crate) fn restart(&mut self) {
        self.bytes = 0;
    }

    fn is_full(&self) -> bool {
        self.bytes >= ANSWER_BYTES
    }

    /// Applies the size limits to `reply`, and adds its size to the byte counts.
    fn add(&mut self, mut reply: Reply<Entry>, room: &ReplyRoom) -> Reply<Entry> {
        let bytes = limit_size(&mut reply);
        self.bytes += bytes;
        self.since_turn += bytes;
        if room.exceeds_budget(bytes) && room.exceeds_budget(reply.bytes_beside_entries()) {
            return Reply::Refused(Refusal::ReadTooLarge);
        }
        refusal_for_memory(room, bytes as u64).unwrap_or(reply)
    }

    async fn yield_if_due(&mut self) {
        if self.since_turn >= TURN_BYTES {
            self.since_turn = 0;
            tokio::task::yield_now().await;
        }
    }
}

impl<'a> Answerer<'a> {
    /// Creates an answerer for a replica that need not be the leader. It uses the time of the last applied log entry
    /// or of the last barrier, because only the leader's clock counts.
    pub fn without_barrier(group: &'a DataGroup) -> Self {
        let stamp = group.continuation.confirmation().map(|it| it.stamp).unwrap_or_default();
        Self { group, stamp, splits: u16::MAX }
    }

    /// Answers a query. If it needs data from the store, blocks this thread to read that data.
    pub(crate) fn blocking(self, query: &Query) -> Result<Reply<Entry>, RequestError> {
        let answered = self.group.replica.unless_torn(|data| self.answer(data, query));
        answered.ok_or(RequestError::OutcomeUnknown)?.map_err(|broken| self.break_with(&broken))
    }

    /// Answers a query from memory. Returns `None` if it needs data from the store.
    pub fn cached(
        self,
        query: &Query,
        room: &ReplyRoom,
    ) -> Result<Option<Reply<Entry>>, RequestError> {
        Ok(self.build_cached(query, room)?.map(|reply| Replied::default().add(reply, room)))
    }

    /// Reserves the expected size of a reply, and builds it unless it needs data from the store.
    fn build_cached(
        self,
        query: &Query,
        room: &ReplyRoom,
    ) -> Result<Option<Reply<Entry>>, RequestError> {
        let answer =
            |data: &mut Data| data.without_store(Some(query), |data| self.answer(data, query));
        let attempt = |data: &mut Data| match reserve(data, query, room) {
            Some(refusal) => Ok(Ok(refusal)),
            None => data.reading_at_most(room.read_bytes_max(), answer),
        };
        let answered =
            self.group.replica.unless_torn(attempt).ok_or(RequestError::OutcomeUnknown)?;
        answered.ok().transpose().map_err(|broken| self.break_with(&broken))
    }

    /// Answers a query. If it needs data from the store, waits while another thread fetches that data.
    pub async fn fetching(
        self,
        query: &Query,
        room: &ReplyRoom,
    ) -> Result<Reply<Entry>, RequestError> {
        let mut fetcher = Fetcher::new(&self.group.replica);
        let reply = self.first_of(std::slice::from_ref(query), room, &mut fetcher).await?;
        Ok(Replied::default().add(reply, room))
    }

    /// Names the size of a large reply instead of building it. The gateway sends such a query again, in its turn.
    fn postpone_if_large(self, query: &Query, room: &ReplyRoom) -> Option<Reply<Entry>> {
        let bytes = self.group.replica.with(|data| bytes_to_reserve(data, query, room))?;
        Some(Reply::Refused(Refusal::ReplyNeedsMemory(bytes)))
    }

    /// Answers the first queries, and yields to other tasks in between. After [`ANSWER_BYTES`] of replies, it
    /// answers only small queries, and after [`ANSWER_BYTES_WITH_SMALL`] none.
    ///
    /// A cold query (one that needs data from the store) gets `None`. So do the later queries
    /// of its caller: they must not see an earlier state than the cold query will.
    pub(crate) async fn some_cached(
        self,
        queries: &[Query],
        rooms: &[ReplyRoom],
        callers: &[Caller],
    ) -> Result<Vec<Option<Reply<Entry>>>, RequestError> {
        let mut replies = Vec::with_capacity(queries.len());
        let mut replied = Replied::default();
        let mut cold_callers = BTreeSet::new();
        for ((query, room), caller) in queries.iter().zip(rooms).zip(callers) {
            let reply = if cold_callers.contains(caller) {
                None
            } else if replied.is_full()
                && let Some(refusal) = self.postpone_if_large(query, room)
            {
                Some(refusal)
            } else {
                self.build_cached(query, room)?
            };
            if reply.is_none() {
                cold_callers.insert(*caller);
            }
            replies.push(reply.map(|reply| replied.add(reply, room)));
            replied.yield_if_due().await;
            if replied.bytes >= ANSWER_BYTES_WITH_SMALL {
                break;
            }
        }
        Ok(replies)
    }

    /// Answers queries in order until one is cold (needs data from the store), or the replies reach
    /// [`ANSWER_BYTES`]. Returns whether it stopped at a cold query.
    pub(crate) async fn until_cold(
        self,
        queries: &[Query],
        rooms: &[ReplyRoom],
        replies: &mut Vec<Reply<Entry>>,
        replied: &mut Replied,
    ) -> Result<bool, RequestError> {
        for (query, room) in queries.iter().zip(rooms) {
            let Some(reply) = self.build_cached(query, room)? else { return Ok(true) };
            replies.push(replied.add(reply, room));
            replied.yield_if_due().await;
            if replied.is_full() {
                break;
            }
        }
        Ok(false)
    }

    /// Answers queries in order, until `replied` reaches its size limit. The data that they need from
    /// the store is fetched together. Each reply is passed to `take` before another task of this thread
    /// can produce a reply.
    pub(crate) async fn some_fetching(
        self,
        queries: &[Query],
        rooms: &[ReplyRoom],
        mut replied: Replied,
        mut take: impl FnMut(Reply<Entry>),
    ) -> Result<(), RequestError> {
        let mut fetcher = Fetcher::new(&self.group.replica);
        for (first, room) in rooms.iter().enumerate() {
            if replied.is_full() {
                break;
            }
            let reply = self.first_of(&queries[first..], room, &mut fetcher).await?;
            take(replied.add(reply, room));
            replied.yield_if_due().await;
        }
        Ok(())
    }

    /// Answers the first query. If it needs data from the store, data for the following queries is fetched,
    /// too.
    async fn first_of(
        self,
        queries: &[Query],
        room: &ReplyRoom,
        fetcher: &mut Fetcher<'_>,
    ) -> Result<Reply<Entry>, RequestError> {
        if let Some(refusal) = self.group.replica.with(|data| reserve(data, &queries[0], room)) {
            return Ok(refusal);
        }
        fetcher.read_bytes_max = room.read_bytes_max();
        match fetcher.run(queries, |data| self.answer(data, &queries[0])).await {
            // A torn replica stays so, which is why asking after the read is enough.
            Ok(_) if self.group.replica.is_torn() => Err(RequestError::OutcomeUnknown),
            Ok(reply) => Ok(reply),
            Err(Unanswered::Closed) => Err(RequestError::OutcomeUnknown),
            Err(Unanswered::Broken(Broken::Store(store::Error::ArchiveDamaged { .. }))) => {
                Ok(Reply::Refused(Refusal::ArchiveDamaged))
            }
            Err(Unanswered::Broken(broken)) => Err(self.break_with(&broken)),
        }
    }

    fn answer(self, data: &mut Data, query: &Query) -> Result<Reply<Entry>, Broken> {
        if self.splits < data.state().splits() {
            return Ok(Reply::Refused(Refusal::ShardSplit));
        }
        if !self.group.slots.own(query.keys()) {
            return Ok(Reply::Refused(Refusal::Misplaced));
        }
        if let Query::WouldDeliver(read) = query {
            data.note_seen(read, self.stamp);
        }
        data.answer(query, self.stamp)
    }

    fn break_with(self, broken: &Broken) -> RequestError {
        drop(self.group.replica.break_with(broken));
        RequestError::OutcomeUnknown
    }
}

/// Reserves the memory that the reply to a query is expected to take. Returns the refusal if there is none.
fn reserve(data: &Data, query: &Query, room: &ReplyRoom) -> Option<Reply<Entry>> {
    refusal_for_memory(room, bytes_to_reserve(data, query, room)?)
}

/// `None` if the reply is small, or its size is unknown. Such a reply shares its texts with the state, so building it
/// tells its size cheaply.
fn bytes_to_reserve(data: &Data, query: &Query, room: &ReplyRoom) -> Option<u64> {
    data.state().query_reply_size(query, room.read_bytes_max()).above(SMALL_BYTES as u64)
}

fn refusal_for_memory(room: &ReplyRoom, bytes: u64) -> Option<Reply<Entry>> {
    (!room.admit(bytes as usize)).then_some(Reply::Refused(Refusal::ReplyNeedsMemory(bytes)))
}

/// Leaves out the entries of an XREAD beyond [`REPLY_BYTES_MAX`], and refuses any other reply of that
/// size. Returns the size that is left.
fn limit_size(reply: &mut Reply<Entry>) -> usize {
    let bytes = reply.approximate_bytes();
    if bytes <= REPLY_BYTES_MAX {
        return bytes;
    }
    if !reply.truncate(REPLY_BYTES_MAX) {
        *reply = Reply::Refused(Refusal::AnswerTooLarge);
    }
    reply.approximate_bytes()
}

#[cfg(test)]
mod tests {
    use base::EntryId;
    use bytes::Bytes;

    use super::*;

    /// The names of all keys can be too large for the link between two nodes. They would break the
    /// connection, and again on each retry.
    #[test]
    fn a_reply_that_is_too_large_for_the_link_is_refused() {
        let name = Bytes::from(vec![b'k'; 1 << 20]);
        let keys = |count| Reply::Keys(vec![name.clone(); count]);
        let mut fitting = keys(191);
        limit_size(&mut fitting);
        assert_eq!(fitting, keys(191));
        let mut too_large = keys(192);
        limit_size(&mut too_large);
        assert_eq!(too_large, Reply::Refused(Refusal::AnswerTooLarge));
    }

    /// Otherwise a read of a whole long stream of short fields would always be refused.
    #[test]
    fn entries_that_are_too_many_for_the_link_are_left_for_the_next_read() {
        let fields = streams::Texts::of([vec![b'v'; 1 << 20]]);
        let entry = |seq| Entry { id: EntryId::new(1, seq), fields: Some(fields.clone()) };
        let entries: Vec<Entry> = (0..200).map(entry).collect();
        let mut range = Reply::Entries(entries.clone());
        limit_size(&mut range);
        assert_eq!(range, Reply::Refused(Refusal::AnswerTooLarge), "it would seem complete");
        let (first, second) = entries.split_at(191);
        let mut read =
            Reply::Streams(vec![("a".into(), first.to_vec()), ("b".into(), second.to_vec())]);
        limit_size(&mut read);
        assert_eq!(read, Reply::Streams(vec![("a".into(), first.to_vec())]));
    }
}
