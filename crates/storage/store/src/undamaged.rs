//! Copies the shards that are complete from a damaged store into a new one. Where the stores of all
//! nodes are damaged, each in another shard, this saves every shard. A shard is copied whole or not
//! at all.

use std::path::Path;

use base::ShardId;
use bytes::Bytes;

use crate::api::{Error, Part, Pin, Root, Store, Stores};
use crate::limits::PUT_PARTS_MAX;

/// Parts are written once they exceed this size together.
const PUT_BYTES: usize = 1 << 20;

/// Copies checkpoints from the store at `aside` into a new one and returns the shards that it
/// copied. A shard with any unreadable part is skipped.
///
/// # Errors
/// Errors of the new store, which is unusable then.
pub fn copy_undamaged(
    stores: &dyn Stores,
    aside: &Path,
    into: &dyn Store,
    shards: impl IntoIterator<Item = ShardId>,
) -> Result<Vec<ShardId>, Error> {
    let mut kept = Vec::new();
    let mut opened = None;
    for shard in shards {
        let from = match opened.take().map_or_else(|| stores.open(aside), Ok) {
            Ok(from) => from,
            Err(error) => {
                tracing::info!(%error, "the store that was set aside is unreadable");
                break;
            }
        };
        match copy(&*from, into, shard) {
            Ok(is_there) => {
                if is_there {
                    kept.push(shard);
                }
                opened = Some(from);
            }
            // The store is reopened for the next shard: after an error it may be in any state.
            Err(CopyError::Reading(error)) => {
                tracing::info!(%shard, %error, "a shard is damaged and not copied")
            }
            Err(CopyError::Writing(error)) => return Err(error),
        }
    }
    Ok(kept)
}

/// Why a shard was not copied: reading the old store failed, or writing the new store failed.
enum CopyError {
    Reading(Error),
    Writing(Error),
}

/// Copies one shard. False if it has no checkpoint.
fn copy(from: &dyn Store, into: &dyn Store, shard: ShardId) -> Result<bool, CopyError> {
    let Some(pin) = from.pin(shard).map_err(CopyError::Reading)? else { return Ok(false) };
    let Root { number, meta } = pin.root();
    let put = |parts: &mut Vec<Part>| {
        let put = into.put(shard, number, parts).map_err(CopyError::Writing);
        parts.clear();
        put
    };
    let copied = each_part(&*pin, shard, put);
    if let Err(CopyError::Reading(_)) = copied {
        into.abandon(shard, number).map_err(CopyError::Writing)?;
    }
    copied?;
    into.replace(shard, number, meta).map_err(CopyError::Writing)?;
    Ok(true)
}

fn each_part(
    pin: &dyn Pin,
    shard: ShardId,
    mut put: impl FnMut(&mut Vec<Part>) -> Result<(), CopyError>,
) -> Result<(), CopyError> {
    let mut after: Option<Bytes> = None;
    loop {
        let keys = pin.keys(after.as_deref(), PUT_PARTS_MAX).map_err(CopyError::Reading)?;
        let Some(last) = keys.last() else { return Ok(()) };
        after = Some(last.clone());
        let mut parts = Vec::new();
        let mut bytes = 0;
        for key in keys {
            let value = pin.get(&key).map_err(CopyError::Reading)?.ok_or_else(|| {
                let key = key.escape_ascii().to_string();
                let detail = "it is missing".to_owned();
                CopyError::Reading(Error::Damaged { shard, key, detail })
            })?;
            bytes += value.len();
            parts.push(Part { key, value });
            if bytes >= PUT_BYTES {
                put(&mut parts)?;
                bytes = 0;
            }
        }
        if !parts.is_empty() {
            put(&mut parts)?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::CheckpointNumber;
    use crate::{Memory, OnDisk};

    const PARTS: usize = 2 * PUT_PARTS_MAX + 7;

    fn key(number: usize) -> Bytes {
        format!("part-{number:04}").into()
    }

    fn value(shard: ShardId, number: usize) -> Bytes {
        vec![u8::try_from(usize::from(shard.0) + number % 200).unwrap(); 9_000].into()
    }

    fn fill(store: &dyn Store, shard: ShardId) {
        let number = CheckpointNumber(7);
        let part = |at| Part { key: key(at), value: value(shard, at) };
        let parts: Vec<_> = (0..PARTS).map(part).collect();
        for parts in parts.chunks(PUT_PARTS_MAX) {
            store.put(shard, number, parts).unwrap();
        }
        store.replace(shard, number, Bytes::from_static(b"where it is")).unwrap();
    }

    fn check(store: &dyn Store, shard: ShardId) {
        let root = store.root(shard).unwrap().unwrap();
        assert_eq!((root.number.0, &root.meta[..]), (7, &b"where it is"[..]));
        assert_eq!(store.keys(shard, b"", None, usize::MAX).unwrap().len(), PARTS);
        for number in 0..PARTS {
            assert_eq!(store.get(shard, &key(number)).unwrap(), Some(value(shard, number)));
        }
    }

    #[test]
    fn shards_without_damage_are_copied_from_a_store_set_aside() {
        let memory = Memory::new();
        let dir = Path::new("store");
        for shard in 0..3 {
            fill(&memory, ShardId(shard));
        }
        memory.damage(ShardId(1), &key(PARTS - 1));
        let aside = memory.set_aside(dir).unwrap().unwrap();
        let new = memory.open(dir).unwrap();
        assert_eq!(new.root(ShardId(0)).unwrap(), None);
        let kept = copy_undamaged(&memory, &aside, &*new, (0..4).map(ShardId)).unwrap();
        assert_eq!(kept, [ShardId(0), ShardId(2)], "shard 3 never existed");
        check(&*new, ShardId(0));
        check(&*new, ShardId(2));
        assert_eq!(new.root(ShardId(1)).unwrap(), None);
        // The shard can then be restored from a peer.
        new.forget(ShardId(1)).unwrap();
        fill(&*new, ShardId(1));
        check(&*new, ShardId(1));
    }

    /// Flips one bit at a time: opening detects it, or copying does, or nothing reads it.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow")]
    fn a_damaged_page_on_disk_costs_no_more_than_its_shard() {
        let root = tempfile::tempdir().unwrap();
        let stores = OnDisk::default();
        let dir = root.path().join("store");
        let store = stores.open(&dir).unwrap();
        for shard in 0..3 {
            fill(&*store, ShardId(shard));
        }
        drop(store);
        let whole = std::fs::read(dir.join("db")).unwrap();
        let mut kept_some = 0;
        // Sled's threads place the pages differently each time. Always try the 15 even positions, and
        // the ones between them until a flip hits a page of a single shard.
        let positions = (1..16).map(|sixteenth| 8 * sixteenth);
        for position in positions.chain((1..128).filter(|position| position % 8 != 0)) {
            if position % 8 != 0 && kept_some > 0 {
                break;
            }
            let dir = root.path().join(format!("store-{position}"));
            crate::verify::copy_dir(&root.path().join("store"), &dir).unwrap();
            let mut bytes = whole.clone();
            bytes[whole.len() * position / 128] ^= 4;
            std::fs::write(dir.join("db"), &bytes).unwrap();
            let aside = stores.set_aside(&dir).unwrap().unwrap();
            let new = stores.open(&dir).unwrap();
            let kept = copy_undamaged(&stores, &aside, &*new, (0..3).map(ShardId)).unwrap();
            kept.iter().for_each(|shard| check(&*new, *shard));
            kept_some += usize::from((1..3).contains(&kept.len()));
        }
        assert!(kept_some > 0, "no flip cost one shard and spared another");
    }
}
