//! Verifies backups by reading all their chunks. The only objects that it changes are the markers that
//! record which chunks are damaged.

use std::collections::{BTreeSet, HashMap};

use futures::{StreamExt, stream};

use crate::chunk::ChunkId;
use crate::error::{Damage, Error};
use crate::loss::{Flaw, Loss, Losses};
use crate::manifest::Backup;
use crate::objects::PARALLEL_REQUESTS;
use crate::records::SpanLocation;
use crate::repository::Repository;
use crate::usage::Usage;
use crate::walk::{Step, Walk};

/// The result of verifying the backups in a repository.
#[derive(Debug, Default)]
pub struct Checked {
    pub intact_count: usize,
    /// The name of each damaged backup, with all its damaged chunks.
    pub damaged: Vec<(String, Vec<Loss>)>,
}

impl Repository {
    /// Verifies backups by reading each chunk once, however many backups share it. `progress` is called
    /// with the size of each chunk. A backup that is pruned meanwhile is left out.
    pub async fn check(
        &self,
        backups: &[Backup],
        progress: impl Fn(usize),
    ) -> Result<Checked, Error> {
        let mut usage = Usage::new(self);
        let mut verifier = Verifier { repository: self, verified: HashMap::new(), progress };
        let mut checked = Checked::default();
        for backup in backups {
            let is_intact = match usage.chunks_of(backup).await {
                Ok(needed) => verifier.verify(needed.into_keys()).await?,
                Err(Error::Damaged { .. }) => false,
                Err(error) => return Err(error),
            };
            if is_intact {
                checked.intact_count += 1;
                continue;
            }
            let losses = verifier.losses_of(backup).await?;
            if self.has(backup).await? {
                checked.damaged.push((backup.name.clone(), losses));
            }
        }
        // A user who may only read gets the result all the same.
        if let Err(error) = self.note_findings(&verifier.verified, &checked).await {
            (self.objects.note)(&format!(
                "{error}; later backups and prunes know nothing of this check"
            ));
        }
        Ok(checked)
    }

    async fn note_findings(
        &self,
        verified: &HashMap<ChunkId, Option<Damage>>,
        checked: &Checked,
    ) -> Result<(), Error> {
        let known = self.damaged_chunks().await?;
        let losses = checked.damaged.iter().flat_map(|(_, losses)| losses);
        let found: BTreeSet<ChunkId> = losses.map(|loss| loss.chunk).collect();
        for chunk in found.difference(&known) {
            self.note_damaged(chunk).await?;
        }
        self.forget_damaged(known.iter().filter(|it| verified.get(it) == Some(&None))).await
    }
}

struct Verifier<'a, P> {
    repository: &'a Repository,
    verified: HashMap<ChunkId, Option<Damage>>,
    progress: P,
}

impl<P: Fn(usize)> Verifier<'_, P> {
    /// Whether all these chunks are intact.
    async fn verify(&mut self, chunks: impl Iterator<Item = ChunkId>) -> Result<bool, Error> {
        let repository = self.repository;
        let chunks: BTreeSet<ChunkId> = chunks.collect();
        let unread: Vec<_> = chunks.iter().filter(|id| !self.verified.contains_key(id)).collect();
        let read = |&id: &ChunkId| async move { (id, repository.chunk(id).await) };
        let mut all = stream::iter(unread).map(read).buffer_unordered(PARALLEL_REQUESTS);
        while let Some((id, result)) = all.next().await {
            match result.map(|content| (self.progress)(content.len())) {
                Ok(()) => self.verified.insert(id, None),
                Err(Error::Damaged { damage, .. }) => self.verified.insert(id, Some(damage)),
                Err(error) => return Err(error),
            };
        }
        Ok(chunks.iter().all(|id| self.verified[id].is_none()))
    }

    /// Names every key with a span in a damaged chunk, although a restore may find that span whole.
    async fn losses_of(&mut self, backup: &Backup) -> Result<Vec<Loss>, Error> {
        let mut walk = Walk::new(self.repository.clone(), backup.clone());
        let mut losses = Losses::default();
        let mut key = None;
        while let Some((shard, steps)) = walk.next().await? {
            let chunk_of =
                |step: &Step| if let Step::Span(it) = step { Some(it.chunk) } else { None };
            self.verify(steps.iter().filter_map(chunk_of)).await?;
            for step in steps {
                match step {
                    Step::Key(next) => key = Some(next),
                    Step::Part(..) => {}
                    Step::Span(SpanLocation { chunk, .. }) => {
                        if let Some(damage) = self.verified[&chunk] {
                            losses.by(Flaw { chunk, damage }).keys.extend(key.clone());
                        }
                    }
                    Step::Unplaced(flaw) => losses.by(flaw).keys.extend(key.clone()),
                    Step::Gap(flaw) => {
                        let loss = losses.by(flaw);
                        loss.keys.extend(key.take());
                        loss.unnamed_in = Some(shard);
                    }
                    Step::EndOfKey => key = None,
                }
            }
        }
        Ok(losses.to_vec())
    }
}
