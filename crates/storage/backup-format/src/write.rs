//! Writes the sections of a backup. The only errors are I/O errors of the output.

use std::io::{self, Write};

use base::sum::crc32c_append;
use streams::restore::Piece;

use crate::record::{MAGIC, Manifest, Record};

/// Writes the first section of a backup, which holds the manifest.
pub fn write_manifest(out: impl Write, manifest: &Manifest) -> io::Result<()> {
    ShardWriter::section(out, &Record::Manifest(manifest.clone()))?.finish()
}

/// Writes the section of a shard.
pub struct ShardWriter<W> {
    out: W,
    sum: u32,
}

impl<W: Write> ShardWriter<W> {
    pub fn begin(out: W, manifest: &Manifest, shard: u32) -> io::Result<Self> {
        Self::section(out, &Record::Shard { id: manifest.id, shard })
    }

    pub fn add(&mut self, piece: Piece) -> io::Result<()> {
        self.write(&Record::Piece(piece))
    }

    /// Writes the end of the shard's section. Readers refuse a section that lacks its end.
    pub fn finish(mut self) -> io::Result<()> {
        self.write(&Record::End)?;
        self.out.flush()
    }

    fn section(mut out: W, first: &Record) -> io::Result<Self> {
        out.write_all(&MAGIC)?;
        out.write_all(&[first.version()])?;
        let mut section = Self { out, sum: 0 };
        section.write(first).map(|()| section)
    }

    fn write(&mut self, record: &Record) -> io::Result<()> {
        let bytes = record.encode();
        self.sum = crc32c_append(self.sum, &bytes);
        self.out.write_all(&bytes)?;
        self.out.write_all(&self.sum.to_le_bytes())
    }
}
