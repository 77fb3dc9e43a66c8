//! `weir upgrade finish`: enables the features of a new version.

use base::Format;

use super::cluster;
use crate::cli::Finish;
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::block_on;

pub(crate) fn finish(args: &Finish) -> Result<(), CommandError> {
    let format = block_on(async {
        let client = cluster::connect(&args.cluster).await?;
        client.finish_upgrade().await.map_err(|error| cluster::failed(&args.cluster, &error))
    })?;
    out::print(if Format::of(format) < Format::NEWEST {
        format!(
            "the earlier upgrade is finished: the cluster uses format {format}; run this command again when all nodes run its version"
        )
    } else {
        format!("the upgrade is finished: the cluster uses format {format}")
    });
    Ok(())
}
