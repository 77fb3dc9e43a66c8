//! Carries the bulletins and beats from which nodes judge their health, and keeps this node's view for all
//! that read it. It judges nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use topology::health::{Bulletin, Health, LinkFault, LinkSample, Shedding};
use transport::{Lane, Message};

use super::violation::Violation;
use super::{Router, kind};

/// The head of a large beat. It fills whole packets, jumbo frames too.
static PADDING: [u8; 16 << 10] = [0; _];

#[derive(Default)]
pub(super) struct HealthState {
    /// The beats and bulletins received from each peer since the last sample. Lists only peers that send beats
    /// on their current connection.
    pub(super) arrivals: Mutex<BTreeMap<NodeId, LinkSample>>,
    view: Mutex<Arc<Health>>,
    shedding: watch::Sender<Shedding>,
}

impl Router {
    /// The view as of the last sample.
    pub fn health(&self) -> Arc<Health> {
        self.health.view.lock().clone()
    }

    pub fn shedding(&self) -> watch::Receiver<Shedding> {
        self.health.shedding.subscribe()
    }

    pub fn set_health(&self, health: Health, shedding: Shedding) {
        *self.health.view.lock() = Arc::new(health);
        if *self.health.shedding.borrow() != shedding {
            self.health.shedding.send_replace(shedding);
            // Every route watches the reports.
            self.reports.send_modify(|_| ());
        }
    }

    /// Whether a long log entry is being applied, which explains any silence of a peer.
    pub fn is_silence_expected(&self) -> bool {
        self.grace_period.lasts()
    }

    /// Takes what has arrived from a peer; `None` if it is not connected.
    pub fn sample_link(&self, peer: NodeId) -> Option<LinkSample> {
        let arrived = self.health.arrivals.lock().get_mut(&peer).map(std::mem::take);
        let sample = match arrived {
            Some(arrived) => LinkSample { received: self.link.received_bytes(peer), ..arrived },
            None => LinkSample::default(),
        };
        self.is_connected(peer).then_some(sample)
    }

    /// Sends a bulletin on one connection to a peer, and a beat on the other.
    pub fn send_bulletin(&self, peer: NodeId, bulletin: &Bulletin) {
        let send = |lane, kind, head| {
            drop(self.link.send(peer, lane, Message { kind, head, ..Message::default() }));
        };
        let has_stalled =
            self.health().link_fault(self.me().node, peer) == Some(LinkFault::Stalled);
        send(Lane::Urgent, kind::BULLETIN, bulletin.encode().into());
        send(Lane::Log, kind::BEAT, Bytes::from_static(if has_stalled { &PADDING } else { &[] }));
    }

    pub(super) fn deliver_bulletin(&self, from: NodeId, head: &[u8]) -> Result<(), Violation> {
        let bulletin = Bulletin::decode(head).ok_or(Violation::MalformedReport)?;
        self.health.arrivals.lock().entry(from).or_default().bulletin = Some(bulletin);
        Ok(())
    }

    pub(super) fn deliver_beat(&self, from: NodeId, head: &[u8]) {
        self.health.arrivals.lock().entry(from).or_default().has_large_beat |= !head.is_empty();
    }
}
