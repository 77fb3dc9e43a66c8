//! The pages that show something, one file for each.

pub(super) mod cluster;
pub(super) mod dead_letters;
pub(super) mod defaults;
pub(super) mod entry;
pub(super) mod group;
mod holds;
pub(super) mod overview;
pub(super) mod scheduled;
pub(super) mod stream;
pub(super) mod streams;
pub(super) mod users;
