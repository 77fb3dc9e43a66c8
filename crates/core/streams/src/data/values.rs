//! Keys that are not streams: strings, hashes, sets, sorted sets and lists.

pub(crate) mod charges;
pub(crate) mod collection;
pub(crate) mod list;
pub(crate) mod listing;
pub(crate) mod string;
