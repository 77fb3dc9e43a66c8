//! The locked data directory, with the node's identity and the notes about damage.

use std::path::PathBuf;
use std::sync::Arc;

use base::planted::{Bug, is_planted};
use base::{Disk, ShardId};
use journal::guard::{DamagedPart, DataLock, Found, Identity};
use journal::{Witness, guard};
use parking_lot::{Mutex, RwLock};
use replica::machine::{Broken, OnBroken};
use replica::repair;
use replication::peers::router::Router;
use topology::lineage::Lineage;

use crate::disk::{lineage_file, volume};
use crate::environment::Environment;
use crate::fatal::{FatalCause, FatalSignal};
use crate::options::Options;

/// A data directory that this process has locked.
pub(crate) struct DataDir {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// `None` until the node forms or joins a cluster.
    identity: RwLock<Option<Identity>>,
    lock: Mutex<Option<DataLock>>,
}

impl DataDir {
    /// Locks and inspects the data directory, and begins the node's next incarnation. Also returns the
    /// contents of the directory's witness file.
    pub(crate) fn open(
        options: &Options,
        environment: &Environment,
    ) -> Result<(Self, Witness), FatalCause> {
        let Environment { disk, entropy, .. } = environment;
        let path = options.data_dir.clone();
        let lock = DataLock::take(&**disk, &path)?;
        let found = guard::inspect(&**disk, &path, options.node)?;
        guard::check_uncontradicted(&**disk, &path)?;
        volume::ballast(options, disk).release_before_opening()?;
        let (identity, witness) = match found {
            Found::Nothing => {
                guard::forget_lineage(&**disk, &path)?;
                (None, Witness::default())
            }
            Found::Data { identity, witness } => {
                let next = identity.next_incarnation(&witness, &**entropy);
                let identity = if is_planted(Bug::IncarnationReused) { identity } else { next };
                identity.save(&**disk, &path)?;
                (Some(identity), witness)
            }
        };
        let identity = RwLock::new(identity);
        Ok((Self { disk: disk.clone(), path, identity, lock: Mutex::new(Some(lock)) }, witness))
    }

    pub(crate) fn unlock(&self) {
        drop(self.lock.lock().take());
    }

    pub(crate) fn identity(&self) -> Option<Identity> {
        *self.identity.read()
    }

    /// Whether the node belongs to a cluster that has formed.
    pub(crate) fn is_formed(&self) -> bool {
        self.identity().is_some_and(|identity| identity.forming == guard::Forming::Formed)
    }

    /// Saves an identity durably and makes it this node's. The router learns it first, so that no
    /// part acts under an identity that its messages lack.
    pub(crate) fn set_identity(
        &self,
        identity: Identity,
        router: &Router,
    ) -> Result<(), FatalCause> {
        identity.save(&*self.disk, &self.path)?;
        router.set_identity(identity.cluster, identity.incarnation);
        *self.identity.write() = Some(identity);
        Ok(())
    }

    /// The saved lineage of this node's cluster.
    pub(crate) fn lineage(&self) -> Result<Lineage, FatalCause> {
        let Some(identity) = self.identity() else { return Ok(Lineage::default()) };
        Ok(lineage_file::load(&*self.disk, &self.path)?.of_cluster(identity.cluster))
    }

    pub(crate) fn save_lineage(&self, lineage: &Lineage) -> Result<(), FatalCause> {
        Ok(lineage_file::save(&*self.disk, &self.path, lineage)?)
    }

    pub(crate) fn save_empty_witness(&self) -> Result<(), FatalCause> {
        Ok(guard::save_witness(&*self.disk, &self.path, &Witness::default())?)
    }

    /// The damage to the store that earlier incarnations have recorded. Notes about log entries say
    /// nothing about the store, and are deleted if there are no others.
    pub(crate) fn damage_notes(&self) -> Result<Vec<DamagedPart>, FatalCause> {
        let mut notes = guard::damaged_parts(&*self.disk, &self.path)?;
        if !notes.is_empty() && notes.iter().all(repair::is_of_log) {
            self.forget_damage()?;
        }
        notes.retain(|note| !repair::is_of_log(note));
        Ok(notes)
    }

    /// Records a replica's damage for the next start, and returns why the node ends.
    pub(crate) fn record_damage(&self, shard: ShardId, broken: &Broken) -> FatalCause {
        FatalCause::record_damage(&*self.disk, &self.path, shard, broken)
    }

    pub(crate) fn forget_damage(&self) -> Result<(), FatalCause> {
        Ok(guard::forget_damaged(&*self.disk, &self.path)?)
    }

    /// The handler for a broken replica: it records the damage and ends the node.
    pub(crate) fn on_broken(&self, signal: &Arc<FatalSignal>) -> OnBroken {
        let disk = self.disk.clone();
        let path = self.path.clone();
        let raise = signal.raiser();
        Arc::new(move |shard, broken| {
            raise(FatalCause::record_damage(&*disk, &path, shard, broken))
        })
    }
}
