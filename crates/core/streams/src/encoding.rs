//! The bytes of commands, queries, replies and batches, as the log, peers and checkpoints carry
//! them.
//!
//! Each encoding begins with a version. Tags are written out as numbers, and a number is never
//! reused. Decoding accepts any input: it fails with a [`Fault`](crate::error::Fault) and never
//! panics.

mod arguments;
pub(crate) mod batch;
mod clock;
pub(crate) mod collections;
mod command;
mod controls;
mod defaults;
mod descriptions;
mod lists;
mod long_range;
mod lost;
mod policy_values;
pub(crate) mod primitives;
mod query;
mod quotas;
mod reads;
mod refusal;
pub(crate) mod reply;
pub(crate) mod restore;
mod schedule;
mod scripting;
pub(crate) mod split;
mod strings;
mod tags;

pub(crate) use arguments::{read_fields, read_settings};
pub(crate) use controls::{put_reasons, read_reasons};
pub(crate) use policy_values::{put_policy, put_retention, read_policy, read_retention};
pub(crate) use schedule::{put_repeat, read_repeat};

#[cfg(test)]
pub(crate) mod fuzz;
