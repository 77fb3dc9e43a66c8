//! Snapshot transfer of a shard's whole state. The sender pins a checkpoint and reads it in chunks.
//! The receiver writes the chunks under a number of their own, and switches to them once the whole
//! is verified. The state is never in memory as a whole. Sockets belong to the transport.
//!
//! A sealed block has the same live entries on all replicas of a shard. The receiver therefore
//! names the blocks that it has, and the chunks say which of them to *keep*, instead of their data.
//!
//! ```text
//! chunk   1, tag, body, crc32c of all before
//! tag 1   items in the order of their keys: count u32, each a part or a range to keep
//!         part   key length u16, key, value length u32, value
//!         keep   0xffff, range of blocks
//! tag 2   end: items in all u64, crc32c over all keys, values and ranges u32, the checkpoint's root
//! ```

pub mod inbox;
pub mod ranges;
pub mod reader;
mod staging;
mod walk;
pub mod writer;

use std::sync::Arc;

use base::sum::crc32c;
use bytes::{BufMut, Bytes, BytesMut};
use store::Pin;

use crate::holds::Hold;
use crate::machine::Broken;
use crate::root_meta::RootMeta;
use crate::runtime::types::{CommittedLeaderId, DecodeError, Membership, SnapshotMeta};
use crate::state::Replica;
use reader::SnapshotReader;
use staging::StagedParts;
use writer::SnapshotWriter;

/// Size at which a chunk is complete: small enough not to delay other shards' frames, large enough
/// that its parts outweigh the frame's overhead. One large part may exceed it.
pub const CHUNK_BYTES: usize = 256 * 1024;

/// Larger chunks are refused. The limit allows a chunk to end with the largest possible part: a stream entry of
/// 64 MiB, the configurable maximum, with its overhead.
pub(crate) const CHUNK_BYTES_MAX: usize = 224 * 1024 * 1024;

const VERSION: u8 = 1;
const TAG_PARTS: u8 = 1;
const TAG_END: u8 = 2;

/// A marker written instead of a key's length. It is followed by a range of blocks that the receiver must keep.
/// No key is this long.
const KEEP: u16 = u16::MAX;

const CHECKSUM_BYTES: usize = 4;

/// openraft's snapshot type.
pub type Snapshot = openraft::storage::Snapshot<CommittedLeaderId, Membership, SnapshotData>;

/// A snapshot to send, or one that was received.
pub enum SnapshotData {
    /// This node's checkpoint, pinned until it is dropped.
    Pinned(Pinned),
    /// A peer's snapshot, verified.
    Staged(Staged),
    /// The snapshot of a replica that never applied a log entry. openraft may request it, but it is
    /// never sent.
    Nothing,
}

/// A pinned checkpoint: the store keeps everything that it refers to, and no log entry after it is
/// purged.
pub struct Pinned {
    pin: Box<dyn Pin>,
    hold: Hold,
    /// The replica to which an error is reported if a part of the checkpoint is damaged.
    replica: Arc<Replica>,
}

/// A snapshot that was received completely, under a number of its own. Dropping it deletes it.
pub struct Staged {
    parts: StagedParts,
    meta: Bytes,
}

/// The shard's checkpoint, pinned; `None` before the first one.
pub fn pin_checkpoint(replica: &Arc<Replica>) -> Result<Option<Snapshot>, Broken> {
    // The hold must exist before the pin: a purge that doesn't know of it yet stops at an older
    // checkpoint.
    let hold = replica.holds.hold(0);
    let Some(pin) = replica.store.pin(replica.shard)? else { return Ok(None) };
    let meta = RootMeta::decode(&pin.root().meta)?.snapshot;
    let index = meta.last_log_id.map_or(0, |log_id| log_id.index);
    let hold_at = replica.holds.hold(index);
    let pinned = Pinned { pin, hold: hold_at, replica: replica.clone() };
    drop(hold);
    Ok(Some(Snapshot { meta, snapshot: SnapshotData::Pinned(pinned) }))
}

impl SnapshotData {
    /// Reads the snapshot in chunks. Only a checkpoint of this node can be sent.
    pub fn reader(self) -> Result<SnapshotReader, SnapshotError> {
        match self {
            Self::Pinned(pinned) => Ok(SnapshotReader::new(pinned)),
            Self::Staged(_) => {
                Err(SnapshotError::Order("cannot send a snapshot that is being received"))
            }
            Self::Nothing => Err(SnapshotError::Order("cannot send an empty snapshot")),
        }
    }

