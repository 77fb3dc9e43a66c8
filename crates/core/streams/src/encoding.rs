//! The bytes of commands, queries, replies and batches, as the log, peers and checkpoints carry
//! them.
//!
//! Each encoding begins with a version. Tags are written out as numbers, and a number is never
//! reused. Decoding accepts any input: it fails with a [`Fault`](crate::error::Fault) and never
//! panics.

mod appends;
mod arguments;
pub(crate) mod batch;
mod collections;
mod command;
mod controls;
mod descriptions;
mod encoded;
mod erasure;
mod forecast;
mod jobs;
mod policy_values;
pub(crate) mod primitives;
mod query;
mod reads;
mod refusal;
mod reply;
mod restriction;
mod schedule;
mod scripting;
mod split;
mod strings;
mod tags;

pub(crate) use arguments::read_fields;
pub(crate) use controls::{put_reasons, read_reasons};
pub(crate) use encoded::Encoded;

#[cfg(test)]
pub(crate) mod fuzz;
