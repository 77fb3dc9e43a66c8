//! How far consumer groups are behind: their lag, and the age of their oldest unacknowledged entry.
//! Each node asks its own replicas of the shards that it leads, so exactly one node shows a group, and
//! no question crosses the network.
//!
//! Labels must be bounded, so at most [`GROUPS_MAX`] groups are shown: those with most unacknowledged,
//! lost or dead entries. A refresh looks at the streams of the groups shown, at streams whose groups
//! were read through this node, and at the next [`STREAMS_PER_REFRESH`] streams of each shard. Where a
//! shard has more, a group that nobody reads is found some refreshes later.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use base::{EntryId, Feature, ShardId};
use bytes::Bytes;
use parking_lot::Mutex;
use shard_api::Shards;
use streams::controls::{Holds, Pause};
use streams::query::Query;
use streams::quotas::QuotaUsage;
use streams::reply::{GroupStatus, Reply};
use streams::{Activity, KeyType};

use super::text::name_label;

/// More would make scrapes slow and dashboards useless.
const GROUPS_MAX: usize = 1_000;

/// Streams of each shard that one refresh adds on its way through all of them.
const STREAMS_PER_REFRESH: u64 = 1_000;

/// The consumer groups whose backlogs are exported as metrics, and the position at which the search for
/// further groups continues.
#[derive(Debug, Default)]
pub struct Groups(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    shown: BTreeMap<Name, Backlog>,
    /// Streams whose groups were read through this node since the last refresh.
    read: BTreeSet<Bytes>,
    /// The SCAN cursor of each shard at which the next refresh begins.
    cursors: BTreeMap<ShardId, u64>,
}

/// Stream and group.
type Name = (Bytes, Bytes);

/// How far a group is behind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Backlog {
    /// Entries that are not delivered.
    pub(super) lag: u64,
    /// Age of the oldest entry that is not acknowledged.
    pub(super) oldest_ms: u64,
    /// The length of the dead-letter stream.
    pub(super) dead_letters: u64,
    /// Whether the dead-letter key has another type.
    pub(super) is_blocked: bool,
    /// Entries that were removed before the group had handled them.
    pub(super) lost: u64,
    pub(super) pending: u64,
    /// Entries that wait behind a pending one of their key.
    pub(super) blocked_count: u64,
    pub(super) is_paused: bool,
    /// Whether MAXPENDING is reached.
    pub(super) is_full: bool,
    pub(super) quotas: QuotaUsage,
    pub(super) reasons_count: u64,
    pub(super) dead_letter_key: Option<Bytes>,
    pub(super) activity: Activity,
}

/// A candidate for being shown.
struct Found {
    name: Name,
    /// Without `oldest_ms`, `activity` and the holds, which take further questions.
    backlog: Backlog,
}

impl Groups {
    /// Notes that a group of this stream was read through this node, for the next refresh.
    pub fn note(&self, key: &Bytes) {
        let mut inner = self.0.lock();
        if inner.read.len() < GROUPS_MAX && !inner.read.contains(key) {
            // A copy, since `key` is a slice that keeps its whole request in memory.
            inner.read.insert(Bytes::copy_from_slice(key));
        }
    }

    /// Reads the consumer groups of the shards that this node leads, and keeps those that are farthest
    /// behind for the metrics.
    pub async fn refresh(
        &self,
        shards: &dyn Shards,
        activity_of: impl Fn(&[u8], &[u8]) -> Option<Activity>,
        now_ms: u64,
    ) {
        let status = shards.outline();
        let leads =
            |it: &&shard_api::ShardStatus| it.leader == Some(status.node) && !it.shard.is_meta();
        let led: Vec<ShardId> = status.shards.iter().filter(leads).map(|it| it.shard).collect();
        let mut found = Vec::new();
        for key in self.streams(shards, &led).await {
            found.extend(groups_of(shards, &key).await);
            if found.len() > 2 * GROUPS_MAX {
                keep_farthest(&mut found);
            }
            // The same thread serves HTTP.
            tokio::task::yield_now().await;
        }
        keep_farthest(&mut found);
        let mut shown = BTreeMap::new();
        for group in found {
            let oldest = oldest_unacknowledged(shards, &group).await;
            let oldest_ms = oldest.map_or(0, |oldest| now_ms.saturating_sub(oldest.ms));
            let activity = activity_of(&group.name.0, &group.name.1).unwrap_or_default();
            let Holds { pause, blocked_count, quotas, reasons_count, is_pending_full, .. } =
                holds(shards, &group.name).await;
            let is_paused = pause != Pause::None;
            let backlog = Backlog {
                oldest_ms,
                activity,
                blocked_count,
                is_paused,
                is_full: is_pending_full.unwrap_or(group.backlog.is_full),
                quotas: quotas.unwrap_or_default(),
                reasons_count,
                ..group.backlog
            };
            shown.insert(group.name, backlog);
            tokio::task::yield_now().await;
        }
        self.0.lock().shown = shown;
    }

