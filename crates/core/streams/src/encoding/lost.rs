//! Lost blocks as bytes: the number of their stream, and those of the first and the last block.

use crate::api::error::Fault;
use crate::api::id::{BlockNumber, StreamNumber};
use crate::api::lost::LostBlocks;

use super::primitives::{Decoder, Put};

pub(super) fn put_lost_blocks(to: &mut Vec<u8>, lost: &LostBlocks) {
    to.put_number(lost.stream.0);
    to.put_number(lost.first.0);
    to.put_number(lost.last.0);
}

pub(super) fn read_lost_blocks(from: &mut Decoder) -> Result<LostBlocks, Fault> {
    Ok(LostBlocks {
        stream: StreamNumber(from.number()?),
        first: BlockNumber(from.number()?),
        last: BlockNumber(from.number()?),
    })
}
