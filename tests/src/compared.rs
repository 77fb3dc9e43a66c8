//! The systems that Weir is compared with: three processes each, on loopback.

pub(crate) mod processes;
pub mod redis;
