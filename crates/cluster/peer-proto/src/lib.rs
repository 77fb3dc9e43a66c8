//! The gRPC messages and the service of the protocol between nodes, without behaviour. The public
//! API is in `weir-proto`. `scripts/fix` generates the code of both crates from `proto/`.

#![expect(
    clippy::allow_attributes,
    clippy::too_many_lines,
    unused_qualifications,
    reason = "generated code"
)]

/// The package `weir.peer.v1`.
pub mod peer {
    include!("generated/weir.peer.v1.rs");
}
