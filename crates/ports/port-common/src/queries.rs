//! `Backend`'s typed queries: each method runs a query, and unpacks the reply into its own result type.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;
use shard_api::ReplyKind;
use streams::Texts;
use streams::controls::Holds;
use streams::error::Refusal;
use streams::forecast::{Assumption, Forecast};
use streams::letters::Whereabouts;
use streams::policy::Policy;
use streams::query::Query;
use streams::reply::{ConsumerInfo, GroupStatus, Page, PendingStatus, Reply, StreamStatus};
use streams::schedule::ScheduledPage;

use super::backend::Backend;
use super::failure::{CallFailure, refusal_failure};
use super::range::Cursor;
use crate::limits::ITEMS_MAX;
use crate::shards::Barrier;

impl Backend {
    /// The number of entries from `start` to `end`. The shard reads the first, and counts the rest by its index.
    pub async fn count_entries(
        &self,
        key: Bytes,
        start: EntryId,
        end: EntryId,
    ) -> Result<u64, CallFailure> {
        self.count_range(key, start, end, Barrier::Needed).await
    }

    /// The oldest id among the newest `count` entries, found by the index; `None` if there is no such entry.
    pub async fn oldest_of_newest(
        &self,
        key: Bytes,
        count: u64,
    ) -> Result<Option<EntryId>, CallFailure> {
        let range = Query::Range {
            key,
            start: EntryId::MIN,
            end: EntryId::MAX,
            count: Some(count),
            reverse: true,
            trimmed_up_to: None,
        };
        match self.read_and_hold(range, ReplyKind::Page(1), Barrier::Needed).await?.0 {
            Reply::Entries(entries) => Ok(entries.last().map(|it| it.id)),
            Reply::LongRange { rest, .. } => Ok(Some(rest.start)),
            Reply::Nil => Ok(None),
            _ => Err(CallFailure::unexpected_reply("a range")),
        }
    }

    /// Where the jobs of a group are, or those of all groups; `None` until the upgrade is finished.
    pub async fn whereabouts(
        &self,
        key: &Bytes,
        group: Option<&Bytes>,
        ids: Vec<EntryId>,
    ) -> Result<Option<Whereabouts>, CallFailure> {
        if !self.shards.format().has(base::Feature::RulesV19) {
            return Ok(None);
        }
        match self.read(Query::Whereabouts { key: key.clone(), group: group.cloned(), ids }).await?
        {
            Reply::Whereabouts(found) => Ok(Some(*found)),
            Reply::Nil => Ok(None),
            _ => Err(CallFailure::unexpected_reply("the whereabouts of jobs")),
        }
    }

    /// What a change of limits would remove from a stream.
    pub async fn forecast(
        &self,
        key: &Bytes,
        assumption: Assumption,
    ) -> Result<Forecast, CallFailure> {
        match self.read(Query::Forecast { key: key.clone(), assumption: assumption.into() }).await?
        {
            Reply::Forecast(forecast) => Ok(*forecast),
            _ => Err(CallFailure::unexpected_reply("a forecast")),
        }
    }

    /// The id of the first entry that a group has yet to read or to acknowledge.
    pub async fn oldest_unacknowledged(
        &self,
        key: &Bytes,
        group: &Bytes,
    ) -> Result<Option<EntryId>, CallFailure> {
        match self
            .read(Query::OldestUnacknowledged { key: key.clone(), group: group.clone() })
            .await?
        {
            Reply::Ids(ids) => Ok(ids.first().copied()),
            _ => Err(CallFailure::unexpected_reply("the oldest entry of a group")),
        }
    }

    /// As [`Backend::count_entries`], for a caller that may have passed a barrier of the shard.
    pub(crate) async fn count_range(
        &self,
        key: Bytes,
        start: EntryId,
        end: EntryId,
        barrier: Barrier,
    ) -> Result<u64, CallFailure> {
        let range =
            Query::Range { key, start, end, count: None, reverse: false, trimmed_up_to: None };
        match self.read_and_hold(range, ReplyKind::Page(1), barrier).await?.0 {
            Reply::Entries(entries) => Ok(entries.len() as u64),
            Reply::LongRange { entries, rest } => Ok(entries.len() as u64 + rest.count),
            _ => Err(CallFailure::unexpected_reply("a range")),
        }
    }

