//! Lists the shards of a store, in the tree `catalogue`. Distinguishes a new store from an emptied
//! one.
//!
//! ```text
//! key:   0                               written when the store is created
//! value: "weir store"
//!
//! key:   1 | shard (2 bytes, big endian)
//! value: generation of its tree (4, little endian) | 1 once it has had a checkpoint, else 0
//!
//! key:   2                               only once the sweep has left orphans
//! value: their bytes (8, little endian)
//! ```

use base::ShardId;

use super::FormatError;
use super::fields::Fields;

pub(crate) const TREE: &str = "catalogue";
pub(crate) const MADE_KEY: &[u8] = &[0];
pub(crate) const MADE: &[u8] = b"weir store";
pub(crate) const ORPHANS_KEY: &[u8] = &[2];

/// The first byte of every shard's key.
pub(crate) const SHARD: u8 = 1;

/// What the catalogue says about a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardRecord {
    pub(crate) generation: u32,
    pub(crate) has_checkpoint: bool,
}

pub(crate) fn key(shard: ShardId) -> [u8; 3] {
    let [high, low] = shard.0.to_be_bytes();
    [SHARD, high, low]
}

pub(crate) fn decode_key(key: &[u8]) -> Result<ShardId, FormatError> {
    match *key {
        [SHARD, high, low] => Ok(ShardId(u16::from_be_bytes([high, low]))),
        _ => Err(FormatError("has an unknown key")),
    }
}

/// The name of the tree that holds the shard in this generation.
pub(crate) fn tree_name(shard: ShardId, generation: u32) -> String {
    format!("shard-{}.{generation}", shard.0)
}

/// The shard and generation in a tree's name; `None` for other trees.
pub(crate) fn decode_tree_name(name: &[u8]) -> Option<(ShardId, u32)> {
    let (shard, generation) =
        std::str::from_utf8(name).ok()?.strip_prefix("shard-")?.split_once('.')?;
    Some((ShardId(shard.parse().ok()?), generation.parse().ok()?))
}

pub(crate) fn encode_orphans(bytes: u64) -> [u8; 8] {
    bytes.to_le_bytes()
}

pub(crate) fn decode_orphans(payload: &[u8]) -> Result<u64, FormatError> {
    let mut fields = Fields::new(payload);
    let bytes = fields.u64()?;
    fields.end()?;
    Ok(bytes)
}

impl ShardRecord {
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut payload = self.generation.to_le_bytes().to_vec();
        payload.push(u8::from(self.has_checkpoint));
        payload
    }

    pub(crate) fn decode(payload: &[u8]) -> Result<Self, FormatError> {
        let mut fields = Fields::new(payload);
        let record = Self { generation: fields.u32()?, has_checkpoint: fields.u8()? != 0 };
        fields.end()?;
        Ok(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes_of_orphans() {
        let golden = [3, 2, 1, 0, 0, 0, 0, 0];
        assert_eq!(encode_orphans(0x01_0203), golden);
        assert_eq!(decode_orphans(&golden).unwrap(), 0x01_0203);
    }

    #[test]
    fn golden() {
        assert_eq!(key(ShardId(258)), [1, 1, 2]);
        assert_eq!(decode_key(&[1, 1, 2]), Ok(ShardId(258)));
        let record = ShardRecord { generation: 5, has_checkpoint: true };
        assert_eq!(record.encode(), [5, 0, 0, 0, 1]);
        assert_eq!(ShardRecord::decode(&[5, 0, 0, 0, 1]), Ok(record));
        let name = tree_name(ShardId(258), 5);
        assert_eq!(name, "shard-258.5");
        assert_eq!(decode_tree_name(name.as_bytes()), Some((ShardId(258), 5)));
        assert_eq!(decode_tree_name(b"catalogue"), None);
    }
}
