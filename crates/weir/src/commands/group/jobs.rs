//! `weir group state`, `jobs`, `wait`, `watch` and `cancel`.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use weir_client::{ConsumerGroup, Error, JobHandle, JobName, JobState};

use super::job_rows::{Found, Job};
use super::with_group;
use crate::cli::group as cli;
use crate::command_error::CommandError;
use crate::commands::confirm;
use crate::commands::listing::{self, Row};
use crate::out;

/// The id is read last, since a scheduled job may get one at any moment.
async fn row(job: &JobHandle, state: JobState) -> Result<Job, Error> {
    let id = if let JobState::Scheduled { .. } = state { None } else { job.id().await? };
    Ok(Job { id, state })
}

pub(super) async fn state(group: ConsumerGroup, args: &cli::State) -> Result<(), Error> {
    let jobs = args.request.or_ids(&args.ids).into_iter().map(|name| group.job(name));
    let read = async |job: JobHandle| row(&job, job.state().await?).await;
    listing::print(stream::iter(jobs).then(&read), args.common.json).await
}

pub(super) async fn list(group: ConsumerGroup, args: &cli::Jobs) -> Result<(), Error> {
    let jobs = group.jobs(args.selection.with_state(args.state.as_ref()));
    listing::print(jobs.take(args.limit.unwrap_or(usize::MAX)), args.common.json).await
}

pub(super) fn wait(args: &cli::Wait) -> Result<(), CommandError> {
    let cli::Wait { names, job, duration, common } = args;
    let found = with_group(common, names, async |group| {
        let job = group.job(job.name());
        let state = match job.wait(duration.unwrap_or(Duration::MAX)).await {
            Err(Error::WaitTimeout(_)) => job.state().await?,
            waited => waited?,
        };
        row(&job, state).await
    })?;
    let outcome = check_done(&found.state);
    listing::print_rows(&[found], common.json);
    outcome
}

pub(super) fn watch(args: &cli::Watch) -> Result<(), CommandError> {
    let cli::Watch { names, job, common } = args;
    let last = with_group(common, names, async |group| {
        let job = group.job(job.name());
        let mut states = job.watch();
        let mut last = Job { id: None, state: JobState::Unknown };
        while let Some(state) = states.try_next().await? {
            last = if last.id.is_some() { Job { state, ..last } } else { row(&job, state).await? };
            out::print(if common.json { last.json().to_string() } else { last.cells().join("  ") });
        }
        Ok(last.state)
    })?;
    check_done(&last)
}

fn check_done(state: &JobState) -> Result<(), CommandError> {
    match state {
        JobState::Done { .. } => Ok(()),
        _ if state.has_ended() => {
            Err(CommandError::request(format!("the job is {}", state.name())))
        }
        _ => Err(CommandError::request("the job has not ended in time")),
    }
}

pub(super) fn cancel(args: &cli::Cancel) -> Result<(), CommandError> {
    let names = args.request.or_ids(&args.ids);
    if names.is_empty() { cancel_selected(args) } else { cancel_named(args, &names) }
}

fn cancel_named(args: &cli::Cancel, names: &[JobName]) -> Result<(), CommandError> {
    let mut found = Vec::new();
    let outcome = with_group(&args.common, &args.names, async |group| {
        for job in names.iter().map(|name| group.job(name.clone())) {
            let state = job.cancel(args.reason.clone().unwrap_or_default()).await?;
            found.push(Found(row(&job, state).await?));
        }
        Ok(())
    });
    if !found.is_empty() {
        listing::print_rows(&found, args.common.json);
    }
    if found.iter().any(|it| matches!(it.0.state, JobState::Running { .. })) {
        out::note("the work of a job that was running may still happen");
    }
    outcome?;
    match names.iter().zip(&found).find(|(_, it)| it.0.state == JobState::Unknown) {
        Some((name, _)) => {
            Err(CommandError::request(format!("the group doesn't have the job {name}")))
        }
        None => Ok(()),
    }
}

fn cancel_selected(args: &cli::Cancel) -> Result<(), CommandError> {
    let cli::Cancel { names, common, reason, .. } = args;
    let selection = || args.selection.with_state(args.state.as_ref());
    let preview =
        || with_group(common, names, async |group| group.preview_cancel(selection()).await);
    let reason = reason.clone().unwrap_or_default();
    if args.dry_run {
        listing::print_counts(&[("cancelled", preview()?.count)], common.json);
        out::note("nothing was changed");
        return Ok(());
    }
    let cancelled = if args.yes {
        with_group(common, names, async |group| group.cancel_all(selection(), reason).await)?
    } else {
        let preview = preview()?;
        confirm::ask(&format!("this cancels {} of the jobs of {}", preview.count, names.group))?;
        with_group(common, names, async |group| group.confirm_cancel(preview, reason).await)?
    };
    listing::print_counts(&[("cancelled", cancelled)], common.json);
    Ok(())
}
