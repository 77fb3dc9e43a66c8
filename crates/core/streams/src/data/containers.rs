//! Ordered maps, lists and queues that are kept in chunks, so that a small change costs little, also after a clone.

pub(crate) mod checksum;
pub(crate) mod chunks;
pub(crate) mod number_queue;
pub(super) mod ranked;
pub(crate) mod shared_map;
pub(crate) mod shared_set;
mod shared_vec;
pub(crate) mod small_set;
mod spare;
