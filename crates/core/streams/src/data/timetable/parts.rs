//! The pages and the long fields of a timetable. Each is a numbered part of the checkpoint that
//! never changes: a changed page is a new part. A cached or fetched part is therefore never stale.
//!
//! ```text
//! add ──> unsaved ── checkpoint ──> frozen ── release ──> fetched on demand
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::schedule::TimetableKey;
use crate::data::blocks::block::Blocks;
use crate::data::heap::HeapBytes;
use crate::encoding::primitives::{Decoder, Put};

/// The number of the first *archivable* part. From format 18 on, the long texts of outcomes are numbered from here, without
/// gaps. They leave in the order in which they came, as blocks do, so the archive can keep them.
pub(crate) const FIRST_ARCHIVABLE: u64 = 1 << 63;

/// A reference to a part of a timetable: its number, and the checksum and size of its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartRef {
    pub(crate) number: u64,
    pub(crate) checksum: u64,
    pub(crate) bytes: usize,
}

impl PartRef {
    pub(crate) fn of(number: u64, value: &[u8]) -> Self {
        Self { number, checksum: xxh3_64(value), bytes: value.len() }
    }

    pub(crate) fn is_archivable(self) -> bool {
        self.number >= FIRST_ARCHIVABLE
    }

    pub(crate) fn put(self, to: &mut Vec<u8>) {
        to.put_number(self.number);
        to.put_size(self.bytes);
        to.put_u64_le(self.checksum);
    }

    pub(crate) fn read(from: &mut Decoder) -> Result<Self, Fault> {
        Ok(Self { number: from.number()?, bytes: from.u32()? as usize, checksum: from.u64_le()? })
    }

    /// A hash of the part's number, checksum and size. The hash of a map is the sum of those of its
    /// pages.
    pub(crate) fn hash(self) -> u64 {
        let content = [self.checksum.to_le_bytes(), (self.bytes as u64).to_le_bytes()];
        xxh3_64_with_seed(content.as_flattened(), self.number)
    }
}

/// The changes of a timetable that the next checkpoint must write. They differ between replicas.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unsaved {
    pub(crate) added: BTreeMap<u64, Bytes>,
    pub(crate) added_bytes: usize,
    /// The parts of earlier checkpoints that are obsolete.
    pub(crate) removed: Vec<u64>,
    pub(crate) removed_bytes: u64,
    /// Whether all parts of earlier checkpoints are obsolete.
    pub(crate) removes_all: bool,
    /// Whether the timetable's counters have changed.
    pub(crate) counters: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Parts {
    stream: StreamNumber,
    pub(crate) number_next: u64,
    /// How many archivable parts there have been.
    pub(crate) archivable_count: u64,
    /// The pages that the present change has rewritten. Its command takes them, to charge for them.
    pub(crate) rewritten: Vec<PartRef>,
    /// The size of all parts.
    pub(crate) bytes: u64,
    pub(crate) unsaved: Unsaved,
    /// The parts in the last checkpoint, which stay in memory until the store has them.
    pub(crate) frozen: BTreeMap<u64, Bytes>,
    /// The size of the parts in `frozen` at the time of the last checkpoint.
    pub(crate) frozen_bytes: usize,
}

impl Parts {
    pub(super) fn new(stream: StreamNumber) -> Self {
        let unsaved = Unsaved::default();
        Self {
            stream,
            number_next: 0,
            archivable_count: 0,
            rewritten: Vec::new(),
            bytes: 0,
            unsaved,
            frozen: BTreeMap::new(),
            frozen_bytes: 0,
        }
    }

    pub(crate) fn key(&self, part: PartRef) -> TimetableKey {
        TimetableKey { stream: self.stream, number: part.number, checksum: part.checksum }
    }

    /// A part that the state holds in memory.
    pub(crate) fn resident(&self, part: PartRef) -> Option<&Bytes> {
        self.unsaved.added.get(&part.number).or_else(|| self.frozen.get(&part.number))
    }

    /// A part, from memory or fetched. Fails unless it has the content that `part` names.
    pub(super) fn get(&self, blocks: &dyn Blocks, part: PartRef) -> Result<Bytes, Fault> {
        if let Some(value) = self.resident(part) {
            return Ok(value.clone());
        }
        let key = self.key(part);
        let value = blocks.timetable_part(key).filter(|value| key.names(value));
        value.ok_or_else(|| damaged(format!("{key:?} is missing or fails its checksum")))
    }

    /// Adds a part under the next number.
    pub(super) fn add(&mut self, value: Bytes) -> PartRef {
        self.number_next += 1;
        self.add_as(self.number_next - 1, value)
    }

    pub(super) fn add_archivable(&mut self, value: Bytes) -> PartRef {
        self.archivable_count += 1;
        self.add_as(FIRST_ARCHIVABLE + self.archivable_count - 1, value)
    }

    fn add_as(&mut self, number: u64, value: Bytes) -> PartRef {
        let part = PartRef::of(number, &value);
        self.bytes += value.len() as u64;
        self.unsaved.counters = true;
        self.hold(part.number, value);
        part
    }

    /// Keeps a part in memory for the next checkpoint, without adding to `bytes` or advancing
    /// `number_next`.
    pub(crate) fn hold(&mut self, number: u64, value: Bytes) {
        self.unsaved.added_bytes += value.len();
        self.unsaved.added.insert(number, value);
    }

    pub(super) fn remove(&mut self, part: PartRef) {
        self.bytes = self.bytes.saturating_sub(part.bytes as u64);
        self.unsaved.counters = true;
        if let Some(value) = self.unsaved.added.remove(&part.number) {
            self.unsaved.added_bytes -= value.len();
            return;
        }
        self.frozen.remove(&part.number);
        self.unsaved.removed.push(part.number);
        self.unsaved.removed_bytes += part.bytes as u64;
    }

    /// Removes all parts. Their numbers stay used.
    pub(super) fn remove_all(&mut self) {
        self.bytes = 0;
        self.frozen.clear();
        self.unsaved = Unsaved { removes_all: true, counters: true, ..Unsaved::default() };
    }
}

pub(super) fn damaged(detail: impl Into<String>) -> Fault {
    Fault::Damaged { what: "scheduled entries or outcomes", detail: detail.into() }
}

impl HeapBytes for Parts {
    fn heap_bytes(&self) -> usize {
        self.unsaved.added_bytes
            + self.unsaved.added.heap_bytes()
            + self.unsaved.removed.heap_bytes()
            + self.frozen_bytes
    }
}
