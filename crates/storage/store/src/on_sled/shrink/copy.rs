//! A new store beside the old one, which receives the live parts of all shards. It never writes to
//! the old store, and renames nothing.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use base::ShardId;

use super::shard_copy::{CopyError, ShardCopy};
use crate::api::{Error, Switch};
use crate::durable::sync_made;
use crate::layout::catalogue::{self, ShardRecord};
use crate::layout::format;
use crate::limits::COPY_CHANGES_MAX;
use crate::on_sled::contents::{Contents, load};
use crate::on_sled::error::{catching_panic, read_error};
use crate::on_sled::file::SledFile;
use crate::on_sled::make::{self, Options};
use crate::on_sled::swap;
use crate::on_sled::write::ShardWriter;

#[derive(Debug)]
pub(super) struct StoreCopy {
    file: SledFile,
    /// Has no shards until the copy is sealed.
    contents: Contents,
    shards: BTreeMap<ShardId, ShardCopy>,
    pub(super) copied_bytes: u64,
    /// The size of the store's live parts, as measured before the copy began.
    pub(super) live_bytes: u64,
    /// How many steps have found the copy complete, but could not finish because parts were staged.
    pub(super) waits_count: u32,
}

impl StoreCopy {
    /// Creates an empty store beside the one in `dir`. Nothing may be left of an earlier swap.
    pub(super) fn begin(dir: &Path, options: Options, live_bytes: u64) -> Result<Self, Error> {
        // This also syncs the deletion of an old store, beside which the copy would pass for complete.
        swap::claim_names(dir)?;
        let file = make::create(&swap::copy_of(dir), options)?;
        let catalogue = catching_panic(|| file.db.open_tree(catalogue::TREE).map_err(read_error))?;
        Ok(Self {
            file,
            contents: Contents::new(catalogue),
            shards: BTreeMap::new(),
            copied_bytes: 0,
            live_bytes,
            waits_count: 0,
        })
    }

    pub(super) fn has_begun(&self, shard: ShardId) -> bool {
        self.shards.contains_key(&shard)
    }

    /// Notes that a shard of the old store has switched to a new checkpoint. Returns false if starting
    /// the copy again costs less than catching up.
    pub(super) fn follow(&mut self, shard: ShardId, switch: &Switch) -> Result<bool, Error> {
        let Some(copy) = self.shards.get_mut(&shard) else { return Ok(true) };
        let is_replaced = switch.dropped_prefixes.iter().any(|prefix| prefix.is_empty());
        if is_replaced {
            return Ok(false);
        }
        copy.follow(switch)?;
        Ok(self.changes_count() <= COPY_CHANGES_MAX)
    }

    pub(super) fn changes_count(&self) -> usize {
        self.shards.values().map(ShardCopy::changes_count).sum()
    }

    /// The next shard to copy: one whose copy has changes to catch up with, or else the first whose checkpoint
    /// is not yet fully copied.
    fn next_shard<'a>(&self, old: &'a Contents) -> Option<&'a ShardWriter> {
        let behind = self.shards.iter().find(|(_, copy)| copy.changes_count() > 0);
        let is_lacking = |writer: &&ShardWriter| match self.shards.get(&writer.shard.id) {
            Some(copy) => !copy.is_complete(),
            None => writer.shard.view().is_some(),
        };
        match behind {
            Some((id, _)) => old.shards.get(id),
            None => old.shards.values().find(is_lacking),
        }
    }

    pub(super) fn is_complete(&self, old: &Contents) -> bool {
        self.next_shard(old).is_none()
    }

    /// Does one bounded piece of work, and leaves no write of sled in progress.
    pub(super) fn step(&mut self, old: &Contents) -> Result<(), CopyError> {
        let Some(source) = self.next_shard(old).map(ShardWriter::shard) else { return Ok(()) };
        let id = source.id;
        if !self.has_begun(id) {
            let open = || load(&self.file.db, &self.contents.throttle, id, ShardRecord::default());
            let target = catching_panic(open).map_err(CopyError::Target)?;
            self.shards.insert(id, ShardCopy::new(Arc::clone(source), target));
        }
        self.copied_bytes += self.shards.get_mut(&id).expect("its copy has begun").step()?;
        catching_panic(|| self.file.flush()).map_err(CopyError::Target)
    }

    /// Turns the complete copy into a durable store. `dir` is the directory of the original store.
    pub(super) fn seal(self, dir: &Path) -> Result<(SledFile, Contents), Error> {
        let Self { file, mut contents, shards, .. } = self;
        for (id, copy) in shards {
            contents.shards.insert(id, copy.seal()?);
            contents.save_record(id, ShardRecord { generation: 0, has_checkpoint: true })?;
        }
        file.sync()?;
        let copy = swap::copy_of(dir);
        match fs::read(dir.join(format::FILE)) {
            Ok(version) => fs::write(copy.join(format::FILE), version)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error.into()),
        }
        sync_made(&copy)?;
        Ok((file, contents))
    }
}
