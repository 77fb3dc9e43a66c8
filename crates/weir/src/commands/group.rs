//! `weir group`: creates, lists, moves and deletes groups, sets policies, pauses, requeues and redrives, and
//! handles jobs.

mod holds;
mod job_rows;
mod jobs;
mod rows;
mod seek;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use weir_client::{
    Client, ConsumerGroup, Controls, Error, JobOptions, Policy, Position, Quotas, Redrive,
    Redriven, limits,
};

use super::cluster::with_client;
use super::progress::Progress;
use super::{confirm, listing};
use crate::cli::group::{self as cli, Command};
use crate::command_error::CommandError;
use crate::out;

pub(crate) fn run(command: &Command) -> Result<(), CommandError> {
    match command {
        Command::Ls(args) => {
            with_client(&args.common.cluster, async |client| list(client, args).await)
        }
        Command::Create(args) => {
            with_group(&args.common, &args.names, async |it| create(it, args).await)
        }
        Command::Rm(args) => remove(args),
        Command::Seek(args) => seek::run(args),
        Command::Policy(args) => {
            with_group(&args.common, &args.names, async |it| policy(it, args).await)
        }
        Command::Pause(args) => {
            with_group(&args.common, &args.names, async |it| holds::pause(it, args).await)
        }
        Command::Resume(args) => {
            with_group(&args.common, &args.names, async |it| holds::resume(it, args).await)
        }
        Command::Holds(args) => {
            with_group(&args.common, &args.names, async |it| holds::show(it, args).await)
        }
        Command::Requeue(args) => {
            with_group(&args.common, &args.names, async |it| requeue(it, args).await)
        }
        Command::Redrive(args) => {
            with_group(&args.common, &args.names, async |it| redrive(it, args).await)
        }
        Command::State(args) => {
            with_group(&args.common, &args.names, async |it| jobs::state(it, args).await)
        }
        Command::Jobs(args) => {
            with_group(&args.common, &args.names, async |it| jobs::list(it, args).await)
        }
        Command::Watch(args) => jobs::watch(args),
        Command::Wait(args) => jobs::wait(args),
        Command::Cancel(args) => jobs::cancel(args),
        Command::Pending(args) => with_group(&args.common, &args.names, async |group| {
            let cli::Filter { consumer, idle } = &args.filter;
            let pending = group.pending(consumer.clone(), idle.unwrap_or_default());
            listing::print(pending.take(args.limit.unwrap_or(usize::MAX)), args.common.json).await
        }),
    }
}

fn with_group<T>(
    common: &crate::cli::Common,
    names: &cli::Names,
    work: impl AsyncFnOnce(ConsumerGroup) -> Result<T, Error>,
) -> Result<T, CommandError> {
    with_client_and_group(common, names, async |_, group| work(group).await)
}

fn with_client_and_group<T>(
    common: &crate::cli::Common,
    names: &cli::Names,
    work: impl AsyncFnOnce(&Client, ConsumerGroup) -> Result<T, Error>,
) -> Result<T, CommandError> {
    let cli::Names { stream, group } = names;
    with_client(&common.cluster, async |client| {
        work(client, client.group(stream.clone(), group.clone())).await
    })
    .map_err(|failed| failed.with_context(&format!("group {group} of {stream}")))
}

async fn list(client: &Client, args: &cli::List) -> Result<(), Error> {
    let Some(stream) = args.stream.clone().map(Bytes::from) else {
        return listing::print(client.all_groups(), args.common.json).await;
    };
    let groups = client.groups(stream.clone()).map_ok(|group| (stream.clone(), group));
    listing::print(groups, args.common.json).await
}

async fn create(group: ConsumerGroup, args: &cli::Create) -> Result<(), Error> {
    let position = if args.only_new { Position::End } else { Position::Start };
    group.create(changed(Policy::default(), &group, &args.policy), position).await?;
    print_policy(&group, args.common.json).await
}

