//! Writes bundles again under their own keys: with new values for some blocks, and without the bytes of the removed ones.

use std::collections::BTreeMap;

use base::ShardId;
use bytes::Bytes;
use store::{Error, PUT_PARTS_MAX, Part};
use streams::{Remains, block_of_part, block_part_key};

use super::layout::{self, Bundle};
use super::{Bundled, StoredCheckpoint};

/// A step of [`Bundled::blocks_beside_removed`] ends after this many bundles, so that their blocks take a few megabytes.
const STEP_BUNDLES_MAX: usize = 100;

impl Bundled {
    /// The keys of the live blocks in the next bundles that also have removed ones. Writing such a block again empties those.
    pub fn blocks_beside_removed(
        &self,
        shard: ShardId,
        after: &[u8],
    ) -> Result<Remains<Bytes, Bytes>, Error> {
        let mut found = Vec::new();
        let mut next = None;
        let mut bundles_count = 0;
        for key in self.store.keys(shard, b"", Some(after), PUT_PARTS_MAX)? {
            if let Some(bundle) = Bundle::of_key(&key).filter(|it| it.removed != 0) {
                found.extend(bundle.live().map(block_part_key));
                bundles_count += 1;
            }
            next = Some(key);
            if bundles_count == STEP_BUNDLES_MAX {
                break;
            }
        }
        Ok(Remains { found, next })
    }

    /// The stored parts that give these blocks their new values. Leaves out the blocks that the checkpoint lacks.
    pub(super) fn rewritten(&self, shard: ShardId, blocks: &[Part]) -> Result<Vec<Part>, Error> {
        let mut stored = Vec::new();
        let mut bundles: BTreeMap<Bytes, (Bundle, BTreeMap<u8, &Bytes>)> = BTreeMap::new();
        for part in blocks {
            let checkpoint = self.around(shard, &part.key);
            match block_of_part(&part.key)
                .map(|block| checkpoint.bundle_of(block))
                .transpose()?
                .flatten()
            {
                Some((bundle, position)) if bundle.is_removed(position) => {}
                Some((bundle, position)) => {
                    let (_, values) =
                        bundles.entry(bundle.key()).or_insert((bundle, BTreeMap::new()));
                    values.insert(position, &part.value);
                }
                None => stored.extend(checkpoint.get(&part.key)?.map(|_| part.clone())),
            }
        }
        for (key, (bundle, values)) in bundles {
            let old = self.store.get(shard, &key)?.unwrap_or_default();
            let block_at = |position| match values.get(&position) {
                Some(value) => Ok(Bytes::clone(value)),
                None if bundle.is_removed(position) => Ok(Bytes::new()),
                None => super::unpack(shard, &key, &old, position),
            };
            let blocks = (0..bundle.blocks).map(block_at).collect::<Result<Vec<_>, _>>()?;
            stored.push(Part { key, value: layout::pack(blocks.iter()) });
        }
        Ok(stored)
    }
}
