//! Tests that measure time or memory. They run one at a time, and nothing else runs beside them.
#![expect(clippy::unwrap_used, reason = "a failed step fails the test")]

mod elections;
mod handover;
mod idle;
mod overload;
mod speed;
mod split;
