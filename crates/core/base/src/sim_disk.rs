//! A file system in memory that can lose power. For each file it stores what is durable and what is
//! only written, sector by sector, and for each directory which names are durable. It is never more
//! reliable than a real disk: any combination of unsynced sectors may survive a crash.
//!
//! A seed determines all random decisions. New directories are durable at once, as [`Disk`]
//! promises.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use crate::disk::{Access, Disk, DiskFile};
use crate::entropy::{Entropy, SeededEntropy};

mod content;

use content::Inode;

/// The size of a sector, which a disk writes completely or not at all.
pub const SECTOR_BYTES: usize = 512;

/// A simulated file system. Clones share it.
#[derive(Clone)]
pub struct SimDisk(Arc<Shared>);

struct Shared {
    world: Mutex<World>,
    entropy: SeededEntropy,
}

struct World {
    names: BTreeMap<PathBuf, Arc<Inode>>,
    durable_names: BTreeMap<PathBuf, Arc<Inode>>,
    /// The file creations, renames and removals since the last sync of their directory, in order.
    pending_names: Vec<NameChange>,
    dirs: BTreeSet<PathBuf>,
    /// Counts the crashes and kills. Files that were opened before the last one are unusable.
    life: u64,
    off: bool,
    read_only: bool,
    steps: u64,
    off_at_step: Option<u64>,
    syncs: u64,
    fail_sync_at: Option<u64>,
    sync_error: io::ErrorKind,
    capacity: u64,
    quota: u64,
    /// Whether a planned failure has happened since the last [`SimDisk::take_refused`].
    refused: bool,
}

#[derive(Clone)]
enum NameChange {
    Create(PathBuf, Arc<Inode>),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

impl NameChange {
    fn dir(&self) -> Option<&Path> {
        match self {
            Self::Create(path, _) | Self::Rename(_, path) | Self::Remove(path) => path.parent(),
        }
    }

    /// Applies the change to `names`. A rename or removal does nothing if the file is not in `names`.
    fn apply(&self, names: &mut BTreeMap<PathBuf, Arc<Inode>>) {
        match self {
            Self::Create(path, inode) => {
                names.insert(path.clone(), Arc::clone(inode));
            }
            Self::Rename(from, to) => {
                if let Some(inode) = names.remove(from) {
                    names.insert(to.clone(), inode);
                }
            }
            Self::Remove(path) => {
                names.remove(path);
            }
        }
    }
}

fn error(kind: io::ErrorKind, what: &'static str) -> io::Error {
    io::Error::new(kind, what)
}

fn off() -> io::Error {
    error(io::ErrorKind::Other, "the simulated machine is off")
}

impl World {
    /// Counts a call that changes something. If power fails during the call, the change stays
    /// unsynced and the caller gets an error.
    fn step(&mut self, life: u64) -> io::Result<()> {
        self.alive(life)?;
        if self.read_only {
            self.refused = true;
            return Err(io::ErrorKind::ReadOnlyFilesystem.into());
        }
        self.steps += 1;
        if self.off_at_step.is_some_and(|at| self.steps >= at) {
            self.off = true;
            self.refused = true;
        }
        Ok(())
    }

    fn alive(&self, life: u64) -> io::Result<()> {
        if self.off || self.life != life { Err(off()) } else { Ok(()) }
    }

    /// The result of a call that was carried out: an error if power failed during it.
    fn done(&self) -> io::Result<()> {
        if self.off { Err(off()) } else { Ok(()) }
    }

    fn change(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.pending_names.push(change);
    }

    /// The size of all files.
    fn used(&self) -> u64 {
        self.names.values().map(|inode| inode.content().now.len() as u64).sum()
    }

