//! `weir unfence`: lifts the fence of a running cluster, or of a stopped node.

use base::RealDisk;
use shards::Unfenced;

use super::cluster::{self, Choice};
use super::{server, stopped};
use crate::cli::{Cluster, Unfence};
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::block_on;

const AT_PROMOTED_NODE: &str =
    "stop the promoted node, and run `weir unfence --config` with its file";

pub(crate) fn run(args: &Unfence) -> Result<(), CommandError> {
    let Some(path) = &args.config else { return block_on(lift_running(&args.cluster)) };
    let dir = server::load(path)?.node.data_dir;
    stopped::act_as_owner(&dir)?;
    match shards::lift_fence(&RealDisk, &dir)? {
        Some(Unfenced::Lifted { successor }) => report_lifted(&successor.to_string()),
        Some(Unfenced::Withdrawn { former }) => {
            out::print(format!(
                "the fence is withdrawn: this node no longer fences cluster {former}"
            ));
            out::note(
                "if that cluster has learnt of the fence already, run `weir unfence` there, too",
            );
        }
        None => report_not_fenced(),
    }
    Ok(())
}

async fn lift_running(args: &Cluster) -> Result<(), CommandError> {
    let failed = |error| cluster::failed(args, &error);
    let (client, others) = cluster::connect_choosing(args, Choice::Fenced).await?;
    if let Some(successor) = client.lift_fence().await.map_err(failed)? {
        report_lifted(&successor);
    } else if let Some(successor) = others.first() {
        return Err(CommandError::request(format!(
            "the fence of {} has not arrived yet, and still can: {AT_PROMOTED_NODE}",
            successor.describe()
        )));
    } else if let Some(former) =
        client.brief_status().await.map_err(failed)?.fenced_cluster_ids.last()
    {
        out::print(format!(
            "this node is not fenced, but its cluster still fences cluster {former}"
        ));
        out::note(format!(
            "run this command at that cluster. If the fence has not arrived there, {AT_PROMOTED_NODE}"
        ));
    } else {
        report_not_fenced();
    }
    Ok(())
}

fn report_lifted(successor: &str) {
    out::print("the fence is lifted, and this node tells the others of its cluster");
    out::note(format!(
        "cluster {successor} accepts writes too: stop it, or keep clients away from it"
    ));
}

fn report_not_fenced() {
    out::print("this node is not fenced");
    out::note(format!(
        "after `weir promote --fence`, a fence can still arrive. To prevent that, {AT_PROMOTED_NODE}"
    ));
}