    /// The first `count` streams, across all shards, whose keys begin with `prefix`, from the key `from`
    /// on. Only those count that the caller may see, also as the key at which the next page begins.
    pub async fn streams(
        &self,
        prefix: Bytes,
        from: Bytes,
        count: u64,
    ) -> Result<Page<StreamStatus>, CallFailure> {
        let mut seen = Vec::new();
        let mut next = Some(from);
        // Most callers see all keys, and need one query.
        let mut asked_count = count;
        while let Some(from) = next.and_then(|key| self.permit.skip_hidden(key)) {
            let found = self.all_streams(prefix.clone(), from, asked_count).await?;
            seen.extend(found.items.into_iter().filter(|it| self.permit.sees(&it.key)));
            let is_full = seen.len() as u64 >= count;
            let page = Page::merge(vec![Page { items: seen, next: None }], count);
            if page.next.is_some() {
                return Ok(page);
            }
            if is_full && found.next.as_ref().is_none_or(|key| self.permit.sees(key)) {
                return Ok(Page { next: found.next, ..page });
            }
            seen = page.items;
            next = found.next;
            asked_count = ITEMS_MAX.into();
        }
        Ok(Page { items: seen, next: None })
    }

    async fn all_streams(
        &self,
        prefix: Bytes,
        from: Bytes,
        count: u64,
    ) -> Result<Page<StreamStatus>, CallFailure> {
        let query = Query::StreamPage { prefix, from, count };
        let page_of = |reply| match reply {
            Reply::StreamPage(page) => Ok(page),
            _ => Err(CallFailure::unexpected_reply("a list of streams")),
        };
        let pages = self.read_all(query).await?.into_iter().map(page_of);
        let pages = pages.collect::<Result<Vec<_>, _>>()?;
        Ok(Page::merge(pages, count))
    }

    /// One stream, as a list has it. Fails if it doesn't exist.
    pub async fn stream(&self, key: &Bytes) -> Result<StreamStatus, CallFailure> {
        self.permit.check_keys([key].into_iter())?;
        let query = Query::StreamPage { prefix: key.clone(), from: key.clone(), count: 1 };
        let Reply::StreamPage(mut page) = self.read_at(self.shard_of(Some(key)), query).await?
        else {
            return Err(CallFailure::unexpected_reply("a list of streams"));
        };
        if let Some(status) = page.items.pop().filter(|it| it.key == key) {
            return Ok(status);
        }
        // The list leaves out a key of another type, whereas this fails for one.
        self.read(Query::Length { key: key.clone() }).await?;
        Err(refusal_failure(&Refusal::NoKey))
    }

    /// The fields of an entry, if it exists.
    pub async fn entry(&self, key: &Bytes, id: EntryId) -> Result<Option<Texts>, CallFailure> {
        let mut entries = Cursor::new(key.clone(), Some(id), id).read(self).await?;
        Ok(entries.pop().and_then(|entry| entry.fields))
    }

    /// The first scheduled entries of a stream, behind the position `after`.
    pub async fn scheduled(
        &self,
        key: &Bytes,
        after: Option<EntryId>,
        count: u64,
    ) -> Result<ScheduledPage, CallFailure> {
        match self.read(Query::Scheduled { key: key.clone(), after, count }).await? {
            Reply::Scheduled(page) => Ok(page),
            _ => Err(CallFailure::unexpected_reply("a list of scheduled entries")),
        }
    }

    /// Whether the key exists, with any type.
    pub async fn exists(&self, key: &Bytes) -> Result<bool, CallFailure> {
        match self.read(Query::Exists { keys: vec![key.clone()] }).await? {
            Reply::Count(count) => Ok(count > 0),
            _ => Err(CallFailure::unexpected_reply("a count of keys")),
        }
    }

    pub async fn length(&self, key: &Bytes) -> Result<u64, CallFailure> {
        match self.read(Query::Length { key: key.clone() }).await? {
            Reply::Count(length) => Ok(length),
            _ => Err(CallFailure::unexpected_reply("a length")),
        }
    }

