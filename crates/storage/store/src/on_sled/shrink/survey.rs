//! Counts the bytes of all live parts, in steps. Checkpoints go on meanwhile, so the result is an
//! estimate.

use std::collections::BTreeMap;

use base::ShardId;

use super::walk::Walk;
use crate::api::Error;
use crate::on_sled::write::ShardWriter;

#[derive(Debug, Default)]
pub(super) struct Survey {
    walks: BTreeMap<ShardId, Walk>,
    live_bytes: u64,
}

impl Survey {
    /// Measures the next batch of the store's live parts. Returns their total size once all are
    /// measured.
    pub(super) fn step(
        &mut self,
        shards: &BTreeMap<ShardId, ShardWriter>,
    ) -> Result<Option<u64>, Error> {
        for (id, writer) in shards {
            let walk = self.walks.entry(*id).or_default();
            if *walk != Walk::End {
                let parts = walk.next(writer.shard(), |_, _| false)?;
                self.live_bytes += parts.iter().map(|part| part.bytes).sum::<u64>();
                return Ok(None);
            }
        }
        Ok(Some(self.live_bytes))
    }
}
