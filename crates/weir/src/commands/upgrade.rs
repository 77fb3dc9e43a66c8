//! `weir upgrade finish`: enables the features of a new version.

use base::Format;

use super::cluster;
use crate::cli::Finish;
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::block_on;

pub(crate) fn finish(args: &Finish) -> Result<(), CommandError> {
    let (before, format) = block_on(async {
        let client = cluster::connect(&args.cluster).await?;
        let failed = |error| cluster::failed(&args.cluster, &error);
        let before = client.brief_status().await.map_err(failed)?.format;
        Ok::<_, CommandError>((before, client.finish_upgrade().await.map_err(failed)?))
    })?;
    if Format::of(format) >= Format::NEWEST {
        out::print(format!("the upgrade is finished: the cluster uses format {format}"));
    } else if format > before {
        out::print(format!(
            "the earlier upgrade is finished: the cluster uses format {format}; run this command again when all nodes run its version"
        ));
    } else {
        // A node of an earlier version knows of no newer format, and so reports success.
        return Err(CommandError::request(format!(
            "the cluster keeps format {format}, since the node that answered runs an earlier version: upgrade it first"
        )));
    }
    Ok(())
}
