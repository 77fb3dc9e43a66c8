//! Asks for all jobs in every way, and compares the answers with each other and with what was promised.

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use base::EntryId;
use tests::client::texts;
use weir_proto::v1;

use super::world::{Marker, Promise, State, World, id_message, job_request, marker_of, on_group};

/// The states that select jobs, by their names.
const SELECTED: [(State, &[&str]); 6] = [
    (State::Scheduled, &["scheduled"]),
    (State::Waiting, &["waiting", "retrying"]),
    (State::Running, &["running"]),
    (State::Dead, &["dead"]),
    (State::Done, &["done"]),
    (State::Cancelled, &["cancelled"]),
];

impl World {
    pub(super) async fn check(&mut self, mut promise: Promise) -> anyhow::Result<()> {
        self.look_at_entries(promise.copies_for)?;
        if self.groups.is_empty() {
            return Ok(());
        }
        self.check_reader().await?;
        for group in Vec::from_iter(self.groups.keys().copied()) {
            let states = self.ask_states(group).await?;
            for (marker, state) in &states {
                let before = self.state(group, *marker);
                let allowed = promise.states.remove(&(group, *marker)).unwrap_or(vec![before]);
                ensure!(
                    allowed.iter().any(|it| self.as_told(group, *it) == *state),
                    "job {marker} was {before:?} and is {state:?}, not one of {allowed:?} (group {group})"
                );
            }
            self.groups.get_mut(group).unwrap().states = states;
            self.check_lists(group).await.with_context(|| format!("in the group {group}"))?;
        }
        Ok(())
    }

    /// A group without outcomes need not know that a job is done or cancelled.
    fn as_told(&self, group: &str, state: State) -> State {
        match state {
            State::Done | State::Cancelled if !self.groups[group].keeps_outcomes => State::Unknown,
            state => state,
        }
    }

    /// The entries of a stream as Redis clients see them, each with its marker.
    pub(super) fn entries_of(&mut self, key: &str) -> BTreeMap<EntryId, Marker> {
        let entry = |item: &resp::Value| {
            let [id, fields] = item.as_items().unwrap() else { panic!("no entry: {item:?}") };
            let (ms, seq) = id.as_text().unwrap().split_once('-').unwrap();
            let marker = texts(fields)[1].parse().unwrap();
            (EntryId::new(ms.parse().unwrap(), seq.parse().unwrap()), marker)
        };
        self.redis.ask(&format!("XRANGE {key} - +")).as_items().unwrap().iter().map(entry).collect()
    }

    /// Learns the ids of new entries. Only a redrive may append a job a second time.
    fn look_at_entries(&mut self, copies_for: Option<&str>) -> anyhow::Result<()> {
        let entries = self.entries_of(&self.stream.clone());
        for (id, marker) in entries.iter().filter(|(id, _)| !self.entries.contains_key(id)) {
            let job = self.jobs.get_mut(marker).context("the stream has a job that was refused")?;
            if *job.id.get_or_insert(*id) != *id {
                let group = copies_for.context("a job was appended twice")?;
                self.groups.get_mut(group).unwrap().copies.insert(*id, *marker);
            }
        }
        self.entries = entries;
        Ok(())
    }

    /// A reader of the stream gets each job's first entry, and no copy.
    async fn check_reader(&mut self) -> anyhow::Result<()> {
        let request = v1::RangeRequest { stream_text: self.stream.clone(), ..Default::default() };
        let mut pages = self.streams.range(request).await?.into_inner();
        let mut read = Vec::new();
        while let Some(page) = pages.message().await? {
            read.extend(page.entries.iter().map(|it| marker_of(Some(it))));
        }
        let first = self.entries.iter().filter(|(id, marker)| self.jobs[marker].id == Some(**id));
        let expected = Vec::from_iter(first.map(|(_, marker)| *marker));
        ensure!(read == expected, "a reader gets {read:?} instead of {expected:?}");
        Ok(())
    }

    async fn ask_states(&mut self, group: &str) -> anyhow::Result<BTreeMap<Marker, State>> {
        let mut answers = Vec::new();
        let named = |marker: &Marker| {
            let marker = *marker;
            self.ids_of(group, marker).into_iter().map(move |id| (marker, id_message(id)))
        };
        let (markers, ids): (Vec<_>, Vec<_>) = self.jobs.keys().flat_map(named).unzip();
        while answers.len() < ids.len() {
            let request =
                on_group!(self, group, GetJobsRequest { ids: ids[answers.len()..].to_vec() });
            let jobs = self.group_calls.get_jobs(request).await?.into_inner().jobs;
            answers.extend(markers[answers.len()..].iter().copied().zip(jobs));
        }
        for (marker, job) in self.jobs.clone() {
            let Some(request_id) = job.request_id else { continue };
            let request = Some(job_request(&request_id));
            let request = on_group!(self, group, GetJobsRequest { request });
            let jobs = self.group_calls.get_jobs(request).await?.into_inner().jobs;
            answers.extend(jobs.into_iter().map(|job| (marker, job)));
        }
        let mut states = BTreeMap::from_iter(
            self.scheduled().await?.into_iter().map(|it| (it, State::Scheduled)),
        );
        for (marker, job) in answers {
            let state = self.as_told(group, state_of(&job)?);
            let first = *states.entry(marker).or_insert(state);
            ensure!(first == state, "the names of job {marker} give {first:?} and {state:?}");
        }
        for marker in self.jobs.keys() {
            states.entry(*marker).or_insert(State::Unknown);
        }
        Ok(states)
    }

