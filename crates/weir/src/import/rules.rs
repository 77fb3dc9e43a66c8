//! Decides whether a key at the target is an earlier copy that an import may continue. It does no
//! I/O.
//!
//! Continuing moves the stream's groups and acknowledges pending entries. That would lose the work
//! of another stream of the same name, and of a copy that clients already use.

use std::collections::BTreeSet;

use base::EntryId;
use bytes::Bytes;

use super::reply::{Entry, Groups, Stream, id_of_text};

/// Why a key at the target must be left alone. The text continues a sentence about the key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Conflict {
    #[error("is no stream: rename one of them")]
    OtherType,
    #[error(
        "is another stream: its last entry, {0}, isn't at the source: rename one of them; or, where \
         that entry was deleted at the source since it was copied, delete the stream at the target"
    )]
    OtherStream(EntryId),
    #[error(
        "is ahead of the source: it has had entries up to {0}. If no client uses it, delete the \
         stream at the target"
    )]
    Ahead(EntryId),
    #[error(
        "its group {} has read further there than at the source. If no client uses it, destroy \
         the group at the target",
        .0.escape_ascii()
    )]
    GroupAhead(Bytes),
    #[error(
        "its group {} has finished the job {id} there, which is still pending at the source and would run again. Acknowledge \
         it at the source or, if no client uses it, destroy the group at the target",
        group.escape_ascii()
    )]
    JobFinished { group: Bytes, id: EntryId },
    #[error(
        "has lost entries up to {0} that the source still has. If no client uses it, delete the \
         stream at the target"
    )]
    Lost(EntryId),
}

/// A stream and its groups as one of the two servers, the source or the target, has them.
#[derive(Default)]
pub(super) struct Version {
    pub(super) stream: Stream,
    pub(super) groups: Groups,
}

/// The entries of the source that [`check`] needs.
#[derive(Default)]
pub(super) struct Probes {
    /// The source's entry with the id of the target's last entry.
    pub(super) at_last: Option<Entry>,
    /// The first entry of the source that the import would append to the target.
    pub(super) next: Option<Entry>,
}

pub(super) fn check(source: &Version, target: &Version, probes: &Probes) -> Result<(), Conflict> {
    if let Some(last) = &target.stream.last_entry
        && probes.at_last.as_ref() != Some(last)
    {
        return Err(Conflict::OtherStream(last.id));
    }
    let last_id = target.stream.last_id;
    if last_id > source.stream.last_id {
        return Err(Conflict::Ahead(last_id));
    }
    if probes.next.as_ref().is_some_and(|next| next.id <= last_id) {
        return Err(Conflict::Lost(last_id));
    }
    for (name, copy) in &target.groups {
        let Some(original) = source.groups.get(name) else { continue };
        if copy.last_delivered_id > original.last_delivered_id {
            return Err(Conflict::GroupAhead(name.clone()));
        }
    }
    Ok(())
}

/// While an import copies the pending entries of a group, the group has a consumer whose name is this prefix and the
/// position up to which they were complete before. After an interruption, the next run can thus tell a pending entry
/// that was never copied from one that a worker has finished.
const MARK_PREFIX: &str = "weir-import:";

/// The name of the consumer that marks a group whose pending entries are complete only up to `position`.
pub(super) fn mark(position: EntryId) -> Bytes {
    format!("{MARK_PREFIX}{position}").into()
}

/// The position up to which earlier runs have copied the pending entries of a group at the target.
pub(super) fn copied_up_to(position: EntryId, consumers: &BTreeSet<Bytes>) -> EntryId {
    let of_mark = |name: &Bytes| id_of_text(str::from_utf8(name).ok()?.strip_prefix(MARK_PREFIX)?);
    consumers.iter().filter_map(of_mark).min().unwrap_or(position)
}

/// The id from which the source's entries are missing at the target. `None` if no id is left.
pub(super) fn resume_at(target: &Stream) -> Option<EntryId> {
    match &target.last_entry {
        Some(last) => last.id.next(),
        None => Some(EntryId::MIN),
    }
}
