//! Checkpoints of a shard's state: what is written, its encoding, and loading it. The hash by which
//! replicas compare their states is here too, the eviction of streams that a checkpoint has, and the
//! folding of their indexes.

mod collection;
pub(crate) mod contents;
mod defaults_values;
mod evict;
pub(crate) mod export;
pub(crate) mod fold;
mod group_values;
mod hash;
mod header;
pub(crate) mod import;
pub(crate) mod increment;
mod index_values;
mod legacy;
mod link_values;
pub(crate) mod load;
mod order_values;
pub(crate) mod outline;
mod pending_values;
mod quota_values;
mod request_ids;
mod restore_values;
pub(crate) mod salvage;
mod spans;
mod timetable;
mod timetable_import;
mod values;
pub(crate) mod write;

#[cfg(test)]
mod fuzz;
pub(crate) mod remains;
