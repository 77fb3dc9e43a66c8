//! The manifest of a backup in a repository, and its name.
//!
//! ```text
//! manifest   "WEIRREPO", version u8, source u8, number u64, keys u64, bytes u64, uploaded bytes u64,
//!            the first section of a backup in a file: text, shard ..., SHA-256 of all before [32]
//! source     0 running nodes | 1 stopped nodes | 2 stopped nodes that may lack data
//! shard      the chunks of its outline: list, the chunks with the places of its spans: list
//! ```
//! A list is its count as u32 and its items. `records` describes texts and the names of chunks, the
//! crate `backup-format` the section. A cluster with format 13 or a later one gets version 2, whose chunks
//! may be compressed. No earlier program can restore it.

use std::time::{Duration, UNIX_EPOCH};

use backup_format::Manifest;
use base::{Feature, Fields, Format};
use bytes::{BufMut, Bytes};

use crate::chunk::{ChunkId, sum_of};
use crate::error::Damage;
use crate::records::{count, put_text, read_all};

pub(crate) const BACKUPS: &str = "backups";

const MAGIC: [u8; 8] = *b"WEIRREPO";
const VERSION: u8 = 1;
const VERSION_COMPRESSED: u8 = 2;

/// The form of a name; each 0 stands for a hexadecimal digit.
const NAME_PATTERN: &str = "0000-00-00T000000Z-00000000";

/// A complete backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backup {
    pub name: String,
    /// The backup's sequence number: higher than that of every backup that was complete when this one
    /// began. Backups are ordered by it, never by clocks.
    pub number: u64,
    pub manifest: Manifest,
    pub source: Source,
    pub totals: Totals,
    /// Whether a check has found damage. Only [`crate::Repository::list_with_damage`] sets it.
    pub is_damaged: bool,
    pub(crate) shards: Vec<ShardChunks>,
}

/// Where the data of a backup came from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    #[default]
    Running = 0,
    /// The backup was read from the directories of stopped nodes. Their data may be older than an
    /// earlier backup, so the time in the manifest is that of their last write.
    Stopped = 1,
    /// The backup was read from directories of stopped nodes that lack data, or can't prove to have it
    /// all.
    Partial = 2,
}

/// The size of a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    pub keys: u64,
    /// The size of all the backup's data, including what it shares with other backups.
    pub bytes: u64,
    /// The size of the chunks that this backup has added to the repository.
    pub uploaded_bytes: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardChunks {
    pub(crate) outline: Vec<ChunkId>,
    pub(crate) places: Vec<ChunkId>,
}

/// The name of a backup: the time at which it began, and the last eight hex digits of its id.
pub(crate) fn name_of(manifest: &Manifest) -> String {
    let began = UNIX_EPOCH + Duration::from_millis(manifest.began_ms);
    let time = humantime::format_rfc3339_seconds(began).to_string().replace(':', "");
    format!("{time}-{:08x}", manifest.id & u64::from(u32::MAX))
}

/// Whether an object in [`BACKUPS`] is a manifest, and not a foreign one.
pub(crate) fn is_name(name: &str) -> bool {
    let fits =
        |(found, form): (char, char)| found == form || (form == '0' && found.is_ascii_hexdigit());
    name.len() == NAME_PATTERN.len() && name.chars().zip(NAME_PATTERN.chars()).all(fits)
}

pub(crate) fn object_of(name: &str) -> String {
    format!("{BACKUPS}/{name}")
}

impl Backup {
    /// Whether this backup and the one that `manifest` describes cover the same keys of the same
    /// cluster.
    pub fn is_in_series_of(&self, manifest: &Manifest) -> bool {
        self.manifest.cluster == manifest.cluster && self.has_keys_of(manifest)
    }

    /// Whether this backup makes `earlier` unnecessary: both cover the same keys of the same cluster,
    /// and this one is not worse by being empty, damaged or possibly incomplete.
    pub fn replaces(&self, earlier: &Self) -> bool {
        let is_as_good = (self.totals.keys > 0 || earlier.totals.keys == 0)
            && (!self.is_damaged || earlier.is_damaged)
            && !self.may_lack_data_of(earlier);
        self.is_in_series_of(&earlier.manifest) && is_as_good
    }

    /// Whether the backup's chunks may be compressed.
    pub(crate) fn is_compressed(&self) -> bool {
        Format::of(self.manifest.format).has(Feature::CompressedBackups)
    }

    /// Whether this backup may lack data that `earlier`, an earlier backup of the same cluster, has.
    pub fn may_lack_data_of(&self, earlier: &Self) -> bool {
        match self.source {
            Source::Running => false,
            Source::Stopped => self.manifest.began_ms < earlier.manifest.began_ms,
            Source::Partial => true,
        }
    }

    pub(crate) fn has_keys_of(&self, manifest: &Manifest) -> bool {
        let [own, other] = [&self.manifest.streams, &manifest.streams];
        own.iter().all(|key| other.contains(key)) && other.iter().all(|key| own.contains(key))
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = MAGIC.to_vec();
        out.put_u8(if self.is_compressed() { VERSION_COMPRESSED } else { VERSION });
        out.put_u8(self.source as u8);
        let Totals { keys, bytes, uploaded_bytes } = self.totals;
        [self.number, keys, bytes, uploaded_bytes].into_iter().for_each(|it| out.put_u64_le(it));
        let mut section = Vec::new();
        backup_format::write_manifest(&mut section, &self.manifest)
            .expect("a vector takes all bytes");
        put_text(&mut out, &section);
        for list in self.shards.iter().flat_map(|shard| [&shard.outline, &shard.places]) {
            out.put_u32_le(count(list.len()));
            list.iter().for_each(|chunk| chunk.put(&mut out));
        }
        out.extend(sum_of(&out));
        out.into()
    }

    pub(crate) fn decode(name: &str, bytes: &[u8]) -> Result<Self, Damage> {
        let (content, sum) = bytes.split_last_chunk().ok_or(Damage::Malformed)?;
        if sum_of(content) != *sum {
            return Err(Damage::Checksum);
        }
        let mut from = Fields::new(content, Damage::Malformed);
        match (from.array()?, from.u8()?) {
            (MAGIC, VERSION | VERSION_COMPRESSED) => {}
            (MAGIC, version) => return Err(Damage::Newer(version)),
            _ => return Err(Damage::Malformed),
        }
        let source = match from.u8()? {
            0 => Source::Running,
            1 => Source::Stopped,
            2 => Source::Partial,
            _ => return Err(Damage::Malformed),
        };
        let number = from.u64()?;
        let totals = Totals { keys: from.u64()?, bytes: from.u64()?, uploaded_bytes: from.u64()? };
        let manifest = match backup_format::SectionReader::open(from.bytes()?) {
            Ok(reader) => reader.manifest().clone(),
            Err(backup_format::Error::Newer(version)) => return Err(Damage::Newer(version)),
            Err(_) => return Err(Damage::Malformed),
        };
        let shard = |from: &mut Fields<'_, ()>| {
            Ok(ShardChunks { outline: read_list(from)?, places: read_list(from)? })
        };
        let shards = read_all(from.rest(), shard).map_err(|()| Damage::Malformed)?;
        if shards.len() != manifest.shards as usize {
            return Err(Damage::Malformed);
        }
        Ok(Self {
            name: name.to_owned(),
            number,
            manifest,
            source,
            totals,
            is_damaged: false,
            shards,
        })
    }
}

fn read_list(from: &mut Fields<'_, ()>) -> Result<Vec<ChunkId>, ()> {
    (0..from.u32()?).map(|_| ChunkId::read(from)).collect()
}
