//! The requests that make jobs.

use anyhow::{Context, ensure};
use base::{Clock, EntryId, SystemClock};
use tests::timeouts::HANG_LIMIT;
use tests::wait;
use weir_proto::v1;
use weir_proto::v1::schedule_request::Due;

use super::world::{DAY_MS, Job, Marker, PRODUCER, Promise, State, World, id_message, id_of};

/// A job that has yet to be sent.
type NewJob = (Marker, Job);

/// The request id of a request, if it has one.
struct Identity {
    producer: String,
    request_id: String,
    /// The job that an earlier request with this id has made.
    earlier: Option<Marker>,
}

impl World {
    fn new_job(&mut self) -> NewJob {
        self.marker_next += 1;
        let job = Job {
            key: self.one_of(["", "", "null", "a", "b"]),
            tenant: self.one_of(["ann", "bob"]),
            ..Job::default()
        };
        (self.marker_next, job)
    }

    /// No request id, a new one, or that of a job which the stream must still remember.
    fn any_identity(&self) -> Identity {
        let is_known = |marker: &Marker, job: &Job| {
            job.id.is_some() || self.state(self.any_group(), *marker) == State::Scheduled
        };
        let used = self.jobs.iter().filter(|(marker, job)| is_known(marker, job));
        let used = used.filter_map(|(marker, job)| Some((*marker, job.request_id.clone()?)));
        let (earlier, request_id) = match self.pick(used).filter(|_| self.once_in(5)) {
            Some((marker, request_id)) => (Some(marker), request_id),
            None if self.once_in(3) => (None, String::new()),
            None => (None, format!("request-{}", self.marker_next)),
        };
        let producer = if request_id.is_empty() { "" } else { PRODUCER }.into();
        Identity { producer, request_id, earlier }
    }

    /// Notes the jobs of an append that has succeeded.
    fn appended(
        &mut self,
        jobs: Vec<NewJob>,
        ids: &[v1::EntryId],
        identity: Identity,
        first_wins: bool,
    ) -> anyhow::Result<Promise> {
        if let Some(earlier) = identity.earlier {
            ensure!(first_wins, "a request id succeeds again with other fields");
            ensure!(
                self.jobs[&earlier].id == Some(id_of(Some(ids[0]))),
                "a request id makes two jobs"
            );
            ensure!(
                self.jobs[&earlier].due_ms.is_none(),
                "an append takes the request id of a schedule"
            );
            return Ok(Promise::default());
        }
        let markers = Vec::from_iter(jobs.iter().map(|(marker, _)| *marker));
        let mut request_id = Some(identity.request_id).filter(|it| !it.is_empty());
        if request_id.is_some() {
            self.requests.insert(markers[0], markers.clone());
        }
        for ((marker, job), id) in jobs.into_iter().zip(ids) {
            let id = Some(id_of(Some(*id)));
            self.jobs.insert(marker, Job { id, request_id: request_id.take(), ..job });
        }
        Ok(self.in_all_groups(&markers, State::Waiting))
    }

    /// The id of a dead letter that the stream would accept for a new job.
    fn id_of_a_letter(&mut self) -> Option<EntryId> {
        let key = self.pick(self.dead_letter_streams.clone())?;
        self.entries_of(&key).into_keys().next_back()
    }
}

fn fields((marker, job): &NewJob) -> Vec<v1::TextField> {
    let pairs = [
        ("marker", marker.to_string()),
        ("key", job.key.into()),
        ("tenant", job.tenant.into()),
        ("padding", "x".repeat(job.padding_bytes)),
    ];
    pairs.map(|(name, value)| v1::TextField { name: name.into(), value }).into()
}

fn entries(jobs: &[NewJob]) -> Vec<v1::NewEntry> {
    jobs.iter().map(|it| v1::NewEntry { fields_text: fields(it), ..Default::default() }).collect()
}

fn request_for(world: &World, job: &NewJob) -> v1::AppendRequest {
    v1::AppendRequest {
        stream_text: world.stream.clone(),
        fields_text: fields(job),
        ..Default::default()
    }
}

const ANONYMOUS: Identity =
    Identity { producer: String::new(), request_id: String::new(), earlier: None };

pub(super) async fn append(world: &mut World) -> anyhow::Result<Promise> {
    let job = world.new_job();
    let first_wins = world.once_in(3);
    let exact_id = if world.once_in(3) { world.id_of_a_letter() } else { None };
    let identity = if exact_id.is_some() { ANONYMOUS } else { world.any_identity() };
    let request = world.noted(v1::AppendRequest {
        id: exact_id.map(|id| v1::append_request::Id::ExactId(id_message(id))),
        producer: identity.producer.clone(),
        request_id: identity.request_id.clone(),
        first_wins: first_wins && !identity.producer.is_empty(),
        ..request_for(world, &job)
    });
    let id = world.streams.append(request).await?.into_inner().id;
    world.appended(vec![job], id.as_slice(), identity, first_wins)
}