    /// Fails if the capacity or the quota has no room for `more` bytes.
    fn room_for(&mut self, more: usize) -> io::Result<()> {
        if self.capacity != u64::MAX && self.used() + more as u64 > self.capacity {
            self.refused = true;
            return Err(io::ErrorKind::StorageFull.into());
        }
        if self.quota != u64::MAX && self.used() + more as u64 > self.quota {
            self.refused = true;
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        Ok(())
    }
}

impl SimDisk {
    /// An empty disk. `seed` determines what survives crashes.
    pub fn new(seed: u64) -> Self {
        let world = World {
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            pending_names: Vec::new(),
            dirs: BTreeSet::from([PathBuf::from("/")]),
            life: 0,
            off: false,
            read_only: false,
            steps: 0,
            off_at_step: None,
            syncs: 0,
            fail_sync_at: None,
            sync_error: io::ErrorKind::Other,
            capacity: u64::MAX,
            quota: u64::MAX,
            refused: false,
        };
        let entropy = SeededEntropy::new(seed);
        Self(Arc::new(Shared { world: Mutex::new(world), entropy }))
    }

    fn world(&self) -> MutexGuard<'_, World> {
        self.0.world.lock().expect("no holder of the world's lock panics")
    }

    /// Simulates a power failure. Everything synced survives, and any part of the rest. Open files
    /// become unusable, locks are released, planned failures are cancelled.
    pub fn crash(&self) {
        let mut world = self.world();
        let entropy = &self.0.entropy;
        for change in std::mem::take(&mut world.pending_names) {
            if entropy.below(2) == 0 {
                change.apply(&mut world.durable_names);
            }
        }
        world.names = world.durable_names.clone();
        for inode in world.names.values() {
            inode.content().crash(entropy);
        }
        world.life += 1;
        world.off = false;
        world.off_at_step = None;
        world.fail_sync_at = None;
    }

    /// Simulates the end of the process on a machine that keeps running: everything written
    /// survives.
    pub fn kill(&self) {
        let mut world = self.world();
        for inode in world.names.values() {
            inode.content().lock = None;
        }
        world.life += 1;
        world.off = false;
        world.off_at_step = None;
        world.fail_sync_at = None;
    }

    /// Plans a power failure during the `steps`-th call from now on that changes the disk. All later
    /// calls fail until [`SimDisk::crash`] or [`SimDisk::kill`].
    pub fn power_off_after(&self, steps: u64) {
        let mut world = self.world();
        world.off_at_step = Some(world.steps + steps.max(1));
    }

    /// Whether power has failed.
    pub fn is_off(&self) -> bool {
        self.world().off
    }

    /// The number of calls so far that have changed the simulated disk.
    pub fn steps(&self) -> u64 {
        self.world().steps
    }

    /// The number of syncs of files so far.
    pub fn syncs(&self) -> u64 {
        self.world().syncs
    }

    /// Plans a failure of the `count`-th sync of a file from now on.
    pub fn fail_sync_after(&self, count: u64) {
        let mut world = self.world();
        world.fail_sync_at = Some(world.syncs + count.max(1));
    }

    /// Sets the error kind of failing syncs.
    pub fn set_sync_error(&self, kind: io::ErrorKind) {
        self.world().sync_error = kind;
    }

    /// Limits the size of all files together, as a full disk does.
    pub fn set_capacity(&self, bytes: u64) {
        self.world().capacity = bytes;
    }

    /// Limits the size of all files together, as a quota does: [`Disk::free_bytes`] doesn't show
    /// it.
    pub fn set_quota(&self, bytes: u64) {
        self.world().quota = bytes;
    }

    /// Whether a planned failure has happened since the last call: for lack of space, in a sync, or
    /// by a power failure.
    pub fn take_refused(&self) -> bool {
        std::mem::take(&mut self.world().refused)
    }

    /// Cancels all planned failures and limits.
    pub fn forget_accidents(&self) {
        let mut world = self.world();
        world.off_at_step = None;
        world.fail_sync_at = None;
        world.capacity = u64::MAX;
        world.quota = u64::MAX;
        world.read_only = false;
    }

    /// The size of all files together.
    pub fn used(&self) -> u64 {
        self.world().used()
    }

    /// Makes the disk read-only, or writable again.
    pub fn set_read_only(&self, read_only: bool) {
        self.world().read_only = read_only;
    }

