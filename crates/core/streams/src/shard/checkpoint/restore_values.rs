//! The values of the parts that describe a key while it is being restored.
//!
//! ```text
//! restore         1 | key | attempt | touched ms | pieces | name of the last part | balance u64 LE
//! ```

use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::restore::Piece;
use crate::encoding::Encoded;
use crate::encoding::primitives::{Decoder, Put};
use crate::shard::restoring::{RestoredSoFar, Restoring};

const VERSION: u8 = 1;

/// Encodes a received piece of a key that is being restored: the version, the time of its arrival, and
/// then the piece as the Raft log encodes it.
pub(super) fn put_restored(now_ms: u64, attempt: u64, piece: &Piece) -> Bytes {
    let mut to = vec![VERSION];
    to.put_number(now_ms);
    to.put_number(attempt);
    piece.put(&mut to);
    Bytes::from(to)
}

pub(super) fn read_restored(value: &Bytes) -> Result<(u64, u64, Piece), Fault> {
    Decoder::decode(value, "restored piece", VERSION, |from| {
        let now_ms = from.number()?;
        Ok((now_ms, from.number()?, Piece::read(from)?))
    })
}

/// Encodes the progress of a key's restore under rules V11, for a checkpoint.
pub(super) fn put_progress(key: &[u8], restoring: &Restoring, progress: &RestoredSoFar) -> Bytes {
    let mut to = vec![VERSION];
    to.put_bytes(key);
    to.put_number(restoring.attempt);
    to.put_number(restoring.touched_ms);
    to.put_number(progress.pieces_count);
    to.put_bytes(&progress.last_name);
    to.put_u64_le(progress.balance);
    Bytes::from(to)
}

/// Decodes the saved progress of a restore. Returns the key that is being restored, and the state of the
/// restore without its pieces and blocks.
pub(super) fn read_progress(value: &Bytes) -> Result<(Bytes, Restoring), Fault> {
    Decoder::decode(value, "restore", VERSION, |from| {
        let key = from.copied_bytes()?;
        let attempt = from.number()?;
        let touched_ms = from.number()?;
        let progress = Some(RestoredSoFar {
            pieces_count: from.number()?,
            last_name: from.copied_bytes()?,
            balance: from.u64_le()?,
            changed: false,
        });
        Ok((key, Restoring { attempt, touched_ms, progress, ..Restoring::default() }))
    })
}
