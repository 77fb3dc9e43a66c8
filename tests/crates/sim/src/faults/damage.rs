//! Damage to disks: a flipped bit, an old file in place of a newer one, an empty directory. Limited
//! to a minority of the nodes, except for archives, which all may lose for a while.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use base::{Entropy, NodeId, ShardId};
use shard_api::{ClusterView, ShardStatus};

use super::archive::{self, Harm};
use super::files::data_files;
use super::{Faults, Kind, Recovery};
use crate::cluster::Cluster;

/// Time between damaging a node and checking it, and between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Damage to apply once the machine is off. It hits only bytes written before the witness, because
/// a flipped bit in the very last batch looks like a torn write.
pub(super) enum Plan {
    Flip {
        path: PathBuf,
        offset: usize,
        byte: u8,
    },
    Restore {
        path: PathBuf,
        bytes: Vec<u8>,
    },
    Wipe,
    Shard(ShardId),
    /// One part of the store, chosen by a number.
    Part(ShardId, u64),
    Store,
    /// One file of the archive, chosen by a number.
    Archive(Harm, u64),
}

impl Faults {
    /// Plans damage to a node's disk, or declares a node lost for good.
    pub(super) fn damage(&mut self, cluster: &mut Cluster, kind: Kind, one: NodeId) {
        // A node that is still joining isn't a member yet, so it couldn't be replaced itself.
        if !self.has_joined(cluster, one) || self.are_blocks_lost() {
            return;
        }
        let may = cluster.options.replicas as usize / 2;
        let again = self.damaged.contains(&one);
        let busy = self.damaged.len() >= may;
        if kind == Kind::Replace {
            // Prefer a damaged node that still runs. One that was replaced has no machine.
            let one = self
                .damaged
                .iter()
                .copied()
                .filter(|id| cluster.machines.contains_key(id))
                .find(|id| !self.is_down(*id) && !self.is_joining(*id))
                .unwrap_or(one);
            if busy && !self.damaged.contains(&one) {
                return;
            }
            cluster.trace.fault(format!("{one} is lost for good"));
            cluster.crash(one);
            return self.lose(one);
        }
        if again || busy {
            return;
        }
        let Some((choose_damage, what)) = choose_damage(cluster, kind, one) else { return };
        cluster.trace.fault(format!("{one} will be damaged: {what}"));
        self.damaged.push(one);
        self.plans.push((one, choose_damage));
        self.schedule(
            Duration::from_millis(500) + cluster.below(4_000),
            Recovery::ApplyDamage(one),
        );
    }

    /// Cuts the power of all nodes, and takes their archives away for some seconds.
    pub(super) fn lose_blocks(&mut self, cluster: &mut Cluster) {
        let is_whole = self.damaged.is_empty() && self.lost.is_empty() && !self.are_blocks_lost();
        if cluster.options.archive_budget.is_none() || !is_whole {
            return;
        }
        cluster.trace.fault("all nodes lose their archives");
        self.crash_together(cluster, &cluster.up(), Duration::ZERO);
        for (id, machine) in &cluster.machines {
            for file in archive::files(&machine.disk) {
                self.originals.extend(Harm::Remove.apply(&machine.disk, &file).map(|it| (*id, it)));
            }
            self.harmed.push(*id);
        }
        self.have_all_lost_blocks = true;
        self.schedule(Duration::from_secs(4) + cluster.below(8_000), Recovery::PutBack);
    }

    fn are_blocks_lost(&self) -> bool {
        self.scheduled.values().any(|it| matches!(it, Recovery::PutBack))
    }

    pub(super) fn put_back_all(&mut self, cluster: &Cluster) {
        let left = cluster.all().into_iter().filter(|id| !self.undo_harm(cluster, *id)).count();
        if left > 0 {
            self.schedule(CHECK_INTERVAL, Recovery::PutBack);
        }
    }

    /// Cuts the power, applies the planned damage and restarts the node.
    pub(super) async fn apply_damage(&mut self, cluster: &mut Cluster, one: NodeId) {
        let Some(at) = self.plans.iter().position(|(of, _)| *of == one) else { return };
        let (_, choose_damage) = self.plans.remove(at);
        cluster.crash(one);
        let Some(machine) = cluster.machines.get_mut(&one) else { return };
        match choose_damage {
            Plan::Flip { path, offset, byte } => {
                let flip = |bytes: &mut Vec<u8>| {
                    if let Some(here) = bytes.get_mut(offset).filter(|here| **here == byte) {
                        *here ^= 1 << (offset % 8);
                    }
                };
                // A recycled segment has a new name by now, so the file may be missing.
                drop(machine.disk.tamper(&path, flip));
            }
            Plan::Restore { path, bytes } => {
                drop(machine.disk.tamper(&path, |now| *now = bytes));
            }
            Plan::Wipe => {
                cluster.empty(one);
                self.emptied.push(one);
            }
            Plan::Shard(shard) => machine.store.damage_shard(shard),
            Plan::Part(shard, at) => machine.store.damage_some(shard, at),
            Plan::Store => machine.store.make_unreadable(),
            Plan::Archive(harm, number) => {
                let files = archive::files(&machine.disk);
                let file = number.checked_rem(files.len() as u64).map(|at| &files[at as usize]);
                let original = file.and_then(|file| harm.apply(&machine.disk, file));
                self.originals.extend(original.map(|original| (one, original)));
                self.harmed.push(one);
            }
        }
        self.schedule(CHECK_INTERVAL, Recovery::CheckDamaged(one));
        self.start(cluster, one).await;
    }

