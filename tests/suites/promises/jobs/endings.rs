//! The requests that cancel jobs, and those that redrive them.

use anyhow::{Context, bail, ensure};
use tonic::transport::Channel;
use weir_proto::v1;
use weir_proto::v1::groups_client::GroupsClient;

use super::observation::state_of;
use super::world::{Marker, Promise, State, World, id_message, job_request, on_group};

const CANCELLABLE: [State; 3] = [State::Waiting, State::Running, State::Dead];

impl World {
    /// A cancellation by any name of a job, and the jobs that this name stands for.
    fn any_cancellation(&mut self, group: &str) -> Option<(v1::CancelJobRequest, Vec<Marker>)> {
        let last_dead = self.jobs_in(group, &[State::Dead]).pop().filter(|_| self.once_in(2));
        let marker = last_dead.or(self.pick(self.jobs.keys().copied()))?;
        let mut request = on_group!(self, group, CancelJobRequest {});
        let mut markers = vec![marker];
        if let Some(request_id) =
            self.jobs[&marker].request_id.as_ref().filter(|_| !self.once_in(3))
        {
            request.request = Some(job_request(request_id));
            markers = self.requests.get(&marker).cloned().unwrap_or(markers);
        } else {
            request.id = Some(id_message(self.pick(self.ids_of(group, marker))?));
        }
        Some(self.noted((request, markers)))
    }

    fn cancelled(
        &self,
        group: &'static str,
        mut markers: Vec<Marker>,
        reply: &v1::Job,
    ) -> anyhow::Result<Promise> {
        markers.retain(|it| CANCELLABLE.contains(&self.state(group, *it)));
        let reported = state_of(reply)?;
        let expected = markers.first().map(|it| self.state(group, *it));
        ensure!(
            expected == Some(reported).filter(|it| CANCELLABLE.contains(it)),
            "a cancellation reports {reported:?} for a job that was {expected:?}"
        );
        let mut promise = Promise::default();
        markers.into_iter().for_each(|it| promise.add(group, it, &[State::Cancelled]));
        Ok(promise)
    }
}

pub(super) async fn cancel_job(world: &mut World) -> anyhow::Result<Promise> {
    let group = world.any_group();
    let Some((request, markers)) = world.any_cancellation(group) else {
        return Ok(Promise::default());
    };
    let reply = world.group_calls.cancel_job(request).await?.into_inner();
    world.cancelled(group, markers, &reply)
}

pub(super) async fn call_many(world: &mut World) -> anyhow::Result<Promise> {
    let group = world.any_group();
    let Some((request, markers)) = world.any_cancellation(group) else {
        return Ok(Promise::default());
    };
    let writes = vec![v1::Write { write: Some(v1::write::Write::CancelJob(request)) }];
    let requests = futures::stream::iter([v1::CallManyRequest { writes, ..Default::default() }]);
    let mut responses = world.calls.call_many(requests).await?.into_inner();
    match responses.message().await?.context("the call has ended")?.writes.remove(0).result {
        Some(v1::write_result::Result::CancelJob(reply)) => world.cancelled(group, markers, &reply),
        Some(v1::write_result::Result::Failure(_)) => Ok(Promise::default()),
        other => bail!("a cancellation gives {other:?}"),
    }
}

/// Takes all steps, and returns how many jobs they have counted.
pub(super) async fn cancel_in_steps(
    mut calls: GroupsClient<Channel>,
    mut request: v1::CancelJobsRequest,
) -> anyhow::Result<usize> {
    let mut count = 0;
    loop {
        let step = calls.cancel_jobs(request.clone()).await?.into_inner();
        count += step.cancelled as usize;
        if step.next_page_token.is_empty() {
            return Ok(count);
        }
        request.page_token = step.next_page_token;
    }
}

