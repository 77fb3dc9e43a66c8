//! The steps of a split as bytes.

use base::{SLOTS_COUNT, SlotId};

use crate::api::error::Fault;
use crate::api::split::SplitStep;

use super::encoded::{Encoded, numbered};
use super::primitives::{Decoder, Put};

numbered! {
    SplitStep, "unknown step of a split" {
        1 => Begin { first, cut, last },
        2 => Cut,
        3 => Cancel,
        4 => End,
    }
}

impl Encoded for SlotId {
    fn put(&self, to: &mut impl Put) {
        to.put_number(self.0.into());
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let slot = from.u16()?;
        if slot < SLOTS_COUNT { Ok(SlotId(slot)) } else { Err(from.damaged("slot")) }
    }
}