fn remove(args: &cli::Remove) -> Result<(), CommandError> {
    let cli::Remove { names, yes, common } = args;
    let status = with_group(common, names, async |group| group.status().await)?;
    if !yes {
        confirm::ask(&format!(
            "this deletes the group {}, with {} pending and {} unread entries",
            out::word(names.group.as_bytes()),
            status.pending_count,
            status.lag
        ))?;
    }
    let existed = with_group(common, names, async |group| group.delete().await)?;
    listing::print_counts(&[("deleted", existed.into())], common.json);
    Ok(())
}

async fn policy(group: ConsumerGroup, args: &cli::Policy) -> Result<(), Error> {
    let with_changes = |policy| changed(policy, &group, &args.changes);
    match group.status().await {
        Err(Error::NotFound(_)) if args.create => {
            group.create(with_changes(Policy::default()), Position::Start).await?
        }
        Err(error) => return Err(error),
        Ok(_) if args.remove => group.set_policy(None).await?,
        Ok(_) if args.changes == cli::PolicyChanges::default() => {}
        Ok(status) => {
            let before = status.policy.unwrap_or_else(|| first_policy(&args.changes));
            group.set_policy(Some(with_changes(before))).await?
        }
    }
    print_policy(&group, args.common.json).await
}

/// The policy to which `changes` apply in a group that has none. A group that only gives up the protection of its jobs
/// must not begin to deliver them again.
fn first_policy(changes: &cli::PolicyChanges) -> Policy {
    let mut policy = Policy::default();
    if *changes == (cli::PolicyChanges { protect: Some(false), ..Default::default() }) {
        policy.ack_wait = None;
    }
    policy
}

async fn print_policy(group: &ConsumerGroup, is_json: bool) -> Result<(), Error> {
    match group.status().await?.policy {
        Some(policy) => listing::print_rows(&[policy], is_json),
        None => out::print(if is_json { "null" } else { <Policy as listing::Row>::EMPTY }),
    }
    Ok(())
}

fn changed(mut policy: Policy, group: &ConsumerGroup, changes: &cli::PolicyChanges) -> Policy {
    policy.ack_wait = changes.ack_wait.or(policy.ack_wait).filter(|wait| !wait.is_zero());
    policy.backoff = changes.backoff.clone().unwrap_or(policy.backoff);
    if let Some(protect) = changes.protect {
        policy = if protect { policy.protect() } else { policy.no_protect() };
    }
    policy.controls = changed_controls(policy.controls.unwrap_or_default(), changes);
    policy.quotas = changed_quotas(policy.quotas.unwrap_or_default(), changes);
    policy.job_options = changed_job_options(policy.job_options.unwrap_or_default(), changes);
    policy.start_within = changes.start_within;
    policy.newest_wins = changes.newest_wins;
    policy.dead_letter = changed_dead_letter(policy.dead_letter, group, changes);
    policy
}

/// `--max-deliver 0` also removes the dead-letter stream, unless `--dead-letter` names one.
fn changed_dead_letter(
    before: Option<(u32, Bytes)>,
    group: &ConsumerGroup,
    changes: &cli::PolicyChanges,
) -> Option<(u32, Bytes)> {
    let named = changes.dead_letter.clone().map(Bytes::from);
    if named.is_none() && changes.max_deliver.is_none_or(|count| count == 0) {
        return before.filter(|_| changes.max_deliver.is_none());
    }
    let (count, stream) = before.unwrap_or_else(|| (0, group.usual_dead_letter_stream()));
    Some((changes.max_deliver.unwrap_or(count), named.unwrap_or(stream)))
}

/// Applies `changes` to a group's controls. Returns `None` if `changes` sets no control, so that the update
/// leaves the group's current controls untouched.
fn changed_controls(mut controls: Controls, changes: &cli::PolicyChanges) -> Option<Controls> {
    let cli::PolicyChanges { order_by, unordered, max_pending, jitter, .. } = changes;
    if order_by.is_none() && !unordered && max_pending.is_none() && jitter.is_none() {
        return None;
    }
    let kept_order = if *unordered { None } else { controls.order_by };
    controls.order_by = order_by.clone().map(Bytes::from).or(kept_order);
    controls.pending_max = max_pending.or(controls.pending_max).filter(|max| *max > 0);
    controls.jitter_percent = jitter.unwrap_or(controls.jitter_percent);
    Some(controls)
}

