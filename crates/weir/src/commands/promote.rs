//! `weir promote`: makes a stopped node a new cluster of its own.

use std::sync::Arc;

use base::{Clock, NodeId, OsEntropy, SystemClock, majority_of};
use node_config::Config;
use server::former::Absence;
use shard_api::lineage::FormerCluster;
use shard_api::problem::named;
use shards::{Finding, Promotion, PromotionSurvey};

use super::backup_files::time;
use super::{confirm, stopped};
use crate::cli::Promote;
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::block_on;

pub(crate) fn run(args: &Promote) -> Result<(), CommandError> {
    let config = super::server::load(&args.config)?;
    stopped::act_as_owner(&config.node.data_dir)?;
    let scratch = stopped::scratch(args.scratch.as_deref())?;
    let dir = &config.node.data_dir;
    let survey = PromotionSurvey::read(stopped::environment(), dir, scratch.path())?;
    survey.findings().iter().map(stopped::describe).for_each(out::note);
    let clock = clock_note(SystemClock.wall_ms(), survey.findings());
    let mut promotion = survey.into_promotion()?;
    if let Some(successor) = promotion.successor() {
        return Err(CommandError::request(format!(
            "this node's cluster was already replaced by {successor}. Another promotion would let two \
             clusters accept writes; nothing was changed. If that cluster is lost, too, first run \
             `weir unfence --config {}`",
            args.config.display()
        )));
    }
    if !args.fence && !args.drill && promotion.has_fences() && promotion.left_behind().is_some() {
        return Err(CommandError::request(
            "say what becomes of the old cluster: with --fence it refuses writes, and with --drill both \
             clusters accept them; nothing was changed",
        ));
    }
    for shard in promotion.left_out() {
        out::note(format!(
            "shard {shard} is left out: its keys continue from before their split. To keep their later \
             writes, first run `weir backup --data-dir`"
        ));
    }
    out::note(clock);
    if args.fence {
        promotion.fence(&OsEntropy)?;
    }
    if let Some(former) = promotion.left_behind() {
        block_on(check_voters(&config, former, args.fence))?;
    }
    if !args.yes {
        confirm::ask(&danger(&promotion))?;
    }

    let node = promotion.node();
    let fate = promotion.left_behind().map(fate_of);
    let cluster = promotion.run(&OsEntropy, Arc::new(SystemClock)).map_err(|error| {
        CommandError::from(error).with_hint("remove the cause, and run this command again")
    })?;
    out::print(format!("node {node} is now the only node of the new cluster {cluster}"));
    fate.into_iter().for_each(out::print);
    out::print(format!("start it: weir server --config {}", args.config.display()));
    out::print(
        "it has the only copy, so add two empty nodes: see \"Promote a survivor\" in docs/operations/recovery.md",
    );
    Ok(())
}

/// Shows this machine's clock, with a warning if it is earlier than the last write.
fn clock_note(now_ms: u64, findings: &[Finding]) -> String {
    let written_ms = |finding: &Finding| match finding {
        Finding::Source { written_ms, .. } => Some(*written_ms),
        _ => None,
    };
    let now = time(now_ms);
    match findings.iter().filter_map(written_ms).max().filter(|last_ms| *last_ms > now_ms) {
        Some(last_ms) => format!(
            "warning: this machine's clock says {now}, which is earlier than the last write at {}. New \
             entries could get lower ids than lost ones, and a reader that resumes from a lost id would \
             skip them: correct the clock first",
            time(last_ms)
        ),
        None => format!(
            "this machine's clock says {now}: expiry, retention and dead letters will follow it alone"
        ),
    }
}

/// Says which voters of the former cluster answer. Refuses to fence a cluster that works.
async fn check_voters(
    config: &Config,
    former: &FormerCluster,
    fences: bool,
) -> Result<(), CommandError> {
    let mut answering: Vec<NodeId> = Vec::new();
    let mut unasked: Vec<NodeId> = Vec::new();
    for (node, answer) in server::former::ask_voters(config, former).await {
        match answer {
            Ok(()) => answering.push(node),
            Err(Absence::Certificate(why)) => {
                out::note(format!("the old voter node {node} runs, but cannot be asked: {why}"));
                unasked.push(node);
            }
            Err(why) => out::note(format!("the old voter node {node} does not answer: {why}")),
        }
    }
    let majority = majority_of(former.voters_count as usize);
    if fences && answering.len() < majority && answering.len() + unasked.len() >= majority {
        return Err(CommandError::request(format!(
            "a certificate is refused between this node and {}, so the old cluster may be serving, and is \
             not fenced; nothing was changed. Correct security.peer_cert and security.peer_ca, or stop the \
             old nodes",
            named("node", unasked)
        )));
    }
    if answering.is_empty() {
        return Ok(());
    }
    let is_majority = answering.len() >= majority;
    let found = format!("the old cluster answers at {}", named("node", answering));
    match (is_majority, fences) {
        (true, true) => {
            return Err(CommandError::request(format!(
                "{found}, a majority of its voters, so it is not fenced; nothing was changed. To move \
                 without a loss, use `weir node switch`. For a drill, use --drill"
            )));
        }
        (true, false) => {
            out::note(format!("{found}, a majority of its voters: it goes on serving"))
        }
        (false, _) => out::note(format!("{found}, which is no majority of its voters")),
    }
    Ok(())
}

fn danger(promotion: &Promotion) -> String {
    let node = promotion.node();
    let Some(former) = promotion.left_behind() else {
        return format!("node {node} is its cluster's only node, and gets a new cluster id");
    };
    let others = named("node", former.nodes.keys());
    let fate = if former.fence.is_some() { "will refuse all writes" } else { "must stay stopped" };
    format!("node {node} leaves its cluster for good, and {others} {fate}")
}

fn fate_of(former: &FormerCluster) -> String {
    let id = former.id;
    if former.fence.is_some() {
        format!("the old cluster {id} is fenced: its nodes refuse writes once they reach this one")
    } else {
        format!(
            "the old cluster {id} is not fenced: it accepts writes whenever a majority of it runs"
        )
    }
}

#[cfg(test)]
mod tests {
    use base::ShardId;

    use super::*;

    #[test]
    fn a_clock_that_is_earlier_than_the_last_write_of_any_shard_is_warned_of() {
        let source =
            |written_ms| Finding::Source { shard: ShardId(0), node: NodeId(1), written_ms };
        let findings = [source(1000), source(3000)];
        assert!(clock_note(2000, &findings).starts_with("warning"));
        assert!(!clock_note(3000, &findings).starts_with("warning"));
    }
}
