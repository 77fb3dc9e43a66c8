//! Keeps old stream data outside sled, in immutable, compressed files, behind the store's interface.
//!
//! [`Archive`] wraps a store. It keeps parts of a *series*, such as the blocks of a stream, in files
//! once the store exceeds its budget or soon would, and lists them in the store's own checkpoints. Its
//! users can't tell where a part is. The contents of parts are opaque bytes.
//!
//! ```text
//! file     stripe | stripe | ...            the parts of one series each
//! stripe      frame | frame | table      a frame is compressed and checksummed on its own
//! extent   a record in the store      a stripe's place, and which of its parts still exist
//! ```

mod archive;
mod catalogue;
mod compaction;
mod compressor;
mod damage;
mod edit;
mod files;
mod inflow;
mod inventory;
mod layout;
mod numbers;
mod options;
mod reader;
mod recent;
mod series;
mod writer;

pub use archive::{
    Archive, Checked, DamagedFile, FileFault, RetiredFiles, Setup, Status, Verified,
};
pub use damage::Damage;
pub use files::mark_suspect;
pub use options::Options;
pub use series::IsInSeries;

#[cfg(test)]
mod tests;