/// Cancels the jobs of a tenant or the dead ones. Or it cancels the waiting ones, while a worker fetches them.
pub(super) async fn cancel_jobs(world: &mut World) -> anyhow::Result<Promise> {
    let group = world.any_group();
    let (state, tenant, states) = world.one_of([
        ("", "ann", &[State::Scheduled, State::Waiting, State::Running][..]),
        ("dead", "bob", &[State::Dead]),
        ("waiting", "", &[]),
    ]);
    let having = if tenant.is_empty() { String::new() } else { format!("tenant={tenant}") };
    let selection = Some(v1::Selection { state: state.into(), having, ..Default::default() });
    let request = world.noted(on_group!(world, group, CancelJobsRequest { selection }));
    let cancelling = cancel_in_steps(world.group_calls.clone(), request);
    let mut promise = Promise::default();
    if states.is_empty() {
        let (count, deliveries) = tokio::join!(cancelling, fetch_singly(world, group));
        count?;
        for marker in world.jobs_in(group, &[State::Waiting]) {
            promise.add(group, marker, &[State::Waiting, State::Cancelled]);
        }
        world.delivered(group, deliveries?, &mut promise)?;
        return Ok(promise);
    }
    let count = cancelling.await?;
    for marker in
        world.jobs_in(group, states).into_iter().filter(|it| world.jobs[it].tenant == tenant)
    {
        match world.state(group, marker) {
            State::Scheduled => promise.add(group, marker, &[State::Unknown]),
            // No condition can match fields that are gone.
            State::Running if !world.has_entry(group, marker) => {}
            _ => promise.add(group, marker, &[State::Cancelled]),
        }
    }
    ensure!(
        count == promise.states.len(),
        "{count} of {} matches were cancelled",
        promise.states.len()
    );
    Ok(promise)
}

async fn fetch_singly(world: &World, group: &str) -> anyhow::Result<Vec<v1::Delivery>> {
    let fetch = async |_| world.group_calls.clone().fetch(world.fetch_request(group, 1)).await;
    let responses = futures::future::try_join_all((0..4).map(fetch)).await?;
    let mut deliveries =
        Vec::from_iter(responses.into_iter().flat_map(|it| it.into_inner().deliveries));
    for turn in 0..4 {
        deliveries.extend(fetch(turn).await?.into_inner().deliveries);
    }
    Ok(deliveries)
}

/// Redrives all dead jobs, or the job with an id. That may also be the id of another job's dead letter.
pub(super) async fn redrive(world: &mut World) -> anyhow::Result<Promise> {
    let group = world.any_group();
    let mut dead = world.jobs_in(group, &[State::Dead]);
    let add_missing = !world.once_in(3);
    let mut request = on_group!(world, group, RedriveRequest { add_missing, all: true });
    let named = if world.once_in(4) {
        world.jobs.keys().copied().next_back()
    } else {
        dead.last().copied()
    };
    if let Some(marker) = named.filter(|_| !world.once_in(3))
        && let Some(id) = world.pick(world.ids_of(group, marker))
    {
        request = v1::RedriveRequest { all: false, ids: vec![id_message(id)], ..request };
        dead.retain(|it| *it == marker);
    }
    let mut request = world.noted(request);
    let mut redriven_count = 0;
    loop {
        let step = match world.group_calls.redrive(request.clone()).await {
            Err(refusal) if !dead.is_empty() => bail!("dead jobs can't be redriven: {refusal}"),
            step => step?.into_inner(),
        };
        redriven_count += step.redriven as usize;
        if step.next_page_token.is_empty() {
            break;
        }
        request.page_token = step.next_page_token;
    }
    dead.retain(|it| add_missing || world.has_entry(group, *it));
    ensure!(
        redriven_count == dead.len(),
        "{redriven_count} jobs were redriven instead of {dead:?}"
    );
    let mut promise = Promise { copies_for: add_missing.then_some(group), ..Promise::default() };
    dead.into_iter().for_each(|it| promise.add(group, it, &[State::Waiting]));
    Ok(promise)
}
