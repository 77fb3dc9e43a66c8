//! What a node's shards tell its metrics and its console, beyond their status.

use std::collections::BTreeMap;

use base::NodeId;
use bytes::Bytes;
use futures::FutureExt;
use streams::Activity;

use super::ShardService;
use crate::api::status::DiskUsage;
use crate::replica::machine::data::Data;

impl ShardService {
    /// Asks the file system, so it may block.
    pub fn disk_usage(&self) -> DiskUsage {
        let (free_bytes, size_bytes) = self.parts().common.gauge.fullest_volume();
        let storage = self.parts().groups.storage();
        DiskUsage {
            free_bytes,
            size_bytes,
            journal_bytes: storage.map_or(0, |it| it.journal().usage().bytes),
            store_bytes: storage.and_then(|it| it.store_bytes().ok()).unwrap_or(0),
        }
    }

    /// What a group has done since this node's replica loaded it; `None` if that is not in memory.
    pub fn activity_of(&self, key: &[u8], group: &[u8]) -> Option<Activity> {
        let replica = self.parts().groups.get(self.parts().common.routing.shard_of(key))?.replica;
        replica.with(|data: &mut Data| data.state().activity_of(key, group))
    }

    /// Sets what this node answers to [`ShardService::figures_of_peers`]. `source` may block.
    pub fn serve_figures(&self, source: impl Fn() -> Option<Bytes> + Send + Sync + 'static) {
        self.parts().figures.set_source(Box::new(source));
    }

    /// The figures of the peers that answer within a second; none before [`base::Feature::Console`].
    pub async fn figures_of_peers(&self) -> BTreeMap<NodeId, Bytes> {
        self.parts().figures.of_peers().boxed().await
    }
}