    pub(super) async fn scheduled(&mut self) -> anyhow::Result<Vec<Marker>> {
        let request =
            v1::ListScheduledRequest { stream: self.stream.clone(), ..Default::default() };
        let entries = self.streams.list_scheduled(request).await?.into_inner().entries;
        let marker =
            |it: v1::ScheduledEntry| marker_of(Some(&v1::Entry { id: None, fields: it.fields }));
        Ok(entries.into_iter().map(marker).collect())
    }

    async fn check_lists(&mut self, group: &str) -> anyhow::Result<()> {
        let mut all = Vec::new();
        for (state, names) in SELECTED {
            // A list has the fields of its jobs. Scheduled entries and dead letters have their own.
            let mut expected = self.jobs_in(group, &[state]);
            expected.retain(|it| {
                [State::Scheduled, State::Dead].contains(&state) || self.has_entry(group, *it)
            });
            if self.as_told(group, state) != state {
                let is_refused = !self.once_in(40) || self.list(group, names[0]).await.is_err();
                ensure!(is_refused, "a group without outcomes lists {state:?} jobs");
            } else if !expected.is_empty() || self.once_in(40) {
                let mut listed = Vec::new();
                for name in names {
                    let part = self.list(group, name).await?;
                    let previewed = self.preview(group, state, name).await?;
                    ensure!(
                        previewed.is_none_or(|it| it == part.len()),
                        "a preview counts {previewed:?} of {part:?}"
                    );
                    listed.extend(part);
                }
                listed.sort_unstable();
                ensure!(
                    listed == expected,
                    "the list of {state:?} jobs is {listed:?}, not {expected:?}"
                );
            }
            all.extend(expected.into_iter().filter(|_| state != State::Scheduled));
        }
        let mut listed = self.list(group, "").await?;
        // A group without outcomes knows a cancelled job until it has passed that.
        listed.retain(|it| {
            self.groups[group].keeps_outcomes || self.state(group, *it) != State::Unknown
        });
        listed.sort_unstable();
        all.sort_unstable();
        ensure!(listed == all, "the list of all jobs is {listed:?}, not {all:?}");
        let status = self.group_calls.get_group(on_group!(self, group, GetGroupRequest {})).await?;
        let counted = status.into_inner().own_dead_letters_count;
        let dead_count = self.jobs_in(group, &[State::Dead]).len() as u64;
        ensure!(
            counted.is_none_or(|it| it == dead_count),
            "{counted:?} of {dead_count} dead letters are counted"
        );
        Ok(())
    }

    async fn list(&mut self, group: &str, state: &str) -> anyhow::Result<Vec<Marker>> {
        let selection = Some(v1::Selection { state: state.into(), ..Default::default() });
        let mut request =
            on_group!(self, group, ListJobsRequest { selection, page_size: self.one_of([2, 100]) });
        let mut markers = Vec::new();
        loop {
            let page = self.group_calls.list_jobs(request.clone()).await?.into_inner();
            markers.extend(page.jobs.iter().map(|it| marker_of(it.entry.as_ref())));
            if page.next_page_token.is_empty() {
                return Ok(markers);
            }
            request.page_token = page.next_page_token;
        }
    }

    /// How many jobs a cancellation would end; `None` for a state in which that isn't always possible.
    async fn preview(
        &mut self,
        group: &str,
        state: State,
        name: &str,
    ) -> anyhow::Result<Option<usize>> {
        if ![State::Waiting, State::Running, State::Dead].contains(&state) {
            return Ok(None);
        }
        let selection = Some(v1::Selection { state: name.into(), ..Default::default() });
        let request = on_group!(self, group, CancelJobsRequest { selection, dry_run: true });
        Ok(Some(super::endings::cancel_in_steps(self.group_calls.clone(), request).await?))
    }
}

pub(super) fn state_of(job: &v1::Job) -> anyhow::Result<State> {
    Ok(match job.state() {
        v1::JobState::Scheduled => State::Scheduled,
        v1::JobState::Waiting | v1::JobState::Retrying => State::Waiting,
        v1::JobState::Running => State::Running,
        v1::JobState::Done => State::Done,
        v1::JobState::Dead => State::Dead,
        v1::JobState::Cancelled => State::Cancelled,
        v1::JobState::Unknown => State::Unknown,
        other => bail!("a job is {other:?}, although its group has a dead-letter stream"),
    })
}
