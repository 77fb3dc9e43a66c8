//! The public gRPC API, generated from `proto/weir/v1`. It has no behaviour, and nothing of the
//! protocol between nodes.
//!
#![doc = include_str!("../README.md")]
#![deny(missing_docs)]
#![expect(
    clippy::allow_attributes,
    clippy::large_enum_variant,
    clippy::too_many_lines,
    unused_qualifications,
    reason = "generated code"
)]

/// For encoding a message, and for computing its encoded size.
pub use prost::{Message, length_delimiter_len};

/// The package `weir.v1`.
pub mod v1 {
    include!("generated/weir.v1.rs");

    /// The gRPC metadata key that asks the method `Status` to leave out what is expensive to compute.
    pub const BRIEF: &str = "weir-brief";

    /// The metadata key with a cluster's id. Each response names the cluster of its node. A request
    /// that names one is served only by the nodes of that cluster.
    pub const CLUSTER: &str = "weir-cluster";

    /// The metadata key with which a request names the only cluster that may serve it. Unlike [`CLUSTER`], it passes no
    /// fence.
    pub const EXPECTED_CLUSTER: &str = "weir-expected-cluster";

    /// The metadata key with which a response names the clusters that its own has fenced. A client
    /// sends the last such value back with each request, and the nodes of those clusters refuse it.
    pub const FENCES: &str = "weir-fences";

    /// The metadata key with which a response names its cluster's format.
    pub const FORMAT: &str = "weir-format";

    /// The metadata key with which a response names its node's id.
    pub const NODE: &str = "weir-node";

    /// The metadata key with which a unary response names the [`Leader`] of its stream's shard, as
    /// `FIRST_SLOT-LAST_SLOT=NODE_ID`.
    pub const LEADER: &str = "weir-leader";

    /// The encoded `FileDescriptorSet` of this package, for gRPC reflection.
    pub const DESCRIPTORS: &[u8] = include_bytes!("generated/weir.v1.descriptors");
}
