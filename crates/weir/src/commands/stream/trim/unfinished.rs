//! Counts the unfinished jobs that a trim would remove. It changes nothing.

use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use weir_client::{Client, EntryId, Error, GroupStatus};

use crate::out::word;

/// The most groups that a warning names.
const NAMED_GROUPS_MAX: usize = 5;

/// The unfinished jobs among the entries that a trim removes.
pub(super) enum Unfinished {
    /// The groups that lose jobs.
    Counted(Vec<Loss>),
    /// The groups or the entries can't be read.
    Unknown,
}

/// The jobs that one group loses.
pub(super) struct Loss {
    group: Bytes,
    count: u64,
    /// False if the count includes blocked entries, whose ids no request lists.
    is_exact: bool,
}

impl Unfinished {
    /// Counts for a trim that leaves the newest `kept_count` entries.
    pub(super) async fn count(client: &Client, stream: &str, kept_count: u64) -> Self {
        let cut = Cut { client, stream, kept_count };
        let losses = client.groups(stream.to_owned()).try_filter_map(|group| cut.loss_of(group));
        losses.try_collect().await.map_or(Self::Unknown, Self::Counted)
    }

    /// `None` if the trim removes no unfinished job.
    pub(super) fn warning(&self) -> Option<String> {
        let Self::Counted(losses) = self else {
            return Some("Its groups may not have finished them".to_owned());
        };
        let described = |Loss { group, count, is_exact }: &Loss| {
            format!("{}{count} of the group {}", if *is_exact { "" } else { "up to " }, word(group))
        };
        let mut parts = Vec::from_iter(losses.iter().take(NAMED_GROUPS_MAX).map(described));
        if losses.len() > NAMED_GROUPS_MAX {
            parts.push(format!("and some of {} more groups", losses.len() - NAMED_GROUPS_MAX));
        }
        (!losses.is_empty())
            .then(|| format!("Among them are unfinished jobs: {}", parts.join(", ")))
    }
}

/// Where a trim cuts a stream.
#[derive(Clone, Copy)]
struct Cut<'a> {
    client: &'a Client,
    stream: &'a str,
    kept_count: u64,
}

impl Cut<'_> {
    async fn loss_of(self, group: GroupStatus) -> Result<Option<Loss>, Error> {
        let blocked_count = group.holds.blocked_count;
        let unread_count =
            match group.last_delivered_id.next().filter(|_| group.lag > blocked_count) {
                // The lag leaves out the cancelled jobs.
                Some(first) => self.removed_from(first).await?.min(group.lag - blocked_count),
                None => 0,
            };
        let pending_count =
            if group.pending_count > 0 { self.removed_pending(&group).await? } else { 0 };
        let blocked_count =
            if blocked_count > 0 { self.removed_blocked_max(&group).await? } else { 0 };
        let count = unread_count + pending_count + blocked_count;
        Ok((count > 0).then_some(Loss { group: group.name, count, is_exact: blocked_count == 0 }))
    }

    async fn removed_pending(self, group: &GroupStatus) -> Result<u64, Error> {
        let pending = self
            .client
            .group(self.stream.to_owned(), group.name.clone())
            .pending(None, Duration::ZERO);
        let ids: Vec<EntryId> = pending.map_ok(|it| it.id).try_collect().await?;
        // Entries that an earlier trim has removed may still be pending. They come first.
        let removed_count = self.removed_from(EntryId::MIN).await?;
        let first = self.first_where(&ids, |id| id.next(), |behind| behind < removed_count).await?;
        let end = self.first_where(&ids, Some, |from| from == 0).await?;
        Ok(end.saturating_sub(first) as u64)
    }

    /// A binary search in the ascending `ids`. For an id, it counts the entries that the trim removes from `start(id)` on.
    /// Returns the index of the first id whose count `holds` accepts.
    async fn first_where(
        self,
        ids: &[EntryId],
        start: fn(EntryId) -> Option<EntryId>,
        holds: impl Fn(u64) -> bool,
    ) -> Result<usize, Error> {
        let mut candidates = 0..ids.len();
        while !candidates.is_empty() {
            let middle = candidates.start.midpoint(candidates.end);
            let removed_count =
                self.removed_from(start(ids[middle]).unwrap_or(EntryId::MAX)).await?;
            if holds(removed_count) {
                candidates.end = middle
            } else {
                candidates.start = middle + 1
            }
        }
        Ok(candidates.start)
    }

    async fn removed_blocked_max(self, group: &GroupStatus) -> Result<u64, Error> {
        let holds = self.client.group(self.stream.to_owned(), group.name.clone()).holds(1).await?;
        let oldest = holds.oldest_unacknowledged_id.unwrap_or(EntryId::MIN);
        Ok(self.removed_from(oldest).await?.min(holds.blocked_count))
    }

    /// How many entries with this id or a greater one the trim removes.
    async fn removed_from(self, first: EntryId) -> Result<u64, Error> {
        let count = self.client.count(self.stream.to_owned(), first..=EntryId::MAX).await?;
        Ok(count.saturating_sub(self.kept_count))
    }
}
