//! The program without its command line: the RESP, gRPC and HTTP ports, configuration, metrics.
//!
//! It sees the replicated shards only as a `shards::Shards`, and knows neither sled nor openraft.
//! Arguments and the environment are passed in by the caller.

pub mod access;
pub mod config;
mod descriptors;
pub mod entry_json;
pub mod failure;
pub mod grpc;
mod http;
mod linger;
pub mod logging;
mod memory;
pub mod metrics;
pub mod node;
mod number;
pub mod pages;
pub mod ports;
pub mod resp;
mod service;
pub mod threads;
mod watchdog;
