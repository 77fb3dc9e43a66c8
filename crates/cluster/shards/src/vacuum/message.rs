//! The call by which one node asks another about a vacuum, and its reply.
//!
//! ```text
//! request   1, vacuum id u64, 1 if it is the node's turn and otherwise 0
//! reply     1, stage u8, bytes u64, cause in UTF-8
//! ```

use base::NodeId;
use bytes::{BufMut, Bytes};
use replica::runtime::types::{DecodeError, FieldReader};
use shard_api::{NodeVacuum, VacuumId, VacuumStage};

const VERSION: u8 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) id: VacuumId,
    pub(super) is_turn: bool,
}

impl Request {
    pub(super) fn encode(self) -> Bytes {
        [&[VERSION][..], &self.id.0.to_le_bytes(), &[self.is_turn.into()]].concat().into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = FieldReader::new("request for a vacuum", bytes);
        reader.version()?;
        let request = Self { id: VacuumId(reader.u64()?), is_turn: reader.u8()? != 0 };
        reader.end()?;
        Ok(request)
    }
}

pub(super) fn encode_reply(progress: &NodeVacuum) -> Bytes {
    let mut out = vec![VERSION, progress.stage as u8];
    out.put_u64_le(progress.bytes);
    out.put_slice(progress.cause.as_deref().unwrap_or_default().as_bytes());
    out.into()
}

pub(super) fn decode_reply(node: NodeId, bytes: &[u8]) -> Result<NodeVacuum, DecodeError> {
    let mut reader = FieldReader::new("progress of a vacuum", bytes);
    reader.version()?;
    let stage = VacuumStage::ALL.get(usize::from(reader.u8()?));
    let stage = *stage.ok_or_else(|| reader.error("an unknown stage"))?;
    let bytes = reader.u64()?;
    let cause = Some(reader.rest()).filter(|it| !it.is_empty());
    Ok(NodeVacuum {
        node,
        stage,
        bytes,
        cause: cause.map(|it| String::from_utf8_lossy(it).into_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_messages_keep_their_bytes() {
        let request = Request { id: VacuumId(7), is_turn: true };
        assert_eq!(request.encode(), b"\x01\x07\0\0\0\0\0\0\0\x01"[..]);
        assert_eq!(Request::decode(&request.encode()).unwrap(), request);
        for (number, stage) in (0..).zip(VacuumStage::ALL) {
            let progress =
                NodeVacuum { bytes: 5, ..NodeVacuum::at(NodeId(2), stage).because("why") };
            let bytes = encode_reply(&progress);
            assert_eq!(bytes, [&[1, number, 5, 0, 0, 0, 0, 0, 0, 0][..], b"why"].concat());
            assert_eq!(decode_reply(NodeId(2), &bytes).unwrap(), progress);
        }
    }
}
