//! `weir node replace`: replaces a lost node by a new one and shows the progress.

use futures::TryStreamExt;
use indicatif::{ProgressBar, ProgressStyle};
use server::config::Config;
use weir_client::{Error, Node, Progress, Replacement};

use super::cluster;
use crate::cli::Replace;
use crate::failed::Failed;
use crate::out;
use crate::runtime::block_on;

pub(crate) fn run(args: &Replace) -> Result<(), Failed> {
    let environment: Vec<(String, String)> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    let config = Config::load(&args.config, &environment)
        .map_err(|error| Failed::request(error.to_string()))?;
    let new = config.advertised();
    let id = new.id.0;
    let new = Node {
        id,
        resp: new.resp,
        resp_cluster: new.resp_cluster,
        grpc: new.grpc,
        peer: new.peer,
        ..Node::default()
    };
    let replacement = Replacement { old: args.old, new };
    block_on(replace(args, replacement))?;
    out::print(format!("node {id} has replaced node {} in every shard", args.old));
    Ok(())
}

async fn replace(args: &Replace, replacement: Replacement) -> Result<(), Failed> {
    let failed = |error: Error| match error {
        Error::Unknown(detail) => Failed::machine(format!(
            "interrupted: {detail}; run the same command again to continue"
        )),
        error => cluster::failed(&args.cluster, &error),
    };
    let client = cluster::connect(&args.cluster).await?;
    let mut steps = client.replace_node(replacement).await.map_err(failed)?;
    let bar = bar();
    while let Some(step) = steps.try_next().await.map_err(failed)? {
        show(&bar, &step);
    }
    bar.finish_and_clear();
    Ok(())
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
