//! The name by which a certificate identifies a node, and how OpenSSL signs a certificate with it.

use base::NodeId;

/// The DNS name in the certificate that a node shows to its peers. The name is never resolved in DNS.
pub fn peer_name(node: NodeId) -> String {
    format!("node-{node}.peer.weir")
}

/// A node id that stands for all nodes. No real node has this id, so only a certificate that all nodes
/// share is valid for its [`peer_name`].
pub const EVERY_NODE: NodeId = NodeId(0);

/// The DNS name to write into the certificate of a node, or into that of [`EVERY_NODE`].
pub(crate) fn certified_name(node: NodeId) -> String {
    if node == EVERY_NODE { "*.peer.weir".to_owned() } else { peer_name(node) }
}

/// Names a node in a message: `node 3`, or `every node` for `EVERY_NODE`.
pub(crate) fn described(node: NodeId) -> String {
    if node == EVERY_NODE { "every node".to_owned() } else { format!("node {node}") }
}

/// The `openssl` command that signs an X.509 version 3 certificate which is not marked as an
/// authority's. The command needs OpenSSL 3.
pub(crate) fn openssl_line(node: Option<NodeId>) -> String {
    let name = node.map_or_else(|| "HOST".to_owned(), certified_name);
    format!(
        "sign a new one for the same key with `openssl req -x509 -key KEY -CA ca.pem -CAkey ca.key \
         -days 730 -subj /CN={name} -addext subjectAltName=DNS:{name} -addext \
         basicConstraints=CA:FALSE -out CERT`"
    )
}
