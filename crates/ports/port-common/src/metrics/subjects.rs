//! What metrics are labelled with: ports and groups.

use bytes::Bytes;

/// Stream and group.
pub(super) type Name = (Bytes, Bytes);

/// The ports through which clients reach a node.
#[derive(Clone, Copy, Debug)]
pub enum Port {
    Resp,
    Grpc,
    Http,
}

impl Port {
    pub(super) const ALL: [Self; 3] = [Self::Resp, Self::Grpc, Self::Http];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Resp => "resp",
            Self::Grpc => "grpc",
            Self::Http => "http",
        }
    }
}
