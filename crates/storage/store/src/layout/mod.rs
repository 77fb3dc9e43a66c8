//! The byte layout of everything stored in sled: one file for each kind of record, with its key and
//! value.
//!
//! Each shard has its own tree, `shard-<id>.<generation>`. Its keys, in order:
//!
//! | first byte | file | what |
//! |---|---|---|
//! | 1 | [`sum`] | the number of records of kinds 2 to 5 and the sum of their keys' hashes |
//! | 2 | [`root`] | the shard's current checkpoint |
//! | 3 | [`change`] | the keys that a checkpoint wrote, which sweeping inspects |
//! | 4 | [`dropped`] | a prefix that a checkpoint dropped |
//! | 5 | [`entry`] | a part at the version that wrote it: inline, in chunks, or removed |
//! | 6 | [`chunk`] | a piece of a part's value |
//!
//! The tree `catalogue` lists the shards ([`catalogue`]). The file `format` beside sled's files
//! states the format of everything ([`mod@format`]).
//!
//! A reader at a version sees the newest entry of each key at or below that version, unless the
//! entry's version was abandoned, the entry is a removal, or a later drop covers it. So a switch
//! writes a single record, the root, however much has changed, and sweeping deletes the rest later.
//!
//! Records of kinds 1 to 5 are small and adjacent. They are all read when a store is opened, and
//! the sum reveals whether any is missing. A missing chunk is revealed by its entry.
//!
//! Kind bytes are never reused for anything else. Every value is framed ([`mod@frame`]).

pub(crate) mod catalogue;
pub(crate) mod change;
pub(crate) mod chunk;
pub(crate) mod dropped;
pub(crate) mod entry;
mod error;
mod fields;
pub(crate) mod format;
mod frame;
#[cfg(test)]
mod fuzz;
pub(crate) mod root;
pub(crate) mod sum;
mod version;

pub(crate) use error::FormatError;
pub(crate) use frame::{FRAME_BYTES, frame, unframe};
pub(crate) use version::Version;
