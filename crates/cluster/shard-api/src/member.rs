//! The addresses of a node, as its configuration lists them.

use topology::Addresses;

/// A node in the `[[node]]` list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// Address for other nodes.
    pub peer: String,
    /// Addresses for clients: `resp`, `resp_cluster` and `grpc`.
    pub resp: String,
    pub resp_cluster: String,
    pub grpc: String,
}

impl From<Member> for Addresses {
    fn from(member: Member) -> Self {
        let Member { peer, resp, resp_cluster, grpc } = member;
        Self { peer, resp, resp_cluster, grpc }
    }
}
