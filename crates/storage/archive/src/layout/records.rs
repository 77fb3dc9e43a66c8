//! The archive's records in a shard's checkpoint. Their keys sort after those of all other parts.
//!
//! ```text
//! extent   key:   ff ff "ae" | the key of its last part
//!          value: 1 | file id | offset u64 | bytes of the frames u32 | bytes of the table u32
//!                 | bytes of a part u32 | numbers
//! file     key:   ff ff "af" | file id
//!          value: 1 | bytes on disk u64 | bytes of all parts u64 | written ms u64
//!                 | bytes of this shard's parts u64 | first removal ms u64, or 0
//! scrub    key:   ff ff "as"
//!          value: 1 | end of the last scrub ms u64 | the key of the last part scrubbed since
//! ```
//! The extents of a series don't overlap, so the first one at or after a part's key is the only one
//! that can have the part.

use std::ops::RangeInclusive;

use base::Fields;
use bytes::{BufMut, Bytes};

use super::stripe::FileOffset;
use super::{FileId, Malformed, VERSION, check_end, put_numbers, read_numbers, versioned};
use crate::numbers::Numbers;
use crate::series::Series;

/// Keys from this one on belong to the archive.
pub(crate) const RESERVED: &[u8] = b"\xff\xffa";
pub(crate) const EXTENTS: &[u8] = b"\xff\xffae";
pub(crate) const FILES: &[u8] = b"\xff\xffaf";
pub(crate) const SCRUB: &[u8] = b"\xff\xffas";

/// Where a stripe is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stripe {
    pub(crate) start: FileOffset,
    pub(crate) frames_bytes: u32,
    pub(crate) table_bytes: u32,
    /// The average size of its parts before compression; at least 1. Garbage is counted in these,
    /// so that removing a part needs no read of its file.
    pub(crate) part_bytes: u32,
}

impl Stripe {
    /// The place that is this many bytes into the stripe.
    pub(crate) fn at(&self, offset: u64) -> FileOffset {
        FileOffset { offset: self.start.offset.saturating_add(offset), ..self.start }
    }

    pub(crate) fn bytes_on_disk(&self) -> u64 {
        u64::from(self.frames_bytes) + u64::from(self.table_bytes)
    }
}

/// The parts of one stripe that still exist in a checkpoint, and the stripe's location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) series: Series,
    pub(crate) stripe: Stripe,
    /// The numbers of the parts that still exist. Never empty in a stored record.
    pub(crate) live: Numbers,
}

impl Extent {
    pub(crate) fn file(&self) -> FileId {
        self.stripe.start.file
    }

    pub(crate) fn live_bytes(&self) -> u64 {
        self.live.count().saturating_mul(self.stripe.part_bytes.into())
    }

    /// The range from the number of the extent's first part to that of its last.
    pub(crate) fn span(&self) -> RangeInclusive<u64> {
        self.live.span().expect("a listed extent has a part")
    }

    /// The key of its last part.
    pub(crate) fn last_key(&self) -> Bytes {
        self.series.key(*self.span().end())
    }

    pub(crate) fn record_key(&self) -> Bytes {
        [EXTENTS, &self.last_key()].concat().into()
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut value = vec![VERSION];
        self.file().put(&mut value);
        value.put_u64_le(self.stripe.start.offset);
        value.put_u32_le(self.stripe.frames_bytes);
        value.put_u32_le(self.stripe.table_bytes);
        value.put_u32_le(self.stripe.part_bytes);
        put_numbers(&mut value, &self.live);
        value.into()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Self, Malformed> {
        let last_key = key.strip_prefix(EXTENTS).and_then(Series::split);
        let (series, last) = last_key.ok_or(Malformed::Length)?;
        let mut fields = versioned(value)?;
        let stripe = Stripe {
            start: FileOffset { file: FileId::read(&mut fields)?, offset: fields.u64()? },
            frames_bytes: fields.u32()?,
            table_bytes: fields.u32()?,
            part_bytes: fields.u32()?,
        };
        let extent = Self { series, stripe, live: read_numbers(&mut fields)? };
        check_end(&fields)?;
        if *extent.span().end() == last { Ok(extent) } else { Err(Malformed::Order) }
    }
}

/// The immutable properties of a complete archive file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileFacts {
    pub(crate) bytes_on_disk: u64,
    /// The sum of [`Extent::live_bytes`] before any part was removed.
    pub(crate) parts_bytes: u64,
    pub(crate) written_ms: u64,
}

/// A checkpoint's record of an archive file: how much of the file the shard still uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Listing {
    pub(crate) facts: FileFacts,
    /// The sum of [`Extent::live_bytes`] of the shard's extents in the file.
    pub(crate) live_bytes: u64,
    /// The time, in Unix milliseconds, since which the shard has used only some of the file's parts; `None`
    /// while it uses all of them.
    pub(crate) removed_ms: Option<u64>,
}

impl Listing {
    pub(crate) fn record_key(file: FileId) -> Bytes {
        let mut key = FILES.to_vec();
        file.put(&mut key);
        key.into()
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut value = vec![VERSION];
        value.put_u64_le(self.facts.bytes_on_disk);
        value.put_u64_le(self.facts.parts_bytes);
        value.put_u64_le(self.facts.written_ms);
        value.put_u64_le(self.live_bytes);
        value.put_u64_le(self.removed_ms.map_or(0, |ms| ms.max(1)));
        value.into()
    }

    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<(FileId, Self), Malformed> {
        let name = key.strip_prefix(FILES).ok_or(Malformed::Length)?;
        let mut name = Fields::new(name, Malformed::Length);
        let file = FileId::read(&mut name)?;
        check_end(&name)?;
        let mut fields = versioned(value)?;
        let facts = FileFacts {
            bytes_on_disk: fields.u64()?,
            parts_bytes: fields.u64()?,
            written_ms: fields.u64()?,
        };
        let live_bytes = fields.u64()?;
        let removed_ms = Some(fields.u64()?).filter(|ms| *ms > 0);
        check_end(&fields)?;
        Ok((file, Self { facts, live_bytes, removed_ms }))
    }
}

/// The progress of a shard's scrub, the background check of its archive files' checksums.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ScrubPosition {
    /// When the last whole scrub ended; 0 before the first.
    pub(crate) ended_ms: u64,
    /// The key of the last part that was scrubbed; empty between two scrubs.
    pub(crate) after: Bytes,
}

impl ScrubPosition {
    pub(crate) fn encode(&self) -> Bytes {
        [&[VERSION][..], &self.ended_ms.to_le_bytes(), &self.after].concat().into()
    }

    pub(crate) fn decode(value: &[u8]) -> Result<Self, Malformed> {
        let mut fields = versioned(value)?;
        Ok(Self { ended_ms: fields.u64()?, after: Bytes::copy_from_slice(fields.rest()) })
    }
}
