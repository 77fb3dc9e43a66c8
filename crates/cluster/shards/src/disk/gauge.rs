//! Measures this node's free disk space, and judges that of all nodes by their reports. What to do
//! about a full disk is up to the callers.

use std::path::PathBuf;
use std::sync::{Arc, Weak};

use base::{Disk, NodeId, majority_of};
use journal::Committer;
use journal::guard::{ARCHIVE_DIR, Ballast};
use replication::peers::router::Router;
use shard_api::DiskSpace;
use store::Store;

use crate::disk::volume;
use crate::disk::volume::{SpaceCorrections, Volume};
use crate::fatal::FatalCause;
use crate::options::Options;

/// Tracks which nodes have enough free disk space to accept appends.
pub(crate) struct DiskGauge {
    options: Arc<Options>,
    disk: Arc<dyn Disk>,
    router: Arc<Router>,
    corrections: Arc<SpaceCorrections>,
}

impl DiskGauge {
    pub(crate) fn new(options: Arc<Options>, disk: Arc<dyn Disk>, router: Arc<Router>) -> Self {
        Self { options, disk, router, corrections: Arc::default() }
    }

    /// Measures the free disk space and reports it to the peers. Deletes the ballast file if the
    /// disk is nearly full. Returns `None` if the disk doesn't report its free space.
    pub(crate) fn measure(&self) -> Option<DiskSpace> {
        let ballast = self.ballast();
        match ballast.release_if_low() {
            Ok(true) => tracing::warn!("the disk is nearly full: the ballast file is deleted"),
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "cannot delete the ballast file"),
        }
        let room = volume::room(&self.options, &*self.disk, &ballast, &self.corrections)?;
        self.router.set_disk_free(room.for_appends);
        Some(room.space)
    }

    /// Allocates the ballast file, which the committer deletes when a write finds the disk full.
    pub(crate) fn reserve_ballast(&self, committer: &mut Committer) -> Result<(), FatalCause> {
        let options = self.options.clone();
        let disk = self.disk.clone();
        let corrections = self.corrections.clone();
        let note_full = move || {
            let free = disk.free_bytes(&options.data_dir).unwrap_or(0);
            corrections.note(free, options.ballast_bytes);
        };
        let ballast = self.ballast();
        if !ballast.allocate()? {
            tracing::warn!(
                "no disk space for the ballast file: recovery from a full disk will be harder"
            );
            note_full();
        }
        committer.when_full(Box::new(move || {
            note_full();
            ballast.release().unwrap_or(false)
        }));
        Ok(())
    }

    /// Returns the body of a thread that updates the corrections to the measured free space until the
    /// store is closed.
    pub(crate) fn corrector(&self, store: Weak<dyn Store>) -> impl FnOnce() + Send + use<> {
        let corrections = self.corrections.clone();
        let ballast = self.ballast();
        move || volume::follow(&store, &corrections, &ballast)
    }

    /// The disk space that a copy of the store may take now; unlimited if the disk doesn't report any.
    pub(crate) fn room_for_copy(&self) -> u64 {
        let room = volume::room(&self.options, &*self.disk, &self.ballast(), &self.corrections);
        room.map_or(u64::MAX, |room| room.for_copy)
    }

    fn ballast(&self) -> Ballast {
        volume::ballast(&self.options, &self.disk)
    }

    /// The free bytes that the volumes of journal and store report now; unlimited if they report none.
    pub(crate) fn free_on_volume(&self) -> u64 {
        let volumes = volume::for_appends(&self.options, &*self.disk);
        volumes.map(|it| it.free_bytes).min().unwrap_or(u64::MAX)
    }

    /// The free bytes and the size of the data volume with the smallest fraction of free space. A value that
    /// the disk doesn't report is 0.
    pub(crate) fn fullest_volume(&self) -> (u64, u64) {
        let archive = Volume::of(&*self.disk, &self.options.data_dir.join(ARCHIVE_DIR));
        let volumes = volume::for_appends(&self.options, &*self.disk).chain(archive);
        let share_left = |it: &Volume| it.free_bytes as f64 / it.size_bytes as f64;
        let fullest = volumes.min_by(|one, other| share_left(one).total_cmp(&share_left(other)));
        let known_size = |it: &Volume| if it.size_bytes == u64::MAX { 0 } else { it.size_bytes };
        fullest.map_or((0, 0), |it| (it.free_bytes, known_size(&it)))
    }

    /// The archive's directory, if it is on a separate volume that is too full for another archive file.
    pub(crate) fn full_archive_volume(&self) -> Option<PathBuf> {
        let dir = self.options.data_dir.join(ARCHIVE_DIR);
        let free_bytes = self.disk.free_bytes(&dir).ok()?;
        // If the volumes for appends are as full, those are reported.
        let needed_bytes = self.options.archive.free_bytes_min();
        (free_bytes < needed_bytes && self.free_on_volume() >= needed_bytes).then_some(dir)
    }

    /// The free bytes that a node has for appends, according to its last report; `u64::MAX` if it has
    /// sent no report.
    pub(crate) fn free_for_appends(&self, node: NodeId) -> u64 {
        if node == self.options.node {
            self.router.disk_free()
        } else {
            self.router.peer(node).disk_free.unwrap_or(u64::MAX)
        }
    }

    /// Whether a node has too little disk space for appends.
    pub(crate) fn is_full(&self, node: NodeId) -> bool {
        self.free_for_appends(node) < self.options.disk_free_min
    }

    /// Whether any node may be full. Fast enough to call for each write.
    pub(crate) fn is_any_full(&self) -> bool {
        self.router.disk_free_lowest() < self.options.disk_free_min
    }

    /// Whether a node's free disk space stays above `disk_free_min` even if its journal grows to its
    /// limit.
    pub(crate) fn has_spare(&self, node: NodeId) -> bool {
        let needed = self.options.disk_free_min.saturating_add(self.options.kept_bytes);
        self.free_for_appends(node) >= needed
    }

    /// Whether a majority of the voters is connected and has space for appends.
    pub(crate) fn majority_has_space(&self, voters: &[NodeId]) -> bool {
        let connected = self.router.connected();
        let able = voters.iter().filter(|it| connected.contains(it) && !self.is_full(**it));
        able.count() >= majority_of(voters.len())
    }

    /// Returns a connected voter whose disk is full, if the connected voters with space are no
    /// majority. Otherwise `None`: even a leader with a full disk then refuses nothing, because it is
    /// about to transfer its leadership.
    pub(crate) fn blocking_voter(&self, voters: &[NodeId]) -> Option<NodeId> {
        if self.majority_has_space(voters) {
            return None;
        }
        let connected = self.router.connected();
        voters.iter().copied().find(|it| connected.contains(it) && self.is_full(*it))
    }
}
