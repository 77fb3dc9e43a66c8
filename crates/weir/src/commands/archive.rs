//! `weir archive`: checks the nodes' archives, and removes the entries that every replica has lost.

use std::collections::{BTreeSet, HashSet};

use weir_client::{Client, EntryId, Error, LostEntries, Node};

use super::progress::Progress;
use super::{cluster, confirm};
use crate::cli::Cluster;
use crate::cli::archive::{Command, Scrub, WriteOff};
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::block_on;

const MIB: u64 = 1 << 20;

pub(super) fn run(command: &Command) -> Result<(), CommandError> {
    match command {
        Command::Scrub(args) => block_on(scrub(args)),
        Command::WriteOff(args) => block_on(write_off(args)),
    }
}

/// A client of each node, with the node's id.
async fn clients(args: &Cluster) -> Result<Vec<(u64, Client)>, CommandError> {
    let failed = |error| cluster::failed(args, &error);
    let client = cluster::connect(args).await?;
    let status = client.brief_status().await.map_err(failed)?;
    let only = |node: Node| Ok((node.id, client.only(node.grpc).map_err(failed)?));
    status.nodes.into_iter().map(only).collect()
}

fn failed_at(node: u64, args: &Cluster, error: &Error) -> CommandError {
    cluster::failed(args, error).with_context(&format!("node {node}"))
}

async fn scrub(args: &Scrub) -> Result<(), CommandError> {
    let mut nodes = clients(&args.cluster).await?;
    if let Some(id) = args.ids.iter().find(|id| nodes.iter().all(|(node, _)| node != *id)) {
        return Err(CommandError::request(format!("there is no node {id}; see `weir status`")));
    }
    nodes.retain(|(node, _)| args.ids.is_empty() || args.ids.contains(node));
    let mut has_damage = false;
    let mut failures = Vec::new();
    for (node, client) in nodes {
        match scrub_node(node, &client).await {
            Ok(damaged_count) => has_damage |= damaged_count > 0,
            Err(error) => failures.push(failed_at(node, &args.cluster, &error)),
        }
    }
    if has_damage {
        failures.push(CommandError::data(
            "files are damaged. Their nodes repair them from other replicas; `weir status` names \
             the entries that no replica has",
        ));
    }
    last_of(failures)
}

/// Returns the number of damaged files.
async fn scrub_node(node: u64, client: &Client) -> Result<usize, Error> {
    let mut step = client.scrub(None).await?;
    let mut progress = Progress::new("checked MiB", Some(step.all_bytes.div_ceil(MIB)));
    let mut bytes = 0;
    let mut damaged = BTreeSet::new();
    loop {
        bytes += step.bytes;
        progress.set(bytes / MIB);
        damaged.extend(step.damaged_files);
        let Some(next) = step.next else { break };
        step = client.scrub(Some(next)).await?;
    }
    progress.clear();
    let verdict = if damaged.is_empty() { ", no damage" } else { "" };
    out::print(format!("node {node}: checked {} MiB{verdict}", bytes.div_ceil(MIB)));
    for file in &damaged {
        out::print(format!("node {node}: {file} is damaged"));
    }
    Ok(damaged.len())
}

async fn write_off(args: &WriteOff) -> Result<(), CommandError> {
    let mut lost = Vec::new();
    let mut affected = Vec::new();
    let mut failures = Vec::new();
    for (node, client) in clients(&args.cluster).await? {
        match client.lost_entries().await {
            Ok(entries) if entries.is_empty() => {}
            Ok(entries) => {
                add_new(&mut lost, entries);
                affected.push((node, client));
            }
            Err(error) => failures.push(failed_at(node, &args.cluster, &error)),
        }
    }
    if lost.is_empty() && failures.is_empty() {
        out::print("no node knows of lost entries; `weir archive scrub` looks for them");
    }
    if !lost.is_empty() && !args.yes {
        lost.iter().for_each(|entries| out::note(format!("lost: {}", text_of(entries))));
        confirm::ask("these entries will be removed from their streams for good")?;
    }
    let mut written_off = Vec::new();
    for (node, client) in affected {
        // Each replica of a shard names the same entries, and the first one has them written off.
        let are_done = |all: &[LostEntries]| all.iter().all(|it| written_off.contains(it));
        if client.lost_entries().await.is_ok_and(|all| are_done(&all)) {
            continue;
        }
        match client.write_off().await {
            Ok(entries) => add_new(&mut written_off, entries),
            Err(_) if are_done(&lost) => {}
            Err(error) => failures.push(failed_at(node, &args.cluster, &error)),
        }
    }
    written_off.iter().for_each(|entries| out::print(format!("wrote off {}", text_of(entries))));
    last_of(failures)
}

/// Appends the ranges that `all` lacks, in their order.
fn add_new(all: &mut Vec<LostEntries>, more: Vec<LostEntries>) {
    let mut known: HashSet<LostEntries> = all.iter().cloned().collect();
    all.extend(more.into_iter().filter(|entries| known.insert(entries.clone())));
}

fn text_of(lost: &LostEntries) -> String {
    let first = EntryId::from(lost.first_id.unwrap_or_default());
    let last = EntryId::from(lost.last_id.unwrap_or_default());
    let stream = out::word(&lost.stream);
    match lost.count {
        1 => format!("the entry {first} of {stream}"),
        count => format!("{count} entries of {stream}, from {first} to {last}"),
    }
}

/// Prints all failures except the last, and returns the last as the command's error.
fn last_of(mut failures: Vec<CommandError>) -> Result<(), CommandError> {
    let last = failures.pop();
    for failure in failures {
        out::error(&failure.to_string());
    }
    last.map_or(Ok(()), Err)
}
