//! Encodes and decodes the meta group's records of shard splits. The parent module has the byte layout.

use base::{ShardId, SlotId};

use super::fields::{MetaFields, Writer};
use crate::map::ShardMap;
use crate::meta::splits::{Split, SplitChange, SplitStage};
use crate::meta::{Malformed, Meta};

impl Writer {
    pub(super) fn splits(&mut self, meta: &Meta) {
        self.u64(meta.splits_begun);
        let cuts: Vec<SlotId> = meta.map.iter().flat_map(ShardMap::cuts).collect();
        self.count(cuts.len());
        for cut in cuts {
            self.u16(cut.0);
        }
        let Some(Split { shard, new, cut, stage, .. }) = meta.split else { return self.u8(0) };
        self.u8(match stage {
            SplitStage::Copying => 1,
            SplitStage::Cancelling => 2,
            SplitStage::Finishing => 3,
        });
        for number in [shard.0, new.0, cut.0] {
            self.u16(number);
        }
    }

    pub(super) fn split_change(&mut self, number: u64, change: SplitChange) {
        self.tagged(15, number);
        match change {
            SplitChange::Begin { shard, cut } => {
                self.u8(1);
                self.u16(shard.0);
                self.u16(cut.0);
            }
            SplitChange::Cancel => self.u8(2),
            SplitChange::Cut => self.u8(3),
            SplitChange::Ended => self.u8(4),
        }
    }
}

pub(super) fn read_splits(from: &mut MetaFields<'_>, meta: &mut Meta) -> Result<(), Malformed> {
    meta.splits_begun = from.u64()?;
    for _ in 0..from.u32()? {
        let cut = SlotId(from.u16()?);
        let map = meta.map.as_ref().and_then(|map| map.split(cut)).ok_or(from.end_error())?;
        meta.map = Some(map);
    }
    let stage = match from.u8()? {
        0 => return Ok(()),
        1 => SplitStage::Copying,
        2 => SplitStage::Cancelling,
        3 => SplitStage::Finishing,
        _ => return Err(from.end_error()),
    };
    let shard = ShardId(from.u16()?);
    let new = ShardId(from.u16()?);
    let cut = SlotId(from.u16()?);
    meta.split = Some(Split { number: meta.splits_begun, shard, new, cut, stage });
    Ok(())
}

pub(super) fn read_split_change(from: &mut MetaFields<'_>) -> Result<SplitChange, Malformed> {
    Ok(match from.u8()? {
        1 => SplitChange::Begin { shard: ShardId(from.u16()?), cut: SlotId(from.u16()?) },
        2 => SplitChange::Cancel,
        3 => SplitChange::Cut,
        4 => SplitChange::Ended,
        _ => return Err(from.end_error()),
    })
}
