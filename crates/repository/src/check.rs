//! Verifies backups by reading all their chunks. It changes nothing.

use std::collections::HashMap;

use futures::{StreamExt, stream};

use crate::chunk::ChunkId;
use crate::error::{Damage, Error};
use crate::manifest::Backup;
use crate::objects::PARALLEL_REQUESTS;
use crate::repository::Repository;
use crate::usage::Usage;

/// The result of a check.
#[derive(Debug, Default)]
pub struct Checked {
    pub intact_count: usize,
    /// The name of each damaged backup, with its first damaged object.
    pub damaged: Vec<(String, Error)>,
}

impl Repository {
    /// Reads each chunk once, however many backups share it. `progress` gets the size of each. A backup
    /// that is pruned meanwhile is left out.
    pub async fn check(
        &self,
        backups: &[Backup],
        progress: impl Fn(usize),
    ) -> Result<Checked, Error> {
        let mut usage = Usage::new(self);
        let mut verified = HashMap::new();
        let mut checked = Checked::default();
        for backup in backups {
            match self.check_one(backup, &mut usage, &mut verified, &progress).await {
                Ok(()) => checked.intact_count += 1,
                Err(error @ Error::Damaged { .. }) => {
                    if self.has(backup).await? {
                        checked.damaged.push((backup.name.clone(), error));
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Ok(checked)
    }

    async fn check_one(
        &self,
        backup: &Backup,
        usage: &mut Usage<'_>,
        verified: &mut HashMap<ChunkId, Option<Damage>>,
        progress: &impl Fn(usize),
    ) -> Result<(), Error> {
        let needed = usage.chunks_of(backup).await?;
        let unread: Vec<_> = needed.iter().filter(|id| !verified.contains_key(id)).collect();
        let read = |&id: &ChunkId| async move { (id, self.chunk(id).await) };
        let mut all = stream::iter(unread).map(read).buffer_unordered(PARALLEL_REQUESTS);
        while let Some((id, result)) = all.next().await {
            match result.map(|content| progress(content.len())) {
                Ok(()) => verified.insert(id, None),
                Err(Error::Damaged { damage, .. }) => verified.insert(id, Some(damage)),
                Err(error) => return Err(error),
            };
        }
        needed.iter().try_for_each(|id| verified[id].map_or(Ok(()), |damage| Err(damage.of(id))))
    }
}
