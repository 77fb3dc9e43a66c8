//! The archive as a store. Each file here has one of its tasks.
//!
//! | file | task |
//! |---|---|
//! | `state` | what the others share |
//! | `open` | learns at a start which files exist, and which are listed |
//! | `read` | finds a part in the store or in a file |
//! | `stage` | decides where a checkpoint's parts go |
//! | `switch` | lists new files and removes old extents, in the wrapped store's switch |
//! | `moving`, `compacting`, `repair` | fill files in the background, which the next switch lists |
//! | `retiring` | has the files with garbage compacted at once, for a vacuum |
//! | `scrub` | reads all files slowly |
//! | `upkeep` | takes turns among these, and deletes files |
//! | `verify` | reads all files of a stopped node at once |

mod compacting;
mod moving;
mod open;
mod read;
mod repair;
mod retiring;
mod scrub;
mod stage;
mod state;
mod switch;
mod upkeep;
mod verify;

use std::ops::RangeInclusive;

use base::{Format, ShardId};
use bytes::Bytes;
use store::{
    CheckpointNumber, Error, Part, PartsPage, Pin, Root, ShrinkStep, ShrinkTerms, Store, Switch,
    Unwanted,
};

pub use open::Setup;
pub use retiring::RetiredFiles;
pub use scrub::Checked;
pub use state::Archive;
pub use upkeep::Status;
pub use verify::{DamagedFile, FileFault, Verified};

impl Store for Archive {
    fn shards(&self) -> Vec<ShardId> {
        self.store.shards()
    }

    fn root(&self, shard: ShardId) -> Result<Option<Root>, Error> {
        self.check_readable(shard)?;
        self.store.root(shard)
    }

    fn get(&self, shard: ShardId, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.read_part(shard, key)
    }

    fn keys(
        &self,
        shard: ShardId,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Bytes>, Error> {
        self.list_keys(shard, prefix, after, limit)
    }

    /// Omits the parts that belong to a series, whether stored or archived. Such parts are only ever read one
    /// by one.
    fn parts(
        &self,
        shard: ShardId,
        prefix: &[u8],
        after: Option<&[u8]>,
        unwanted: Unwanted<'_>,
    ) -> Result<PartsPage, Error> {
        let unwanted = |key: &[u8]| unwanted(key).or_else(|| self.end_of_unlisted(key));
        self.store.parts(shard, prefix, after, &unwanted)
    }

    fn put(&self, shard: ShardId, number: CheckpointNumber, parts: &[Part]) -> Result<(), Error> {
        self.stage_parts(shard, number, parts)
    }

    fn rewrite(
        &self,
        shard: ShardId,
        number: CheckpointNumber,
        parts: &[Part],
    ) -> Result<(), Error> {
        self.stage_rewritten(shard, number, parts)
    }

    fn share(
        &self,
        from: ShardId,
        to: ShardId,
        number: CheckpointNumber,
        keys: RangeInclusive<&[u8]>,
    ) -> Result<Option<Bytes>, Error> {
        self.stage_shared(from, to, number, keys)
    }

    fn long_stripe_bytes(&self) -> Option<u64> {
        self.is_beyond_budget().then_some(self.options.long_stripe_bytes)
    }

    fn abandon(&self, shard: ShardId, number: CheckpointNumber) -> Result<(), Error> {
        let mut writing = self.writing.lock();
        writing.staged.remove(&(shard, number));
        self.store.abandon(shard, number)
    }

    fn switch(&self, shard: ShardId, switch: Switch) -> Result<(), Error> {
        self.switch_to(shard, switch)
    }

    fn replace(&self, shard: ShardId, number: CheckpointNumber, meta: Bytes) -> Result<(), Error> {
        let dropped_prefixes = vec![Bytes::new()];
        self.switch_to(shard, Switch { number, meta, removed: Vec::new(), dropped_prefixes })
    }

    fn forget(&self, shard: ShardId) -> Result<(), Error> {
        self.forget_shard(shard)
    }

    fn pin(&self, shard: ShardId) -> Result<Option<Box<dyn Pin>>, Error> {
        self.check_readable(shard)?;
        Ok(self.pin_checkpoint(shard)?.map(|pinned| Box::new(pinned) as Box<dyn Pin>))
    }

    fn sweep(&self, shard: ShardId) -> Result<bool, Error> {
        self.sweep_files_and_records(shard)
    }

    fn raise_format(&self, format: Format) -> Result<(), Error> {
        self.store.raise_format(format)
    }

    fn shrink(&self, terms: ShrinkTerms) -> Result<ShrinkStep, Error> {
        self.store.shrink(terms)
    }

    fn stored_bytes(&self) -> u64 {
        self.store.stored_bytes()
    }

    fn bytes_on_disk(&self) -> Result<u64, Error> {
        Ok(self.store.bytes_on_disk()? + self.shared.inventory.totals().bytes_on_disk)
    }

    fn reusable_bytes(&self) -> Result<u64, Error> {
        self.store.reusable_bytes()
    }
}
