//! Compares a stream on both sides: entries, groups, consumers and pending entries. It only reads.

use std::collections::BTreeSet;
use std::fmt::{self, Display};

use base::EntryId;
use bytes::Bytes;

use super::cursor::Cursor;
use super::error::{Cause, Difference, ImportError};
use super::progress::{Observer, Step};
use super::reply::{self, GroupPosition, Stream};
use super::server::Server;

/// Totals of the streams that were compared and are equal.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Summary {
    pub(crate) streams: u64,
    entries: u64,
    groups: u64,
    pending: u64,
    /// Pending entries that the source has deleted. They are not copied, since there is nothing to
    /// deliver.
    pending_gone: u64,
    /// The number of pending entries whose delivery count was lowered to below the target's `MAXDELIVER`: see
    /// [`reply::Pending::below`].
    pending_lowered: u64,
}

impl Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { streams, entries, groups, pending, pending_gone, pending_lowered } = self;
        write!(f, "{streams} streams, {entries} entries, {groups} groups, {pending} pending")?;
        if *pending_gone > 0 {
            write!(f, " ({pending_gone} more are pending at the source, whose entries are gone)")?;
        }
        if *pending_lowered > 0 {
            write!(f, " ({pending_lowered} have reached MAXDELIVER, and get one more delivery)")?;
        }
        Ok(())
    }
}

/// Adds the stream to `summary` if both sides are equal.
pub(super) async fn compare_stream(
    source: &mut Server,
    target: &mut Server,
    key: &[u8],
    summary: &mut Summary,
    observer: Observer<'_>,
) -> Result<(), ImportError> {
    let mut comparison = Comparison { source, target, key, summary };
    comparison.entries(observer).await?;
    let Some(original) = comparison.source.stream(key).await? else { return Ok(()) };
    let Some(copy) = comparison.target.stream(key).await? else {
        return Err(comparison.differs("the stream", Some("exists"), None, Cause::Changed));
    };
    comparison.counters(&original, &copy)?;

    let originals = comparison.source.groups(key).await?;
    let copies = comparison.target.groups(key).await?;
    let original_names = originals.keys().cloned().collect();
    let copied_names = copies.keys().cloned().collect();
    comparison.names("groups", &original_names, &copied_names, Cause::SurplusGroup)?;
    for (name, original) in &originals {
        // Redis 7 accepts any number, and Weir none above the entries that were added.
        let added = copy.entries_added.unwrap_or(i64::MAX);
        let entries_read = original.entries_read.map(|read| read.min(added));
        let copied = copies[name];
        let copied =
            GroupPosition { entries_read: copied.entries_read.map(|it| it.min(added)), ..copied };
        comparison.group(name, GroupPosition { entries_read, ..*original }, copied).await?;
    }
    summary.streams += 1;
    Ok(())
}

struct Comparison<'a> {
    source: &'a mut Server,
    target: &'a mut Server,
    key: &'a [u8],
    summary: &'a mut Summary,
}

