//! The result of checking that a new node and the members reach each other.

/// Why a new node may not join now. Each text names the address that failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreached {
    /// Nothing listens at the new node's address, and the node has not connected.
    #[error("{0}")]
    NotStarted(String),
    /// A fault that may pass while the new node starts, such as a host name that does not resolve yet.
    #[error("{0}")]
    NotYet(String),
    /// The new node answers at its address, but has connected to no member.
    #[error("{0}")]
    Unconnected(String),
    /// The new node is running, but an address does not work.
    #[error("{0}")]
    Refused(String),
}
