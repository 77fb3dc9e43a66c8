//! Checkpoints of a shard's state: what is written, its encoding, and loading it. The hash by which
//! replicas compare their states is here too, and the eviction of streams that a checkpoint has.

mod evict;
pub(crate) mod export;
mod hash;
pub(crate) mod import;
pub(crate) mod load;
mod values;
pub(crate) mod write;

#[cfg(test)]
mod fuzz;
