//! The node's write-ahead journal. It keeps the votes and Raft entries of all shards in one
//! sequence of segment files, written by one committer with one sync for all. [`guard`] protects
//! the data directory with identity, witness, lock and ballast files.
//!
//! Entries and votes are opaque bytes. Clock, randomness and file system are passed in, and failed
//! writes are never retried.

mod committer;
mod error;
mod format;
#[cfg(test)]
mod fuzz;
pub mod guard;
mod index;
mod journal;
#[cfg(test)]
mod known_bugs;
mod limits;
mod logs;
mod options;
mod primitives;
mod queue;
mod read;
mod read_only;
mod recovery;
mod repair;
mod replay;
mod scan;
mod segment;
mod shared;
#[cfg(test)]
mod shuttle_tests;
mod survey;
mod types;
mod verify;
mod witness_writer;

pub use committer::{Committer, MakeRoom};
pub use error::{Damage, DiskError, OpenError, ReadError, WriteError};
pub use guard::Witness;
pub use journal::{Journal, open};
pub use limits::SEGMENT_BYTES_MIN;
pub use options::Options;
pub use read_only::ReadOnlyJournal;
pub use repair::{RepairError, Repaired, repair};
pub use shared::Hook;
pub use types::{Done, LogId, LogState, Pin, Position, Record, Usage};
pub use verify::{Report, verify};
