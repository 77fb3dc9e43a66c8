//! The encoding of a piece of a backup, in the log and in a checkpoint.
//!
//! ```text
//! attempt, key, number, is last, list of parts: name, value
//! ```

use super::primitives::{Decoder, Put};
use crate::api::command::Command;
use crate::api::error::Fault;
use crate::api::restore::Piece;

pub(crate) fn put_piece(to: &mut Vec<u8>, attempt: u64, piece: &Piece) {
    to.put_number(attempt);
    to.put_bytes(&piece.key);
    to.put_number(piece.number);
    to.put_bool(piece.is_last);
    to.put_list(&piece.parts, |to, (name, value)| {
        to.put_bytes(name);
        to.put_bytes(value);
    });
}

pub(crate) fn read_piece(from: &mut Decoder) -> Result<(u64, Piece), Fault> {
    let attempt = from.number()?;
    let key = from.bytes()?;
    let number = from.number()?;
    let is_last = from.bool()?;
    Ok((
        attempt,
        Piece {
            key,
            number,
            is_last,
            parts: from.list(|from| Ok((from.bytes()?, from.bytes()?)))?,
        },
    ))
}

pub(super) fn read_restore(from: &mut Decoder) -> Result<Command, Fault> {
    read_piece(from).map(|(attempt, piece)| Command::Restore { attempt, piece })
}
