//! The limits of one read: what it may deliver, and the blocks that it may read for that.

use base::EntryId;
use bytes::Bytes;

use crate::api::limits::{READ_BYTES_ALL_MAX, READ_BYTES_MAX, READ_TEXTS_MAX};
use crate::api::read::{ReadGroup, ReadLimits, Receiver};
use crate::api::reply::{Delivery, Entry, Reply};
use crate::api::reply_size::FIELD_BYTES;

use super::resp_size;
use crate::data::blocks::section::Span;

/// The most bytes of blocks to read of each stream, if one command reads `streams` streams.
pub(crate) fn blocks_bytes_max(streams: usize) -> u64 {
    (READ_BYTES_MAX / streams.max(1) as u64).max(1)
}

/// What one read may still deliver from all of its streams.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadBudget {
    entries: u64,
    /// MAXSIZE; `None` is no limit, and the sizes of entries aren't calculated.
    bytes: Option<u64>,
    /// The number of field names and values that the read may still deliver.
    texts: u64,
    /// Bytes of blocks to read.
    blocks_bytes: u64,
    /// The size of the current stream's key in the reply, until the stream delivers an entry.
    name_bytes: u64,
    /// Whether any entry was delivered.
    has_delivered: bool,
}

impl ReadBudget {
    pub(crate) fn new(limits: ReadLimits) -> Self {
        let entries = limits.entries.unwrap_or(u64::MAX);
        let texts = READ_TEXTS_MAX;
        let blocks_bytes = READ_BYTES_ALL_MAX;
        Self {
            entries,
            bytes: limits.bytes,
            texts,
            blocks_bytes,
            name_bytes: 0,
            has_delivered: false,
        }
    }

    pub(crate) fn of_group_read(read: &ReadGroup) -> Self {
        Self { has_delivered: read.receiver == Receiver::ContinuedReply, ..Self::new(read.limits) }
    }

    pub(crate) fn unbounded() -> Self {
        Self::new(ReadLimits::default())
    }

    /// The budget for the first reply to a range read: half the usual number of field names and values.
    /// With the full number, the reply could exceed the size of a message between nodes.
    pub(crate) fn of_long_range() -> Self {
        Self { texts: READ_TEXTS_MAX / 2, ..Self::unbounded() }
    }

    /// Also ends the read once its blocks, or the overhead of its fields, have `bytes_max` bytes.
    pub(crate) fn within(self, bytes_max: Option<u64>) -> Self {
        let Some(bytes_max) = bytes_max else { return self };
        Self {
            texts: self.texts.min(bytes_max / FIELD_BYTES as u64),
            blocks_bytes: self.blocks_bytes.min(bytes_max),
            ..self
        }
    }

    /// Continues with another stream.
    pub(crate) fn start_stream(&mut self, key: &[u8]) {
        self.name_bytes = resp_size::stream(key);
    }

    /// Whether the read has a MAXSIZE.
    pub(crate) fn limits_bytes(&self) -> bool {
        self.bytes.is_some()
    }

    /// Subtracts blocks that were read.
    pub(crate) fn charge_blocks(&mut self, bytes: u64) {
        self.blocks_bytes = self.blocks_bytes.saturating_sub(bytes);
    }

    /// Subtracts the names and values of an entry that is delivered.
    pub(crate) fn charge_texts(&mut self, texts: u64) {
        self.texts = self.texts.saturating_sub(texts);
    }

    /// Whether the reply has an entry.
    pub(crate) fn has_delivered(&self) -> bool {
        self.has_delivered
    }

    /// Admits no further entry.
    pub(crate) fn end(&mut self) {
        self.entries = 0;
    }

    /// Whether the read must end here.
    pub(crate) fn is_spent(&self) -> bool {
        let is_used_up = self.bytes == Some(0) || self.texts == 0 || self.blocks_bytes == 0;
        self.entries == 0 || self.has_delivered && is_used_up
    }

