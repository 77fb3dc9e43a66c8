//! A node without its command line: it opens the data, wires the ports to the shards, and stops in
//! order.
//!
//! It knows neither sled nor openraft. Arguments and the environment are passed in by the caller.

pub mod failure;
pub mod former;
pub mod logging;
pub mod node;
#[cfg(test)]
mod pages;
pub mod ports;
mod watchdog;
