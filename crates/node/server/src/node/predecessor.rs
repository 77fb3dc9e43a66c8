//! Waits until a killed process has released this node's ports and data directory. `kill -9` returns
//! before that: the kernel first frees the process's memory, and lets its syncs end.
//!
//! It keeps nothing and reports no failure. What stays taken is refused where the node needs it.

use std::net::SocketAddr;
use std::time::Duration;

use base::Disk;
use journal::guard::{DataLock, GuardError};
use node_config::{Config, Listen};

use crate::ports;

/// The longest wait for another process to release the ports and the data directory, at the default timeouts. A
/// process that still holds them is reported after this time.
const WAIT_MAX: Duration = Duration::from_secs(5);

const CHECK_EVERY: Duration = Duration::from_millis(50);

/// Returns once the ports and the lock are free, or the wait has lasted too long.
pub(super) fn wait_for_end(config: &Config, disk: &dyn Disk) {
    let limit = shards::timeout_scale(config.cluster.election.1).apply(WAIT_MAX);
    for attempt in 0..limit.as_millis() / CHECK_EVERY.as_millis() {
        let Some(taken) = first_taken(config, disk) else { return };
        if attempt == 0 {
            let seconds = limit.as_secs();
            tracing::info!("waiting up to {seconds} s for another process to release {taken}");
        }
        std::thread::sleep(CHECK_EVERY);
    }
}

/// Names a port or the lock if another process has it.
fn first_taken(config: &Config, disk: &dyn Disk) -> Option<String> {
    if let Some(address) = addresses(&config.node.listen).find(|it| ports::is_in_use(*it)) {
        return Some(address.to_string());
    }
    match DataLock::take_if_used(disk, &config.node.data_dir) {
        Err(GuardError::Locked { file }) => Some(file.display().to_string()),
        Ok(_) | Err(_) => None,
    }
}

fn addresses(listen: &Listen) -> impl Iterator<Item = SocketAddr> {
    let Listen { resp, resp_cluster, grpc, peer, http, outside } = listen;
    let outside = [outside.resp, outside.resp_cluster, outside.grpc].into_iter().flatten();
    [*resp, *resp_cluster, *grpc, *peer, *http].into_iter().chain(outside)
}
