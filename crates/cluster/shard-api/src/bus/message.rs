//! What the buses of a cluster send to each other.

use base::ShardId;
use bytes::Bytes;
use streams::scripting::Message;

/// A message for subscribers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// One of the constants of this type, or a number from a newer version of Weir.
    pub class: u8,
    pub channel: Bytes,
    pub payload: Bytes,
}

impl Notice {
    pub const CHANNEL: u8 = 1;
    pub const SHARDED: u8 = 2;
    /// A keyspace event; the notice's channel is the key.
    pub const EVENT: u8 = 3;
}

impl From<Message> for Notice {
    /// Copies the texts: slices would keep their whole request in memory while a subscriber is slow.
    fn from(message: Message) -> Self {
        Self {
            class: if message.is_sharded { Self::SHARDED } else { Self::CHANNEL },
            channel: Bytes::copy_from_slice(&message.channel),
            payload: Bytes::copy_from_slice(&message.payload),
        }
    }
}

/// The place of a script's message in the log of its shard. It is the same on all replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessagePosition {
    pub shard: ShardId,
    pub index: u64,
    /// Counts the messages of one log entry.
    pub ordinal: u32,
}

/// What a node sends to the subscribers of its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BusMessage {
    /// A message of PUBLISH, or a keyspace event.
    Plain(Notice),
    /// A script's message, from the leader that has proposed the script.
    OfScript(MessagePosition, Notice),
    /// The receiver is about to get the replies to scripts whose messages end at this position.
    Answered(MessagePosition),
    /// The sender's later plain messages must not overtake the message at this position.
    Barrier(MessagePosition),
}
