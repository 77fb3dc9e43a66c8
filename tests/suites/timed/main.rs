//! Bounds on real time, and the benchmarks in their shortest form. They need a quiet machine, so only
//! `scripts/test --all` runs them, one at a time. The bounds are those of a release build of `weir`.
#![expect(clippy::unwrap_used, reason = "a failed step fails the test")]

mod bench;
mod elections;
mod handover;
mod speed;
mod split;
