//! The format of a backup. It reads and writes any stream of bytes, and knows nothing of clusters.
//!
//! ```text
//! backup    a section for the cluster, then one for each shard, in order
//! section   "WEIRBACK", version u8, records: the manifest, or a shard's head and pieces; the end
//! record    kind u8, length u32, content, crc32c of the section's records up to here u32
//! 1 manifest  id u64, began ms u64, cluster text, format u32, shards u32, list of streams: text,
//!             list of settings: text, u64, list of users: text, rules text
//!             in version 2: list of defaults: prefix text, limits text
//! 2 shard     id of the manifest u64, shard u32
//! 3 piece     key text, number u64, is last u8, list of parts: name text, value text
//! 4 end
//! ```
//!
//! A section has version 1, except that of a manifest with defaults.
//!
//! Numbers are little-endian. A text is its length as u32 and its bytes, a list its count as u32
//! and its items. The checksum leaves earlier checksums out. Parts are those of a checkpoint, each
//! with a version of its own: `streams/src/data/part_key.rs` lists them, and
//! `streams/src/shard/checkpoint/values.rs` describes them.

mod read;
mod record;
#[cfg(test)]
mod tests;
mod write;

pub use read::{Damage, Error, Section, SectionReader};
pub use record::Manifest;
pub use streams::limits::{COLLECTIONS_BYTES_MAX, ELEMENT_OVERHEAD_BYTES};
pub use streams::restore::Piece;
pub use streams::{
    Contents, GroupContents, MissingEntries, Outline, Salvage, names_dead_letter,
    remove_own_dead_letter,
};
pub use write::{ShardWriter, write_manifest};
