//! The commands that configure a stream, or remove from it.

use base::{EntryId, Feature};
use bytes::Bytes;

use super::costs::{Adds, Reads, Visits, Work};
use super::properties::{Properties, changes};
use crate::api::named_keys::Keys::One;
use crate::api::policy::Retention;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamCommand {
    /// XCFGSET: changes the stream's retention, in which 0 removes a limit, or how long and how many request ids the
    /// stream remembers. At least one is given.
    Configure {
        key: Bytes,
        retention: Option<Retention>,
        duration_ms: Option<u64>,
        ids_max: Option<u64>,
    },
    /// XTRIM.
    Trim { key: Bytes, trim: Trim },
    /// XDEL, or with `references` XDELEX, whose reply has a result for each id.
    DeleteEntries { key: Bytes, ids: Vec<EntryId>, references: Option<References> },
    /// XSETID.
    SetId {
        key: Bytes,
        last_id: EntryId,
        entries_added: Option<u64>,
        max_deleted_id: Option<EntryId>,
    },
    /// Proposed by the leader to enforce a stream's retention: removes the entries below `from` that
    /// `retention` allows to remove. Does nothing if the stream's retention has changed meanwhile.
    Retain { key: Bytes, retention: Retention, from: EntryId },
    /// The leader's proposal for a stream with IDLE-MS: deletes it, if it is still idle.
    DeleteIdle { key: Bytes },
    /// Forgets expired request ids of a stream. The leader proposes it.
    ExpireIds { key: Bytes },
}

impl StreamCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Configure { key, retention: None, .. } => changes(Feature::Streams, One(key)),
            Self::Configure { key, retention: Some(_), .. } => {
                changes(Feature::Policies, One(key)).adding(Adds::Retention(key))
            }
            Self::Trim { key, trim } => changes(Feature::Streams, One(key)).trimming(key, trim),
            Self::DeleteEntries { key, ids, .. } => {
                changes(Feature::Streams, One(key)).changing(ids).reading(Reads::Entries(ids))
            }
            Self::SetId { key, .. } => {
                changes(Feature::Streams, One(key)).visiting(Visits::OwnKeys)
            }
            Self::Retain { key, retention, from } => {
                changes(Feature::Policies, One(key)).reading(Reads::Retained(retention, from))
            }
            Self::DeleteIdle { key } => changes(Feature::Defaults, One(key)),
            Self::ExpireIds { key } => changes(Feature::RulesV15, One(key)).working(Work::InReply),
        }
    }
}

/// What to remove from the head of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trim {
    pub keep: Keep,
    /// `~`: whole blocks only.
    pub approximate: bool,
    /// LIMIT: the most entries to remove, only with `approximate`. `None` is Redis's default of 100
    /// blocks' worth, `Some(0)` is no limit.
    pub limit: Option<u64>,
    pub references: References,
}

/// What happens to groups' references when an entry is deleted. A group refers to an entry that it
/// has yet to read, or that is pending in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum References {
    /// KEEPREF: the references stay.
    #[default]
    Keep,
    /// DELREF: the references are removed with the entry.
    Delete,
    /// ACKED: an entry that any group refers to is not deleted.
    Acked,
}

/// The entries that a trim keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// MAXLEN: this many of the newest entries.
    Newest(u64),
    /// MINID: entries with this id or a greater one.
    From(EntryId),
}