/// Applies `changes` to a group's quotas. Returns `None` if no quota changes, so that the update leaves the
/// group's current quotas untouched.
fn changed_quotas(before: Quotas, changes: &cli::PolicyChanges) -> Option<Quotas> {
    let mut quotas = before.clone();
    if changes.no_fair_by {
        quotas.fair_by = None;
        quotas.per_key = None;
    }
    quotas.fair_by = changes.fair_by.clone().map(Bytes::from).or(quotas.fair_by);
    quotas.per_key = changes.per_key.or(quotas.per_key).filter(|max| *max > 0);
    quotas.rate = changes.rate.or(quotas.rate).filter(|(count, _)| *count > 0);
    quotas.backlog_max = changes.max_backlog.or(quotas.backlog_max).filter(|max| *max > 0);
    (quotas != before).then_some(quotas)
}

/// As [`changed_quotas`], for the options of jobs.
fn changed_job_options(before: JobOptions, changes: &cli::PolicyChanges) -> Option<JobOptions> {
    let mut options = before.clone();
    let kept_field = options.priority_by.filter(|_| !changes.no_priority_by);
    options.priority_by = changes.priority_by.clone().map(Bytes::from).or(kept_field);
    options.keep_outcomes =
        changes.keep_outcomes.or(options.keep_outcomes).filter(|it| !it.is_zero());
    (options != before).then_some(options)
}

async fn requeue(group: ConsumerGroup, args: &cli::Requeue) -> Result<(), Error> {
    let mut requeued = group.requeue(&args.ids).await?;
    if requeued == 0 && !args.ids.is_empty() {
        let message = "none of these entries is pending; `weir group state` says what has become of them. If a cancelled \
             one has kept its key, that key is free now";
        return Err(Error::NotFound(weir_client::Detail {
            message: message.to_owned(),
            ..Default::default()
        }));
    }
    let mut freed = 0;
    if args.ids.is_empty() {
        let cli::Filter { consumer, idle } = &args.filter;
        // Without a limit, the command could follow busy workers for ever.
        let limit = usize::try_from(group.status().await?.pending_count).unwrap_or(usize::MAX);
        let pending = group.pending(consumer.clone(), idle.unwrap_or_default()).take(limit);
        let mut chunks = pending.map_ok(|entry| entry.id).try_chunks(limits::REQUEST_ITEMS);
        let mut progress = Progress::new("requeued", None);
        while let Some(ids) = chunks.try_next().await.map_err(|error| error.1)? {
            requeued += group.requeue(&ids).await?;
            progress.set(requeued);
        }
        freed = group
            .free_cancelled(consumer.clone().map(Bytes::from), idle.unwrap_or_default())
            .await?;
    }
    if freed > 0 {
        out::note(format!("also freed the keys of {freed} cancelled jobs"));
    }
    listing::print_counts(&[("requeued", requeued)], args.common.json);
    Ok(())
}

async fn redrive(group: ConsumerGroup, args: &cli::Redrive) -> Result<(), Error> {
    let letters = if args.ids.is_empty() {
        Redrive::selection(args.selection.with_state(None))
    } else {
        Redrive::ids(args.ids.iter().copied())
    };
    let redriven = async {
        let mut steps =
            group.redrive_with(letters.add_missing(args.add_missing).afresh(args.afresh));
        let mut progress = Progress::new("redrove", None);
        let mut sum = Redriven::default();
        while let Some(step) = steps.try_next().await? {
            sum += step;
            progress.set(sum.redriven);
        }
        Ok(sum)
    };
    let Redriven { redriven, kept } = redriven.await.map_err(naming_flag)?;
    listing::print_counts(&[("redriven", redriven), ("kept", kept)], args.common.json);
    Ok(())
}

/// The library's advice for kept letters names its own parameter.
fn naming_flag(mut error: Error) -> Error {
    if let Error::Refused(detail) = &mut error
        && detail.reason == "LETTERS_KEPT"
    {
        detail.message = detail.message.replace("`add_missing`", "--add-missing");
    }
    error
}