    /// The last id of a stream; 0-0 if it doesn't exist.
    pub async fn last_id(&self, key: &Bytes) -> Result<EntryId, CallFailure> {
        self.last_id_with(key, Barrier::Needed).await
    }

    pub(crate) async fn last_id_with(
        &self,
        key: &Bytes,
        barrier: Barrier,
    ) -> Result<EntryId, CallFailure> {
        let query = Query::LastIds { keys: vec![key.clone()] };
        match self.read_and_hold(query, ReplyKind::Whole, barrier).await?.0 {
            Reply::Ids(ids) => Ok(ids.first().copied().unwrap_or(EntryId::MIN)),
            _ => Err(CallFailure::unexpected_reply("the last id")),
        }
    }

    /// The first groups of a stream, from the name `from` on.
    pub async fn groups(
        &self,
        key: &Bytes,
        from: Bytes,
        count: u64,
    ) -> Result<Page<GroupStatus>, CallFailure> {
        match self.read(Query::GroupPage { key: key.clone(), from, count }).await? {
            Reply::GroupPage(page) => Ok(page),
            _ => Err(CallFailure::unexpected_reply("a list of groups")),
        }
    }

    /// A group's policy and state. Fails if it doesn't exist.
    pub async fn group(&self, key: &Bytes, group: &Bytes) -> Result<GroupStatus, CallFailure> {
        let mut page = self.groups(key, group.clone(), 1).await?;
        let missing = Refusal::NoGroupForKey { key: key.clone(), group: group.clone() };
        page.items.pop().filter(|it| it.info.name == group).ok_or_else(|| refusal_failure(&missing))
    }

    pub async fn policy(
        &self,
        key: &Bytes,
        group: &Bytes,
    ) -> Result<Option<Box<Policy>>, CallFailure> {
        match self.read(Query::Policy { key: key.clone(), group: group.clone() }).await? {
            Reply::Policy(policy) => Ok(policy),
            _ => Err(CallFailure::unexpected_reply("a policy")),
        }
    }

    /// What keeps a group from delivering entries. The blocking keys are contents of entries, so only
    /// [`ListHolds`](super::rights::Operation::ListHolds) asks for any.
    pub async fn holds(
        &self,
        key: &Bytes,
        group: &Bytes,
        keys_max: u64,
    ) -> Result<Holds, CallFailure> {
        let query =
            Query::Holds { key: key.clone(), group: group.clone(), keys_max, lists_largest: true };
        match self.read(query).await? {
            Reply::Holds(holds) => Ok(holds),
            _ => Err(CallFailure::unexpected_reply("the holds of a group")),
        }
    }

    /// The reasons that workers gave when they last returned pending entries. It covers every pending
    /// entry between the first and the last of `ids`, which must be in ascending order.
    pub async fn reasons(
        &self,
        key: &Bytes,
        group: &Bytes,
        ids: &[EntryId],
    ) -> Result<BTreeMap<EntryId, Bytes>, CallFailure> {
        let Some((&start, &end)) = ids.first().zip(ids.last()) else { return Ok(BTreeMap::new()) };
        match self
            .read(Query::Reasons { key: key.clone(), group: group.clone(), start, end })
            .await?
        {
            Reply::Reasons(list) => Ok(list.into_iter().collect()),
            _ => Err(CallFailure::unexpected_reply("a list of reasons")),
        }
    }

    pub async fn consumers(
        &self,
        key: &Bytes,
        group: &Bytes,
    ) -> Result<Vec<ConsumerInfo>, CallFailure> {
        match self.read(Query::Consumers { key: key.clone(), group: group.clone() }).await? {
            Reply::Consumers(consumers) => Ok(consumers),
            _ => Err(CallFailure::unexpected_reply("a list of consumers")),
        }
    }

    /// The first pending entries of a group, from the id `from` on.
    pub async fn pending(
        &self,
        key: &Bytes,
        group: &Bytes,
        from: EntryId,
        count: u64,
    ) -> Result<Vec<PendingStatus>, CallFailure> {
        let query = Query::PendingPage { key: key.clone(), group: group.clone(), from, count };
        match self.read(query).await? {
            Reply::PendingPage(entries) => Ok(entries),
            _ => Err(CallFailure::unexpected_reply("a list of pending entries")),
        }
    }
}
