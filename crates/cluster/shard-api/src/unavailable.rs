//! Why a request of the node itself to a group has no answer.

use base::Format;

use crate::answer::AdminError;

/// A group or its leader cannot answer now. Nobody needs to repair anything: retry, or ask another
/// node.
#[derive(Debug, thiserror::Error)]
pub enum Unavailable {
    #[error("this node belongs to no cluster yet")]
    NoCluster,
    #[error("the meta group doesn't run here")]
    NoMetaGroup,
    #[error("the group has ended")]
    GroupEnded,
    #[error("this node is behind")]
    Behind,
    #[error("the cluster's format is older than {}: run `weir upgrade finish`", Format::OLDEST)]
    OldFormat,
    #[error("no leader is known")]
    NoLeader,
    #[error("the leader has changed")]
    LeaderChanged,
    #[error("this node doesn't lead the shard")]
    NotLeader,
    #[error("this node doesn't lead the meta group")]
    NotMetaLeader,
    #[error("no majority follows this node")]
    NoMajority,
    /// A peer has not answered, or has refused.
    #[error(transparent)]
    Call(Source),
    /// A peer's message doesn't decode.
    #[error(transparent)]
    Malformed(Source),
    #[error("a malformed command: {}", .0.0)]
    MalformedCommand(#[source] topology::meta::Malformed),
    /// openraft has refused the request.
    #[error(transparent)]
    Raft(Source),
}

/// An error whose type is not part of this crate's interface.
type Source = Box<dyn std::error::Error + Send + Sync>;

impl Unavailable {
    pub fn malformed(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Malformed(Box::new(error))
    }

    pub fn raft(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Raft(Box::new(error))
    }
}

impl From<Unavailable> for AdminError {
    /// Converts the error to a refusal. Use this only for a request that was not proposed.
    fn from(error: Unavailable) -> Self {
        Self::refused(error)
    }
}
