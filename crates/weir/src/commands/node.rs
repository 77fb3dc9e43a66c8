//! `weir node`: records a change of the nodes, and shows how the shards follow.

mod arrivals;
mod named;
mod newcomer;
mod switch;

use std::path::Path;
use std::time::Duration;

use futures::TryStreamExt;
use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::Instant;
use weir_client::{Client, Error, Node, NodeStatus, Progress, Replacement};

use self::newcomer::{Newcomer, wait_until_reached};
use super::cluster;
use super::status::survey::{is_connected, state_of};
use crate::cli::Cluster;
use crate::cli::node::{Add, Command, Drain, IdOrName, Leaders, Replace};
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::block_on;

/// How often the status is read while shards move.
pub(super) const WATCH_EVERY: Duration = Duration::from_millis(500);

/// How often the progress of copies is printed if there is no terminal.
const PRINT_EVERY: Duration = Duration::from_secs(10);

/// How long a node that has no connection to the members may take to say which cluster it belongs to.
const ABSENT_TIMEOUT: Duration = Duration::from_secs(1);

/// A standby with no more lag than this has caught up.
const CAUGHT_UP_LAG_MS: u64 = 5000;

pub(super) fn run(command: &Command) -> Result<(), CommandError> {
    match command {
        Command::Add(args) => add(args),
        Command::Drain(args) => drain(args),
        Command::Switch(args) => switch::run(args),
        Command::Leaders(args) => leaders(args),
        Command::Replace(args) => match (&args.config, &args.old) {
            (Some(config), _) => replace(args, config),
            (None, IdOrName::Name(name)) => change(&args.cluster, async |client| {
                replace_lost(client, named::renewal(client, &args.cluster, name).await?).await
            }),
            (None, IdOrName::Id(id)) => Err(CommandError::request(format!(
                "name the new node's file with --config FILE; if node {id} is a node by name, give \
                 its name instead of its id"
            ))),
        },
        Command::Remove(args) => change(&args.cluster, async |client| {
            remove(client, &args.cluster, named::id_of(client, &args.id).await?).await
        }),
        Command::Replicas(args) => change(&args.cluster, async |client| {
            client.set_replicas(args.count).await?;
            let status = watch(client, |status| {
                absent(status).or_else(|| (status.replicas != args.count).then(String::new))
            })
            .await?;
            let reached = status.placements.first().map_or(0, |it| it.voters.len());
            if reached < args.count as usize {
                out::note(format!(
                    "there are too few active nodes: until you add more, a shard survives the loss \
                     of {}",
                    reached.saturating_sub(1) / 2
                ));
            }
            Ok(format!("each shard has {reached} of {} replicas", args.count))
        }),
    }
}

/// Runs a change, and prints its result.
fn change(
    args: &Cluster,
    work: impl AsyncFnOnce(&Client) -> Result<String, Error>,
) -> Result<(), CommandError> {
    with_client(args, work).map(out::print)
}

fn with_client<T>(
    args: &Cluster,
    work: impl AsyncFnOnce(&Client) -> Result<T, Error>,
) -> Result<T, CommandError> {
    block_on(async {
        let client = connect_to_all(args).await?;
        work(&client).await.map_err(|error| match error {
            Error::Unknown(detail) => CommandError::machine(format!(
                "interrupted: {detail}; run the same command again to continue"
            )),
            Error::Unavailable(detail) if detail.reason.is_empty() => {
                CommandError::machine(format!(
                    "no member answers at {}: {detail}; `weir status` says which nodes are down",
                    args.addresses().join(", ")
                ))
            }
            error => cluster::failed(args, &error),
        })
    })
}

/// A client for the named nodes and all other members, because a named node may leave or fail while
/// a command waits.
pub(super) async fn connect_to_all(args: &Cluster) -> Result<Client, CommandError> {
    let known = cluster::connect(args)
        .await?
        .brief_status()
        .await
        .map_err(|error| cluster::failed(args, &error))?;
    let others = known
        .nodes
        .iter()
        .map(|node| node.grpc.clone())
        .filter(|it| cluster::check(it).is_ok() && !args.addresses().contains(it));
    let client = cluster::client(args, args.addresses().into_iter().chain(others))?;
    cluster::stay_with(args, &client, &known)?;
    Ok(client)
}

