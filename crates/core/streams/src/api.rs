//! What callers exchange with the state machine: commands, queries, replies, events, and the limits
//! and settings that bound them.

pub(crate) mod activity;
pub(crate) mod appends;
pub(crate) mod budgets;
pub mod clock;
pub mod collection;
pub mod command;
pub(crate) mod content;
pub mod controls;
pub mod decimal;
pub mod defaults;
pub mod delivery;
pub mod error;
pub mod event;
pub mod glob;
pub mod id;
pub mod jobs;
pub mod limits;
pub mod list;
pub mod long_range;
pub mod lost;
pub mod memory;
pub mod policy;
pub mod priority;
pub mod query;
pub mod quotas;
pub mod reply;
pub mod schedule;
pub mod scripting;
pub mod split;
pub mod string;

pub(crate) mod dialect;
pub mod erasure;
pub(crate) mod key;
mod named_keys;
pub(crate) mod number;
pub(crate) mod read;
pub(crate) mod reply_memory;
pub(crate) mod reply_size;
pub(crate) mod request_size;
pub mod restore;
pub mod restriction;
pub(crate) mod rules;
pub(crate) mod session;
pub(crate) mod settings;
pub(crate) mod texts;
