//! Deletes backups, and then the chunks that no backup needs. In doubt it deletes nothing. `guard` has
//! the protocol with running backups.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use base::{Disk, Entropy, RealDisk};

use crate::chunk::{CHUNKS, ChunkId};
use crate::error::Error;
use crate::manifest::{self, BACKUPS, Backup};
use crate::repository::{Listing, Repository};
use crate::usage::Usage;

/// The result of a sweep, which deletes the chunks that no backup needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Swept {
    Freed {
        bytes: u64,
    },
    /// A backup is running, so the chunks stay until the next sweep.
    Deferred,
}

impl Repository {
    /// Deletes the manifests of the `expired` backups, which are among `listing`. Refuses unless, in
    /// each affected series (same cluster, same keys), the newest remaining backup has all its chunks.
    pub async fn forget(&self, listing: &Listing, expired: &[&Backup]) -> Result<(), Error> {
        check_readable(listing)?;
        if expired.is_empty() {
            return Ok(());
        }
        let names: HashSet<&str> = expired.iter().map(|backup| &*backup.name).collect();
        let kept = || listing.backups.iter().filter(|backup| !names.contains(&*backup.name));
        let existing = self.chunks().await?;
        let mut usage = Usage::new(self);
        let mut checked = HashSet::new();
        for backup in expired {
            let successor = kept().rfind(|kept| kept.replaces(backup));
            let successor = successor.ok_or_else(|| Error::OnlyBackup(backup.name.clone()))?;
            if checked.insert(&successor.name)
                && let Err(error) = usage.check_complete(successor, &existing).await
            {
                // If it is gone, another prune has seen a newer one, and has done this work.
                let exists = self.has(successor).await?;
                return if exists { Err(in_the_way(&successor.name, error)) } else { Ok(()) };
            }
        }
        self.delete_manifests(expired.iter().map(|backup| &*backup.name)).await
    }

    /// Deletes the manifest of one backup, even if it is damaged or no other backup covers the same
    /// keys. Refuses to delete the repository's last readable backup.
    pub async fn remove(&self, name: &str) -> Result<(), Error> {
        let Listing { backups, unreadable } = self.list().await?;
        let is_readable = backups.iter().any(|backup| backup.name == name);
        if !is_readable && unreadable.iter().all(|(other, _)| other != name) {
            return Err(Error::NoSuchBackup(name.to_owned()));
        }
        if is_readable && backups.len() == 1 {
            return Err(Error::OnlyBackup(name.to_owned()));
        }
        self.delete_manifests([name].into_iter()).await
    }

    async fn delete_manifests(&self, names: impl Iterator<Item = &str>) -> Result<(), Error> {
        self.objects.delete(&names.map(manifest::object_of).collect::<Vec<_>>()).await?;
        // Otherwise a power cut could bring back a manifest whose chunks are gone.
        let Some(directory) = &self.directory else { return Ok(()) };
        RealDisk.sync_dir(&directory.join(BACKUPS)).map_err(|error| failed("sync", BACKUPS, &error))
    }

    /// Deletes the chunks that no backup needs, also those of interrupted backups and prunes.
    pub async fn sweep(&self, entropy: &dyn Entropy) -> Result<Swept, Error> {
        if self.is_backup_running().await? {
            return Ok(Swept::Deferred);
        }
        // Before the chunks are listed, so that a chunk that is not listed has been deleted.
        let earlier = self.doomed().await?;
        let mut existing = self.chunks().await?;
        let mut usage = Usage::new(self);
        let mut unused = existing.clone();
        self.spare_used(&mut usage, &mut unused).await?;
        let mut obsolete = Vec::new();
        if !unused.is_empty() {
            let chunks: Vec<ChunkId> = unused.keys().copied().collect();
            obsolete.push(self.doom(entropy.next_u64(), &chunks).await?);
            if self.is_backup_running().await? {
                return self.objects.delete(&obsolete).await.map(|()| Swept::Deferred);
            }
            self.spare_used(&mut usage, &mut unused).await?;
            self.objects.delete(&unused.keys().map(ChunkId::to_string).collect::<Vec<_>>()).await?;
            self.forget_damaged(
                self.damaged_chunks().await?.iter().filter(|it| unused.contains_key(it)),
            )
            .await?;
            existing.retain(|id, _| !unused.contains_key(id));
        }
        let finished = earlier
            .into_iter()
            .filter(|list| list.chunks.iter().all(|id| !existing.contains_key(id)));
        obsolete.extend(finished.map(|list| list.object));
        self.objects.delete(&obsolete).await?;
        let mut bytes = unused.values().sum();
        if let Some(directory) = &self.directory {
            let deleted = self.delete_partial_files(directory, self.now_ms().await?);
            bytes += deleted.map_err(|error| failed("clean up", CHUNKS, &error))?;
        }
        Ok(Swept::Freed { bytes })
    }

    /// Takes the chunks of all backups out of `unused`.
    async fn spare_used(
        &self,
        usage: &mut Usage<'_>,
        unused: &mut BTreeMap<ChunkId, u64>,
    ) -> Result<(), Error> {
        let listing = self.list().await?;
        check_readable(&listing)?;
        // No prune leads here. The chunks are those of a first backup, or the listing is wrong.
        if listing.backups.is_empty() {
            unused.clear();
        }
        for backup in &listing.backups {
            match usage.chunks_of(backup).await {
                Ok(used) => used.keys().for_each(|id| _ = unused.remove(id)),
                Err(Error::Damaged { .. }) if !self.has(backup).await? => {}
                Err(error) => return Err(in_the_way(&backup.name, error)),
            }
        }
        Ok(())
    }

    /// Deletes the files that killed backups were writing, and returns their size. The library names
    /// them `CHUNK#NUMBER`, and does not list them.
    fn delete_partial_files(&self, directory: &Path, now_ms: i64) -> io::Result<u64> {
        let mut bytes = 0;
        for file in directory.join(CHUNKS).read_dir()? {
            let file = file?;
            let name = file.file_name();
            let chunk = name.to_str().and_then(|name| ChunkId::of_name(name.split_once('#')?.0));
            if chunk.is_some()
                && let Ok(metadata) = file.metadata()
                && self.is_abandoned(metadata.mtime().saturating_mul(1000), now_ms)
                && std::fs::remove_file(file.path()).is_ok()
            {
                bytes += metadata.len();
            }
        }
        Ok(bytes)
    }
}

/// Fails if any backup's manifest is unreadable, because it is then unknown which chunks that backup needs.
fn check_readable(listing: &Listing) -> Result<(), Error> {
    match listing.unreadable.first() {
        Some((name, damage)) => Err(in_the_way(name, damage.of(manifest::object_of(name)))),
        None => Ok(()),
    }
}

fn in_the_way(name: &str, error: Error) -> Error {
    match error {
        Error::Damaged { .. } => Error::InTheWay { name: name.to_owned(), source: Box::new(error) },
        _ => error,
    }
}

fn failed(verb: &str, folder: &str, error: &io::Error) -> Error {
    Error::Failed { action: format!("{verb} {folder}"), cause: error.to_string() }
}
