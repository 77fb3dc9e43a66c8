//! `weir restore`: chooses a backup, works out what it will change, and sends its pieces to a cluster.

mod additions;
mod choice;
mod difference;
mod existing;
mod input;
mod limits;
mod plan;
mod sender;
mod target;

use std::path::Path;

use node_config::FORMING_SHARDS_MAX;
use weir_client::backup::{ClusterData, RestoreRecord};

use super::backup_files::began;
use crate::cli::backup::Restore;
use crate::cli::{Cluster, Login};
use crate::command_error::CommandError;
use crate::local::cluster as local;
use crate::local::files;
use crate::out;
use crate::runtime::block_on_with_io;
use existing::Comparison;
use input::{Input, Origin};
use plan::Plan;
use sender::Sender;
use target::Target;

const RESUME: &str = "the keys restored so far stay: continue with --resume";

pub(super) fn run(args: &Restore) -> Result<(), CommandError> {
    if args.rename.is_some() && args.stream.len() > 1 {
        return Err(CommandError::request("--as needs exactly one --stream"));
    }
    if let Some(dir) = &args.data_dir
        && dir.read_dir().is_ok_and(|mut names| names.next().is_some())
    {
        let text = format!("{} is not empty: name a new --data-dir", dir.display());
        return Err(CommandError::request(text));
    }
    block_on_with_io(async {
        let origin = Origin::open(args).await?;
        if args.check {
            return check(origin.choose(args, None).await?).await;
        }
        if let Some(dir) = &args.data_dir {
            let Some((input, plan)) = prepare(args, origin, None).await? else { return Ok(()) };
            return into_new_cluster(args, input, plan, dir).await;
        }
        let target = Target::connect(&args.cluster).await?;
        let Some((input, plan)) = prepare(args, origin, Some(&target)).await? else {
            return Ok(());
        };
        restore(args, input, plan, &target).await
    })
}

async fn check(mut input: Input) -> Result<(), CommandError> {
    let totals = input.verify().await?;
    out::print(format!("the backup from {} is intact: {totals}", began(input.manifest())));
    Ok(())
}

/// Chooses the backup, and runs every check that is possible without changing the cluster. A dry run prints the
/// result, and returns `None`.
async fn prepare<'a>(
    args: &'a Restore,
    origin: Origin,
    target: Option<&'a Target<'a>>,
) -> Result<Option<(Input, Plan<'a>)>, CommandError> {
    let mut input = origin.choose(args, target).await?;
    let mut plan = Plan::new(args, input.manifest(), target).await?;
    if input.is_read_once() && !args.dry_run {
        return Ok(Some((input, plan)));
    }
    // All that is intact of a whole backup in a repository is restored. So it is not downloaded for
    // the checks, unless they compare its entries.
    let mut comparison = target.filter(|_| args.dry_run && args.resume).map(Comparison::new);
    let is_whole_in_repository = args.stream.is_empty() && input.is_in_repository();
    if is_whole_in_repository && !args.partial && comparison.is_none() {
        input.skip_history();
    }
    let tally = plan.check_all(&mut input, comparison.as_mut()).await?;
    let goes_on = is_whole_in_repository || args.partial;
    let complete = if goes_on && !args.dry_run { Ok(()) } else { input.check_losses(&tally) };
    if !goes_on {
        complete.clone()?;
    }
    let totals = input.totals(tally).await?;
    if !args.dry_run {
        return Ok(Some((input.rewound(args).await?, plan)));
    }
    out::print(format!("would restore {totals} from {}", began(input.manifest())));
    plan.print();
    let compared = match comparison {
        Some(comparison) => comparison.finish().await,
        None => Ok(()),
    };
    complete.and(compared).map(|()| None)
}

async fn restore(
    args: &Restore,
    mut input: Input,
    mut plan: Plan<'_>,
    target: &Target<'_>,
) -> Result<(), CommandError> {
    let manifest = input.manifest().clone();
    let record = plan.record(&manifest);
    let ClusterData { settings, users, defaults } = plan.added();
    let mut sender = Sender::new(args, target);
    let changes = async {
        target.record(record).await?;
        // First, because the defaults of a longer prefix may exempt keys from the cluster's own.
        target.add(ClusterData { settings, defaults, users: Vec::new() }).await?;
        let tally = sender.send_all(&mut input, &mut plan).await?;
        target.record(record.map(|it| RestoreRecord { finished: true, ..it })).await?;
        // Last, because the users of the backup may end this client's rights.
        target.add(ClusterData { users, ..ClusterData::default() }).await.map(|()| tally)
    };
    let tally = changes.await.map_err(|failed| failed.with_hint(RESUME))?;
    let complete = input.check_losses(&tally);
    out::print(format!("restored {} from {}", input.totals(tally).await?, began(&manifest)));
    plan.print();
    complete.and(sender.comparison.finish().await)
}

async fn into_new_cluster(
    args: &Restore,
    input: Input,
    plan: Plan<'_>,
    dir: &Path,
) -> Result<(), CommandError> {
    // After splits, a backup may have more shards than a cluster can form with.
    let shards = u64::from(args.shards.unwrap_or(input.manifest().shards)).min(FORMING_SHARDS_MAX);
    let mut layout = files::Plan {
        nodes: args.nodes_count,
        shards,
        base_port: args.base_port.unwrap_or(6379),
        extra: files::WEB_SECTION.to_owned(),
    };
    layout.check()?;
    if let Some(port) = local::ports_in_use(layout.ports()).first() {
        let free = local::free_base(&layout).filter(|_| args.base_port.is_none());
        layout.base_port = free.ok_or_else(|| {
            CommandError::machine(format!("port {port} is in use: name another --base-port"))
        })?;
    }
    let nodes = local::nodes_of(dir, &layout)?;
    let addresses = Cluster {
        node_lists: nodes.iter().map(|(_, it)| it.node.listen.grpc.to_string()).collect(),
        login: Login::default(),
        timeout: args.cluster.timeout,
    };
    let mut cluster = local::Cluster::start(&nodes)?;
    let restored = async {
        cluster.ready(|_| ()).await?;
        restore(args, input, plan, &Target::connect(&addresses).await?).await
    }
    .await;
    cluster.stop().await;
    restored?;
    out::print(format!(
        "start it, at port {}, with: weir dev --data-dir {}",
        layout.base_port,
        dir.display()
    ));
    Ok(())
}
