//! Holds the lineage of this node's cluster. If the lineage names a successor, the cluster is *fenced*,
//! and must accept no writes. All code that proposes can check that here. The crate `shards` detects
//! fences, and stores them on disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::RwLock;
use shard_api::ProposeError;
use tokio::sync::watch;
use topology::lineage::Lineage;

/// Whether this node may propose writes, and the lineage from which that follows.
#[derive(Debug, Default)]
pub struct FenceGate {
    lineage: RwLock<Arc<Lineage>>,
    /// Whether the lineage has a successor. Writes check this flag so that they need not lock `lineage`.
    is_fenced: AtomicBool,
    is_asking: AtomicBool,
    pub(crate) changed: watch::Sender<()>,
}

impl FenceGate {
    pub fn lineage(&self) -> Arc<Lineage> {
        self.lineage.read().clone()
    }

    pub fn set_lineage(&self, lineage: Lineage) {
        let mut known = self.lineage.write();
        self.is_fenced.store(lineage.successor().is_some(), Ordering::Release);
        *known = Arc::new(lineage);
        self.changed.send_replace(());
    }

    /// Fails while the cluster is fenced.
    pub fn check(&self) -> Result<(), ProposeError> {
        if !self.is_fenced.load(Ordering::Acquire) {
            return Ok(());
        }
        match self.lineage.read().successor() {
            Some(successor) => Err(ProposeError::Fenced(Arc::new(successor.clone()))),
            None => Ok(()),
        }
    }

    /// Whether this node has just started, and is still asking the other members for a fence. Its
    /// proposals wait meanwhile.
    pub(crate) fn is_asking(&self) -> bool {
        self.is_asking.load(Ordering::Acquire)
    }

    pub fn set_asking(&self, is_asking: bool) {
        self.is_asking.store(is_asking, Ordering::Release);
    }
}
