//! A checkpoint's metadata in the store, beside its parts.
//!
//! ```text
//! 1, log id, stored membership, the machine's header
//! 2, term history, stored membership, the machine's header
//! ```

use bytes::{BufMut, Bytes, BytesMut};

use crate::machine::Broken;
use crate::runtime::types::{
    FieldReader, SnapshotMeta, StoredMembership, encode_log_id, encode_stored_membership,
};
use crate::term_history::TermHistory;

const VERSION: u8 = 1;
const VERSION_LINEAGE: u8 = 2;

pub struct RootMeta {
    pub snapshot: SnapshotMeta,
    pub term_history: TermHistory,
    pub header: Bytes,
}

impl RootMeta {
    /// Encodes the metadata in version 1, for a checkpoint that has no term history.
    pub fn encode(snapshot: &SnapshotMeta, header: &[u8]) -> Bytes {
        let mut out = BytesMut::from(&[VERSION][..]);
        encode_log_id(snapshot.last_log_id.as_ref(), &mut out);
        finish(out, &snapshot.last_membership, header)
    }

    /// Encodes the metadata in version 2, with the term history.
    pub(crate) fn encode_with(
        term_history: &TermHistory,
        membership: &StoredMembership,
        header: &[u8],
    ) -> Bytes {
        let mut out = BytesMut::from(&[VERSION_LINEAGE][..]);
        term_history.encode(&mut out);
        finish(out, membership, header)
    }

    pub fn decode(bytes: &Bytes) -> Result<Self, Broken> {
        let mut reader = FieldReader::new("checkpoint", bytes);
        let term_history = match reader.u8()? {
            VERSION => TermHistory::at(reader.log_id()?),
            VERSION_LINEAGE => TermHistory::decode(&mut reader)?,
            _ => return Err(reader.error("unknown version").into()),
        };
        let last_membership = reader.stored_membership()?;
        let snapshot = SnapshotMeta { last_log_id: term_history.last(), last_membership };
        Ok(Self { snapshot, term_history, header: bytes.slice_ref(reader.rest()) })
    }
}

fn finish(mut out: BytesMut, membership: &StoredMembership, header: &[u8]) -> Bytes {
    encode_stored_membership(membership, &mut out);
    out.put_slice(header);
    out.freeze()
}
