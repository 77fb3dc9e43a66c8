//! The records of a backup and their encoding.

use base::Fields;
use bytes::{BufMut, Bytes};
use streams::restore::Piece;

pub(crate) const MAGIC: [u8; 8] = *b"WEIRBACK";
pub(crate) const VERSION: u8 = 1;
/// The format version of a backup section whose manifest includes default limits by key prefix.
pub(crate) const VERSION_DEFAULTS: u8 = 2;

/// The description of a backup, and the cluster-wide state that it holds: settings, users and defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// The backup's random id. Each shard's section repeats it, which ties the section to this manifest.
    pub id: u64,
    pub began_ms: u64,
    /// The id of the cluster.
    pub cluster: Bytes,
    /// The newest cluster format version that the keys in the backup may use.
    pub format: u32,
    pub shards: u32,
    /// The keys that were selected for the backup; empty if it covers all keys.
    pub streams: Vec<Bytes>,
    pub settings: Vec<(Bytes, u64)>,
    /// Each user's name and ACL rules, encoded as the cluster stores them.
    pub users: Vec<(Bytes, Bytes)>,
    /// Each key prefix and its default limits, encoded as the cluster stores them.
    pub defaults: Vec<(Bytes, Bytes)>,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Record {
    Manifest(Manifest),
    Shard { id: u64, shard: u32 },
    Piece(Piece),
    End,
}

impl Record {
    /// The version of a section that begins with this record.
    pub(crate) fn version(&self) -> u8 {
        match self {
            Self::Manifest(it) if !it.defaults.is_empty() => VERSION_DEFAULTS,
            Self::Manifest(_) | Self::Shard { .. } | Self::Piece(_) | Self::End => VERSION,
        }
    }

    /// Encodes the record as its kind, its length and its content.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = vec![0; 5];
        out[0] = match self {
            Self::Manifest(it) => {
                out.put_u64_le(it.id);
                out.put_u64_le(it.began_ms);
                put_text(&mut out, &it.cluster);
                out.put_u32_le(it.format);
                out.put_u32_le(it.shards);
                put_list(&mut out, &it.streams, put_text);
                put_list(&mut out, &it.settings, |out, (name, value)| {
                    put_text(out, name);
                    out.put_u64_le(*value);
                });
                put_list(&mut out, &it.users, put_pair);
                if !it.defaults.is_empty() {
                    put_list(&mut out, &it.defaults, put_pair);
                }
                1
            }
            Self::Shard { id, shard } => {
                out.put_u64_le(*id);
                out.put_u32_le(*shard);
                2
            }
            Self::Piece(it) => {
                put_text(&mut out, &it.key);
                out.put_u64_le(it.number);
                out.put_u8(it.is_last.into());
                put_list(&mut out, &it.parts, put_pair);
                3
            }
            Self::End => 4,
        };
        let length = count(out.len() - 5);
        out[1..5].copy_from_slice(&length);
        out
    }

    pub(crate) fn decode(kind: u8, content: &Bytes) -> Result<Self, ()> {
        let from = &mut Fields::new(content, ());
        let text = |from: &mut Fields<'_, ()>| from.bytes().map(|it| content.slice_ref(it));
        let pair = |from: &mut Fields<'_, ()>| Ok((text(from)?, text(from)?));
        let record = match kind {
            1 => Self::Manifest(Manifest {
                id: from.u64()?,
                began_ms: from.u64()?,
                cluster: text(from)?,
                format: from.u32()?,
                shards: from.u32()?,
                streams: list(from, text)?,
                settings: list(from, |from| Ok((text(from)?, from.u64()?)))?,
                users: list(from, pair)?,
                defaults: if from.rest().is_empty() { Vec::new() } else { list(from, pair)? },
            }),
            2 => Self::Shard { id: from.u64()?, shard: from.u32()? },
            3 => Self::Piece(Piece {
                key: text(from)?,
                number: from.u64()?,
                is_last: from.u8()? != 0,
                parts: list(from, pair)?,
            }),
            4 => Self::End,
            _ => return Err(()),
        };
        if from.rest().is_empty() { Ok(record) } else { Err(()) }
    }
}

fn count(count: usize) -> [u8; 4] {
    u32::try_from(count).expect("a record is far below 4 GiB").to_le_bytes()
}

fn put_text(out: &mut Vec<u8>, text: &Bytes) {
    out.put_slice(&count(text.len()));
    out.put_slice(text);
}

fn put_pair(out: &mut Vec<u8>, (name, value): &(Bytes, Bytes)) {
    put_text(out, name);
    put_text(out, value);
}

fn put_list<T>(out: &mut Vec<u8>, items: &[T], put: impl Fn(&mut Vec<u8>, &T)) {
    out.put_slice(&count(items.len()));
    items.iter().for_each(|item| put(out, item));
}

fn list<T>(
    from: &mut Fields<'_, ()>,
    item: impl Fn(&mut Fields<'_, ()>) -> Result<T, ()>,
) -> Result<Vec<T>, ()> {
    (0..from.u32()?).map(|_| item(from)).collect()
}
