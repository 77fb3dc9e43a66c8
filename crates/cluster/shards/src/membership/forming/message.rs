//! Messages between nodes while a cluster forms or a node joins one, and their encoding.
//!
//! ```text
//! request   1, 1 status | 1, 2 adopt, cluster u128
//! reply     1, stage (0 empty, 1 forming, 2 formed), cluster u128,
//!           the requester's state (0 unknown, 1 member, 2 joining)
//! ```

use base::ClusterId;
use bytes::{BufMut, Bytes, BytesMut};

const VERSION: u8 = 1;
const STATUS: u8 = 1;
const ADOPT: u8 = 2;

/// How far a node is with forming or joining a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Empty,
    Forming,
    Formed,
}

/// What the replying node's cluster knows of the requester.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequesterState {
    Unknown,
    Member,
    Joining,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FormingReply {
    pub(crate) stage: Stage,
    pub(crate) cluster: ClusterId,
    pub(crate) requester: RequesterState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FormingRequest {
    Status,
    Adopt(ClusterId),
}

impl FormingRequest {
    pub(crate) fn encode(self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            Self::Status => out.put_slice(&[VERSION, STATUS]),
            Self::Adopt(cluster) => {
                out.put_slice(&[VERSION, ADOPT]);
                out.put_u128_le(cluster.0);
            }
        }
        out.freeze()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [VERSION, STATUS] => Some(Self::Status),
            [VERSION, ADOPT, cluster @ ..] => {
                Some(Self::Adopt(ClusterId(u128::from_le_bytes(cluster.try_into().ok()?))))
            }
            _ => None,
        }
    }
}

impl FormingReply {
    pub(crate) fn encode(self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_slice(&[VERSION, self.stage as u8]);
        out.put_u128_le(self.cluster.0);
        out.put_u8(self.requester as u8);
        out.freeze()
    }

    /// Whether the sender's cluster is formed.
    pub(crate) fn is_formed(self) -> bool {
        self.stage == Stage::Formed
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let [VERSION, stage, cluster @ .., requester] = bytes else { return None };
        let stage = match stage {
            0 => Stage::Empty,
            1 => Stage::Forming,
            2 => Stage::Formed,
            _ => return None,
        };
        let requester = match requester {
            0 => RequesterState::Unknown,
            1 => RequesterState::Member,
            2 => RequesterState::Joining,
            _ => return None,
        };
        let cluster = ClusterId(u128::from_le_bytes(cluster.try_into().ok()?));
        Some(Self { stage, cluster, requester })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_replies_round_trip() {
        for request in [FormingRequest::Status, FormingRequest::Adopt(ClusterId(1 << 100))] {
            assert_eq!(FormingRequest::decode(&request.encode()), Some(request));
        }
        for stage in [Stage::Empty, Stage::Forming, Stage::Formed] {
            for requester in
                [RequesterState::Unknown, RequesterState::Member, RequesterState::Joining]
            {
                let reply = FormingReply { stage, cluster: ClusterId(7), requester };
                let bytes = reply.encode();
                assert_eq!(FormingReply::decode(&bytes), Some(reply));
                (0..bytes.len())
                    .for_each(|cut| assert_eq!(FormingReply::decode(&bytes[..cut]), None));
            }
        }
        assert_eq!(FormingRequest::decode(&[1, 2, 3]), None);
    }

    #[test]
    fn fuzz_forming() {
        let corpus = [vec![1, 1], [&[1, 2][..], &[7; 16], &[1]].concat()];
        fuzz::feed_varied("forming", 10_000, &corpus, |bytes| {
            FormingRequest::decode(bytes).is_some() | FormingReply::decode(bytes).is_some()
        });
    }
}
