//! Reads a cluster's data from the directories of stopped nodes, for a backup, without a majority.
//! It never writes to those directories: each store is opened in a copy, and each archive is read in
//! place.
//!
//! Each shard is taken from the replica with the most up-to-date log, as in an election, and that
//! whole log is applied. An entry that was acknowledged may lie beyond the last commit position
//! that a follower has heard of, so no entry is left out. Blocks that no directory can read are
//! written off in the copy. [`Finding`]s say what is missing, or may be.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::{ClusterId, Format, ShardId, slot_of};
use bytes::Bytes;
use replica::machine::Broken;
use replica::meta::MetaMachine;
use replica::runtime::types::DecodeError;
use shard_api::{NodeError, defaults, format, settings};
use store::Store;
use streams::restore::Piece;
use streams::{Exporter, Standing};
use topology::{Meta, ShardMap};

use super::directory::{self, Directory, OfflineEnvironment, Purpose};
use super::finding::Finding;
use super::replay;
use super::slots::Sources;

/// The most part keys that are listed in one call to the store.
const LISTED_KEYS: usize = 256;

/// A cluster's data as some of its stopped nodes have it.
pub struct StoppedNodes {
    pub(super) directories: Vec<Directory>,
    pub(super) meta: Meta,
    pub(super) standings: BTreeMap<ShardId, Standing>,
    /// For each shard that was found, the index of the directory whose copy of the store has it.
    replayed: BTreeMap<ShardId, usize>,
    sources: Sources,
    shards_count: u16,
    last_write_ms: u64,
    findings: Vec<Finding>,
}

impl StoppedNodes {
    /// Locks the directories until the result is dropped, and applies their logs to copies of their
    /// stores in `scratch`, an empty directory.
    ///
    /// # Errors
    /// A directory is in use, has no node's data, or belongs to another cluster than the first; no
    /// directory has the meta group; or the copies fail.
    pub fn read(
        environment: &OfflineEnvironment,
        dirs: &[PathBuf],
        scratch: &Path,
    ) -> Result<Self, NodeError> {
        Self::read_for(Purpose::Backup, environment, dirs, scratch)
    }

    pub(super) fn read_for(
        purpose: Purpose,
        environment: &OfflineEnvironment,
        dirs: &[PathBuf],
        scratch: &Path,
    ) -> Result<Self, NodeError> {
        let mut findings = Vec::new();
        let directories = directory::open_all(environment, purpose, dirs, scratch, &mut findings)?;
        let (meta, map) = read_meta(&directories, purpose, &mut findings)?;
        let mut replayed = BTreeMap::new();
        let mut standings = BTreeMap::new();
        let mut last_write_ms = 0;
        // The meta group's replicas may not have heard of the latest splits.
        let logged = directories.iter().flat_map(|it| it.journal.shards());
        let shards: BTreeSet<ShardId> = map.shards().chain(logged).collect();
        for shard in shards.into_iter().filter(|it| !it.is_meta()) {
            let new = |store| replay::empty_shard(shard, store, environment.dialect);
            let Some((at, data)) =
                replay::most_up_to_date(&directories, &meta, shard, new, purpose, &mut findings)?
            else {
                continue;
            };
            let written_ms = data.state().clock().now_ms;
            findings.push(Finding::Source { shard, node: directories[at].node, written_ms });
            last_write_ms = last_write_ms.max(written_ms);
            replayed.insert(shard, at);
            standings.insert(shard, data.state().standing());
        }
        let sources = Sources::among(&standings, &map);
        let missed =
            standings.iter().filter(|(shard, it)| sources.has_missed_split(**shard, it, &map));
        findings.extend(missed.map(|(shard, _)| Finding::SplitMissed { shard: *shard }));
        findings.extend(sources.findings(&map, &meta));
        findings.sort_by_key(Finding::report_order);
        let shards_count = replayed.keys().map(|it| it.0 + 1).fold(map.len(), u16::max);
        Ok(Self {
            directories,
            meta,
            standings,
            replayed,
            sources,
            shards_count,
            last_write_ms,
            findings,
        })
    }

