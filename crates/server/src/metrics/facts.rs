//! What a node is asked for once for each page of metrics.

use shards::problem::Diagnosis;
use shards::{ClusterView, DiskUsage, NodeStatus, ShardService, ShardStatus};

/// The state of a node at one moment.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    pub(crate) status: NodeStatus,
    pub(crate) diagnosis: Diagnosis,
    pub(crate) disk: DiskUsage,
    pub(crate) logins_failed: u64,
}

impl Facts {
    /// Without the logins, which only the ports know. It blocks while a shard loads a snapshot.
    pub(crate) fn of(node: &ShardService) -> Self {
        Self {
            status: node.outline(),
            diagnosis: node.diagnosis(),
            disk: node.disk_usage(),
            logins_failed: 0,
        }
    }

    /// The data shards that this node leads. Figures of a whole shard come from there alone, so that
    /// they can be added up.
    pub(super) fn led(&self) -> impl Iterator<Item = &ShardStatus> {
        let me = Some(self.status.node);
        self.status.shards.iter().filter(move |it| it.leader == me && !it.shard.is_meta())
    }
}

/// The resident memory of the process, on Linux.
pub(crate) fn resident_bytes() -> u64 {
    const PAGE_BYTES: u64 = 4096;
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages = statm.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok());
    pages.unwrap_or(0) * PAGE_BYTES
}
