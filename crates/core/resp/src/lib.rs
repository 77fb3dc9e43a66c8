//! RESP2 and RESP3: bytes to requests and replies, and back, incrementally and within limits.
//!
//! The crate uses no socket and no runtime, and knows no command. Bytes may arrive in any pieces.
//! Decoded values are slices of them, and memory is never allocated ahead of the bytes received.

pub mod limits;
mod number;
mod reply;
mod request;
mod split;
mod value;
mod write;

pub use number::signed;
pub use reply::{ReplyError, ReplyParser};
pub use request::{Limits, Parsed, ProtocolError, RequestParser};
pub use value::Value;
pub use write::{Protocol, Writer, write_request};
