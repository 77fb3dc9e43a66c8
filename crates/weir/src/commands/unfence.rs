//! `weir unfence`: lifts the fence of a running cluster, or of a stopped node.

use base::RealDisk;

use super::cluster::{self, Choice};
use super::server;
use crate::cli::{Cluster, Unfence};
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::block_on;

pub(crate) fn run(args: &Unfence) -> Result<(), CommandError> {
    let successor = match &args.config {
        Some(path) => {
            let dir = server::load(path)?.node.data_dir;
            shards::lift_fence(&RealDisk, &dir)?.map(|it| it.cluster.to_string())
        }
        None => block_on(lift_running(&args.cluster))?,
    };
    match successor {
        Some(successor) => {
            out::print("the fence is lifted, and this node tells the others of its cluster");
            out::note(format!(
                "cluster {successor} accepts writes too: stop it, or keep clients away from it"
            ));
        }
        None => out::print("this node is not fenced"),
    }
    Ok(())
}

async fn lift_running(args: &Cluster) -> Result<Option<String>, CommandError> {
    let (client, _) = cluster::connect_choosing(args, Choice::Fenced).await?;
    client.lift_fence().await.map_err(|error| cluster::failed(args, &error))
}