    /// Flips one bit of a file, durably.
    pub fn flip(&self, path: &Path, offset: u64, bit: u8) -> io::Result<()> {
        self.tamper(path, |bytes| {
            let at = usize::try_from(offset).unwrap_or(usize::MAX);
            if let Some(byte) = bytes.get_mut(at) {
                *byte ^= 1 << (bit % 8);
            }
        })
    }

    /// Makes the sector at `offset` of a file unreadable.
    pub fn wear(&self, path: &Path, offset: usize) -> io::Result<()> {
        let world = self.world();
        let inode = world.names.get(path).ok_or(io::ErrorKind::NotFound)?;
        inode.content().worn.insert(offset / SECTOR_BYTES);
        Ok(())
    }

    /// Changes a file durably, bypassing open handles.
    pub fn tamper(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        let world = self.world();
        let inode = world.names.get(path).ok_or(io::ErrorKind::NotFound)?;
        let mut content = inode.content();
        let mut bytes = std::mem::take(&mut content.now);
        change(&mut bytes);
        content.durable.clone_from(&bytes);
        content.now = bytes;
        content.dirty.clear();
        Ok(())
    }

    /// The contents of a file.
    pub fn bytes(&self, path: &Path) -> io::Result<Vec<u8>> {
        let world = self.world();
        let inode = world.names.get(path).ok_or(io::ErrorKind::NotFound)?;
        let bytes = inode.content().now.clone();
        Ok(bytes)
    }

