//! Events: what a command changed. The leader wakes blocked readers and notifies clients with them;
//! followers drop them.

use base::EntryId;
use bytes::Bytes;

use super::collection::CollectionEvent;

/// A change that a client may be waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// XADD added an entry.
    Added { key: Bytes, id: EntryId },
    /// XTRIM or XADD removed entries from the head.
    Trimmed { key: Bytes },
    /// Entries were deleted by id.
    Deleted { key: Bytes },
    /// XSETID.
    IdSet { key: Bytes },
    /// XGROUP CREATE.
    GroupCreated { key: Bytes, group: Bytes },
    /// XGROUP SETID.
    GroupMoved { key: Bytes, group: Bytes },
    /// XGROUP DESTROY.
    GroupDestroyed { key: Bytes, group: Bytes },
    /// A consumer was created, by XGROUP or by its first read or claim.
    ConsumerCreated { key: Bytes, group: Bytes },
    /// XGROUP DELCONSUMER.
    ConsumerDeleted { key: Bytes, group: Bytes },
    /// XGROUP SETPOLICY, PAUSE or RESUME.
    PolicySet { key: Bytes, group: Bytes },
    /// A group may have more to deliver: pending entries were given back, or have stopped holding
    /// others back, or its pause is over.
    Released { key: Bytes, group: Bytes },
    /// A string got a new value.
    StringSet { key: Bytes },
    /// APPEND.
    StringAppended { key: Bytes },
    /// INCR and its relatives.
    Incremented { key: Bytes },
    /// The elements of a collection changed.
    Collection { key: Bytes, event: CollectionEvent },
    /// The key was removed.
    Removed { key: Bytes },
    /// The key was removed because it had expired.
    Expired { key: Bytes },
    /// FLUSHALL or FLUSHDB removed the key with all others.
    Flushed { key: Bytes },
    /// RENAME took the stream from this key.
    RenamedFrom { key: Bytes },
    /// RENAME gave the stream to this key.
    RenamedTo { key: Bytes },
    /// COPY created the key.
    Copied { key: Bytes },
    /// The key has a new expiry.
    ExpirySet { key: Bytes },
    /// The key no longer has an expiry.
    Persisted { key: Bytes },
    /// These jobs have probably ended. Only [`Applied::job_events`](crate::Applied::job_events) has this event.
    JobsEnded(NamedJobs),
    /// These jobs were delivered or given back, or have new saved values. Only `Applied::job_events` has this event.
    JobsChanged(NamedJobs),
}

/// Jobs for which a client may be waiting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedJobs {
    pub key: Bytes,
    /// `None` if their entries were deleted, which concerns every group.
    pub group: Option<Bytes>,
    pub ids: Vec<EntryId>,
}

impl Event {
    /// The key that changed.
    pub fn key(&self) -> &Bytes {
        match self {
            Self::Added { key, .. }
            | Self::Trimmed { key }
            | Self::Deleted { key }
            | Self::IdSet { key }
            | Self::GroupCreated { key, .. }
            | Self::GroupMoved { key, .. }
            | Self::GroupDestroyed { key, .. }
            | Self::ConsumerCreated { key, .. }
            | Self::ConsumerDeleted { key, .. }
            | Self::PolicySet { key, .. }
            | Self::Released { key, .. }
            | Self::StringSet { key }
            | Self::StringAppended { key }
            | Self::Incremented { key }
            | Self::Collection { key, .. }
            | Self::Removed { key }
            | Self::Expired { key }
            | Self::Flushed { key }
            | Self::RenamedFrom { key }
            | Self::RenamedTo { key }
            | Self::Copied { key }
            | Self::ExpirySet { key }
            | Self::Persisted { key }
            | Self::JobsEnded(NamedJobs { key, .. })
            | Self::JobsChanged(NamedJobs { key, .. }) => key,
        }
    }

    /// The key whose blocked reads the event may concern.
    pub fn key_for_readers(&self) -> Option<&Bytes> {
        (!matches!(self, Self::JobsEnded(_) | Self::JobsChanged(_))).then(|| self.key())
    }
}
