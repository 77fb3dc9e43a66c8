//! The channels and patterns that one client subscribes to.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::limits;

/// What a subscription names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ChannelKind {
    Channel,
    Pattern,
    /// A channel of SSUBSCRIBE. SPUBLISH reaches only these, PUBLISH only the others.
    Sharded,
}

/// The subscriptions of one client.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    names: BTreeSet<(ChannelKind, Bytes)>,
    counts: Counts,
    bytes: usize,
}

/// The number of a client's subscriptions of each kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) channels: usize,
    pub(crate) patterns: usize,
    pub(crate) sharded: usize,
}

impl Counts {
    pub(crate) fn is_zero(self) -> bool {
        self == Self::default()
    }

    fn of(&mut self, kind: ChannelKind) -> &mut usize {
        match kind {
            ChannelKind::Channel => &mut self.channels,
            ChannelKind::Pattern => &mut self.patterns,
            ChannelKind::Sharded => &mut self.sharded,
        }
    }

    /// The count in the confirmation of a subscription. Channels and patterns are counted together.
    pub(crate) fn confirmed(self, kind: ChannelKind) -> usize {
        match kind {
            ChannelKind::Channel | ChannelKind::Pattern => self.channels + self.patterns,
            ChannelKind::Sharded => self.sharded,
        }
    }
}

impl Subscriptions {
    pub(crate) fn counts(&self) -> Counts {
        self.counts
    }

    /// The names of one kind.
    pub(crate) fn names(&self, wanted: ChannelKind) -> Vec<Bytes> {
        let names = self.names.iter().filter(|(kind, _)| *kind == wanted);
        names.map(|(_, name)| name.clone()).collect()
    }

    /// Whether all these names fit into [`limits::SUBSCRIPTIONS_BYTES_MAX`] beside the present ones.
    pub(crate) fn has_room_for(&self, kind: ChannelKind, names: &[Bytes]) -> bool {
        let wanted: BTreeSet<_> = names.iter().map(|name| (kind, name.clone())).collect();
        let new_bytes: usize = wanted.difference(&self.names).map(bytes).sum();
        self.bytes + new_bytes <= limits::SUBSCRIPTIONS_BYTES_MAX
    }

    /// Returns whether the subscription is new.
    pub(super) fn add(&mut self, subscription: &(ChannelKind, Bytes)) -> bool {
        if self.names.contains(subscription) {
            return false;
        }
        self.bytes += bytes(subscription);
        self.names.insert(subscription.clone());
        *self.counts.of(subscription.0) += 1;
        true
    }

    /// Returns whether the client had this subscription.
    pub(super) fn remove(&mut self, subscription: &(ChannelKind, Bytes)) -> bool {
        let removed = self.names.remove(subscription);
        if removed {
            self.bytes -= bytes(subscription);
            *self.counts.of(subscription.0) -= 1;
        }
        removed
    }

    /// Removes all subscriptions and returns them.
    pub(super) fn take(&mut self) -> BTreeSet<(ChannelKind, Bytes)> {
        std::mem::take(self).names
    }
}

fn bytes((_, name): &(ChannelKind, Bytes)) -> usize {
    name.len() + limits::SUBSCRIPTION_OVERHEAD_BYTES
}
