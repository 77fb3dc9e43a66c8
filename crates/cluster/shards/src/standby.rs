//! What a node does only as a standby. Its replicas are copied, repaired and fed like any others. See
//! `docs/internals/design/standbys.md`.
//!
//! ```text
//! lag     measures how far behind it is
//! splits  keeps it from deleting keys whose new shard it lacks
//! ```

pub(super) mod lag;
pub(super) mod splits;
