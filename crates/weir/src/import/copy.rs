//! Copies one stream with its groups. Entries that arrived in an earlier run are not copied again;
//! positions of groups and pending entries are, since they may have changed.

use base::EntryId;
use bytes::Bytes;

use super::cursor::{Cursor, PAGE_BYTES, PAGE_ITEMS_MAX};
use super::error::ImportError;
use super::progress::{Numbered, Observer, REPORTED_ENTRIES, Step};
use super::reply::{GroupPosition, Item, Pending, Stream};
use super::rules;
use super::server::{Request, Server, request, word};

/// The group by way of which a stream without entries is created.
const TEMPORARY_GROUP: &[u8] = b"weir-import";

/// The size of an entry that every node accepts: the lowest `limits.entry_bytes_max`.
const ALWAYS_ACCEPTED_BYTES: usize = 1 << 10;

pub(super) async fn copy_stream(
    source: &mut Server,
    target: &mut Server,
    stream: Numbered<'_>,
    prunes: bool,
    observer: Observer<'_>,
) -> Result<(), ImportError> {
    let key = stream.key;
    // Others may write to the source meanwhile, so no entry above this last id is copied. A stream
    // that was deleted since the scan is skipped.
    let Some(original) = source.stream(key).await? else { return Ok(()) };
    let groups = source.groups(key).await?;
    let earlier = target.stream(key).await?;
    let mut copier = Copier { source, target, key, prunes, batch: Vec::new() };
    let from = match &earlier {
        Some(earlier) => {
            copier.prune_entries(&original, earlier).await?;
            rules::resume_at(earlier)
        }
        None => Some(EntryId::MIN),
    };
    let mut report = |copied| observer(Step::Entries(stream, copied));
    let copied = copier.copy_entries(from, original.last_id, &mut report).await?;
    if earlier.is_none() && copied == 0 {
        copier.create_empty().await?;
    }
    copier.set_last_id(&original).await?;
    copier.set_request_window(&original).await?;

    let earlier_groups = copier.target.groups(key).await?;
    for (name, group) in &groups {
        let mark = copier.set_position(name, *group, earlier_groups.get(name)).await?;
        copier.copy_pending(name).await?;
        copier.target.call(&[b"XGROUP", b"DELCONSUMER", key, name, &mark]).await?;
        copier.copy_consumers(name).await?;
    }
    observer(Step::Groups(stream, groups.len()));
    Ok(())
}

/// The copy of one stream.
struct Copier<'a> {
    source: &'a mut Server,
    target: &'a mut Server,
    key: &'a [u8],
    prunes: bool,
    /// Requests to the target that are not sent yet. Each may be repeated without harm.
    batch: Vec<Request>,
}

