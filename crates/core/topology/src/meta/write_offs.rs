//! The meta group's list of write-offs: an operator's decisions to give up lost blocks of a shard.

use base::ShardId;

use super::{Meta, MetaReply};
use crate::write_off::WriteOff;

/// The most write-offs that the state keeps. The oldest goes first: a replica needs one only until
/// its next checkpoint.
const WRITE_OFFS_MAX: usize = 32;

impl Meta {
    /// Whether any write-off is recorded: an operator's decision to give up lost blocks of a shard.
    pub fn has_write_offs(&self) -> bool {
        !self.write_offs.is_empty()
    }

    /// The recorded decisions to give up lost blocks of `shard`, the oldest first.
    pub fn write_offs(&self, shard: ShardId) -> impl Iterator<Item = &WriteOff> {
        self.write_offs.iter().filter(move |it| it.shard == shard)
    }

    pub(super) fn write_off(&mut self, write_off: WriteOff) -> MetaReply {
        if !self.write_offs.contains(&write_off) {
            if self.write_offs.len() == WRITE_OFFS_MAX {
                self.write_offs.remove(0);
            }
            self.write_offs.push(write_off);
        }
        MetaReply::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::write_off::BlockRange;

    #[test]
    fn the_newest_write_offs_are_kept_once_each_and_survive_their_encoding() {
        let blocks = vec![BlockRange { stream: 3, first: 7, last: 300 }];
        let mut meta = Meta::default();
        for after_index in (0..=WRITE_OFFS_MAX as u64).chain([5]) {
            meta.write_off(WriteOff { shard: ShardId(2), after_index, blocks: blocks.clone() });
        }
        let kept: Vec<u64> = meta.write_offs(ShardId(2)).map(|it| it.after_index).collect();
        assert_eq!(kept, Vec::from_iter(1..=WRITE_OFFS_MAX as u64));
        assert_eq!(meta.write_offs(ShardId(0)).count(), 0);
        assert_eq!(Meta::decode(&meta.encode()).unwrap(), meta);
    }
}
