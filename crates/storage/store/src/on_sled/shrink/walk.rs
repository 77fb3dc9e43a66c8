//! Lists the live parts of a shard's current checkpoint, a few at a time, however much garbage lies
//! between them. It reads no chunk and pins nothing, so the caller must be the store's writer.

use std::ops::Bound;

use bytes::Bytes;

use crate::api::Error;
use crate::layout::entry::{self, Entry};
use crate::layout::{Version, unframe};
use crate::limits::{RECORD_BYTES, WALK_RECORDS_MAX};
use crate::on_sled::error::{catching_panic, damaged, read_error};
use crate::on_sled::shard::{ShardReader, dropped};
use crate::on_sled::view::View;

/// The position of an iteration over a shard's live parts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum Walk {
    #[default]
    Start,
    /// The parts up to and including this name have been listed.
    After(Vec<u8>),
    End,
}

pub(super) struct LivePart {
    pub(super) key: Bytes,
    pub(super) version: Version,
    /// The bytes that the part takes in a store, including its record.
    pub(super) bytes: u64,
}

impl Walk {
    /// Lists the next live parts, until `is_enough` returns true for their count and total bytes. The result
    /// may be empty even though the walk has not ended.
    pub(super) fn next(
        &mut self,
        shard: &ShardReader,
        is_enough: impl Fn(usize, u64) -> bool,
    ) -> Result<Vec<LivePart>, Error> {
        let Some(view) = shard.view() else {
            *self = Self::End;
            return Ok(Vec::new());
        };
        match catching_panic(|| self.read(shard, &view, is_enough)) {
            Err(Error::Unreadable(detail)) => Err(damaged(shard.id, &[], detail)),
            other => other,
        }
    }

    fn read(
        &mut self,
        shard: &ShardReader,
        view: &View,
        is_enough: impl Fn(usize, u64) -> bool,
    ) -> Result<Vec<LivePart>, Error> {
        let front = entry::prefix(&entry::part_name(&[]));
        let start = match self {
            Self::Start => Bound::Included(front.clone()),
            Self::After(name) => entry::after(name),
            Self::End => return Ok(Vec::new()),
        };
        let mut parts = Vec::new();
        let mut parts_bytes = 0;
        let mut current = Vec::new();
        let mut is_decided = false;
        for (count, record) in shard.tree.range((start, Bound::Unbounded)).enumerate() {
            let (key, value) = record.map_err(read_error)?;
            if !key.starts_with(&front) {
                break;
            }
            let bad = |error| damaged(shard.id, &key, error);
            let (name, version) = entry::decode_key(&key).map_err(bad)?;
            if name != current {
                if count >= WALK_RECORDS_MAX || is_enough(parts.len(), parts_bytes) {
                    *self = Self::After(current);
                    return Ok(parts);
                }
                current = name;
                is_decided = false;
            }
            if is_decided || version > view.version || view.abandoned.contains(&version) {
                continue;
            }
            is_decided = true;
            let value_bytes = match unframe(&key, &value).and_then(Entry::decode).map_err(bad)? {
                Entry::Removed => continue,
                Entry::Here(value) => value.len() as u64,
                Entry::Chunks { bytes, .. } => u64::from(bytes),
            };
            if !dropped(view, &current, version) {
                let key = entry::part_key(&current).expect("the range holds parts");
                let bytes = value_bytes + RECORD_BYTES;
                parts_bytes += bytes;
                parts.push(LivePart { key: Bytes::copy_from_slice(key), version, bytes });
            }
        }
        *self = Self::End;
        Ok(parts)
    }
}
