//! What a command reads, adds and costs, as its row describes it without a state. The folder `machine` turns each
//! description into figures. Only [`Reads`] and [`Visits`] are mere hints: the others decide what `apply` does, so they
//! never change for a released command without a [`Behaviour`](crate::Behaviour).

use base::EntryId;
use bytes::Bytes;

use super::{Appends, CollectionCommand, DeliveryCommand, Step, Trim};
use crate::api::delivery::{Action, Token};
use crate::api::key::ExpireTime;
use crate::api::policy::{RedriveRange, Retention};
use crate::api::restore::Piece;
use crate::api::scripting::Script;
use crate::api::string::StringCommand;

#[derive(Clone, Copy, Default)]
pub(crate) struct Costs<'a> {
    pub(crate) reads: Reads<'a>,
    pub(crate) adds: Adds<'a>,
    pub(crate) work: Work<'a>,
    pub(crate) steps: CallSteps<'a>,
    pub(crate) returns: Returns<'a>,
    pub(crate) visits: Visits<'a>,
    /// Whether the entries that earlier steps of a transaction have read are sure to outlast the command.
    pub(crate) keeps_entries: bool,
}

/// The sealed blocks that a command reads. Unless it names others, they are those of its first key.
#[derive(Clone, Copy, Default)]
pub(crate) enum Reads<'a> {
    #[default]
    Nothing,
    Entries(&'a [EntryId]),
    AllBlocks,
    Trim(&'a Trim),
    TrimAfterAppend(&'a Trim),
    /// What a retention removes below an id.
    Retained(&'a Retention, &'a EntryId),
    Delivered(&'a DeliveryCommand),
    /// These entries, and those whose ordering keys the group doesn't know yet.
    Due {
        group: &'a Bytes,
        ids: &'a [EntryId],
    },
    /// Those of these entries that become dead letters.
    Released(&'a [EntryId]),
    /// The entry of a group's job, and the dead letters among which it may be.
    Cancelled(&'a Bytes, EntryId),
    Settled(&'a [(Token, Action)]),
    /// Dead letters, and the entries that they came from.
    Redriven(&'a Bytes, &'a [EntryId]),
    RedrivenRange(&'a RedriveRange),
    /// The entry at which a group stands.
    Position(&'a Bytes),
    /// The entry to which a group moves, if it has MAXBACKLOG.
    Seek(&'a Bytes, &'a EntryId),
    Steps(&'a [Step]),
    /// Only the calls of a script, or each of several joined appends, can tell.
    Unknown,
}

/// What a command adds to the memory of its shard.
#[derive(Clone, Copy, Default)]
pub(crate) enum Adds<'a> {
    #[default]
    Nothing,
    /// About as much as the command carries.
    Arguments,
    DueEntries,
    Redriven,
    Group {
        key: &'a Bytes,
        group: &'a Bytes,
    },
    Consumer(Member<'a>),
    Delivered(&'a DeliveryCommand),
    /// A policy, a pause or a retention can keep a stream in memory.
    Policy(&'a Bytes),
    Retention(&'a Bytes),
    /// A group remembers a cancelled job until it has passed it.
    Cancelled(&'a Bytes),
    Strings(&'a StringCommand),
    Elements(&'a Bytes, &'a CollectionCommand),
    /// Elements that are in memory already, under another key.
    MovedElements(&'a CollectionCommand),
    Copy {
        key: &'a Bytes,
        to: &'a Bytes,
    },
    Piece(&'a Piece),
}

/// The items that a command counts against the budget of its log entry. Its events count, too, unless noted.
#[derive(Clone, Copy, Default)]
pub(crate) enum Work<'a> {
    #[default]
    Constant,
    /// Not even its events: whether a joined append is applied alone depends on what the replica has evicted.
    Append,
    Named(usize),
    /// The count in the reply, in place of the events.
    InReply,
    /// The pending and blocked entries of a group.
    Group {
        key: &'a Bytes,
        group: &'a Bytes,
    },
    /// These keys, and the pending and blocked entries of their groups.
    Keys(&'a [Bytes]),
    Elements(&'a CollectionCommand),
}

/// What a script pays for a command, beyond an ordinary call.
#[derive(Clone, Copy, Default)]
pub(crate) enum CallSteps<'a> {
    #[default]
    Nothing,
    Changes(usize),
    Timetable,
    Blocked {
        key: &'a Bytes,
        group: &'a Bytes,
    },
    Trim(&'a Bytes, &'a Trim),
    Delivered(&'a DeliveryCommand),
    Elements(&'a CollectionCommand),
    Strings(&'a StringCommand),
}

/// The data that a command returns or copies.
#[derive(Clone, Copy, Default)]
pub(crate) enum Returns<'a> {
    #[default]
    Little,
    Delivered(&'a DeliveryCommand),
    Elements(&'a CollectionCommand),
    Strings,
    /// A later step may read all of the key under its new name.
    WholeKey(&'a Bytes),
    Steps(&'a [Step]),
    Script(&'a Script),
}

/// The keys whose groups a command may walk through, however large they are. Followers wait longer for a leader
/// that applies such a command.
#[derive(Clone, Copy, Default)]
pub(crate) enum Visits<'a> {
    #[default]
    Nothing,
    OwnKeys,
    OwnKeysIfPast(&'a ExpireTime),
    Key(&'a Bytes),
    ExpiredKeys,
    AllKeys,
    Trim(&'a Bytes, &'a Trim),
    JoinedTrims(&'a Appends),
    Script(&'a Script),
}
/// A consumer of a group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Member<'a> {
    pub(crate) key: &'a Bytes,
    pub(crate) group: &'a Bytes,
    pub(crate) consumer: &'a Bytes,
}
