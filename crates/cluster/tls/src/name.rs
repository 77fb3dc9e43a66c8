//! The name by which a certificate identifies a node, and how OpenSSL signs a certificate with it.

use base::NodeId;

/// The DNS name in the certificate of a node for its peers. It is never looked up.
pub fn peer_name(node: NodeId) -> String {
    format!("node-{node}.peer.weir")
}

/// Stands for all ids. No node has this one, so only the certificate that nodes by name share is valid
/// for its [`peer_name`].
pub const EVERY_NODE: NodeId = NodeId(0);

/// The DNS name to write into the certificate of a node, or into that of [`EVERY_NODE`].
pub(crate) fn certified_name(node: NodeId) -> String {
    if node == EVERY_NODE { "*.peer.weir".to_owned() } else { peer_name(node) }
}

/// `node 3`, or `every node`.
pub(crate) fn described(node: NodeId) -> String {
    if node == EVERY_NODE { "every node".to_owned() } else { format!("node {node}") }
}

/// The command for a certificate of version 3 that is no authority's. It needs OpenSSL 3.
pub(crate) fn openssl_line(node: Option<NodeId>) -> String {
    let name = node.map_or_else(|| "HOST".to_owned(), certified_name);
    format!(
        "sign a new one for the same key with `openssl req -x509 -key KEY -CA ca.pem -CAkey ca.key \
         -days 730 -subj /CN={name} -addext subjectAltName=DNS:{name} -addext \
         basicConstraints=CA:FALSE -out CERT`"
    )
}
