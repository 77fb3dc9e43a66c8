//! The ways in which a peer's message can break the protocol. Each closes the connection.

use replica::runtime::types::DecodeError;
use transport::Rejection;

/// A message that no correct program sends.
#[derive(Debug, thiserror::Error)]
pub(super) enum Violation {
    #[error("unknown kind of message {0}")]
    UnknownKind(u8),
    #[error("unknown method")]
    UnknownMethod,
    #[error("a call from another cluster")]
    ForeignCall,
    #[error("a notice from another cluster")]
    ForeignNotice,
    #[error("unknown class of notice")]
    UnknownNoticeClass,
    #[error("a notice has one payload")]
    NoticePayloads,
    #[error("a malformed report")]
    MalformedReport,
    #[error("a node without a cluster cannot lead")]
    LeaderWithoutCluster,
    #[error(transparent)]
    Undecodable(#[from] DecodeError),
}

impl From<Violation> for Rejection {
    fn from(violation: Violation) -> Self {
        Rejection::Protocol(Box::new(violation))
    }
}
