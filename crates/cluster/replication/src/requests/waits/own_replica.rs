//! Blocked reads without a group, and waits for jobs, at their node's own replica. Neither the waits nor their replies
//! cross the network, and they pass no second barrier.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use replica::machine::data::EventReceiver;
use shard_api::{Wait, Wake};
use streams::event::Event;
use tokio::sync::oneshot;

use super::by_job::ByJob;
use crate::group::continuation::Confirmation;
use crate::group::typed::DataGroup;
use crate::requests::answer::Answerer;

/// A blocked read, and the channel that wakes its client.
pub(super) struct Sleeper {
    pub(super) wait: Wait,
    pub(super) woken: oneshot::Sender<Wake>,
}

/// The waits at one replica. Each ends with its first wake-up.
pub(super) struct OwnWaits {
    group: DataGroup,
    events: EventReceiver,
    wants_events: Arc<AtomicBool>,
    by_id: BTreeMap<u64, Sleeper>,
    /// The blocked reads.
    by_key: BTreeSet<(Bytes, u64)>,
    by_job: ByJob,
}

impl OwnWaits {
    pub(super) fn new(group: DataGroup) -> Self {
        let wants_events = Arc::new(AtomicBool::new(false));
        let events = group.replica.with(|data| data.events_while(wants_events.clone()));
        Self {
            group,
            events,
            wants_events,
            by_id: BTreeMap::new(),
            by_key: BTreeSet::new(),
            by_job: ByJob::default(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// The key of each wait. Equal keys mostly follow each other.
    pub(super) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.by_key.iter().map(|(key, _)| key).chain(self.by_job.keys())
    }

    /// `None` unless the replica may continue reads.
    pub(super) fn confirmation(&self) -> Option<Confirmation> {
        self.group.continuation.confirmation()
    }

    pub(super) fn add(&mut self, id: u64, sleeper: Sleeper) {
        let query = &sleeper.wait.query;
        match query.named_jobs() {
            Some((key, group, ids)) => {
                ids.iter().for_each(|job| self.by_job.insert(key, group, *job, id));
            }
            None => self.by_key.extend(query.keys().map(|key| (key.clone(), id))),
        }
        self.by_id.insert(id, sleeper);
        // Before the state is checked, so that no event is missed in between.
        self.wants_events.store(true, Ordering::SeqCst);
        self.wake_ready([id].into());
    }

    pub(super) fn remove(&mut self, id: u64) -> Option<Sleeper> {
        let sleeper = self.by_id.remove(&id)?;
        let query = &sleeper.wait.query;
        match query.named_jobs() {
            Some((key, group, ids)) => {
                ids.iter().for_each(|job| self.by_job.remove(key, group, *job, id));
            }
            None => {
                for key in query.keys() {
                    self.by_key.remove(&(key.clone(), id));
                }
            }
        }
        self.wants_events.store(!self.is_empty(), Ordering::SeqCst);
        Some(sleeper)
    }

    pub(super) fn take_all(&mut self) -> BTreeMap<u64, Sleeper> {
        self.by_key.clear();
        self.by_job = ByJob::default();
        self.wants_events.store(false, Ordering::SeqCst);
        std::mem::take(&mut self.by_id)
    }

    /// Waits until the replica changes, and wakes the readers for whom it has something. Cancel safe.
    pub(super) async fn follow_replica(&mut self) {
        let events = self.events.next().await.expect("the group keeps its machine");
        if events.is_empty() {
            return self.wake_ready(self.by_id.keys().copied().collect());
        }
        let mut of_removed_keys = self.waits_for(events.iter().filter(|it| removes_key(it)));
        of_removed_keys.retain(|id| self.by_id[id].wait.wakes_at_removal);
        self.wake(of_removed_keys);
        self.wake_ready(self.waits_for(events.iter()));
        if self.by_job.keys().next().is_some() {
            self.follow_jobs(&events);
        }
    }

    fn follow_jobs(&mut self, events: &[Event]) {
        let mut changed = BTreeSet::new();
        for event in events {
            match event {
                Event::JobsEnded(jobs) => self.wake(self.by_job.of_named(jobs).collect()),
                Event::JobsChanged(jobs) => changed.extend(self.by_job.of_named(jobs)),
                _ => {}
            }
        }
        // A later event may have woken some of these. Of the others, only watches are ready.
        changed.retain(|id| self.by_id.contains_key(id));
        self.wake_ready(changed);
        let trimmed = |key: &Bytes| self.group.replica.with(|it| it.state().trimmed_up_to(key));
        self.wake_ready(self.by_job.to_check(events, trimmed));
    }

    fn waits_for<'a>(&self, events: impl Iterator<Item = &'a Event>) -> BTreeSet<u64> {
        let keys = BTreeSet::from_iter(events.filter_map(Event::key_for_readers));
        let waits = keys
            .into_iter()
            .flat_map(|key| self.by_key.range((key.clone(), 0)..=(key.clone(), u64::MAX)));
        waits.map(|(_, id)| *id).collect()
    }

    fn wake_ready(&mut self, mut ids: BTreeSet<u64>) {
        if ids.is_empty() {
            return;
        }
        let stamp = Answerer::without_barrier(&self.group).stamp;
        self.group.replica.with(|data| {
            ids.retain(|id| data.state().is_ready_at(stamp, &self.by_id[id].wait.query))
        });
        self.wake(ids);
    }

    fn wake(&mut self, ids: BTreeSet<u64>) {
        for sleeper in ids.into_iter().filter_map(|id| self.remove(id)) {
            drop(sleeper.woken.send(Wake::Applied));
        }
    }
}

fn removes_key(event: &Event) -> bool {
    matches!(
        event,
        Event::Removed { .. }
            | Event::Expired { .. }
            | Event::Flushed { .. }
            | Event::RenamedFrom { .. }
    )
}
