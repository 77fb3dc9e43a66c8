//! How far consumer groups are behind: their lag, and the age of their oldest unacknowledged entry.
//! Each node asks its own replicas of the shards that it leads, so exactly one node shows a group, and
//! no question crosses the network.
//!
//! Labels must be bounded, so at most [`GROUPS_MAX`] groups are shown: the worst by each measure that an
//! alert watches. A refresh looks at the streams of the groups shown, at streams whose groups
//! were read through this node, and at the next [`STREAMS_PER_REFRESH`] streams of each shard. Where a
//! shard has more, a group that nobody reads is found some refreshes later.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base::{Clock, NodeId, ShardId};
use bytes::Bytes;
use parking_lot::Mutex;
use shard_api::problem::Problem;
use streams::controls::{Holds, Pause};
use streams::query::Query;
use streams::quotas::QuotaUsage;
use streams::reply::{GroupStatus, Reply};
use streams::{Activity, KeyType};

use super::busiest::Busiest;
use super::losses::Losses;
use super::meter::Meter;
use super::read_streams::ReadStreams;
use super::refusals::{self, Cause};
use super::subjects::Name;
use super::text::name_label;
use super::troubles::{Refused, Troubles};
use crate::backend::Backend;
use crate::dead_letters::{Counting, DeadLetterCounts};
use crate::shards::PortShards;

/// The most groups in the metrics. More would make scrapes slow and dashboards useless.
const GROUPS_MAX: usize = 1_000;

/// How many streams of each shard one refresh scans. The next refresh continues the scan.
const STREAMS_PER_REFRESH: u64 = 1_000;

/// The consumer groups whose backlogs are exported as metrics, and the position at which the search for
/// further groups continues.
#[derive(Debug, Default)]
pub struct Groups {
    inner: Mutex<Inner>,
    pub(super) read_streams: Arc<ReadStreams>,
    dead_letters: DeadLetterCounts,
}

#[derive(Debug, Default)]
struct Inner {
    shown: BTreeMap<Name, Backlog>,
    /// For each shard that this node leads.
    scans: BTreeMap<ShardId, Scan>,
    troubles: Troubles,
}

#[derive(Debug, Default)]
struct Scan {
    /// The SCAN cursor at which the next refresh begins.
    cursor: u64,
    losses: Losses,
}

/// The groups in the metrics, by their labels.
#[derive(Default)]
pub(super) struct Labelled {
    pub(super) shown: Vec<(String, Backlog)>,
    /// Those whose full backlog has lately refused an append through this node.
    pub(super) refusing: Vec<String>,
}

/// How far a group is behind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Backlog {
    /// Entries that are not delivered.
    pub(super) lag: u64,
    /// Age of the oldest entry that is not acknowledged.
    pub(super) oldest_ms: u64,
    /// The length of the dead-letter stream.
    pub(super) dead_letters: u64,
    /// The entries in that stream that this group has given up; `None` while they are being counted.
    pub(super) own_dead_letters: Option<u64>,
    /// Whether the dead-letter key has another type.
    pub(super) is_blocked: bool,
    /// Entries that were removed before the group had handled them.
    pub(super) lost: u64,
    pub(super) has_lost_lately: bool,
    pub(super) pending: u64,
    /// The number of entries that wait behind a pending entry with the same ordering key, or for their key's
    /// turn.
    pub(super) blocked_count: u64,
    pub(super) is_paused: bool,
    /// Whether MAXPENDING is reached.
    pub(super) is_full: bool,
    pub(super) quotas: QuotaUsage,
    pub(super) reasons_count: u64,
    pub(super) dead_letter_key: Option<Bytes>,
    pub(super) activity: Activity,
}

/// A group that a refresh has found, and that may be selected for the metrics.
struct Found {
    name: Name,
    /// A partial backlog: `activity` and the fields from `Holds` need further lookups and are filled in later.
    /// For a group without pending entries, `oldest_ms` is the age of its last delivered id, because the exact
    /// age would require reading a block.
    backlog: Backlog,
}

impl Groups {
    /// A meter whose group reads the next refresh looks at.
    pub fn meter(&self, busiest: Arc<Busiest>) -> Meter {
        Meter { read_streams: self.read_streams.clone(), busiest }
    }

