//! A repository of backups in a bucket or a directory. It knows nothing of clusters, never changes a
//! chunk or a manifest, and needs no conditional put and no lock.
//!
//! ```text
//! backups/NAME        the manifest of a backup, which is written last
//! chunks/SUM-WRITER   spans, or a stretch of an outline or of a list of spans. SUM is its SHA-256,
//!                     WRITER the id of the backup that uploaded it
//! running/WRITER      a backup is running; `WRITER.alive` is written again while it makes progress
//! doomed/ID           the chunks that a prune is deleting
//! damaged/SUM-WRITER  empty; a check has found that chunk damaged
//! clock               empty; a prune writes it to learn the store's time
//! ```
//!
//! A shard is stored as its *outline*, which has its keys, the parts that may change and the
//! fingerprints of its spans, and as a list that says where each span is. `manifest` and `records`
//! describe the bytes. `guard` explains why a prune harms no backup.

mod bucket;
mod check;
mod chunk;
mod error;
#[cfg(test)]
mod fuzz;
mod guard;
mod known_damage;
mod location;
mod loss;
mod manifest;
mod objects;
mod packing;
mod prune;
mod read;
mod records;
mod repository;
mod retention;
#[cfg(test)]
mod tests;
mod usage;
mod walk;
mod write;

pub use check::Checked;
pub use error::{Damage, Error, SetupError};
pub use location::{Location, LocationError};
pub use loss::Loss;
pub use manifest::{Backup, Source, Totals};
pub use prune::Swept;
pub use read::{BackupReader, Spans};
pub use repository::{Listing, Repository};
pub use retention::Retention;
pub use streams::restore::{Fingerprint, Item};
pub use write::{Reuse, ShardWriter, Writer};