    /// Declares a node undamaged once it has on its disk everything that others report as
    /// committed, either because it repaired itself or because it never read the damage. Another
    /// node may be damaged then, so unread damage is undone: two damaged nodes would be too many.
    pub(super) fn check_damaged(&mut self, cluster: &Cluster, one: NodeId) {
        if !self.damaged.contains(&one) || self.lost.contains(&one) || self.emptied.contains(&one) {
            return;
        }
        if !has_all(cluster, one) || !self.undo_harm(cluster, one) {
            return self.schedule(CHECK_INTERVAL, Recovery::CheckDamaged(one));
        }
        cluster.machines[&one].store.clear_damage();
        cluster.trace.note(format!("{one} is undamaged again"));
        self.damaged.retain(|id| *id != one);
    }

    /// Puts back the files of a node's archive. Returns false if its disk refuses that now.
    pub(super) fn undo_harm(&mut self, cluster: &Cluster, one: NodeId) -> bool {
        let disk = &cluster.machines[&one].disk;
        self.originals.retain(|(of, original)| *of != one || !original.put_back(disk));
        self.originals.iter().all(|(of, _)| *of != one)
    }
}

/// Whether a node has durably everything that any node reports as committed.
fn has_all(cluster: &Cluster, one: NodeId) -> bool {
    if !cluster.up().contains(&one) {
        return false;
    }
    let outline = |id: NodeId| cluster.node(id).outline();
    let others = cluster.up().into_iter().flat_map(|id| outline(id).shards);
    let mut committed: BTreeMap<ShardId, u64> = BTreeMap::new();
    for shard in others {
        let most = committed.entry(shard.shard).or_default();
        *most = shard.committed_index.max(*most);
    }
    let mine = outline(one);
    let has = |shard: &ShardStatus| {
        let durable = shard.synced_index.max(shard.checkpoint_index);
        committed.get(&shard.shard).is_some_and(|committed| durable >= *committed)
    };
    mine.ready && mine.shards.iter().all(has)
}

fn choose_damage(cluster: &Cluster, kind: Kind, one: NodeId) -> Option<(Plan, String)> {
    if kind == Kind::Wipe {
        return Some((Plan::Wipe, "its disk will be emptied".to_owned()));
    }
    let shards = u64::from(cluster.shards_count());
    match cluster.entropy.below(8) {
        0 if kind == Kind::Flip => {
            let shard = ShardId(u16::try_from(cluster.entropy.below(shards)).ok()?);
            return Some((Plan::Shard(shard), format!("shard {shard} of its store is damaged")));
        }
        1 | 2 if kind == Kind::Flip => {
            let shard = ShardId(u16::try_from(cluster.entropy.below(shards)).ok()?);
            let what = format!("a part of shard {shard} of its store is damaged");
            return Some((Plan::Part(shard, cluster.entropy.next_u64()), what));
        }
        3 if kind == Kind::Flip => {
            return Some((Plan::Store, "its store can't be read".to_owned()));
        }
        4 | 5 if cluster.options.archive_budget.is_some() => {
            let harm = Harm::draw(&*cluster.entropy);
            let what = format!("a file of its archive is damaged: {harm:?}");
            return Some((Plan::Archive(harm, cluster.entropy.next_u64()), what));
        }
        _ => {}
    }
    let disk = &cluster.machines.get(&one)?.disk;
    let data_files = data_files(disk);
    let path = data_files.get(cluster.entropy.below(data_files.len() as u64) as usize)?.clone();
    let bytes = disk.bytes(&path).ok()?;
    if kind == Kind::OldFile {
        let what = format!("{} will be restored to its present contents", path.display());
        return Some((Plan::Restore { path, bytes }, what));
    }
    // Zeros are mostly space that was never written.
    let written: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
    let offset = cluster.one_of(&written)?;
    let what = format!("a bit of {} at byte {offset}", path.display());
    Some((Plan::Flip { path, offset, byte: bytes[offset] }, what))
}
