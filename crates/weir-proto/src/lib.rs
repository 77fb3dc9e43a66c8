//! The public gRPC API, generated from `proto/weir/v1`. It has no behaviour, and nothing of the
//! protocol between nodes.
//!
#![doc = include_str!("../README.md")]
#![deny(missing_docs)]
#![expect(
    clippy::allow_attributes,
    clippy::too_many_lines,
    unused_qualifications,
    reason = "generated code"
)]

/// For encoding a message, and for computing its encoded size.
pub use prost::{Message, length_delimiter_len};

/// The package `weir.v1`.
pub mod v1 {
    include!("generated/weir.v1.rs");

    /// The metadata key with which `Status` leaves out what is expensive.
    pub const BRIEF: &str = "weir-brief";

    /// The encoded `FileDescriptorSet` of this package, for gRPC reflection.
    pub const DESCRIPTORS: &[u8] = include_bytes!("generated/weir.v1.descriptors");
}
