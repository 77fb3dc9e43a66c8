//! One replica of a shard on its node: the log, the applied state, and the checkpoints of that state in
//! the store. It gives openraft its storage and its runtime, and knows nothing of other nodes.

pub mod bundles;
pub mod cache;
pub mod checkpoint;
pub mod fetch;
pub mod fork;
pub mod holds;
pub mod limits;
pub mod log;
pub mod machine;
pub mod meta;
pub mod parts;
pub mod read_ahead;
pub mod repair;
#[cfg(any(test, feature = "doubles"))]
pub mod rig;
pub mod root_meta;
pub mod runtime;
pub mod snapshot;
pub mod state;
pub mod state_machine;
mod steps;
pub mod term_history;
pub mod vacuum;
