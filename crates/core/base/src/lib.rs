//! What several crates share: ids as types, keys to slots, the formats of a cluster, the clock,
//! randomness, the file system, checksums, and a reader of encoded fields.
//!
//! It contains no logic of Weir and depends on no other crate of the project. The machine's clock,
//! randomness and file system are reached only here, behind traits, so that a whole cluster can run
//! on simulated ones.

mod clock;
mod disk;
mod entropy;
mod fields;
mod format;
mod ids;
pub mod planted;
#[cfg(any(test, feature = "doubles"))]
mod sim_disk;
mod slot;
pub mod sum;
mod threads;
mod timeout_scale;

pub use clock::{Clock, ManualClock, SystemClock, thread_time};
pub use disk::{Access, Disk, DiskFile, RealDisk, is_full};
pub use entropy::{Entropy, OsEntropy, SeededEntropy, random_hex};
pub use fields::Fields;
pub use format::{Feature, Format};
pub use ids::{ClusterId, EntryId, Incarnation, NodeId, ShardId, majority_of};
#[cfg(any(test, feature = "doubles"))]
pub use sim_disk::{SECTOR_BYTES, SimDisk};
pub use slot::{SLOTS_COUNT, SlotId, slot_of};
pub use threads::threads_of;
pub use timeout_scale::TimeoutScale;
