//! Opens a repository, and reads its manifests and chunks. It returns nothing whose checksum it has not
//! verified.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base::{Disk, RealDisk};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::local::LocalFileSystem;
use object_store::prefix::PrefixStore;
use streams::restore::Fingerprint;

use crate::bucket;
use crate::chunk::{CHUNKS, ChunkId, sum_of};
use crate::error::{Damage, Error, SetupError};
use crate::location::{Location, LocationError};
use crate::manifest::{self, BACKUPS, Backup};
use crate::objects::{Fallback, Objects, PARALLEL_REQUESTS, cause};
use crate::records::{SpanLocation, read_places};

/// A running backup counts as abandoned after this long without progress. A node ends such a backup after ten
/// minutes, and the retries of a request take half an hour at most.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

/// A bucket or a directory with backups. Its methods need a tokio runtime.
#[derive(Clone)]
pub struct Repository {
    pub(crate) objects: Objects,
    pub(crate) directory: Option<PathBuf>,
    pub(crate) abandoned_after: Duration,
}

/// The backups of a repository.
#[derive(Debug, Default)]
pub struct Listing {
    /// The backups whose manifests can be read, oldest first.
    pub backups: Vec<Backup>,
    /// The name and the damage of each backup whose manifest cannot be read.
    pub unreadable: Vec<(String, Damage)>,
}

impl Repository {
    /// Opens the repository at `location` without sending a request. `variables` are the environment
    /// variables; `note` is called to tell the user of delays.
    pub fn open(
        location: &Location,
        variables: impl IntoIterator<Item = (String, String)>,
        note: fn(&str),
    ) -> Result<Self, Error> {
        let objects = match location {
            Location::Bucket { bucket, path } => {
                let prefix = object_store::path::Path::parse(path)
                    .map_err(|_| SetupError::Client(LocationError::Path.to_string()))?;
                let [store, plain] = bucket::clients(bucket, variables)?
                    .map(|client| Arc::new(PrefixStore::new(client, prefix.clone())));
                Objects { store, fallback: Some(Fallback::to(plain)), retries: true, note }
            }
            Location::Directory(path) => {
                path.read_dir().map_err(SetupError::Directory)?;
                let store = LocalFileSystem::new_with_prefix(path)
                    .map_err(|error| SetupError::Client(cause(&error)))?;
                Objects {
                    store: Arc::new(store.with_fsync(true)),
                    fallback: None,
                    retries: false,
                    note,
                }
            }
        };
        let directory = location.directory().map(Path::to_owned);
        Ok(Self { objects, directory, abandoned_after: ABANDONED_AFTER })
    }

    /// Makes a directory ready for backups. Only its owner can read them: they have the data of all
    /// users, and the hashes of their passwords.
    pub fn prepare_directory(path: &Path) -> io::Result<()> {
        RealDisk.create_dir_all(path)?;
        for folder in [BACKUPS, CHUNKS] {
            DirBuilder::new().recursive(true).mode(0o700).create(path.join(folder))?;
        }
        RealDisk.sync_dir(path)
    }

    /// Whether a directory is a repository.
    pub fn is_in(path: &Path) -> bool {
        [BACKUPS, CHUNKS].iter().all(|folder| path.join(folder).is_dir())
    }

    pub async fn list(&self) -> Result<Listing, Error> {
        let read = |name: String| async move {
            let found = self.objects.get(&manifest::object_of(&name)).await?;
            Ok::<_, Error>(found.map(|bytes| (Backup::decode(&name, &bytes), name)))
        };
        let mut all = stream::iter(self.names().await?).map(read).buffered(PARALLEL_REQUESTS);
        let mut listing = Listing::default();
        while let Some(found) = all.try_next().await? {
            match found {
                Some((Ok(backup), _)) => listing.backups.push(backup),
                Some((Err(damage), name)) => listing.unreadable.push((name, damage)),
                // A prune has deleted it since it was listed.
                None => {}
            }
        }
        listing.backups.sort_by_cached_key(|it| (it.number, it.manifest.began_ms, it.name.clone()));
        listing.unreadable.sort_by(|one, other| one.0.cmp(&other.0));
        Ok(listing)
    }

    /// The backup with this name.
    pub async fn backup(&self, name: &str) -> Result<Backup, Error> {
        let object = manifest::object_of(name);
        let found = if manifest::is_name(name) { self.objects.get(&object).await? } else { None };
        let Some(bytes) = found else {
            // Only a listing tells a missing bucket from a missing object.
            self.names().await?;
            return Err(Error::NoSuchBackup(name.to_owned()));
        };
        Backup::decode(name, &bytes).map_err(|damage| damage.of(object))
    }

    async fn names(&self) -> Result<Vec<String>, Error> {
        let names = self.objects.list(BACKUPS).await?.into_iter().map(|listed| listed.name);
        Ok(names.filter(|name| manifest::is_name(name)).collect())
    }

    /// Whether a backup still exists. If not, a prune may have deleted its chunks.
    pub(crate) async fn has(&self, backup: &Backup) -> Result<bool, Error> {
        Ok(self.objects.written_ms(&manifest::object_of(&backup.name)).await?.is_some())
    }

    /// All chunks, with their sizes.
    pub(crate) async fn chunks(&self) -> Result<BTreeMap<ChunkId, u64>, Error> {
        let listed = self.objects.list(CHUNKS).await?.into_iter();
        Ok(listed.filter_map(|it| Some((ChunkId::of_name(&it.name)?, it.bytes))).collect())
    }

    pub(crate) async fn chunk(&self, id: ChunkId) -> Result<Bytes, Error> {
        match self.objects.get(&id.to_string()).await? {
            Some(content) if sum_of(&content) == id.sum => Ok(content),
            Some(_) => Err(Damage::Checksum.of(id)),
            None => Err(Damage::Missing.of(id)),
        }
    }

    /// Reads the given chunks, and returns their decoded records in order.
    pub(crate) async fn records<T>(
        &self,
        chunks: &[ChunkId],
        decode: fn(&Bytes) -> Result<Vec<T>, ()>,
    ) -> Result<Vec<T>, Error> {
        let read = |id: ChunkId| async move {
            decode(&self.chunk(id).await?).map_err(|()| Damage::Malformed.of(id))
        };
        stream::iter(chunks.iter().copied())
            .map(read)
            .buffered(PARALLEL_REQUESTS)
            .try_concat()
            .await
    }

    pub(crate) async fn places(
        &self,
        chunks: &[ChunkId],
    ) -> Result<Vec<(Fingerprint, SpanLocation)>, Error> {
        self.records(chunks, read_places).await
    }
}
