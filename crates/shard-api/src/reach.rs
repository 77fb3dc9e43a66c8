//! The result of checking that a new node and the members reach each other.

/// Why a new node may not join now. Each text names the address that failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreached {
    /// Nothing listens at its address, and it has not connected.
    #[error("{0}")]
    NotStarted(String),
    /// Something is wrong that may pass while it starts, such as a host name without an address.
    #[error("{0}")]
    NotYet(String),
    /// It answers at its address, but has connected to no member.
    #[error("{0}")]
    Unconnected(String),
    /// It runs, and an address does not work.
    #[error("{0}")]
    Refused(String),
}
