//! The crate's interface to the replicated shards: requests, replies, status and settings. Contains
//! no openraft types.

pub(crate) mod answer;
pub(crate) mod bus;
pub mod defaults;
pub(crate) mod format;
pub(crate) mod limits;
pub(crate) mod node_error;
pub(crate) mod options;
pub(crate) mod pipeline;
pub mod problem;
pub(crate) mod reach;
pub(crate) mod send_state;
pub mod settings;
pub(crate) mod shards;
pub(crate) mod status;
pub(crate) mod subscription;
pub(crate) mod users;