    /// An independent copy with a seed of its own: files, names and unsynced changes.
    pub fn fork(&self, seed: u64) -> Self {
        let world = self.world();
        let mut copies: BTreeMap<*const Inode, Arc<Inode>> = BTreeMap::new();
        let mut copy = |inode: &Arc<Inode>| {
            let new = || Arc::new(inode.copy());
            Arc::clone(copies.entry(Arc::as_ptr(inode)).or_insert_with(new))
        };
        let mut copy_all = |names: &BTreeMap<PathBuf, Arc<Inode>>| {
            names.iter().map(|(path, inode)| (path.clone(), copy(inode))).collect()
        };
        let forked = World {
            names: copy_all(&world.names),
            durable_names: copy_all(&world.durable_names),
            pending_names: Vec::new(),
            dirs: world.dirs.clone(),
            ..*world
        };
        let pending = world.pending_names.iter().map(|change| match change {
            NameChange::Create(path, inode) => NameChange::Create(path.clone(), copy(inode)),
            other => other.clone(),
        });
        let forked = World { pending_names: pending.collect(), ..forked };
        let entropy = SeededEntropy::new(seed);
        Self(Arc::new(Shared { world: Mutex::new(forked), entropy }))
    }
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let mut world = self.world();
        let life = world.life;
        world.alive(life)?;
        let inode = match world.names.get(path) {
            Some(inode) => Arc::clone(inode),
            None if access == Access::Create => {
                if !path.parent().is_some_and(|dir| world.dirs.contains(dir)) {
                    return Err(io::ErrorKind::NotFound.into());
                }
                world.step(life)?;
                let inode = Arc::new(Inode::default());
                world.change(NameChange::Create(path.to_owned(), Arc::clone(&inode)));
                world.done()?;
                inode
            }
            None => return Err(io::ErrorKind::NotFound.into()),
        };
        let writes = access != Access::Read;
        if writes && world.read_only {
            return Err(io::ErrorKind::ReadOnlyFilesystem.into());
        }
        let handle = Arc::new(());
        Ok(Arc::new(SimFile { disk: self.clone(), inode, life, writes, handle }))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut world = self.world();
        if world.dirs.contains(path) {
            return world.done();
        }
        let life = world.life;
        world.step(life)?;
        world.dirs.extend(path.ancestors().map(Path::to_owned));
        world.done()
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let mut world = self.world();
        let life = world.life;
        if !world.dirs.contains(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        world.step(life)?;
        world.done()?;
        let (synced, left) = std::mem::take(&mut world.pending_names)
            .into_iter()
            .partition(|change| change.dir() == Some(path));
        let synced: Vec<NameChange> = synced;
        world.pending_names = left;
        for change in synced {
            change.apply(&mut world.durable_names);
        }
        Ok(())
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let world = self.world();
        world.alive(world.life)?;
        if !world.dirs.contains(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let all = world.names.keys().chain(&world.dirs);
        let inside = all.filter(|name| name.parent() == Some(path));
        let names = inside.filter_map(|name| name.file_name()?.to_str().map(str::to_owned));
        let mut names: Vec<String> = names.collect();
        names.sort();
        Ok(names)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut world = self.world();
        if !world.names.contains_key(from) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let life = world.life;
        world.step(life)?;
        world.change(NameChange::Rename(from.to_owned(), to.to_owned()));
        world.done()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut world = self.world();
        if !world.names.contains_key(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let life = world.life;
        world.step(life)?;
        world.change(NameChange::Remove(path.to_owned()));
        world.done()
    }

    fn exists(&self, path: &Path) -> bool {
        let world = self.world();
        world.names.contains_key(path) || world.dirs.contains(path)
    }

    fn free_bytes(&self, _path: &Path) -> io::Result<u64> {
        let world = self.world();
        Ok(world.capacity.saturating_sub(world.used()))
    }

    fn total_bytes(&self, _path: &Path) -> io::Result<u64> {
        Ok(self.world().capacity)
    }
}

struct SimFile {
    disk: SimDisk,
    inode: Arc<Inode>,
    /// The value of `World::life` when the file was opened.
    life: u64,
    writes: bool,
    /// A token that is dropped with this file handle. The file's lock holds a weak reference to the token, so
    /// dropping the handle releases the lock.
    handle: Arc<()>,
}

impl SimFile {
    fn changing(&self) -> io::Result<MutexGuard<'_, World>> {
        if !self.writes {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let mut world = self.disk.world();
        world.step(self.life)?;
        Ok(world)
    }
}

impl DiskFile for SimFile {
    fn len(&self) -> io::Result<u64> {
        self.disk.world().alive(self.life)?;
        Ok(self.inode.content().now.len() as u64)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.disk.world().alive(self.life)?;
        let content = self.inode.content();
        let from = usize::try_from(offset).unwrap_or(usize::MAX).min(content.now.len());
        let bytes = &content.now[from..];
        let length = bytes.len().min(buffer.len());
        let sectors = from / SECTOR_BYTES..(from + length).div_ceil(SECTOR_BYTES);
        if content.worn.range(sectors).next().is_some() {
            return Err(error(io::ErrorKind::Other, "the sector is unreadable"));
        }
        buffer[..length].copy_from_slice(&bytes[..length]);
        Ok(length)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut world = self.changing()?;
        let from = usize::try_from(offset).map_err(|_| io::ErrorKind::FileTooLarge)?;
        let to = from + bytes.len();
        let length = self.inode.content().now.len();
        world.room_for(to.saturating_sub(length))?;
        let mut content = self.inode.content();
        if to > length {
            content.set_len(to);
        }
        content.now[from..to].copy_from_slice(bytes);
        content.touch(from, to);
        world.done()
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        let mut world = self.changing()?;
        let length = usize::try_from(bytes).map_err(|_| io::ErrorKind::FileTooLarge)?;
        let before = self.inode.content().now.len();
        world.room_for(length.saturating_sub(before))?;
        self.inode.content().set_len(length);
        world.done()
    }

    fn sync(&self) -> io::Result<()> {
        let mut world = self.disk.world();
        world.step(self.life)?;
        world.done()?;
        world.syncs += 1;
        if world.fail_sync_at == Some(world.syncs) {
            world.refused = true;
            self.inode.content().fail_sync(&self.disk.0.entropy);
            return Err(error(world.sync_error, "the simulated sync failed"));
        }
        self.inode.content().sync();
        Ok(())
    }

    fn try_lock(&self) -> io::Result<bool> {
        self.disk.world().alive(self.life)?;
        let mut content = self.inode.content();
        let holder = content.lock.as_ref().and_then(Weak::upgrade);
        match holder {
            Some(holder) if !Arc::ptr_eq(&holder, &self.handle) => Ok(false),
            _ => {
                content.lock = Some(Arc::downgrade(&self.handle));
                Ok(true)
            }
        }
    }
}

#[cfg(test)]
mod tests;
