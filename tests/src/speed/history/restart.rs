//! What a node needs to become ready after `kill -9`, with none of its files in the page cache.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::fs::{Advice, fadvise};

use crate::cluster::Cluster;
use crate::speed::side::io_counter;
use crate::wait;

/// Long enough for a program that reads its whole history at a start.
const READY_TIMEOUT: Duration = Duration::from_secs(1800);

/// The costs of one start, until the node is ready.
pub(super) struct Restart {
    pub(super) time: Duration,
    /// The bytes that its system calls have read.
    pub(super) read_bytes: u64,
    /// The bytes that the disk has delivered, with what the kernel has read ahead.
    pub(super) disk_bytes: u64,
    pub(super) resident_bytes: u64,
}

/// Kills a follower, or the only node, and starts it again.
pub(super) fn measure(cluster: &mut Cluster) -> Result<Restart> {
    let index = (cluster.leader_of_most().unwrap_or(0) + 1) % cluster.nodes.len();
    let dir = cluster.data_dir(index);
    let node = &mut cluster.nodes[index];
    node.kill();
    drop_cached(&dir)?;

    let begin = wait::now();
    node.start()?;
    node.wait_ready(READY_TIMEOUT)?;
    let time = wait::now() - begin;

    let pid = node.pid().context("the node has ended")?;
    Ok(Restart {
        time,
        read_bytes: io_counter(pid, "rchar")?,
        disk_bytes: io_counter(pid, "read_bytes")?,
        resident_bytes: node.resident_bytes().context("the node has ended")?,
    })
}

/// Removes the files below a directory from the page cache, and leaves those of other programs.
fn drop_cached(dir: &Path) -> Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() {
            drop_cached(&entry.path())?;
        } else if kind.is_file() {
            let file = File::open(entry.path())?;
            // The kernel keeps pages that are not written yet.
            file.sync_data()?;
            fadvise(&file, 0, None, Advice::DontNeed)?;
        }
    }
    Ok(())
}
