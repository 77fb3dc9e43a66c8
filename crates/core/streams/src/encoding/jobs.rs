//! The states and the deliveries of jobs as bytes.

use crate::api::delivery::Fetched;
use crate::api::error::Fault;
use crate::api::jobs::{
    CancelMany, End, Job, JobName, JobRequest, JobResult, JobState, JobStates, Progress, Save,
    StateKind, WaitsFor,
};
use crate::api::letters::{LetterPlace, LetterStream, Renaming, Renamings, Whereabouts};
use crate::api::reply::Reply;

use super::encoded::{Encoded, numbered, records};
use super::primitives::{Decoder, Put};
use super::tags::ReplyTag;

records! {
    CancelMany { key, group, ids, state, reason }
    LetterPlace { key, id }
    LetterStream { key, last_id, renamings, is_present }
    Renaming { from, to, up_to }
    Whereabouts { now_ms, last_id, sequence_max, groups_count, keeps_outcomes, has_copies, letter_streams, letters }
    Job { id, state, keeps_outcomes, progress }
    JobRequest { producer, id, scheduled_name }
    Progress { version, saved }
    Save { value, number }
}

numbered! {
    JobName, "unknown name of a job" {
        1 => Id(id),
        2 => Request(request),
    }
    JobResult, "unknown form of a result" {
        0 => None,
        1 => Value(value),
        2 => Dropped,
    }
    End, "unknown end of a job" {
        1 => Done(result),
        2 => Dead { reason },
        3 => Cancelled { reason },
    }
    WaitsFor, "unknown cause of waiting" {
        1 => Resume,
        2 => Job(id),
        3 => Consumer,
        4 => Rate,
        5 => Place,
        6 => Turn,
    }
    JobState, "unknown state of a job" {
        0 => Unknown,
        1 => Waiting(cause),
        2 => Running { consumer, deliveries },
        3 => Retrying { deliveries, due_in_ms, reason },
        4 => Parked { reason },
        5 => Ended { end, ended_ms },
        6 => Snoozed { deliveries, due_in_ms, reason },
        7 => Scheduled { name, due_in_ms },
    }
}

impl Encoded for StateKind {
    fn put(&self, to: &mut impl Put) {
        to.put_choice(&Self::ALL, self);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        from.choice(&Self::ALL)
    }
}

impl Encoded for Renamings {
    fn put(&self, to: &mut impl Put) {
        self.0.put(to);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        Encoded::read(from).map(Self)
    }
}

pub(super) fn put_jobs(to: &mut impl Put, jobs: &JobStates) {
    if !jobs.copies.is_empty() {
        to.put_tag(ReplyTag::JobsWithCopies);
        jobs.copies.put(to);
    }
    to.put_tag(if jobs.progress.is_empty() { ReplyTag::Jobs } else { ReplyTag::JobsWithProgress });
    jobs.states.put(to);
    jobs.keeps_outcomes.put(to);
    jobs.progress.iter().for_each(|progress| progress.put(to));
}

pub(super) fn read_jobs(from: &mut Decoder) -> Result<JobStates, Fault> {
    Ok(JobStates {
        states: Encoded::read(from)?,
        keeps_outcomes: from.bool()?,
        ..JobStates::default()
    })
}

pub(super) fn read_jobs_with_progress(from: &mut Decoder) -> Result<JobStates, Fault> {
    let jobs = read_jobs(from)?;
    if jobs.states.is_empty() {
        return Err(from.damaged("progress without jobs"));
    }
    let progress = jobs.states.iter().map(|_| Progress::read(from)).collect::<Result<_, _>>()?;
    Ok(JobStates { progress, ..jobs })
}

pub(super) fn read_jobs_with_copies(from: &mut Decoder) -> Result<JobStates, Fault> {
    let copies: Vec<_> = Encoded::read(from)?;
    if copies.is_empty() {
        return Err(from.damaged("jobs that are tagged for copies have none"));
    }
    from.expect_tag(ReplyTag::JobsWithProgress)?;
    Ok(JobStates { copies, ..read_jobs_with_progress(from)? })
}

pub(super) fn put_fetched<E: Encoded>(
    to: &mut impl Put,
    entries: &[Fetched<E>],
    ack_wait_ms: Option<u64>,
    is_last: bool,
) {
    let has_saved = entries.iter().any(|it| it.saved.is_some());
    to.put_tag(match (has_saved, is_last) {
        (true, _) => ReplyTag::FetchedWithSaved,
        (false, true) => ReplyTag::FetchedLast,
        (false, false) => ReplyTag::Fetched,
    });
    to.put_list(entries, |to, fetched| {
        fetched.entry.put(to);
        to.put_number(fetched.number);
        to.put_number(fetched.deliveries);
    });
    ack_wait_ms.put(to);
    if has_saved {
        is_last.put(to);
        entries.iter().for_each(|it| it.saved.put(to));
    }
}

pub(super) fn read_fetched<E: Encoded>(
    from: &mut Decoder,
    tag: ReplyTag,
) -> Result<Reply<E>, Fault> {
    let mut entries = from.list(|from| {
        Ok(Fetched {
            entry: E::read(from)?,
            number: from.number()?,
            deliveries: from.number()?,
            saved: None,
        })
    })?;
    let ack_wait_ms = Encoded::read(from)?;
    if tag != ReplyTag::FetchedWithSaved {
        return Ok(Reply::Fetched { entries, ack_wait_ms, is_last: tag == ReplyTag::FetchedLast });
    }
    let is_last = from.bool()?;
    for fetched in &mut entries {
        fetched.saved = Encoded::read(from)?;
    }
    if entries.iter().all(|it| it.saved.is_none()) {
        return Err(from.damaged("deliveries without a saved value"));
    }
    Ok(Reply::Fetched { entries, ack_wait_ms, is_last })
}