    /// The streams to look at, all of shards that this node leads.
    async fn streams(&self, shards: &dyn Shards, led: &[ShardId]) -> BTreeSet<Bytes> {
        let (mut streams, cursors) = {
            let mut inner = self.0.lock();
            let mut streams = std::mem::take(&mut inner.read);
            streams.extend(inner.shown.keys().map(|(key, _)| key.clone()));
            (streams, std::mem::take(&mut inner.cursors))
        };
        streams.retain(|key| led.contains(&shards.shard_of(key)));
        for shard in led {
            let position = cursors.get(shard).copied().unwrap_or(0);
            let scan = Query::Scan {
                position,
                count: STREAMS_PER_REFRESH,
                pattern: None,
                only: Some(KeyType::Stream),
            };
            if let Ok(Reply::Scanned { next, keys }) = shards.read_here(*shard, scan).await {
                streams.extend(keys);
                self.0.lock().cursors.insert(*shard, next);
            }
        }
        streams
    }

    /// The groups shown, each with its labels.
    pub(super) fn labelled(&self) -> Vec<(String, Backlog)> {
        let labels = |(key, group): &Name| {
            format!("{},{}", name_label("stream", key), name_label("group", group))
        };
        let inner = self.0.lock();
        inner.shown.iter().map(|(name, backlog)| (labels(name), backlog.clone())).collect()
    }

    /// The groups shown, each with its stream and name.
    pub(super) fn named(&self) -> Vec<(Name, Backlog)> {
        self.0.lock().shown.clone().into_iter().collect()
    }
}

/// Keeps the [`GROUPS_MAX`] groups that are farthest behind. Ties go by name, so that the choice is
/// stable.
fn keep_farthest(found: &mut Vec<Found>) {
    let behind = |group: &Found| {
        let Backlog { lag, pending, lost, dead_letters, .. } = group.backlog;
        let unhandled = [lag, pending, lost, dead_letters];
        Reverse(unhandled.into_iter().fold(0, u64::saturating_add))
    };
    found.sort_unstable_by(|a, b| (behind(a), &a.name).cmp(&(behind(b), &b.name)));
    found.truncate(GROUPS_MAX);
}

/// The groups of a stream. None where it was deleted.
async fn groups_of(shards: &dyn Shards, key: &Bytes) -> Vec<Found> {
    let describe = |group: GroupStatus| Found {
        backlog: Backlog {
            lag: group.info.lag.or(group.info.unread).unwrap_or(0),
            dead_letters: group.dead_letters_count,
            is_blocked: group.is_dead_letter_blocked,
            lost: group.lost_count,
            pending: group.info.pending_count,
            is_full: reached_pending_max(&group).is_some(),
            dead_letter_key: group.policy.and_then(|it| it.dead_letter_stream),
            ..Backlog::default()
        },
        name: (key.clone(), group.info.name),
    };
    let mut found = Vec::new();
    let mut next = Some(Bytes::new());
    while let Some(from) = next {
        let query = Query::GroupPage { key: key.clone(), from, count: u64::MAX };
        let Ok(Reply::GroupPage(page)) = shards.read_here(shards.shard_of(key), query).await else {
            break;
        };
        found.extend(page.items.into_iter().map(describe));
        next = page.next;
    }
    found
}

/// The MAXPENDING of a group, if it has that many pending entries.
pub fn reached_pending_max(group: &GroupStatus) -> Option<u64> {
    let pending_max = group.policy.as_ref()?.pending_max?;
    (group.info.pending_count >= pending_max).then_some(pending_max)
}

/// The holds of a group, without its blocking keys: that reads no block.
async fn holds(shards: &dyn Shards, (key, group): &Name) -> Holds {
    if !shards.format().has(Feature::Controls) {
        return Holds::default();
    }
    let query =
        Query::Holds { key: key.clone(), group: group.clone(), keys_max: 0, lists_largest: false };
    match shards.read_here(shards.shard_of(key), query).await {
        Ok(Reply::Holds(holds)) => holds,
        _ => Holds::default(),
    }
}

/// The first entry of a group that is pending, blocked or undelivered.
async fn oldest_unacknowledged(shards: &dyn Shards, found: &Found) -> Option<EntryId> {
    if found.backlog.pending == 0 && found.backlog.lag == 0 {
        return None;
    }
    let (key, group) = found.name.clone();
    match shards.read_here(shards.shard_of(&key), Query::OldestUnacknowledged { key, group }).await
    {
        Ok(Reply::Ids(ids)) => ids.first().copied(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Its lag is 0, since everything is pending for the dead worker.
    #[test]
    fn a_group_whose_worker_died_is_shown_among_thousands_that_nobody_reads() {
        let found = |number: usize, lag, pending| Found {
            name: (Bytes::from(format!("s{number:05}")), Bytes::from_static(b"g")),
            backlog: Backlog { lag, pending, ..Backlog::default() },
        };
        let mut all: Vec<Found> = (0..2 * GROUPS_MAX).map(|number| found(number, 2, 0)).collect();
        all.push(found(99_999, 0, 20));
        keep_farthest(&mut all);
        assert_eq!(all.len(), GROUPS_MAX);
        assert_eq!(&all[0].name.0[..], b"s99999");
    }
}