    /// Whether one more entry may be delivered; if so, subtracts it. After a refusal no entry is
    /// admitted, however small. The first entry may have any size.
    pub(crate) fn admit(&mut self, entry_bytes: impl FnOnce() -> u64) -> bool {
        if self.is_spent() {
            return false;
        }
        if let Some(left) = self.bytes {
            let bytes = entry_bytes() + std::mem::take(&mut self.name_bytes);
            if self.has_delivered && bytes > left {
                self.entries = 0;
                return false;
            }
            self.bytes = Some(left.saturating_sub(bytes));
        }
        self.entries -= 1;
        self.has_delivered = true;
        true
    }
}

impl ReadLimits {
    /// Whether the limits allow no further entry.
    pub fn are_spent(self) -> bool {
        self.entries == Some(0) || self.bytes == Some(0)
    }

    /// What is left of the limits after the reply to a group read.
    #[must_use]
    pub fn after(self, reply: &Reply<Entry>) -> Self {
        let with_previous = |it: &Delivery<Entry>| {
            it.entry.resp_bytes()
                + it.previous.map_or(0, |it| resp_size::previous(it.idle_ms, it.deliveries))
        };
        match reply {
            Reply::Streams(streams) => self.after_streams(streams, Entry::resp_bytes),
            Reply::Deliveries(streams) => self.after_streams(streams, with_previous),
            _ => self,
        }
    }

    fn after_streams<T>(self, streams: &[(Bytes, Vec<T>)], bytes_of: impl Fn(&T) -> u64) -> Self {
        let delivering = streams.iter().filter(|(_, entries)| !entries.is_empty());
        let count: usize = delivering.clone().map(|(_, entries)| entries.len()).sum();
        let of_stream = |(key, entries): &(Bytes, Vec<T>)| {
            resp_size::stream(key) + entries.iter().map(&bytes_of).sum::<u64>()
        };
        Self {
            entries: self.entries.map(|left| left.saturating_sub(count as u64)),
            bytes: self.bytes.map(|left| left.saturating_sub(delivering.map(of_stream).sum())),
        }
    }

    /// Truncates the streams of one read to what the limits allow.
    pub fn truncate(self, streams: &mut Vec<(Bytes, Vec<Entry>)>) {
        let mut budget = ReadBudget::new(self);
        for (key, entries) in &mut *streams {
            budget.start_stream(key);
            let admitted = entries.iter().take_while(|entry| budget.admit(|| entry.resp_bytes()));
            let admitted = admitted.count();
            entries.truncate(admitted);
        }
        streams.retain(|(_, entries)| !entries.is_empty());
    }
}

/// Limits the blocks that a command reads while it handles one id after another.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BlockBudget {
    /// The size of the blocks read so far.
    pub(crate) bytes: u64,
    bytes_max: u64,
    /// The base id of the last block read.
    last: Option<EntryId>,
}

impl Default for BlockBudget {
    fn default() -> Self {
        Self::of_streams(1)
    }
}

impl BlockBudget {
    /// The budget for one of `streams` streams, which share the limit of one command.
    pub(crate) fn of_streams(streams: usize) -> Self {
        Self::of_bytes(blocks_bytes_max(streams))
    }

    pub(crate) fn of_bytes(bytes_max: u64) -> Self {
        Self { bytes: 0, bytes_max, last: None }
    }

    /// Whether no further block is admitted.
    pub(crate) fn is_spent(&self) -> bool {
        self.bytes >= self.bytes_max
    }

    /// Whether the block may be read: it is the block that was read last, which is not charged again, or
    /// the limit is not yet reached.
    pub(crate) fn admit(&mut self, span: &Span) -> bool {
        self.last == Some(span.base) || self.admit_again(span)
    }

    /// [`BlockBudget::admit`] for an id that was handled before. It counts even if its block is the
    /// last one read, because the reply contains the entry twice.
    pub(crate) fn admit_again(&mut self, span: &Span) -> bool {
        if self.is_spent() {
            return false;
        }
        self.bytes += span.bytes;
        self.last = Some(span.base);
        true
    }
}