impl Copier<'_> {
    /// Appends the entries between two ids, and returns their number.
    ///
    /// If the target refused one entry and took the next, no later run could fill the gap. So the
    /// entries go in transactions, which an overload or a full disk refuses as a whole. An entry
    /// that is too large fails alone even there, so one of an untried size ends its transaction.
    async fn copy_entries(
        &mut self,
        from: Option<EntryId>,
        to: EntryId,
        report: &mut dyn FnMut(u64),
    ) -> Result<u64, ImportError> {
        let mut entries = Cursor::entries(self.key, from, to);
        let mut tried_bytes = ALWAYS_ACCEPTED_BYTES;
        let mut appends = Vec::new();
        let mut appends_bytes = 0;
        let mut count = 0_u64;
        while let Some(entry) = entries.next(self.source).await? {
            let is_untried = entry.text_bytes() > tried_bytes;
            tried_bytes = tried_bytes.max(entry.text_bytes());
            appends_bytes += self.key.len() + entry.bytes();
            let mut append = request(&[b"XADD", self.key, &word(entry.id)]);
            append.extend(entry.fields);
            appends.push(append);
            count += 1;

            let is_full = appends_bytes >= PAGE_BYTES || count.is_multiple_of(REPORTED_ENTRIES);
            if is_untried || is_full {
                self.target.transact(&appends).await?;
                appends.clear();
                appends_bytes = 0;
                report(count);
            }
        }
        if !appends.is_empty() {
            self.target.transact(&appends).await?;
            report(count);
        }
        Ok(count)
    }

    /// Removes the entries of an earlier copy that the source has trimmed or deleted since.
    async fn prune_entries(
        &mut self,
        original: &Stream,
        earlier: &Stream,
    ) -> Result<(), ImportError> {
        if !self.prunes {
            return Ok(());
        }
        let Some(last) = &earlier.last_entry else { return Ok(()) };
        if let Some(first) = &original.first_entry {
            self.target.call(&[b"XTRIM", self.key, b"MINID", &word(first.id)]).await?;
        }
        // Deleting above the source's greatest deleted id would raise the target's for good.
        let to = last.id.min(original.max_deleted_id.unwrap_or(EntryId::MAX));
        let mut copies = Cursor::entries(self.key, Some(EntryId::MIN), to);
        let mut originals = Cursor::entries(self.key, Some(EntryId::MIN), to);
        while let Some(copy) = copies.next(self.target).await? {
            if !originals.seek(self.source, copy.id).await? {
                self.queue(request(&[b"XDEL", self.key, &word(copy.id)])).await?;
            }
        }
        self.flush().await
    }

    async fn create_empty(&mut self) -> Result<(), ImportError> {
        let create = request(&[b"XGROUP", b"CREATE", self.key, TEMPORARY_GROUP, b"0", b"MKSTREAM"]);
        let destroy = request(&[b"XGROUP", b"DESTROY", self.key, TEMPORARY_GROUP]);
        self.target.transact(&[create, destroy]).await
    }

    /// Sets the last id, and the counters of added and deleted entries if the source has them.
    async fn set_last_id(&mut self, original: &Stream) -> Result<(), ImportError> {
        let mut set = request(&[b"XSETID", self.key, &word(original.last_id)]);
        if let Some(added) = original.entries_added {
            set.extend([word("ENTRIESADDED"), word(added)]);
        }
        if let Some(deleted) = original.max_deleted_id {
            set.extend([word("MAXDELETEDID"), word(deleted)]);
        }
        self.target.call_all(&[set]).await
    }

    async fn set_request_window(&mut self, original: &Stream) -> Result<(), ImportError> {
        let Some(window) = original.chosen_window() else { return Ok(()) };
        let copy = self.target.stream(self.key).await?;
        if copy.is_some_and(|copy| copy.request_window == Some(window)) {
            return Ok(());
        }
        let mut set = request(&[b"XCFGSET", self.key]);
        set.extend([word("IDMP-DURATION"), word(window.seconds)]);
        set.extend([word("IDMP-MAXSIZE"), word(window.ids_max)]);
        self.target.call_all(&[set]).await
    }

    /// Creates or moves a group, and marks its pending entries as incomplete. Returns the name of the mark.
    async fn set_position(
        &mut self,
        name: &[u8],
        group: GroupPosition,
        earlier: Option<&GroupPosition>,
    ) -> Result<Bytes, ImportError> {
        let verb: &[u8] = if earlier.is_some() { b"SETID" } else { b"CREATE" };
        let mut set = request(&[b"XGROUP", verb, self.key, name, &word(group.last_delivered_id)]);
        if let Some(read) = group.entries_read {
            set.extend([word("ENTRIESREAD"), word(read)]);
        }
        let mark = rules::mark(match earlier {
            Some(it) => rules::copied_up_to(
                it.last_delivered_id,
                &self.target.consumers(self.key, name).await?,
            ),
            None => EntryId::MIN,
        });
        self.target
            .transact(&[set, request(&[b"XGROUP", b"CREATECONSUMER", self.key, name, &mark])])
            .await?;
        Ok(mark)
    }

    async fn copy_pending(&mut self, group: &[u8]) -> Result<(), ImportError> {
        let deliveries_max = self.target.deliveries_max(self.key, group).await?;
        // First the entries that were acknowledged at the source since an earlier copy.
        let mut copies = Cursor::pending(self.key, group);
        let mut originals = Cursor::pending(self.key, group);
        while let Some(copy) = copies.next(self.target).await? {
            if !originals.seek(self.source, copy.id).await? {
                self.queue(request(&[b"XACK", self.key, group, &word(copy.id)])).await?;
            }
        }
        let mut originals = Cursor::pending(self.key, group);
        while let Some(pending) = originals.next(self.source).await? {
            self.queue(claim(self.key, group, &pending.below(deliveries_max))).await?;
        }
        self.flush().await
    }

    /// Copies a group's consumers. Must run after the pending entries are copied, because deleting a consumer
    /// drops the pending entries that it still owns.
    async fn copy_consumers(&mut self, group: &[u8]) -> Result<(), ImportError> {
        let originals = self.source.consumers(self.key, group).await?;
        let copies = self.target.consumers(self.key, group).await?;
        for name in originals.difference(&copies) {
            self.queue(request(&[b"XGROUP", b"CREATECONSUMER", self.key, group, name])).await?;
        }
        if self.prunes {
            for name in copies.difference(&originals) {
                self.queue(request(&[b"XGROUP", b"DELCONSUMER", self.key, group, name])).await?;
            }
        }
        self.flush().await
    }

    async fn queue(&mut self, request: Request) -> Result<(), ImportError> {
        self.batch.push(request);
        if self.batch.len() == PAGE_ITEMS_MAX {
            self.flush().await?;
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), ImportError> {
        self.target.call_all(&self.batch).await?;
        self.batch.clear();
        Ok(())
    }
}

/// The request that makes an entry pending with its consumer, idle time and delivery count.
fn claim(key: &[u8], group: &[u8], pending: &Pending) -> Request {
    if pending.is_given_back() {
        let mut nack = request(&[b"XNACK", key, group, b"SILENT", b"IDS", b"1", &word(pending.id)]);
        nack.extend([word("RETRYCOUNT"), word(pending.deliveries), word("FORCE")]);
        return nack;
    }
    let mut claim = request(&[b"XCLAIM", key, group, &pending.consumer, b"0", &word(pending.id)]);
    claim.extend([word("IDLE"), word(pending.idle_ms)]);
    claim.extend([word("RETRYCOUNT"), word(pending.deliveries)]);
    claim.extend([word("FORCE"), word("JUSTID")]);
    claim
}
