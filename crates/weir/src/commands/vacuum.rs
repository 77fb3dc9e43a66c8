//! `weir vacuum`: keeps a vacuum going, and shows its progress.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{Entropy, OsEntropy};
use bytesize::ByteSize;
use tokio::time::{Instant, sleep};
use weir_client::{NodeVacuum, VacuumStage};

use super::cluster;
use crate::cli::vacuum::Vacuum;
use crate::command_error::CommandError;
use crate::out;

const ASK_EVERY: Duration = Duration::from_millis(100);

/// A long stage gets a further line this often.
const REPEAT_EVERY: Duration = Duration::from_secs(5);

pub(super) async fn run(args: &Vacuum) -> Result<(), CommandError> {
    let client = cluster::connect(&args.cluster).await?;
    let id = OsEntropy.next_u64();
    let mut shown = BTreeMap::<u64, Shown>::new();
    loop {
        let progress =
            client.vacuum(id).await.map_err(|error| cluster::failed(&args.cluster, &error))?;
        for node in &progress.nodes {
            let shown = shown.entry(node.node).or_insert_with(|| Shown::of(VacuumStage::Preparing));
            shown.update(node);
            check(node, shown.since.elapsed() >= args.wait)?;
        }
        if progress.done {
            out::print("no node's files have removed data any more");
            return Ok(());
        }
        sleep(ASK_EVERY).await;
    }
}

/// What the user has last seen of a node.
struct Shown {
    stage: VacuumStage,
    since: Instant,
    printed_at: Instant,
}

impl Shown {
    fn of(stage: VacuumStage) -> Self {
        Self { stage, since: Instant::now(), printed_at: Instant::now() }
    }

    fn update(&mut self, node: &NodeVacuum) {
        let is_new = node.stage() != self.stage;
        let is_idle =
            matches!(node.stage(), VacuumStage::Waiting | VacuumStage::Done | VacuumStage::Away);
        if is_new {
            *self = Self::of(node.stage());
        }
        if is_new || !is_idle && self.printed_at.elapsed() >= REPEAT_EVERY {
            self.printed_at = Instant::now();
            activity(node, is_new)
                .into_iter()
                .for_each(|text| out::note(format!("node {}: {text}", node.node)));
        }
    }
}

/// What a node does. At the beginning of a stage, it leaves out the figures.
fn activity(node: &NodeVacuum, is_new: bool) -> Option<String> {
    let (text, unit) = match node.stage() {
        VacuumStage::Away => ("away; waiting for it", ""),
        VacuumStage::Preparing => ("preparing", ""),
        VacuumStage::Blocks => ("blanking deleted entries", "written"),
        VacuumStage::Archive => ("rewriting the archive", "left"),
        VacuumStage::Store => ("copying the store", "left"),
        VacuumStage::Journal => ("deleting the old journal", ""),
        VacuumStage::Done => ("done", ""),
        VacuumStage::Waiting | VacuumStage::Failed | VacuumStage::Unspecified => return None,
    };
    Some(match node {
        _ if is_new => text.to_owned(),
        NodeVacuum { cause, .. } if !cause.is_empty() => format!("{text}, waiting for {cause}"),
        NodeVacuum { bytes: 0, .. } => text.to_owned(),
        NodeVacuum { bytes, .. } => format!("{text}, {} {unit}", ByteSize(*bytes)),
    })
}

/// Fails if a node has given up, or has been away for too long.
fn check(node: &NodeVacuum, is_overdue: bool) -> Result<(), CommandError> {
    let NodeVacuum { node: id, cause, .. } = node;
    let problem = match node.stage() {
        VacuumStage::Failed => format!("node {id} can't be vacuumed: {cause}"),
        VacuumStage::Away if is_overdue => {
            format!("node {id} is away: start it, or replace it if it is lost for good")
        }
        _ => return Ok(()),
    };
    Err(CommandError::machine(format!(
        "{problem}. Removed data is still on disk; run `weir vacuum` again"
    )))
}