fn add(args: &Add) -> Result<(), CommandError> {
    let mut newcomers =
        args.config.iter().map(|path| Newcomer::load(path)).collect::<Result<Vec<_>, _>>()?;
    newcomers.sort_by_key(|it| it.node.id);
    let nodes: Vec<&Node> = newcomers.iter().map(|it| &it.node).collect();
    change(&args.cluster, async |client| {
        for newcomer in &newcomers {
            newcomer.check_skipped_ids(client).await?;
            wait_until_reached(client, &args.cluster, &newcomer.node).await?;
            if args.standby {
                client.add_standby(newcomer.node.clone()).await?;
            } else {
                client.add_node(newcomer.node.clone(), None).await?;
            }
        }
        let status = watch(client, |status| {
            let arriving = nodes
                .iter()
                .find_map(|node| joining(status, node.id).or_else(|| catching_up(status, node.id)));
            arriving.or_else(|| absent(status).filter(|_| !args.standby))
        })
        .await?;
        let added = |node: &&Node| {
            if args.standby {
                format!("node {} is a standby, and has every shard", node.id)
            } else {
                format!("node {} is a member, {}", node.id, share(&status, node.id))
            }
        };
        Ok(nodes.iter().map(added).collect::<Vec<_>>().join("\n"))
    })
}

async fn remove(client: &Client, args: &Cluster, id: u64) -> Result<String, Error> {
    let advice = data_dir_advice(args, &client.brief_status().await?, id).await;
    client.remove_node(id).await?;
    watch(client, |status| leaving(status, id)).await?;
    Ok(format!("node {id} is removed; {advice}"))
}

/// What may be done with the data directory of a node after its removal. A node that is not connected
/// may have been promoted, and then has the only copy of another cluster.
async fn data_dir_advice(args: &Cluster, status: &NodeStatus, id: u64) -> String {
    let Some(node) = status.nodes.iter().find(|node| node.id == id && !node.connected) else {
        return "its data directory may be deleted".to_owned();
    };
    let own_status = async {
        let only = std::iter::once(node.grpc.clone());
        cluster::client_within(ABSENT_TIMEOUT, args, only).ok()?.brief_status().await.ok()
    };
    match own_status
        .await
        .filter(|it| cluster::has_cluster(it) && it.cluster_id != status.cluster_id)
    {
        Some(other) => format!(
            "keep its data directory: it now belongs to another cluster, {}",
            other.cluster_id
        ),
        None => "its data directory may be deleted, unless `weir promote` was run on it".to_owned(),
    }
}

fn leaders(args: &Leaders) -> Result<(), CommandError> {
    change(&args.cluster, async |client| {
        client.set_leader_zone(args.zone.clone()).await?;
        Ok(match &args.zone {
            Some(zone) => {
                format!("leaders now prefer zone {zone}; `weir status` shows them moving there")
            }
            None => "leaders now prefer no zone".to_owned(),
        })
    })
}

fn drain(args: &Drain) -> Result<(), CommandError> {
    let state = if args.undo { "active" } else { "drained" };
    change(&args.cluster, async |client| {
        let id = named::id_of(client, &args.id).await?;
        client.set_drained(id, !args.undo).await?;
        if !args.wait {
            return Ok(format!(
                "node {id} is marked as {state}; `weir status` shows what still moves"
            ));
        }
        let status = watch(client, |status| {
            let leads = !args.undo
                && status.placements.iter().any(|it| it.leader.is_none_or(|it| it == id));
            (leads || state_of(status, id) != Some(state))
                .then(|| format!("node {id} is handing over its leaderships"))
        })
        .await?;
        Ok(format!("node {id} is {state}, {}", share(&status, id)))
    })
}

fn replace(args: &Replace, config: &Path) -> Result<(), CommandError> {
    let newcomer = Newcomer::load(config)?;
    let new = newcomer.node.clone();
    let id = new.id;
    change(&args.cluster, async |client| {
        let old = named::id_of(client, &args.old).await?;
        // Any other request is refused, or repeats one that was recorded.
        let nodes = client.brief_status().await?.nodes;
        if nodes.iter().any(|node| node.id == old && (args.living || !node.connected)) {
            newcomer.check_skipped_ids(client).await?;
            wait_until_reached(client, &args.cluster, &new).await?;
        }
        if !args.living {
            return replace_lost(client, Replacement { old, new }).await;
        }
        client.add_node(new, Some(old)).await?;
        watch(client, |status| joining(status, id).or_else(|| leaving(status, old))).await?;
        Ok(replaced(old, id))
    })
}

async fn replace_lost(client: &Client, replacement: Replacement) -> Result<String, Error> {
    let new = replacement.new.id;
    let done = replaced(replacement.old, new);
    let mut steps = client.replace_node(replacement).await?;
    let bar = bar();
    while let Some(step) = steps.try_next().await? {
        show(&bar, &step);
    }
    bar.finish_and_clear();
    if catching_up(&client.brief_status().await?, new).is_some() {
        watch(client, |status| catching_up(status, new)).await?;
    }
    Ok(done)
}