    /// Reads the consumer groups of the shards that this node leads, and keeps those that are farthest
    /// behind for the metrics.
    pub async fn refresh(
        &self,
        backend: &Backend,
        activity_of: impl Fn(&[u8], &[u8]) -> Option<Activity>,
        clock: &dyn Clock,
    ) {
        let shards = &*backend.shards;
        let now_ms = clock.wall_ms();
        let found = self.find(backend, clock).await;
        let mut shown = BTreeMap::new();
        for group in found {
            let oldest_ms = match group.backlog {
                Backlog { pending: 0, lag: 1.., .. } => {
                    oldest_ms(shards, &group.name, now_ms).await
                }
                _ => group.backlog.oldest_ms,
            };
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
        let refused = Refused {
            groups: refusals::take_full_groups(),
            connections: Cause::Connections.count(),
            events: refusals::EVENTS_DROPPED.load(Ordering::Relaxed),
            by_reason: refusals::shortages(),
        };
        let mut inner = self.inner.lock();
        inner.shown = shown;
        inner.troubles.note_refused(refused, clock.monotonic());
    }

    /// The losses and refusals that the refreshes have seen lately. `node` is this node.
    pub fn problems(&self, node: NodeId) -> Vec<Problem> {
        let inner = self.inner.lock();
        let full = inner.shown.iter().filter(|(_, it)| it.quotas.is_full);
        inner.troubles.problems(node, full.map(|(name, _)| name))
    }

    /// Examines the groups of some streams, and returns those that belong in the metrics.
    async fn find(&self, backend: &Backend, clock: &dyn Clock) -> Vec<Found> {
        let status = backend.shards.outline();
        let leads =
            |it: &&shard_api::ShardStatus| it.leader == Some(status.node) && !it.shard.is_meta();
        let led: Vec<ShardId> = status.shards.iter().filter(leads).map(|it| it.shard).collect();
        let (streams, ended) = self.streams(&backend.shards, &led).await;
        let counting = self.dead_letters.begin(backend);
        let mut found = Vec::new();
        for key in streams {
            let mut groups = groups_of(&backend.shards, &counting, &key, clock.wall_ms()).await;
            self.note_losses(backend.shard_of(Some(&key)), &mut groups, clock.monotonic());
            found.extend(groups);
            if found.len() > 2 * GROUPS_MAX {
                keep_farthest(&mut found);
            }
            // The same thread serves HTTP.
            tokio::task::yield_now().await;
        }
        for shard in ended {
            self.inner.lock().scans.entry(shard).or_default().losses.end_round();
        }
        keep_farthest(&mut found);
        found
    }

    fn note_losses(&self, shard: ShardId, groups: &mut [Found], now: Duration) {
        let Inner { shown, scans, troubles, .. } = &mut *self.inner.lock();
        let losses = &mut scans.entry(shard).or_default().losses;
        for Found { name, backlog } in groups {
            let new_count = losses.note(name, backlog.lost, shown.get(name).map(|it| it.lost));
            if new_count > 0 {
                troubles.note_loss(name, new_count, now);
            }
            backlog.has_lost_lately = new_count > 0 || troubles.has_lost(name);
        }
    }

    /// The streams that this refresh examines: those recently read by a group, those already in the metrics,
    /// and the next page of each shard's scan. Includes only shards that this node leads. Also returns the shards
    /// whose scan has reached its end.
    async fn streams(
        &self,
        shards: &PortShards,
        led: &[ShardId],
    ) -> (BTreeSet<Bytes>, Vec<ShardId>) {
        let mut streams = {
            let mut inner = self.inner.lock();
            let mut streams = self.read_streams.take();
            streams.extend(inner.shown.keys().map(|(key, _)| key.clone()));
            inner.scans.retain(|shard, _| led.contains(shard));
            streams
        };
        streams.retain(|key| led.contains(&shards.shard_of(key)));
        let mut ended = Vec::new();
        for shard in led {
            let position = self.inner.lock().scans.get(shard).map_or(0, |it| it.cursor);
            let scan = Query::Scan {
                position,
                count: STREAMS_PER_REFRESH,
                pattern: None,
                only: Some(KeyType::Stream),
            };
            if let Ok(Reply::Scanned { next, keys }) = shards.read_here(*shard, scan).await {
                streams.extend(keys);
                self.inner.lock().scans.entry(*shard).or_default().cursor = next;
                ended.extend((next == 0).then_some(*shard));
            }
        }
        (streams, ended)
    }

    pub(super) fn labelled(&self, sees: &dyn Fn(&[u8]) -> bool) -> Labelled {
        let inner = self.inner.lock();
        let labels = |(key, group): &Name| sees(key).then(|| group_labels(key, group));
        Labelled {
            shown: inner
                .shown
                .iter()
                .filter_map(|(name, it)| Some((labels(name)?, it.clone())))
                .collect(),
            refusing: inner.troubles.refusing().filter_map(labels).collect(),
        }
    }

    /// The groups shown, each with its stream and name.
    pub(super) fn named(&self) -> Vec<(Name, Backlog)> {
        self.inner.lock().shown.clone().into_iter().collect()
    }
}

pub(super) fn group_labels(key: &[u8], group: &[u8]) -> String {
    format!("{},{}", name_label("stream", key), name_label("group", group))
}

/// Keeps the [`GROUPS_MAX`] groups with the best rank by any one measure, so that the groups with one kind of
/// trouble can't hide those with another. Ties go by name, so that the choice is stable.
fn keep_farthest(found: &mut Vec<Found>) {
    const MEASURES: [fn(&Backlog) -> u64; 7] = [
        |it| it.lag.saturating_add(it.pending),
        |it| it.oldest_ms,
        |it| if it.pending > 0 { it.oldest_ms } else { 0 },
        |it| it.lost,
        |it| it.has_lost_lately.into(),
        |it| it.own_dead_letters.unwrap_or(it.dead_letters),
        |it| it.is_blocked.into(),
    ];
    let mut ranked = Vec::from_iter(found.drain(..).map(|group| (usize::MAX, group)));
    for measure in MEASURES {
        ranked.sort_by_cached_key(|(_, it)| (Reverse(measure(&it.backlog)), it.name.clone()));
        let troubled = ranked.iter_mut().take_while(|(_, it)| measure(&it.backlog) > 0);
        troubled.enumerate().for_each(|(rank, (best, _))| *best = rank.min(*best));
    }
    ranked.sort_by_cached_key(|(rank, it)| (*rank, it.name.clone()));
    found.extend(ranked.into_iter().take(GROUPS_MAX).map(|(_, group)| group));
}

/// The groups of a stream; empty if the stream was deleted.
async fn groups_of(
    shards: &PortShards,
    counting: &Counting<'_>,
    key: &Bytes,
    now_ms: u64,
) -> Vec<Found> {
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
        let query = Query::GroupPage { key: key.clone(), from, count: GROUPS_MAX as u64 };
        let Ok(Reply::GroupPage(page)) = shards.read_here(shards.shard_of(key), query).await else {
            break;
        };
        for status in page.items {
            let position_ms = status.info.last_delivered_id.ms;
            let own_dead_letters = counting.of_group(key, &status).await;
            let mut group = describe(status);
            group.backlog.own_dead_letters = own_dead_letters;
            if group.backlog.pending > 0 {
                group.backlog.oldest_ms = oldest_ms(shards, &group.name, now_ms).await;
            } else if group.backlog.lag > 0 {
                group.backlog.oldest_ms = now_ms.saturating_sub(position_ms);
            }
            found.push(group);
        }
        tokio::task::yield_now().await;
        next = page.next;
    }
    found
}

