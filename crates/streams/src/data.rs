//! One key: a stream's entries in blocks, its consumer groups and producers' ids, and reading within
//! bounds; a string; a collection. Nothing here knows a command.

pub(crate) mod block;
pub(crate) mod budget;
pub(crate) mod chunks;
pub(crate) mod claim_order;
pub(crate) mod clamp;
pub(crate) mod collection;
mod controls;
pub(crate) mod deadlines;
pub(crate) mod deletions;
pub(crate) mod group;
pub(crate) mod idempotence;
pub(crate) mod index;
pub(crate) mod index_entry;
pub(crate) mod index_page;
mod jitter;
mod key_queue;
pub(crate) mod key_value;
pub(crate) mod listing;
mod listpack;
pub(crate) mod losses;
pub(crate) mod order;
mod ordered_group;
mod paging;
pub(crate) mod part_key;
pub(crate) mod range;
mod ranked;
pub(crate) mod resp_size;
pub(crate) mod retention;
pub(crate) mod section;
pub(crate) mod steps;
pub(crate) mod stream;
pub(crate) mod string;
pub(crate) mod tail;
pub(crate) mod timetable;
pub(crate) mod walk;
