//! Reads a backup. Each piece is returned only after its checksum was verified.

use std::fmt;
use std::io::{self, ErrorKind, Read};

use base::sum::crc32c_append;
use streams::restore::Piece;

use crate::record::{MAGIC, Manifest, Record, VERSION, VERSION_DEFAULTS};

/// The largest record that is accepted, so that a damaged length can't exhaust the memory. The limit exceeds
/// the largest part of a checkpoint.
const RECORD_BYTES_MAX: u32 = 256 << 20;

/// Why a backup cannot be read. The text names the section.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("not a backup of Weir; if it is compressed or encrypted, unpack it first")]
    Foreign,
    #[error("the backup has version {0}: use the newer program that wrote it")]
    Newer(u8),
    #[error("the backup is incomplete: it ends in {0}")]
    Incomplete(Section),
    #[error("the backup is damaged in {0}: {1}")]
    Damaged(Section, Damage),
    #[error(transparent)]
    Io(io::Error),
}

/// A section of a backup file: the manifest, or the data of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    Manifest,
    Shard(u32),
}

impl fmt::Display for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Manifest => f.write_str("the manifest"),
            Self::Shard(shard) => write!(f, "shard {shard}"),
        }
    }
}

/// How a section of a backup is damaged. The user needs another copy of the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    #[error("the input begins with a shard")]
    NoManifest,
    #[error("more follows after its end")]
    Trailing,
    #[error("the section belongs to another shard or backup")]
    ForeignSection,
    #[error("a record is out of place")]
    Misplaced,
    #[error("the section has no head")]
    NoHead,
    #[error("a record is too long")]
    TooLong,
    #[error("a checksum is wrong")]
    Checksum,
    #[error("a record does not decode")]
    Malformed,
}

/// Reads all sections of a backup, first the manifest and then each shard, from one input.
pub struct SectionReader<R> {
    input: R,
    manifest: Manifest,
    /// The shard whose section was begun last.
    shard: Option<u32>,
    /// The checksum so far; `None` between sections.
    sum: Option<u32>,
}

impl<R: Read> SectionReader<R> {
    /// Opens a backup by reading its first section, the manifest.
    pub fn open(input: R) -> Result<Self, Error> {
        let mut reader = Self { input, manifest: Manifest::default(), shard: None, sum: None };
        match (reader.record()?, reader.record()?) {
            (Record::Manifest(manifest), Record::End) => Ok(Self { manifest, ..reader }),
            _ => Err(reader.damaged(Damage::NoManifest)),
        }
    }

    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Returns the next piece of a key's data, and its shard; `None` once the whole backup has been read
    /// and found complete.
    pub fn next_piece(&mut self) -> Result<Option<(u32, Piece)>, Error> {
        loop {
            let Some(shard) = self.shard.filter(|_| self.sum.is_some()) else {
                let shard = self.shard.map_or(0, |last| last + 1);
                if shard == self.manifest.shards {
                    return match self.input.read(&mut [0]).map_err(Error::Io)? {
                        0 => Ok(None),
                        _ => Err(self.damaged(Damage::Trailing)),
                    };
                }
                self.shard = Some(shard);
                if self.record()? != (Record::Shard { id: self.manifest.id, shard }) {
                    return Err(self.damaged(Damage::ForeignSection));
                }
                continue;
            };
            match self.record()? {
                Record::Piece(piece) => return Ok(Some((shard, piece))),
                Record::End => {}
                _ => return Err(self.damaged(Damage::Misplaced)),
            }
        }
    }

    fn record(&mut self) -> Result<Record, Error> {
        if self.sum.is_none() {
            match (self.array()?, self.array()?) {
                (MAGIC, [VERSION]) => {}
                (MAGIC, [VERSION_DEFAULTS]) if self.shard.is_none() => {}
                _ if self.shard.is_some() => return Err(self.damaged(Damage::NoHead)),
                (MAGIC, [version]) => return Err(Error::Newer(version)),
                _ => return Err(Error::Foreign),
            }
        }
        let head @ [kind, length @ ..] = self.array::<5>()?;
        let length = u32::from_le_bytes(length);
        if length > RECORD_BYTES_MAX {
            return Err(self.damaged(Damage::TooLong));
        }
        let mut content = Vec::new();
        (&mut self.input).take(length.into()).read_to_end(&mut content).map_err(Error::Io)?;
        let sum = crc32c_append(crc32c_append(self.sum.unwrap_or(0), &head), &content);
        if self.array()? != sum.to_le_bytes() {
            return Err(self.damaged(Damage::Checksum));
        }
        let record =
            Record::decode(kind, &content.into()).map_err(|()| self.damaged(Damage::Malformed))?;
        self.sum = (record != Record::End).then_some(sum);
        Ok(record)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        let mut bytes = [0; N];
        match self.input.read_exact(&mut bytes) {
            Ok(()) => Ok(bytes),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                Err(Error::Incomplete(self.section()))
            }
            Err(error) => Err(Error::Io(error)),
        }
    }

    fn section(&self) -> Section {
        self.shard.map_or(Section::Manifest, Section::Shard)
    }

    fn damaged(&self, damage: Damage) -> Error {
        Error::Damaged(self.section(), damage)
    }
}
