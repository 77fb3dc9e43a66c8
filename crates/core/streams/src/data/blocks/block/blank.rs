//! Overwrites the fields of deleted entries with zeros. Ids, positions and sizes stay, so whatever reads only live entries
//! can't tell.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::{Block, Form, HEADER_BYTES, OpenBlock};
use crate::api::number::read_number;

impl Block {
    /// Whether a stored block was blanked after it was sealed. Only such a block differs between replicas.
    pub fn is_blanked(stored: &[u8]) -> bool {
        stored.first() == Some(&(Form::Blanked as u8))
    }

    /// Whether a stored block has a blank entry, which programs before format 18 can't read.
    pub(crate) fn has_blanks(stored: &[u8]) -> bool {
        stored.first().and_then(|version| Form::of(*version)).is_some_and(|it| it != Form::Whole)
    }

    /// Bit n is set if the entry at position n is blank.
    pub(crate) fn blank_positions(&self) -> u128 {
        let blank = self.entries().filter(|entry| entry.is_blank());
        blank.fold(0, |bits, entry| bits | 1 << entry.position)
    }

    /// A copy in which the entries at these positions are blank; `None` if they are already.
    pub(crate) fn blanked(&self, positions: u128) -> Option<Self> {
        let mut bytes = self.content().to_vec();
        if !blank(&mut bytes, positions) {
            return None;
        }
        bytes[0] = Form::Blanked as u8;
        bytes.extend(self.checksum().to_le_bytes());
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        Some(Self { bytes: Bytes::from(bytes), ..*self })
    }
}

impl OpenBlock {
    /// Blanks the entries at these positions. Returns whether any was not blank yet.
    pub(crate) fn blank(&mut self, positions: u128) -> bool {
        let has_changed = blank(&mut self.buffer, positions);
        if has_changed {
            self.buffer[0] = Form::WithBlanks as u8;
        }
        has_changed
    }

    pub(crate) fn has_blanks(&self) -> bool {
        Block::has_blanks(&self.buffer)
    }
}

/// Zeroes all that follows the id in each of the entries at `positions`. Returns whether that has changed a byte.
fn blank(block: &mut [u8], positions: u128) -> bool {
    let mut has_changed = false;
    let mut rest = &mut block[HEADER_BYTES..];
    for position in 0..u128::BITS {
        let Some((length, used)) = read_number(rest) else { break };
        let (entry, later) = rest[used..].split_at_mut(length as usize);
        rest = later;
        if positions & (1 << position) != 0 {
            let after_number =
                |at: usize| at + read_number(&entry[at..]).map_or(0, |(_, used)| used);
            let id_bytes = after_number(after_number(0));
            let fields = &mut entry[id_bytes..];
            has_changed |= fields.iter().any(|byte| *byte != 0);
            fields.fill(0);
        }
    }
    has_changed
}
