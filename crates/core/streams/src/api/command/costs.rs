//! What a command reads, adds and costs, as its row describes it without a state. The folder `machine` turns each
//! description into figures. Only [`Reads`] and [`Visits`] are mere hints: the others decide what `apply` does, so they
//! never change for a released command without a [`Behaviour`](crate::Behaviour). A wrong [`Returns`], [`Adds`] or
//! [`Visits`] can end a node, so these have no default. `tests/shard/backlogs` measures each row.

use base::EntryId;
use bytes::Bytes;

use super::{Appends, CollectionCommand, DeliveryCommand, Nack, Step, Trim};
use crate::api::delivery::{Action, Token};
use crate::api::jobs::JobName;
use crate::api::key::ExpireTime;
use crate::api::policy::{Policy, PolicyPatch, RedriveRange, Retention};
use crate::api::restore::Piece;
use crate::api::scripting::Script;
use crate::api::string::StringCommand;

#[derive(Clone, Copy)]
pub(crate) struct Costs<'a> {
    pub(crate) reads: Reads<'a>,
    pub(crate) adds: Adds<'a>,
    pub(crate) work: Work<'a>,
    pub(crate) steps: CallSteps<'a>,
    pub(crate) returns: Returns<'a>,
    pub(crate) visits: Visits<'a>,
    /// The entries of its first key that the command may delete.
    pub(crate) deletes: &'a [EntryId],
    /// Whether the entries that earlier steps of a transaction have read are sure to outlast the command.
    pub(crate) keeps_entries: bool,
}

/// The sealed blocks that a command reads. Unless it names others, they are those of its first key.
#[derive(Clone, Copy)]
pub(crate) enum Reads<'a> {
    Nothing,
    Entries(&'a [EntryId]),
    AllBlocks,
    Trim(&'a Trim),
    TrimAfterAppend(&'a Trim),
    /// What a retention removes below an id.
    Retained(&'a Retention, &'a EntryId),
    Delivered(&'a DeliveryCommand),
    /// These entries, those whose ordering keys the group doesn't know yet, and the late ones ahead of it.
    Due {
        group: &'a Bytes,
        ids: &'a [EntryId],
    },
    /// Those of these entries that become dead letters.
    Released(&'a [EntryId]),
    /// The entry of a group's job, and the dead letters among which it may be.
    Cancelled(&'a Bytes, &'a JobName),
    CancelledMany(&'a Bytes, &'a [EntryId]),
    /// The first entries of a dead-letter stream that its index lacks.
    Unindexed,
    /// The last entry of a stream that is renamed, and [`Reads::Unindexed`] if that is a dead letter.
    Renamed,
    Settled(&'a [(Token, Action)]),
    /// Dead letters, and the entries that they came from.
    Redriven(&'a Bytes, &'a [EntryId]),
    RedrivenRange(&'a RedriveRange),
    /// The entry at which a group stands, and the last one that is late by a new STARTWITHIN.
    Position {
        group: &'a Bytes,
        start_within_ms: Option<u64>,
    },
    /// The entry to which a group moves, if it has MAXBACKLOG.
    Seek(&'a Bytes, &'a EntryId),
    Steps(&'a [Step]),
    /// Only the calls of a script, or each of several joined appends, can tell.
    Unknown,
}

/// What a command adds to the memory of its shard. A group is one of the command's first key.
#[derive(Clone, Copy)]
pub(crate) enum Adds<'a> {
    Nothing,
    /// About as much as the command carries.
    Arguments,
    /// Appends that are checked one by one.
    Appends,
    /// What the command carries, in rewritten pages of the timetable.
    Scheduled,
    DueEntries,
    /// Up to so many dead letters become pending.
    Redriven(usize),
    /// Up to so many jobs end, and a group with KEEPOUTCOMES records that.
    Outcomes(&'a Bytes, usize),
    /// The saved value that the command carries. The leader's restriction keeps it from being stored.
    Saved,
    /// Outcomes, reasons, saved values and dead letters.
    Settled(&'a Bytes, &'a [(Token, Action)]),
    /// Reasons and dead letters, and with FORCE pending entries.
    Released(&'a Nack),
    /// Up to so many dead letters, and the keys that the group has yet to read.
    Upkeep(&'a Bytes, usize),
    /// Rewritten pages of the timetable, for so many scheduled entries or outcomes that are removed.
    Pages(usize),
    /// So many pending entries move within the indexes of their group.
    Moves(usize),
    /// The list of the elements that are removed, while the command runs.
    Removal(&'a CollectionCommand),
    Group {
        key: &'a Bytes,
        group: &'a Bytes,
    },
    Consumer(Member<'a>),
    Delivered(&'a DeliveryCommand),
    /// A policy, a pause or a retention can keep a stream in memory. New ORDERBY, FAIRBY or PRIORITYBY fields also sort
    /// all unfinished jobs into new queues.
    Policy {
        key: &'a Bytes,
        group: &'a Bytes,
        change: PolicyChange<'a>,
    },
    Pause(&'a Bytes),
    Retention(&'a Bytes),
    /// A group remembers a cancelled job until it has passed it, and may record its outcome.
    Cancelled {
        key: &'a Bytes,
        group: &'a Bytes,
        count: usize,
    },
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

#[derive(Clone, Copy)]
pub(crate) enum PolicyChange<'a> {
    Replace(&'a Policy),
    Patch(&'a PolicyPatch),
}

/// The items that a command counts against the budget of its log entry. Its events count, too, unless noted.
#[derive(Clone, Copy)]
pub(crate) enum Work<'a> {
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
#[derive(Clone, Copy)]
pub(crate) enum CallSteps<'a> {
    Nothing,
    Changes(usize),
    Timetable,
    Blocked { key: &'a Bytes, group: &'a Bytes },
    Trim(&'a Bytes, &'a Trim),
    Delivered(&'a DeliveryCommand),
    Elements(&'a CollectionCommand),
    Strings(&'a StringCommand),
}

/// The data that a command returns or copies.
#[derive(Clone, Copy)]
pub(crate) enum Returns<'a> {
    /// A status, a few numbers, or a number or an id for each argument.
    Little,
    /// The state of a job, with its result or reason.
    JobState,
    Delivered(&'a DeliveryCommand),
    Elements(&'a CollectionCommand),
    Strings,
    /// A later step may read all of the key under its new name.
    WholeKey(&'a Bytes),
    Steps(&'a [Step]),
    Script(&'a Script),
}

impl Returns<'_> {
    /// Whether the reply may contain entries, elements, a result or a whole string, and so may be large.
    pub(crate) fn has_data(self) -> bool {
        match self {
            Self::Little | Self::WholeKey(_) => false,
            Self::Elements(command) => command.returns_elements(),
            Self::JobState
            | Self::Delivered(_)
            | Self::Strings
            | Self::Steps(_)
            | Self::Script(_) => true,
        }
    }
}

/// The keys whose groups a command may walk through, however large they are. Followers wait longer for a leader
/// that applies such a command.
#[derive(Clone, Copy)]
pub(crate) enum Visits<'a> {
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
