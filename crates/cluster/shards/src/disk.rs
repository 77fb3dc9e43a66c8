//! The data directory and its free space. The journal and the store in it are opened by `local`.
//!
//! ```text
//! data_dir      the lock, the node's identity, and the notes about damage
//! lineage_file  the cluster's fences and former clusters, as the directory keeps them
//! volume        the limits that fit a volume, and the space left on it
//! gauge         which nodes have space
//! ```

pub(super) mod data_dir;
pub(super) mod gauge;
pub(super) mod lineage_file;
pub(super) mod volume;
