//! Finds the parts that the archive of a stopped node has lost, and copies them from other nodes'
//! directories into the copy of that node's store.

use base::ShardId;
use bytes::Bytes;
use replica::machine::Broken;
use replica::machine::data::Data;
use store::{PUT_PARTS_MAX, Part, Store, Switch};
use streams::lost::LostBlocks;
use streams::lost_with_part;

use super::directory::Directory;

/// Checks all that a shard has in the archive of `directory`, and replaces damaged parts with copies from
/// `sources`. Returns the lost blocks that no source has. `data` has the state of the checkpoint.
pub(super) fn repair(
    directory: &Directory,
    sources: &[&Directory],
    shard: ShardId,
    data: &Data,
) -> Result<Vec<LostBlocks>, Broken> {
    let archive = &directory.store;
    let mut next = Some(Bytes::new());
    while let Some(after) = next {
        next = archive.check_after(shard, &after)?.next;
    }
    let mut lost = Vec::new();
    let mut after = Bytes::new();
    loop {
        let keys = archive.lost_keys(shard, &after, PUT_PARTS_MAX)?;
        let Some(last) = keys.last().cloned() else { return Ok(lost) };
        after = last;
        let mut parts = Vec::new();
        for key in keys {
            match copy_of(sources, shard, data, &key)? {
                Some(value) => parts.push(Part { key, value }),
                None => lost.extend(lost_with_part(&key)),
            }
        }
        LostBlocks::join(&mut lost);
        if let Some(root) = archive.root(shard)?.filter(|_| !parts.is_empty()) {
            let number = root.number.next();
            archive.put(shard, number, &parts)?;
            archive.switch(shard, Switch { number, meta: root.meta, ..Switch::default() })?;
        }
    }
}

fn copy_of(
    sources: &[&Directory],
    shard: ShardId,
    data: &Data,
    key: &[u8],
) -> Result<Option<Bytes>, Broken> {
    // A source that fails for any reason is one that lacks the part.
    for value in sources.iter().filter_map(|it| it.store.get(shard, key).ok().flatten()) {
        if data.is_own_part(key, &value)? {
            return Ok(Some(value));
        }
    }
    Ok(None)
}
