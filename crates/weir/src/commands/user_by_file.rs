//! `weir user add --data-dir`: asks a running node for a user through its data directory, without a
//! login.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use base::{Clock, RealDisk, SystemClock};
use journal::guard::{DataLock, GuardError, JOURNAL_DIR};
use port_common::access::{UserReply, UserRequest};

use crate::command_error::CommandError;

const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// Returns once the cluster has the user.
pub(super) async fn add(
    dir: &Path,
    request: &UserRequest,
    timeout: Duration,
) -> Result<(), CommandError> {
    let name = dir.display();
    let journal = dir.join(JOURNAL_DIR).metadata().map_err(|error| {
        CommandError::request(format!(
            "cannot use {name} as a node's data directory: {error}; name its node.data_dir, as \
             the node's user or as root"
        ))
    })?;
    match DataLock::take_if_used(&RealDisk, dir) {
        Err(GuardError::Locked { .. }) => {}
        Err(error) => return Err(error.into()),
        Ok(_) => {
            return Err(CommandError::request(format!(
                "no node runs in {name}: start it, and a majority of its cluster"
            )));
        }
    }
    let submitted = request.submit(dir, journal.uid()).map_err(|error| {
        CommandError::request(format!(
            "cannot write to {name}: {error}; run this command as the node's user or as root"
        ))
    })?;
    let end = SystemClock.monotonic() + timeout;
    while SystemClock.monotonic() < end {
        match submitted.reply() {
            Some(UserReply::Added) => return Ok(()),
            Some(UserReply::Refused(why)) => return Err(CommandError::request(why)),
            None => tokio::time::sleep(LOOK_INTERVAL).await,
        }
    }
    Err(CommandError::machine(if submitted.is_taken() {
        format!(
            "the node in {name} has not answered, and may have added the user: repeat the command \
             with --replace"
        )
    } else {
        format!(
            "the node in {name} has not taken the request: it is still starting, or has an older \
             version of Weir"
        )
    }))
}
