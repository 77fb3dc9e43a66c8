//! Which nodes are standbys, and how far behind they say that they are.

use std::time::Duration;

use base::NodeId;
use topology::Nodes;

use super::Router;

impl Router {
    /// Sets the standby nodes whose votes no Raft group relies on.
    pub fn set_standbys(&self, standbys: Nodes) {
        *self.standbys.write() = standbys;
    }

    pub fn is_standby(&self, node: NodeId) -> bool {
        self.standbys.read().contains(&node)
    }

    /// How far a standby is behind, computed from its last report and its own clock. The lag therefore
    /// grows while the standby is silent.
    pub fn reported_lag(&self, standby: NodeId) -> Option<Duration> {
        let complete_ms = self.reports.borrow().get(&standby)?.complete_ms?;
        let now_ms = self.peer(standby).clock_ms(self.clock.monotonic())?;
        Some(Duration::from_millis(now_ms.saturating_sub(complete_ms)))
    }
}
