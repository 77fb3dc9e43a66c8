//! Checks a node's archive of old entries, and removes ("writes off") entries that every replica has
//! lost. Each method concerns the node that answers, so call it through [`Client::only`].

use weir_proto::v1;
pub use weir_proto::v1::{LostEntries, ScrubCursor, ScrubResponse as Scrubbed};

use crate::call::method;
use crate::error::Effect;
use crate::{Client, Error};

impl Client {
    /// Checks the next few megabytes of the archive. Begin with `None`, and go on with
    /// [`Scrubbed::next`] until that is `None`.
    ///
    /// # Errors
    /// If the call fails.
    pub async fn scrub(&self, from: Option<ScrubCursor>) -> Result<Scrubbed, Error> {
        self.unary(Effect::Read, v1::ScrubRequest { from }, method!(cluster, scrub)).await
    }

    /// Returns the entries that [`Client::write_off`] would remove.
    ///
    /// # Errors
    /// A replica has not confirmed the loss, or the call fails.
    pub async fn lost_entries(&self) -> Result<Vec<LostEntries>, Error> {
        let request = v1::WriteOffRequest { dry_run: true };
        Ok(self.unary(Effect::Read, request, method!(cluster, write_off)).await?.lost)
    }

    /// Removes the entries that the node and every other replica have lost, and returns them. May be
    /// repeated safely.
    ///
    /// # Errors
    /// A replica has not confirmed the loss, or the call fails.
    pub async fn write_off(&self) -> Result<Vec<LostEntries>, Error> {
        let request = v1::WriteOffRequest { dry_run: false };
        Ok(self.idempotent(request, method!(cluster, write_off)).await?.lost)
    }
}