/// Now and then the jobs are so many and so large that no bounded search finds the last one's dead letter.
pub(super) async fn append_many(world: &mut World) -> anyhow::Result<Promise> {
    let (count, padding_bytes) = if world.once_in(12) { (60, 100_000) } else { (8, 0) };
    let jobs = Vec::from_iter(
        (0..count)
            .map(|_| world.new_job())
            .map(|(marker, job)| (marker, Job { padding_bytes, ..job })),
    );
    let requests =
        jobs.iter().map(|it| v1::AppendManyRequest { appends: vec![request_for(world, it)] });
    let requests = futures::stream::iter(Vec::from_iter(requests));
    let mut responses = world.streams.append_many(requests).await?.into_inner();
    let mut ids = Vec::new();
    while ids.len() < count {
        for result in responses.message().await?.context("the call has ended")?.results {
            let Some(v1::append_result::Result::Appended(appended)) = result.result else {
                anyhow::bail!("an append has failed: {result:?}");
            };
            ids.extend(appended.id);
        }
    }
    world.appended(jobs, &ids, ANONYMOUS, false)
}

pub(super) async fn append_all(world: &mut World) -> anyhow::Result<Promise> {
    let jobs = Vec::from_iter((0..world.one_of([1, 3, 3])).map(|_| world.new_job()));
    let identity = world.any_identity();
    let request = world.noted(v1::AppendAllRequest {
        stream: world.stream.clone(),
        producer: identity.producer.clone(),
        request_id: identity.request_id.clone(),
        entries: entries(&jobs),
        ..Default::default()
    });
    let ids = world.streams.append_all(request).await?.into_inner().ids;
    world.appended(jobs, &ids, identity, false)
}

pub(super) async fn append_multi(world: &mut World) -> anyhow::Result<Promise> {
    let jobs = vec![world.new_job(), world.new_job()];
    let identity = world.any_identity();
    let append = v1::StreamAppend {
        stream: world.stream.clone(),
        entries: entries(&jobs),
        ..Default::default()
    };
    let request = world.noted(v1::AppendMultiRequest {
        producer: identity.producer.clone(),
        request_id: identity.request_id.clone(),
        appends: vec![append],
        first_wins: false,
    });
    let ids = world.streams.append_multi(request).await?.into_inner().ids;
    world.appended(jobs, &ids, identity, false)
}

/// Schedules a new job for the past or the future, repeats an earlier request with another time, or replaces a job's entry.
pub(super) async fn schedule(world: &mut World) -> anyhow::Result<Promise> {
    let named = world
        .jobs
        .iter()
        .filter(|(_, job)| job.scheduled_name.is_some() && job.request_id.is_some());
    let replaced = world.pick(named.map(|(marker, _)| *marker)).filter(|_| world.once_in(5));
    let replaced = replaced.filter(|it| {
        world.jobs[it].id.is_some() || world.state(world.any_group(), *it) == State::Scheduled
    });
    let identity = if replaced.is_some() { ANONYMOUS } else { world.any_identity() };
    let (marker, mut job) = match replaced.or(identity.earlier) {
        Some(marker) => (marker, world.jobs[&marker].clone()),
        None => world.new_job(),
    };
    world.marker_next += 1;
    let is_due = world.once_in(2);
    let due_ms = SystemClock.wall_ms() - DAY_MS - world.marker_next as u64
        + if is_due { 0 } else { 2 * DAY_MS };
    let request = world.noted(v1::ScheduleRequest {
        stream: world.stream.clone(),
        due: Some(Due::TimeMs(due_ms)),
        name: replaced.and(job.scheduled_name.clone()).unwrap_or_default(),
        replace: replaced.is_some(),
        producer: identity.producer,
        request_id: identity.request_id.clone(),
        fields_text: fields(&(marker, job.clone())),
        ..Default::default()
    });
    job.scheduled_name = Some(world.streams.schedule(request).await?.into_inner().name);
    ensure!(
        identity.earlier.is_none() || job.due_ms == Some(due_ms),
        "a request id succeeds again for another time, or after an append"
    );
    ensure!(job.id.is_none(), "a job that was appended is scheduled again");
    job.request_id = job.request_id.or(Some(identity.request_id).filter(|it| !it.is_empty()));
    job.due_ms = Some(due_ms);
    world.jobs.insert(marker, job);
    if is_due {
        let stream = world.stream.clone();
        let is_appended = || world.entries_of(&stream).values().any(|it| *it == marker);
        wait::until_true("the entry that is due", HANG_LIMIT, is_appended)?;
    }
    Ok(world.in_all_groups(&[marker], if is_due { State::Waiting } else { State::Scheduled }))
}

pub(super) async fn unschedule(world: &mut World) -> anyhow::Result<Promise> {
    let named =
        world.jobs.iter().filter_map(|(marker, job)| Some((*marker, job.scheduled_name.clone()?)));
    let Some((marker, name)) = world.pick(named) else { return Ok(Promise::default()) };
    let request = world.noted(v1::UnscheduleRequest {
        stream: world.stream.clone(),
        name,
        ..Default::default()
    });
    let existed = world.streams.unschedule(request).await?.into_inner().existed;
    ensure!(existed == (world.state(world.any_group(), marker) == State::Scheduled));
    Ok(if existed { world.in_all_groups(&[marker], State::Unknown) } else { Promise::default() })
}
