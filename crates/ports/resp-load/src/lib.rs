//! Measured load on servers that speak RESP, for `weir bench` and for tests of the whole product:
//! many connections with pipelines, at full speed or at a fixed rate. It does not know any command.

mod connection;
mod engine;
mod report;
#[cfg(test)]
mod tests;

pub use connection::Connection;
pub use engine::{Link, Load, Step, Turn};
pub use report::{Report, Slowest};
