//! The steps of a split as bytes.
//!
//! ```text
//! number | 1 begin, first slot, cut, last slot | 2 cut | 3 cancel | 4 end
//! ```

use base::{SLOTS_COUNT, SlotId};

use crate::api::command::Command;
use crate::api::error::Fault;
use crate::api::split::SplitStep;

use super::primitives::{Decoder, Put};

pub(super) fn put_split(to: &mut Vec<u8>, number: u64, step: SplitStep) {
    to.put_number(number);
    match step {
        SplitStep::Begin { first, cut, last } => {
            to.put_u8(1);
            [first, cut, last].into_iter().for_each(|slot| to.put_number(slot.0.into()));
        }
        SplitStep::Cut => to.put_u8(2),
        SplitStep::Cancel => to.put_u8(3),
        SplitStep::End => to.put_u8(4),
    }
}

pub(super) fn read_split(from: &mut Decoder) -> Result<Command, Fault> {
    let number = from.number()?;
    let step = match from.u8()? {
        1 => SplitStep::Begin {
            first: read_slot(from)?,
            cut: read_slot(from)?,
            last: read_slot(from)?,
        },
        2 => SplitStep::Cut,
        3 => SplitStep::Cancel,
        4 => SplitStep::End,
        _ => return Err(from.damaged("unknown step of a split")),
    };
    Ok(Command::Split { number, step })
}

pub(crate) fn read_slot(from: &mut Decoder) -> Result<SlotId, Fault> {
    let slot = from.u16()?;
    if slot < SLOTS_COUNT { Ok(SlotId(slot)) } else { Err(from.damaged("slot")) }
}
