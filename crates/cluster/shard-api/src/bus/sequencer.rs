//! Chooses the order in which one node delivers notices. It does no I/O: its methods return the notices
//! to deliver. `docs/internals/design/scripts.md` has the design.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use base::{NodeId, ShardId};
use tokio::time::Instant;

use super::message::{BusMessage, MessagePosition, Notice};

/// How long a barrier waits for a script's message before the message counts as lost. This is longer than a
/// failover takes.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// A wait also ends when one sender's held notices reach this size, which is half of a link's queue.
const HELD_BYTES_MAX: usize = 8 << 20;

/// A barrier older than this is not sent. The messages that it waits for arrived long ago, and a node that has
/// started since then would never receive them.
const BARRIER_AGE_MAX: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Sequencer {
    /// The last message of each shard that was delivered or given up.
    passed: Positions,
    /// The shards of which this process has had a message from a leader. For any other shard, the
    /// node's replica may be replaying old log entries.
    live: BTreeSet<ShardId>,
    /// The barriers to send before this node's next plain message, each with the time of its reply.
    unsent_barriers: BTreeMap<ShardId, (MessagePosition, Instant)>,
    /// The notices and barriers that are held back, by sender. Between calls to the sequencer, each queue
    /// begins with a barrier that still waits for its message.
    held: BTreeMap<NodeId, HeldQueue>,
}

impl Sequencer {
    pub(super) fn passed(&self, shard: ShardId) -> Option<MessagePosition> {
        self.passed.0.get(&shard).copied()
    }

    /// The messages to broadcast for a plain notice: the recent unsent barriers, followed by the notice.
    pub(super) fn outgoing(&mut self, notice: Notice, now: Instant) -> Vec<BusMessage> {
        let barriers = std::mem::take(&mut self.unsent_barriers).into_values();
        let recent = barriers.filter(|(_, answered_at)| now < *answered_at + BARRIER_AGE_MAX);
        recent
            .map(|(position, _)| BusMessage::Barrier(position))
            .chain([BusMessage::Plain(notice)])
            .collect()
    }

    pub(super) fn receive(
        &mut self,
        from: NodeId,
        message: BusMessage,
        now: Instant,
    ) -> Vec<Notice> {
        match message {
            BusMessage::Plain(notice) if !self.held.contains_key(&from) => vec![notice],
            BusMessage::Plain(notice) => self.hold(from, Held::Notice(notice)),
            BusMessage::Barrier(position) => {
                self.hold(from, Held::Barrier { position, deadline: now + WAIT_MAX })
            }
            BusMessage::OfScript(position, notice) => {
                self.live.insert(position.shard);
                self.applied(position, notice)
            }
            BusMessage::Answered(position) => {
                let barrier = self.unsent_barriers.entry(position.shard).or_insert((position, now));
                *barrier = (position, now).max(*barrier);
                Vec::new()
            }
        }
    }

    /// Handles a script's message that this node's replica has applied, and returns the notices to deliver.
    /// This delivers the message even if the leader failed before sending it.
    pub(super) fn applied(&mut self, position: MessagePosition, notice: Notice) -> Vec<Notice> {
        if !self.live.contains(&position.shard) || self.passed.includes(position) {
            return Vec::new();
        }
        self.passed.raise(position);
        std::iter::once(notice).chain(self.release(None)).collect()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let deadline_of = |queue: &HeldQueue| match queue.items.front()? {
            Held::Barrier { deadline, .. } => Some(*deadline),
            Held::Notice(_) => None,
        };
        self.held.values().filter_map(deadline_of).min()
    }

    pub(super) fn expire(&mut self, now: Instant) -> Vec<Notice> {
        self.release(Some(now))
    }

    fn hold(&mut self, from: NodeId, item: Held) -> Vec<Notice> {
        let queue = self.held.entry(from).or_default();
        queue.bytes += item.bytes();
        queue.items.push_back(item);
        self.release(None)
    }