    pub async fn install(self, replica: &Arc<Replica>, meta: &SnapshotMeta) -> Result<(), Broken> {
        let offload = replica.offload.bulk();
        let target = replica.clone();
        let staged = match self {
            Self::Staged(staged) => staged,
            Self::Pinned(pinned) => offload.run(move || copy(pinned, &target)).await?,
            Self::Nothing => return Ok(()),
        };
        if staged.position()? != *meta {
            return Err(DecodeError {
                what: "snapshot",
                detail: "its log position differs from the announced one",
            }
            .into());
        }
        // Changes to the log entries that the snapshot replaces must be durable before the switch.
        crate::log::sync(&replica.journal).await?;
        let replica = replica.clone();
        offload.run(move || staged.replace_state_of(&replica)).await
    }
}

/// Copies a checkpoint from store to store, within one process.
fn copy(pinned: Pinned, replica: &Arc<Replica>) -> Result<Staged, Broken> {
    let mut reader = SnapshotReader::new(pinned);
    let mut writer = SnapshotWriter::new(replica);
    while let Some(chunk) = reader.next_chunk()? {
        match writer.accept(&chunk) {
            Ok(()) => {}
            Err(SnapshotError::Broken(broken)) => return Err(broken),
            Err(_) => unreachable!("a chunk of this process is whole"),
        }
    }
    match writer.finish() {
        Ok(staged) => Ok(staged),
        Err(SnapshotError::Broken(broken)) => Err(broken),
        Err(_) => unreachable!("all chunks were written"),
    }
}

impl Staged {
    /// The snapshot's position in the log.
    pub fn position(&self) -> Result<SnapshotMeta, Broken> {
        Ok(RootMeta::decode(&self.meta)?.snapshot)
    }

    /// Installs this snapshot as the state of a running replica. Does nothing if the replica is closed.
    /// Blocks on the disk.
    pub(crate) fn replace_state_of(self, replica: &Replica) -> Result<(), Broken> {
        let is_replaced = replica.replace(self.parts.number(), self.meta)?;
        if is_replaced {
            self.parts.close();
        }
        Ok(())
    }

    /// Makes the snapshot the checkpoint of a shard whose group does not run.
    pub(crate) async fn replace_checkpoint(self) -> Result<(), Broken> {
        let offload = self.parts.offload().clone();
        Ok(offload.run(move || self.parts.replace(self.meta)).await?)
    }
}

/// Whether a chunk says that it ends its snapshot.
pub fn is_last_chunk(chunk: &[u8]) -> bool {
    chunk.starts_with(&[VERSION, TAG_END])
}

/// Appends a chunk's checksum.
fn seal(mut body: BytesMut) -> Bytes {
    let sum = crc32c(&body);
    body.put_u32_le(sum);
    body.freeze()
}

/// Verifies a chunk's checksum and returns the rest.
fn checked(chunk: &Bytes) -> Result<&[u8], DecodeError> {
    let error = |detail| DecodeError { what: "chunk", detail };
    if chunk.len() > CHUNK_BYTES_MAX {
        return Err(error("it is too long"));
    }
    let body = chunk.len().checked_sub(CHECKSUM_BYTES).ok_or_else(|| error("it is cut short"))?;
    let (body, sum) = chunk.split_at(body);
    if sum != crc32c(body).to_le_bytes() {
        return Err(error("its checksum is wrong"));
    }
    Ok(body)
}

/// Why a peer's snapshot is refused.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// A damaged or malformed chunk.
    #[error(transparent)]
    Chunk(#[from] DecodeError),
    /// An operation or a chunk that is invalid at this point of the transfer.
    #[error("{0}")]
    Order(&'static str),
    /// A block that this node told the sender it already has is gone or damaged. The next transfer
    /// doesn't list that block as present.
    #[error("a block that was to be kept is no longer there")]
    BlockGone,
    /// This node can't continue.
    #[error(transparent)]
    Broken(#[from] Broken),
}

impl From<store::Error> for SnapshotError {
    fn from(error: store::Error) -> Self {
        match error {
            // The peer sent a part twice, or an invalid one.
            store::Error::Misuse(rule) => Self::Order(rule),
            error => Self::Broken(error.into()),
        }
    }
}

#[cfg(test)]
mod costs;
#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