    /// Where each shard comes from, and what may be missing; sorted by shard.
    pub fn findings(&self) -> &[Finding] {
        &self.findings
    }

    pub fn cluster(&self) -> ClusterId {
        self.directories[0].cluster
    }

    pub fn format(&self) -> Format {
        self.meta.format()
    }

    /// The ids of the shards are below this number.
    pub fn shards_count(&self) -> u16 {
        self.shards_count
    }

    /// The time of the newest log entry of any shard; 0 if none has a time.
    pub fn last_write_ms(&self) -> u64 {
        self.last_write_ms
    }

    /// The settings that clients have changed, by name.
    pub fn settings(&self) -> Vec<(Bytes, u64)> {
        settings::backed_up(self.meta.settings())
            .map(|(name, value)| (name.into(), value))
            .collect()
    }

    /// The prefixes with defaults, and their limits as the cluster stores them.
    pub fn defaults(&self) -> Vec<(Bytes, Bytes)> {
        defaults::backed_up(self.meta.defaults())
    }

    /// The names of the users, and their rules as the cluster stores them.
    pub fn users(&self) -> Vec<(Bytes, Bytes)> {
        let all = self.meta.users().by_name.iter();
        all.map(|(name, user)| (name.clone().into(), user.rules.clone().into())).collect()
    }

    /// Hands the pieces of a shard's keys to `add`: those in `only`, or all if that is empty. No key
    /// is in two shards.
    ///
    /// # Errors
    /// `add` fails, or a store is damaged.
    pub fn export<E: From<NodeError>>(
        &self,
        shard: ShardId,
        only: BTreeSet<Bytes>,
        mut add: impl FnMut(Piece) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(directory) = self.replayed.get(&shard).map(|at| &self.directories[*at]) else {
            return Ok(());
        };
        let failure = |broken: Broken| directory.failure(shard, &broken);
        let mut add_own = |piece: Option<Piece>| match piece {
            Some(piece) if self.sources.of(slot_of(&piece.key)) == Some(shard) => add(piece),
            _ => Ok(()),
        };
        let mut exporter = Exporter::new(only);
        let mut after = None;
        loop {
            let keys = directory.store.keys(shard, b"", after.as_deref(), LISTED_KEYS);
            let mut keys = keys.map_err(|error| failure(error.into()))?;
            for key in &keys {
                let ended = add_part(&mut exporter, &*directory.store, shard, key);
                add_own(ended.map_err(failure)?)?;
            }
            after = keys.pop();
            if after.is_none() {
                return add_own(exporter.finish());
            }
        }
    }
}

/// Reads a part and adds it to the exporter, if the exporter wants it. Returns the previous piece if this part
/// begins a new one.
fn add_part(
    exporter: &mut Exporter,
    store: &dyn Store,
    shard: ShardId,
    key: &Bytes,
) -> Result<Option<Piece>, Broken> {
    if !exporter.wants(key) {
        return Ok(None);
    }
    let missing = DecodeError { what: "checkpoint", detail: "a part is missing" };
    let value = store.get(shard, key)?.ok_or(missing)?;
    Ok(exporter.add(key, value)?)
}

fn read_meta(
    directories: &[Directory],
    purpose: Purpose,
    findings: &mut Vec<Finding>,
) -> Result<(Meta, ShardMap), NodeError> {
    let new = |_: Arc<dyn Store>| MetaMachine::default();
    let found = replay::most_up_to_date(
        directories,
        &Meta::default(),
        ShardId::META,
        new,
        purpose,
        findings,
    )?;
    let meta = found.map(|(_, machine)| machine.meta().clone()).unwrap_or_default();
    format::InUse::default()
        .follow(&meta)
        .map_err(|error| NodeError::Untrusted(error.to_string()))?;
    let map = meta.map().ok_or_else(|| {
        let damage: String = findings.iter().filter_map(Finding::damage).collect();
        NodeError::Untrusted(format!(
            "{damage}no directory has the cluster's list of shards: add that of another node"
        ))
    })?;
    Ok((meta, map))
}