    /// Takes the notices that no barrier holds back any more. With `now`, overdue barriers end, too.
    fn release(&mut self, now: Option<Instant>) -> Vec<Notice> {
        let mut released = Vec::new();
        for queue in self.held.values_mut() {
            while let Some(item) = queue.items.pop_front_if(|item| {
                queue.bytes > HELD_BYTES_MAX || item.may_leave(&self.passed, now)
            }) {
                queue.bytes -= item.bytes();
                match item {
                    Held::Barrier { position, .. } => self.passed.raise(position),
                    Held::Notice(notice) => released.push(notice),
                }
            }
        }
        self.held.retain(|_, queue| !queue.items.is_empty());
        released
    }
}

/// The greatest position of each shard.
#[derive(Default)]
struct Positions(BTreeMap<ShardId, MessagePosition>);

impl Positions {
    fn includes(&self, position: MessagePosition) -> bool {
        self.0.get(&position.shard) >= Some(&position)
    }

    fn raise(&mut self, position: MessagePosition) {
        if !self.includes(position) {
            self.0.insert(position.shard, position);
        }
    }
}

#[derive(Default)]
struct HeldQueue {
    items: VecDeque<Held>,
    bytes: usize,
}

enum Held {
    Barrier { position: MessagePosition, deadline: Instant },
    Notice(Notice),
}

impl Held {
    fn may_leave(&self, passed: &Positions, now: Option<Instant>) -> bool {
        match self {
            Self::Barrier { position, deadline } => {
                passed.includes(*position) || now >= Some(*deadline)
            }
            Self::Notice(_) => true,
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Barrier { .. } => size_of::<Self>(),
            Self::Notice(notice) => size_of::<Self>() + notice.channel.len() + notice.payload.len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::BusMessage::{Barrier, OfScript, Plain};
    use super::*;

    const LEADER: NodeId = NodeId(1);
    const OTHER: NodeId = NodeId(2);

    fn at(index: u64) -> MessagePosition {
        MessagePosition { shard: ShardId(0), index, ordinal: 0 }
    }

    fn notice(text: &'static str) -> Notice {
        Notice { class: Notice::CHANNEL, channel: "c".into(), payload: text.into() }
    }

    #[test]
    fn a_replay_publishes_nothing_and_of_two_copies_the_first_is_delivered() {
        let now = Instant::now();
        let mut node = Sequencer::default();
        assert_eq!(node.applied(at(1), notice("replayed")), []);
        assert_eq!(node.receive(LEADER, OfScript(at(3), notice("a")), now), [notice("a")]);
        assert_eq!(node.applied(at(2), notice("replayed")), []);
        assert_eq!(node.applied(at(3), notice("a")), []);
        assert_eq!(node.applied(at(4), notice("b")), [notice("b")]);
        assert_eq!(node.receive(LEADER, OfScript(at(4), notice("b")), now), []);
    }

    #[test]
    fn a_barrier_holds_only_its_sender_and_gives_up_a_message_that_is_overdue() {
        let now = Instant::now();
        let mut node = Sequencer::default();
        for message in [Barrier(at(1)), Plain(notice("b")), Barrier(at(2)), Plain(notice("d"))] {
            assert_eq!(node.receive(OTHER, message, now), []);
        }
        assert_eq!(node.receive(LEADER, Plain(notice("free")), now), [notice("free")]);
        assert_eq!(node.receive(LEADER, OfScript(at(1), notice("a")), now), ["a", "b"].map(notice));
        assert_eq!(node.expire(now), []);
        assert_eq!(node.expire(node.next_deadline().unwrap()), [notice("d")]);
        assert_eq!(node.receive(LEADER, OfScript(at(2), notice("c")), now), []);
    }

    #[test]
    fn a_barrier_holds_a_bounded_number_of_bytes() {
        let now = Instant::now();
        let mut node = Sequencer::default();
        node.receive(OTHER, Barrier(at(1)), now);
        let delivered = (0..200_000).flat_map(|_| node.receive(OTHER, Plain(notice("")), now));
        assert_eq!(delivered.count(), 200_000);
    }
}
