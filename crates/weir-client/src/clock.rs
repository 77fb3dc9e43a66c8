//! Repairs a shard whose clock has run ahead of the nodes' clocks.

use weir_proto::v1;
pub use weir_proto::v1::{KeyAhead, ListKeysAheadResponse as KeysAhead};

use crate::call::method;
use crate::error::Effect;
use crate::{Client, Error};

impl Client {
    /// Sets a shard's clock back to that of the nodes, if it is far ahead. Returns the difference in
    /// milliseconds, or 0. May be repeated safely.
    ///
    /// # Errors
    /// The call fails.
    pub async fn lower_clock(&self, shard: u32) -> Result<u64, Error> {
        let request = v1::LowerClockRequest { shard };
        Ok(self.idempotent(request, method!(cluster, lower_clock)).await?.lowered_ms)
    }

    /// Lists some keys with times that [`Client::lower_clock`] leaves as they are, before or after it.
    /// Begin at position 0, and go on with [`KeysAhead::next`] until that is 0.
    ///
    /// # Errors
    /// The call fails.
    pub async fn keys_ahead(&self, shard: u32, position: u64) -> Result<KeysAhead, Error> {
        let request = v1::ListKeysAheadRequest { shard, position };
        self.unary(Effect::Read, request, method!(cluster, list_keys_ahead)).await
    }
}
