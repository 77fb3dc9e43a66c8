//! Encodes and decodes write-offs: an operator's decisions to give up lost blocks of a shard. The parent
//! module has the byte layout.

use base::ShardId;

use super::fields::{MetaFields, Writer, read_all};
use crate::meta::Malformed;
use crate::write_off::{BlockRange, WriteOff};

impl Writer {
    pub(super) fn write_off(&mut self, write_off: &WriteOff) {
        self.u16(write_off.shard.0);
        self.u64(write_off.after_index);
        self.count(write_off.blocks.len());
        for range in &write_off.blocks {
            self.u64(range.stream);
            self.u64(range.first);
            self.u64(range.last);
        }
    }
}

pub(super) fn read_write_off(from: &mut MetaFields<'_>) -> Result<WriteOff, Malformed> {
    let read_range = |from: &mut MetaFields<'_>| {
        Ok(BlockRange { stream: from.u64()?, first: from.u64()?, last: from.u64()? })
    };
    Ok(WriteOff {
        shard: ShardId(from.u16()?),
        after_index: from.u64()?,
        blocks: read_all(from, read_range)?,
    })
}
