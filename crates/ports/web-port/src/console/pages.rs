//! The console's pages that display the cluster's state and data, one module for each page.

mod causes;
pub(super) mod cluster;
pub(super) mod dead_letters;
pub(super) mod defaults;
pub(super) mod entry;
pub(super) mod group;
pub(super) mod groups;
mod holds;
pub(super) mod jobs;
mod notable;
pub(super) mod overview;
pub(super) mod scheduled;
pub(super) mod stream;
pub(super) mod streams;
pub(super) mod users;
