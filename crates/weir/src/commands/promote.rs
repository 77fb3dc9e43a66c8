//! `weir promote`: makes a stopped node a new cluster of its own.

use std::sync::Arc;

use base::{Clock, OsEntropy, SystemClock};
use shard_api::problem::named;
use shards::{Promotion, PromotionSurvey};

use super::backup_files::time;
use super::{confirm, server, stopped};
use crate::cli::Promote;
use crate::command_error::CommandError;
use crate::out;

pub(crate) fn run(args: &Promote) -> Result<(), CommandError> {
    let config = server::load(&args.config)?;
    let scratch = stopped::scratch(args.scratch.as_deref())?;
    let dir = &config.node.data_dir;
    let survey = PromotionSurvey::read(stopped::environment(), dir, scratch.path())?;
    survey.findings().iter().map(stopped::describe).for_each(out::note);
    let promotion = survey.into_promotion()?;
    for shard in promotion.left_out() {
        out::note(format!(
            "shard {shard} is left out: its keys continue from before their split. To keep their later \
             writes, first run `weir backup --data-dir`"
        ));
    }
    out::note(format!(
        "this machine's clock says {}: expiry, retention and dead letters will follow it alone",
        time(SystemClock.wall_ms())
    ));
    if !args.yes {
        confirm::ask(&danger(&promotion))?;
    }

    let node = promotion.node();
    let cluster = promotion.run(&OsEntropy, Arc::new(SystemClock)).map_err(|error| {
        CommandError::from(error).with_hint("remove the cause, and run this command again")
    })?;
    out::print(format!("node {node} is now the only node of the new cluster {cluster}"));
    out::print(format!("start it: weir server --config {}", args.config.display()));
    out::print(
        "it has the only copy, so add two empty nodes: see \"Promote a survivor\" in recovery.md",
    );
    Ok(())
}

fn danger(promotion: &Promotion) -> String {
    let node = promotion.node();
    match &promotion.others()[..] {
        [] => format!("node {node} is its cluster's only node, and gets a new cluster id"),
        others => format!(
            "node {node} leaves its cluster for good, and {} must stay stopped",
            named("node", others)
        ),
    }
}
