//! The requests of a worker.

use anyhow::{Context, ensure};
use weir_proto::v1;

use super::world::{Marker, Promise, State, World, id_message, marker_of, on_group};

impl World {
    pub(super) fn fetch_request(&self, group: &str, entries_max: u32) -> v1::FetchRequest {
        on_group!(self, group, FetchRequest { consumer: "worker".into(), entries_max })
    }

    /// Adds what follows from deliveries to a promise.
    pub(super) fn delivered(
        &mut self,
        group: &'static str,
        deliveries: Vec<v1::Delivery>,
        promise: &mut Promise,
    ) -> anyhow::Result<()> {
        let waiting = self.jobs_in(group, &[State::Waiting]);
        for marker in waiting.iter().filter(|_| self.groups[group].newest_wins) {
            let key = self.jobs[marker].key;
            let is_newer = |other: &Marker| {
                self.ids_of(group, *other).last() > self.ids_of(group, *marker).last()
            };
            if !["", "null"].contains(&key)
                && waiting.iter().any(|it| self.jobs[it].key == key && is_newer(it))
            {
                promise
                    .states
                    .entry((group, *marker))
                    .or_insert(vec![State::Waiting, State::Cancelled]);
            }
        }
        for delivery in deliveries {
            let marker = marker_of(delivery.entry.as_ref());
            let state = self.state(group, marker);
            ensure!(state == State::Waiting, "job {marker} is delivered although it is {state:?}");
            ensure!(
                delivery.entry.unwrap().fields.len() == 4,
                "a worker gets other fields than were appended"
            );
            self.groups.get_mut(group).unwrap().tokens.insert(marker, delivery.token);
            promise.add(group, marker, &[State::Running]);
        }
        Ok(())
    }

    /// Settlements of one delivery or of all. Some are of jobs that the worker has lost.
    fn any_settlements(&mut self, group: &'static str) -> (Vec<v1::Settlement>, Promise) {
        let (action, state) = self.one_of([
            (v1::Action::Ack, State::Done),
            (v1::Action::Retry, State::Waiting),
            (v1::Action::DeadLetter, State::Dead),
            (v1::Action::DeadLetter, State::Dead),
        ]);
        let mut markers = Vec::from_iter(self.groups[group].tokens.keys().copied());
        if self.once_in(3) {
            markers = Vec::from_iter(self.pick(markers));
        }
        let mut promise = Promise::default();
        let mut settlements = Vec::new();
        for marker in self.noted((group, action, markers)).2 {
            if self.state(group, marker) == State::Running {
                let is_lost = state != State::Done && !self.has_entry(group, marker);
                promise.add(group, marker, &[if is_lost { State::Unknown } else { state }]);
            }
            settlements.push(v1::Settlement {
                token: self.groups.get_mut(group).unwrap().tokens.remove(&marker).unwrap(),
                action: action.into(),
                delay_ms: (action == v1::Action::Retry).then_some(0),
                ..Default::default()
            });
        }
        (settlements, promise)
    }
}

pub(super) async fn fetch(world: &mut World) -> anyhow::Result<Promise> {
    let group = world.any_group();
    let request = world.noted(world.fetch_request(group, world.one_of([1, 2, 100])));
    let mut deliveries = Vec::new();
    // One response has only a few large entries.
    loop {
        let more = world.group_calls.fetch(request.clone()).await?.into_inner().deliveries;
        let is_last = more.is_empty() || request.entries_max < 100;
        deliveries.extend(more);
        if is_last {
            break;
        }
    }
    let mut promise = Promise::default();
    world.delivered(group, deliveries, &mut promise)?;
    Ok(promise)
}

pub(super) async fn settle(world: &mut World) -> anyhow::Result<Promise> {
    let group = world.any_group();
    let (settlements, promise) = world.any_settlements(group);
    world.group_calls.settle(on_group!(world, group, SettleRequest { settlements })).await?;
    Ok(promise)
}

/// Settles by a call that has no credit.
pub(super) async fn consume(world: &mut World) -> anyhow::Result<Promise> {
    let group = world.any_group();
    let (settlements, promise) = world.any_settlements(group);
    let mut left_count = settlements.len();
    let request =
        on_group!(world, group, ConsumeRequest { consumer: "worker".into(), settlements });
    let requests =
        futures::StreamExt::chain(futures::stream::iter([request]), futures::stream::pending());
    let mut responses = world.group_calls.consume(requests).await?.into_inner();
    while left_count > 0 {
        left_count -= responses.message().await?.context("the call has ended")?.results.len();
    }
    Ok(promise)
}

pub(super) async fn requeue(world: &mut World) -> anyhow::Result<Promise> {
    let group = world.any_group();
    let mut promise = Promise::default();
    let Some(marker) = world.pick(world.jobs_in(group, &[State::Running])) else {
        return Ok(promise);
    };
    let ids = Vec::from_iter(world.ids_of(group, marker).pop().map(id_message));
    let request = world.noted(on_group!(world, group, RequeueRequest { ids }));
    world.group_calls.requeue(request).await?;
    promise.add(
        group,
        marker,
        &[if world.has_entry(group, marker) { State::Waiting } else { State::Unknown }],
    );
    Ok(promise)
}