fn replaced(old: u64, new: u64) -> String {
    format!("node {new} has replaced node {old} in every shard")
}

/// Shows the progress until no shard is moving and `waits_for` returns `None`. Returns the last status.
async fn watch(
    client: &Client,
    waits_for: impl Fn(&NodeStatus) -> Option<String>,
) -> Result<NodeStatus, Error> {
    let bar = bar();
    let mut shown = None;
    let mut shown_at = Instant::now();
    loop {
        let mut status = client.brief_status().await?;
        if waits_for(&status).is_none() && moving_count(&status) == 0 {
            // Only the full status has the moves that are about to begin. It makes the node hash its keys.
            status = client.status().await?;
        }
        let moving = moving_count(&status);
        let mut message = match waits_for(&status) {
            Some(message) => message,
            None if moving > 0 => "replicas are moving".to_owned(),
            None => {
                bar.finish_and_clear();
                return Ok(status);
            }
        };
        if let Some(absent) = absent(&status).filter(|it| *it != message) {
            message = format!("{message}; {absent}");
        }
        let count = |count| u32::try_from(count).unwrap_or(u32::MAX);
        let total = status.placements.len();
        let has_begun = moving > 0
            || (status.node_states.iter().all(|it| it.state != "joining")
                && status.standbys.iter().all(|it| it.lag_ms.is_some()));
        let step = Progress {
            shards_done: if has_begun { count(total - moving) } else { 0 },
            shards_total: count(total),
            message,
        };
        if (!bar.is_hidden() || shown_at.elapsed() >= PRINT_EVERY)
            && let Some(message) = arrivals::describe(client, &status).await
        {
            show(&bar, &Progress { message, ..step });
            shown_at = Instant::now();
        } else if !bar.is_hidden() || shown.as_ref() != Some(&step) {
            show(&bar, &step);
            shown = Some(step);
        }
        tokio::time::sleep(WATCH_EVERY).await;
    }
}

fn moving_count(status: &NodeStatus) -> usize {
    status.placements.iter().filter(|it| !it.moving_to.is_empty()).count()
}

fn joining(status: &NodeStatus, id: u64) -> Option<String> {
    match state_of(status, id) {
        None | Some("joining") if is_connected(status, id) => Some(format!("node {id} is joining")),
        None | Some("joining") => {
            Some(format!("waiting for node {id}: start it with `weir server`"))
        }
        Some(_) => None,
    }
}

/// Names a standby that has yet to get every shard, or is far behind.
fn catching_up(status: &NodeStatus, id: u64) -> Option<String> {
    let standby = status.standbys.iter().find(|it| it.node_id == id)?;
    let is_behind = standby.lag_ms.is_none_or(|lag_ms| lag_ms > CAUGHT_UP_LAG_MS);
    let state =
        if is_connected(status, id) { "is catching up" } else { "does not answer: start it" };
    is_behind.then(|| format!("node {id} {state}"))
}

fn leaving(status: &NodeStatus, id: u64) -> Option<String> {
    let has_left = !status.node_states.is_empty() && state_of(status, id).is_none();
    if has_left { None } else { Some(format!("node {id} is leaving")) }
}

/// A message about an active node that is down, if there is one. Shards are not rebalanced while it is down.
fn absent(status: &NodeStatus) -> Option<String> {
    let node = status
        .nodes
        .iter()
        .find(|node| !node.connected && state_of(status, node.id) == Some("active"))?;
    Some(format!("node {} does not answer: start, replace or remove it", node.id))
}

fn share(status: &NodeStatus, id: u64) -> String {
    let shards = || status.placements.iter().filter(|it| !it.meta);
    format!(
        "with replicas of {} of {} shards",
        shards().filter(|it| it.voters.contains(&id)).count(),
        shards().count()
    )
}

/// Shows a step: in the progress bar on a terminal, otherwise as a line of its own.
fn show(bar: &ProgressBar, step: &Progress) {
    if bar.is_hidden() {
        out::note(format!(
            "{} of {} shards: {}",
            step.shards_done, step.shards_total, step.message
        ));
        return;
    }
    bar.set_length(u64::from(step.shards_total));
    bar.set_position(u64::from(step.shards_done));
    bar.set_message(step.message.clone());
}

fn bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:30} {pos} of {len} shards, {msg}");
    ProgressBar::new(1).with_style(style.expect("the template is valid"))
}
