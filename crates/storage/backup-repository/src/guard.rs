//! Keeps a prune from deleting chunks that a running backup relies on. Neither waits for the other.
//!
//! | backup | prune |
//! |---|---|
//! | 1. writes its *marker* | 1. writes the list of *doomed* chunks |
//! | 2. reads the doomed lists, and uses none of their chunks | 2. deletes no chunk if it finds a marker |
//! | 3. writes its manifest | 3. spares the chunks of manifests that are new |
//! | 4. checks that its marker exists, and deletes it | 4. deletes the chunks, then the list |
//!
//! Each writes before it reads, so at least one sees the other. This needs a store whose listings show
//! completed writes, and nothing else. A prune may pause for any time: its list stays while any of its
//! chunks exists.
//!
//! The marker of a backup that has died would stop every prune, so a prune deletes one that shows no
//! progress. A marker is written only once. A backup that was merely slow therefore fails in step 4.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;

use crate::chunk::ChunkId;
use crate::error::{Damage, Error};
use crate::records::read_all;
use crate::repository::Repository;

const RUNNING: &str = "running";
const ALIVE: &str = ".alive";
const DOOMED: &str = "doomed";
const CLOCK: &str = "clock";

/// The chunks that a prune is deleting, or was when it died.
pub(crate) struct Doomed {
    pub(crate) object: String,
    pub(crate) chunks: Vec<ChunkId>,
}

fn marker(writer: u64) -> String {
    format!("{RUNNING}/{writer:016x}")
}

/// The id in the name of a marker or a list; `None` for a foreign object.
fn id_of(name: &str) -> Option<u64> {
    u64::from_str_radix(name, 16).ok().filter(|id| format!("{id:016x}") == name)
}

impl Repository {
    /// Writes the marker that tells prunes that a backup is running. Returns the chunks that prunes are
    /// deleting, which the backup must not use.
    pub(crate) async fn mark_running(&self, writer: u64) -> Result<HashSet<ChunkId>, Error> {
        self.objects.put(&marker(writer), Bytes::new()).await?;
        Ok(self.doomed().await?.into_iter().flat_map(|list| list.chunks).collect())
    }

    pub(crate) async fn mark_alive(&self, writer: u64) -> Result<(), Error> {
        self.objects.put(&(marker(writer) + ALIVE), Bytes::new()).await
    }

    /// Checks that the marker of the running backup `writer` still exists. Fails if a prune has deleted
    /// the marker because the backup seemed abandoned.
    pub(crate) async fn check_marker(&self, writer: u64) -> Result<(), Error> {
        self.objects.written_ms(&marker(writer)).await?.map(drop).ok_or(Error::Abandoned)
    }

    pub(crate) async fn unmark(&self, writer: u64) -> Result<(), Error> {
        self.objects.delete(&[marker(writer), marker(writer) + ALIVE]).await
    }

    /// Deletes the markers of abandoned backups. Returns whether any other backup is running.
    pub(crate) async fn is_backup_running(&self) -> Result<bool, Error> {
        let mut marked = HashSet::new();
        let mut progress_ms = BTreeMap::new();
        for listed in self.objects.list(RUNNING).await? {
            let name = listed.name.strip_suffix(ALIVE);
            let Some(writer) = id_of(name.unwrap_or(&listed.name)) else { continue };
            marked.extend(name.is_none().then_some(writer));
            let last_ms = progress_ms.entry(writer).or_insert(listed.written_ms);
            *last_ms = listed.written_ms.max(*last_ms);
        }
        if progress_ms.is_empty() {
            return Ok(false);
        }
        let now_ms = self.now_ms().await?;
        let mut is_running = false;
        for (writer, last_ms) in progress_ms {
            if self.is_abandoned(last_ms, now_ms) {
                self.unmark(writer).await?;
            } else {
                is_running |= marked.contains(&writer);
            }
        }
        Ok(is_running)
    }

    pub(crate) fn is_abandoned(&self, written_ms: i64, now_ms: i64) -> bool {
        u128::try_from(now_ms - written_ms).unwrap_or(0) >= self.abandoned_after.as_millis()
    }

    /// The current time by the object store's clock, which also dates the markers of running backups.
    pub(crate) async fn now_ms(&self) -> Result<i64, Error> {
        self.objects.put(CLOCK, Bytes::new()).await?;
        self.objects.written_ms(CLOCK).await?.ok_or_else(|| Damage::Missing.of(CLOCK))
    }

    /// Writes the list of the chunks that a prune is about to delete, and returns the name of its
    /// object.
    pub(crate) async fn doom(&self, id: u64, chunks: &[ChunkId]) -> Result<String, Error> {
        let object = format!("{DOOMED}/{id:016x}");
        let mut content = Vec::new();
        chunks.iter().for_each(|chunk| chunk.put(&mut content));
        self.objects.put(&object, content.into()).await.map(|()| object)
    }

    /// Reads the lists of the chunks that prunes are deleting. A list that vanishes meanwhile is left
    /// out: its prune has ended.
    pub(crate) async fn doomed(&self) -> Result<Vec<Doomed>, Error> {
        let mut lists = Vec::new();
        for listed in self.objects.list(DOOMED).await? {
            let object = format!("{DOOMED}/{}", listed.name);
            if id_of(&listed.name).is_some()
                && let Some(content) = self.objects.get(&object).await?
            {
                let chunks = read_all(&content, ChunkId::read);
                lists.push(Doomed {
                    chunks: chunks.map_err(|()| Damage::Malformed.of(&object))?,
                    object,
                });
            }
        }
        Ok(lists)
    }
}