impl Comparison<'_> {
    async fn entries(&mut self, observer: Observer<'_>) -> Result<(), ImportError> {
        let mut originals = Cursor::entries(self.key, Some(EntryId::MIN), EntryId::MAX);
        let mut copies = Cursor::entries(self.key, Some(EntryId::MIN), EntryId::MAX);
        loop {
            let original = originals.next(self.source).await?;
            let copy = copies.next(self.target).await?;
            let (what, cause) = match (&original, &copy) {
                (None, None) => return Ok(()),
                (Some(original), Some(copy)) if original == copy => {
                    self.summary.entries += 1;
                    observer(Step::Compared);
                    continue;
                }
                (Some(original), Some(copy)) if original.id == copy.id => {
                    ("entries", Cause::OtherContent)
                }
                (Some(original), Some(copy)) if original.id > copy.id => {
                    ("entries", Cause::Surplus)
                }
                (Some(_), Some(_)) => ("entries", Cause::Gap),
                (Some(_), None) => ("number of entries from there on", Cause::Changed),
                (None, Some(_)) => ("number of entries from there on", Cause::Surplus),
            };
            return Err(self.differs(what, original, copy, cause));
        }
    }

    fn counters(&self, original: &Stream, copy: &Stream) -> Result<(), ImportError> {
        self.value("length of the stream", Some(original.length), Some(copy.length))?;
        self.value("last-generated-id of the stream", Some(original.last_id), Some(copy.last_id))?;
        self.value("entries-added of the stream", original.entries_added, copy.entries_added)?;
        let what = "window for request ids of the stream";
        self.value(what, original.chosen_window(), copy.request_window)?;
        let what = "max-deleted-entry-id of the stream";
        self.value(what, original.max_deleted_id, copy.max_deleted_id)
    }

    async fn group(
        &mut self,
        name: &[u8],
        original: GroupPosition,
        copy: GroupPosition,
    ) -> Result<(), ImportError> {
        let group = format!("group {}", name.escape_ascii());
        let what = format!("last-delivered-id of {group}");
        self.value(&what, Some(original.last_delivered_id), Some(copy.last_delivered_id))?;
        self.value(&format!("entries-read of {group}"), original.entries_read, copy.entries_read)?;
        let originals = self.source.consumers(self.key, name).await?;
        let copies = self.target.consumers(self.key, name).await?;
        self.names(&format!("consumers of {group}"), &originals, &copies, Cause::Surplus)?;
        self.pending(name, &format!("what is pending in {group}")).await?;
        self.summary.groups += 1;
        Ok(())
    }

    async fn pending(&mut self, group: &[u8], what: &str) -> Result<(), ImportError> {
        let deliveries_max = self.target.deliveries_max(self.key, group).await?;
        let mut originals = Cursor::pending(self.key, group);
        let mut copies = Cursor::pending(self.key, group);
        while let Some(original) = originals.next(self.source).await? {
            let id = original.id;
            // A deleted entry cannot be made pending at the target, so it may be missing there.
            if copies.peek(self.target).await? != Some(id)
                && self.source.first_entry(self.key, id, id).await?.is_none()
            {
                self.summary.pending_gone += 1;
                continue;
            }
            let copy = copies.next(self.target).await?;
            let expected = original.clone().below(deliveries_max);
            if !copy.as_ref().is_some_and(|copy| copy.is_like(&expected)) {
                return Err(self.differs(what, Some(original), copy, Cause::Changed));
            }
            self.summary.pending_lowered += u64::from(expected.deliveries < original.deliveries);
            self.summary.pending += 1;
        }
        match copies.next(self.target).await? {
            None => Ok(()),
            surplus => Err(self.differs(what, None, surplus, Cause::Changed)),
        }
    }

    /// Compares a value, unless the source does not know it.
    fn value<T: PartialEq + Display>(
        &self,
        what: &str,
        original: Option<T>,
        copy: Option<T>,
    ) -> Result<(), ImportError> {
        if original.is_none() || original == copy {
            return Ok(());
        }
        Err(self.differs(what, original, copy, Cause::Changed))
    }

    /// Fails if the source and the target have different sets of names. `surplus` is the cause to report for a
    /// name that only the target has.
    fn names(
        &self,
        what: &str,
        originals: &BTreeSet<Bytes>,
        copies: &BTreeSet<Bytes>,
        surplus: Cause,
    ) -> Result<(), ImportError> {
        if let Some(name) = originals.difference(copies).next() {
            return Err(self.differs(what, Some(name.escape_ascii()), None, Cause::Changed));
        }
        if let Some(name) = copies.difference(originals).next() {
            return Err(self.differs(what, None, Some(name.escape_ascii()), surplus));
        }
        Ok(())
    }

    fn differs<T: Display>(
        &self,
        what: &str,
        original: Option<T>,
        copy: Option<T>,
        cause: Cause,
    ) -> ImportError {
        let shown = |value: Option<T>| value.map_or_else(|| "none".to_owned(), reply::shortened);
        let difference = Difference {
            what: what.to_owned(),
            source: shown(original),
            target: shown(copy),
            cause,
        };
        ImportError::Differs { key: self.key.to_vec(), difference }
    }
}
