//! Writes a checkpoint without a running replica.

use base::ShardId;
use bytes::Bytes;
use replica::machine::{Broken, Machine};
use replica::root_meta::RootMeta;
use replica::runtime::types::SnapshotMeta;
use store::{PUT_PARTS_MAX, Part, Store, Switch};

/// Writes a machine's changes to the store, durably and all at once. Returns the machine's header.
pub(super) fn save(
    store: &dyn Store,
    shard: ShardId,
    machine: &mut impl Machine,
    position: &SnapshotMeta,
) -> Result<Bytes, Broken> {
    let number = store.root(shard)?.map(|root| root.number).unwrap_or_default().next();
    let contents = machine.checkpoint();
    let parts: Vec<Part> =
        contents.put.into_iter().map(|(key, value)| Part { key, value }).collect();
    parts.chunks(PUT_PARTS_MAX).try_for_each(|some| store.put(shard, number, some))?;
    let switch = Switch {
        number,
        meta: RootMeta::encode(position, &contents.header),
        removed: contents.removed,
        dropped_prefixes: contents.dropped_prefixes,
    };
    store.switch(shard, switch)?;
    machine.switched();
    while machine.shrink() {}
    Ok(contents.header)
}
