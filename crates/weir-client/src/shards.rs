//! Splits of shards. Each method returns when the request is recorded; the cluster then works in
//! the background, as [`Client::status`] shows.

use weir_proto::v1;
pub use weir_proto::v1::{ShardSlots, Split};

use crate::call::method;
use crate::{Client, Error};

impl Client {
    /// Begins to split a shard, and returns the id of the new shard, which gets the slots from
    /// `slot` to the shard's last. May be repeated safely.
    ///
    /// # Errors
    /// The cluster refuses the split, or the call fails.
    pub async fn split_shard(&self, shard: u32, slot: u32) -> Result<u32, Error> {
        let request = v1::SplitShardRequest { shard, slot };
        Ok(self.idempotent(request, method!(cluster, split_shard)).await?.new_shard)
    }

    /// Cancels the split that is under way.
    ///
    /// # Errors
    /// The shard has been cut already, or the call fails.
    pub async fn cancel_split(&self) -> Result<(), Error> {
        self.idempotent(v1::CancelSplitRequest {}, method!(cluster, cancel_split)).await.map(drop)
    }
}
