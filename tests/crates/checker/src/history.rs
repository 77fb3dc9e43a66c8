//! The operations and replies that clients recorded: the checker's only input.

use std::time::Duration;

/// An entry's id.
pub type Id = (u64, u64);

/// A stream, by its index in the run.
pub type Stream = usize;

/// An entry as a client read it: its id and its unique value.
pub type ReadEntry = (Id, u64);

/// One operation, from sending the request to receiving the reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Op {
    /// Operations of one client don't overlap, except that those of one pipeline share the same
    /// `call`.
    pub client: usize,
    pub stream: Stream,
    pub call: Duration,
    pub ret: Duration,
    pub what: OpKind,
}

/// A request and its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpKind {
    /// An append of a unique value. Only appends with `once` are retried.
    Add { value: u64, once: Option<RequestId>, outcome: Outcome<Id> },
    /// The number of entries.
    Length { count: u64 },
    /// The entries from `start` on. `whole` if the reply reached the end of the stream.
    Range { start: Id, entries: Vec<ReadEntry>, whole: bool },
    /// The entries that a blocked read after an id returned. The client's next read continues
    /// there.
    Follow { after: Id, entries: Vec<ReadEntry> },
    /// Removes all entries below an id that the client had seen.
    Trim { before: Id, outcome: Outcome<u64> },
    /// Removes entries that the client had seen.
    Delete { ids: Vec<Id>, outcome: Outcome<u64> },
    /// A group's delivery to a consumer: new entries, or its unacknowledged ones.
    Deliver { consumer: usize, new: bool, entries: Vec<ReadEntry> },
    /// A claim: the entries that the consumer now has. If it may have claimed any entry and the
    /// reply was lost, the outcome is unknown and `ids` is empty.
    Claim { consumer: usize, ids: Vec<Id>, outcome: Outcome<()> },
    /// An acknowledgement, and how many of its entries were pending.
    Ack { consumer: usize, ids: Vec<Id>, outcome: Outcome<u64> },
    /// A description of the group.
    Group { last_delivered: Id, entries_read: u64 },
}

/// A description of a group at the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Group {
    pub last_delivered: Id,
    /// Number of entries up to `last_delivered`.
    pub entries_read: u64,
    pub pending: u64,
    /// Number of entries after `last_delivered`.
    pub lag: u64,
}

/// A pending entry and its delivery count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    pub id: Id,
    pub deliveries: u64,
}

/// A producer and its sequence number of an append.
pub type RequestId = (u64, u64);

/// What a client knows about a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome<T> {
    /// It happened.
    Ok(T),
    /// It certainly didn't happen.
    Fail,
    /// It may have happened, or may still happen.
    Unknown,
}

impl<T> Outcome<T> {
    /// Whether it may have happened.
    pub fn is_possible(&self) -> bool {
        !matches!(self, Self::Fail)
    }

    /// Whether it certainly happened.
    pub fn is_done(&self) -> bool {
        matches!(self, Self::Ok(_))
    }
}

/// The final state, read when there are no faults and no writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Final {
    /// The entries of each stream as each node returns them: `[node][stream]`.
    pub entries: Vec<Vec<Vec<ReadEntry>>>,
    /// The pending entries of each stream that has a group.
    pub pending: Vec<Option<Vec<Pending>>>,
    /// Each stream's group as each node describes it: `[node][stream]`. Empty if it wasn't read.
    pub groups: Vec<Vec<Option<Group>>>,
    /// For each shard, the state hashes of its replicas.
    pub hashes: Vec<(String, Vec<String>)>,
}
