//! What a group with ORDERBY or FAIRBY keeps for each key: its waiting entries, and its turn.

pub(crate) mod discipline;
pub(super) mod key_queue;
pub(crate) mod order;
pub(super) mod ordered_group;
pub(crate) mod turns;
mod unknown_keys;
