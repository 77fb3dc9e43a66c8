//! The systems that Weir is compared with, from Debian's packages: three processes each, on loopback.

pub mod etcd;
pub mod nats;
mod processes;
pub mod redis;
