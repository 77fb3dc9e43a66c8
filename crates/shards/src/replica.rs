//! One replica of a shard: its log, its applied state, and the checkpoints of that state in the
//! store.

pub(crate) mod bundles;
pub(crate) mod cache;
pub(crate) mod checkpoint;
pub(crate) mod fetch;
pub(crate) mod fork;
pub(crate) mod holds;
pub(crate) mod lineage;
pub(crate) mod log;
pub(crate) mod machine;
pub(crate) mod meta;
pub(crate) mod parts;
pub(crate) mod read_ahead;
pub(crate) mod repair;
pub(crate) mod root_meta;
pub(crate) mod snapshot;
pub(crate) mod state;
pub(crate) mod state_machine;