/// The MAXPENDING of a group, if it has that many pending entries.
pub fn reached_pending_max(group: &GroupStatus) -> Option<u64> {
    let pending_max = group.policy.as_ref()?.pending_max?;
    (group.info.pending_count >= pending_max).then_some(pending_max)
}

/// Queries the reasons why a group withholds deliveries. It omits the list of blocking keys, so that no block
/// has to be read.
async fn holds(shards: &PortShards, (key, group): &Name) -> Holds {
    let query =
        Query::Holds { key: key.clone(), group: group.clone(), keys_max: 0, lists_largest: false };
    match shards.read_here(shards.shard_of(key), query).await {
        Ok(Reply::Holds(holds)) => holds,
        _ => Holds::default(),
    }
}

/// The age of the first entry of a group that is pending, blocked or undelivered.
async fn oldest_ms(shards: &PortShards, name: &Name, now_ms: u64) -> u64 {
    let (key, group) = name.clone();
    match shards.read_here(shards.shard_of(&key), Query::OldestUnacknowledged { key, group }).await
    {
        Ok(Reply::Ids(ids)) => ids.first().map_or(0, |oldest| now_ms.saturating_sub(oldest.ms)),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stuck_group_is_shown_among_thousands_with_any_other_trouble() {
        let others = [
            Backlog { lost: 500, ..Backlog::default() },
            Backlog { dead_letters: 500, ..Backlog::default() },
            Backlog { lag: 500, pending: 50, oldest_ms: 1000, ..Backlog::default() },
        ];
        let stuck = [(0, 1), (1, 0)].map(|(lag, pending)| Backlog {
            lag,
            pending,
            oldest_ms: 3_600_000,
            ..Backlog::default()
        });
        let backlogs =
            others.iter().cycle().take(3 * GROUPS_MAX).chain(&stuck).cloned().enumerate();
        let mut all = Vec::from_iter(backlogs.map(|(number, backlog)| Found {
            name: (format!("s{number:05}").into(), "g".into()),
            backlog,
        }));
        keep_farthest(&mut all);
        assert!(
            stuck.iter().chain(&others).all(|wanted| all.iter().any(|it| it.backlog == *wanted))
        );
    }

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
