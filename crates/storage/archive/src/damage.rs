//! Lists the parts that reads have found damaged, until they are replaced or removed. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use base::ShardId;
use parking_lot::Mutex;

use crate::layout::FileId;
use crate::numbers::Numbers;
use crate::series::{Selection, Series};

/// The damaged parts of one shard in one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub shard: ShardId,
    pub file: PathBuf,
    pub parts_count: u64,
    /// The cause of the first damage that was found in the file.
    pub cause: String,
}

#[derive(Default)]
pub(crate) struct DamageList(Mutex<Found>);

#[derive(Default)]
struct Found {
    by_file: BTreeMap<(ShardId, FileId), FileDamage>,
    /// Shards with a newly found damaged file whose other extents have not been checked yet.
    to_examine: BTreeSet<ShardId>,
    /// Damaged files that were found since the start.
    found_count: u64,
}

struct FileDamage {
    parts: Selection,
    cause: String,
}

impl DamageList {
    /// Records damaged parts. Returns whether this is the shard's first damage in the file.
    pub(crate) fn add(
        &self,
        shard: ShardId,
        file: FileId,
        parts: (Series, &Numbers),
        cause: &str,
    ) -> bool {
        let mut found = self.0.lock();
        let is_first = !found.by_file.contains_key(&(shard, file));
        if is_first {
            found.to_examine.insert(shard);
            found.found_count += 1;
        }
        let new = || FileDamage { parts: Selection::default(), cause: cause.to_owned() };
        let (series, numbers) = parts;
        found.by_file.entry((shard, file)).or_insert_with(new).parts.insert_all(series, numbers);
        is_first
    }

    /// Forgets parts that the shard no longer has in the file.
    pub(crate) fn remove(&self, shard: ShardId, file: FileId, series: Series, numbers: &Numbers) {
        let mut found = self.0.lock();
        let Some(damage) = found.by_file.get_mut(&(shard, file)) else { return };
        damage.parts.remove(series, numbers);
        if damage.parts.is_empty() {
            found.by_file.remove(&(shard, file));
        }
    }

    pub(crate) fn has(&self, shard: ShardId, file: FileId, series: Series, number: u64) -> bool {
        let found = self.0.lock();
        found.by_file.get(&(shard, file)).is_some_and(|it| it.parts.contains(series, number))
    }

    pub(crate) fn of(&self, shard: ShardId) -> BTreeMap<FileId, Selection> {
        let found = self.0.lock();
        let of_shard = found.by_file.iter().filter(|((of, _), _)| *of == shard);
        of_shard.map(|((_, file), damage)| (*file, damage.parts.clone())).collect()
    }

    /// Whether a further file of the shard was found damaged since the last call.
    pub(crate) fn take_news(&self, shard: ShardId) -> bool {
        self.0.lock().to_examine.remove(&shard)
    }

    pub(crate) fn found_count(&self) -> u64 {
        self.0.lock().found_count
    }

    pub(crate) fn all(&self, path_of: impl Fn(FileId) -> PathBuf) -> Vec<Damage> {
        let found = self.0.lock();
        let describe = |((shard, file), damage): (&(ShardId, FileId), &FileDamage)| Damage {
            shard: *shard,
            file: path_of(*file),
            parts_count: damage.parts.iter().map(|(_, numbers)| numbers.count()).sum(),
            cause: damage.cause.clone(),
        };
        found.by_file.iter().map(describe).collect()
    }
}
