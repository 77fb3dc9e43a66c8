//! `weir group`: creates, lists, moves and deletes groups, sets policies, pauses, requeues and redrives, and
//! handles jobs.

mod holds;
mod job_rows;
mod jobs;
mod options;
mod rows;
mod seek;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use weir_client::{Client, ConsumerGroup, Error, Policy, Position, Redrive, Redriven, limits};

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
    group.create(options::of(&args.policy, &group, None).into(), position).await?;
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
    match group.status().await {
        Err(Error::NotFound(_)) if args.create => {
            group.create(options::of(&args.changes, &group, None).into(), Position::Start).await?
        }
        Err(error) => return Err(error),
        Ok(_) if args.remove => group.set_policy(None).await?,
        Ok(_) if args.changes == cli::PolicyChanges::default() => {}
        Ok(status) => group.update(options::of(&args.changes, &group, status.policy)).await?,
    }
    print_policy(&group, args.common.json).await
}

async fn print_policy(group: &ConsumerGroup, is_json: bool) -> Result<(), Error> {
    match group.status().await?.policy {
        Some(policy) => listing::print_rows(&[policy], is_json),
        None => out::print(if is_json { "null" } else { <Policy as listing::Row>::EMPTY }),
    }
    Ok(())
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
