//! The pages that show something, one file for each.

pub(super) mod cluster;
pub(super) mod dead_letters;
pub(super) mod entry;
pub(super) mod group;
pub(super) mod overview;
pub(super) mod stream;
pub(super) mod streams;
pub(super) mod users;
