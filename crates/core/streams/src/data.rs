//! One key: a stream's entries in blocks, its consumer groups and producers' ids, and reading within
//! bounds; a string; a collection. Nothing here knows a command.

pub(crate) mod blocks;
pub(crate) mod by_key;
pub(crate) mod clamp;
pub(crate) mod containers;
pub(crate) mod erasure;
pub(crate) mod footprint;
pub(crate) mod groups;
pub(crate) mod heap;
pub(crate) mod idempotence;
pub(crate) mod key;
pub(crate) mod links;
pub(crate) mod part_key;
pub(crate) mod reading;
pub(crate) mod retention;
pub(crate) mod steps;
pub(crate) mod stream;
pub(crate) mod timetable;
pub(crate) mod tracked;
pub(crate) mod values;
