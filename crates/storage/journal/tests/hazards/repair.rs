//! Damaged journals of several nodes, repaired with one another. Each must become exactly what it
//! was.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::{Access, Disk, Entropy, ManualClock, SeededEntropy, ShardId, SimDisk};
use bytes::Bytes;
use journal::guard::{JOURNAL_DIR, load_witness};
use journal::{Committer, Journal, LogId, LogState, Record, RepairError, open, repair};

use crate::rig::{A, B, all, id, options, record};

const NODES: usize = 3;

fn place(node: usize) -> PathBuf {
    Path::new("/").join(format!("node-{node}"))
}

/// A node with the logs of two shards.
struct Member {
    journal: Journal,
    committer: Committer,
}

/// Contents of an undamaged journal.
type Contents = Vec<(LogState, Vec<Record>)>;

fn start(disk: &SimDisk, node: usize) -> Member {
    let dir = place(node);
    let witness = load_witness(disk, &dir).unwrap().unwrap_or_default();
    let opened = open(Arc::new(disk.clone()), &dir.join(JOURNAL_DIR), options(), &witness);
    let (journal, mut committer) = opened.unwrap();
    committer.keep_witness(&dir, Arc::new(ManualClock::at(0))).unwrap();
    Member { journal, committer }
}

/// Writes logs as Raft does: each term has one leader, which has the longest log of a majority. Its
/// entries are copied to some nodes, which truncate their logs where they differ.
fn lived(seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed);
    let entropy = SeededEntropy::new(seed);
    (0..NODES).for_each(|node| disk.create_dir_all(&place(node)).unwrap());
    let mut members: Vec<Member> = (0..NODES).map(|node| start(&disk, node)).collect();
    for term in 1..20 {
        let shard = if term < 17 && entropy.below(3) > 0 { A } else { B };
        let last = |member: &Member| member.journal.log_state(shard).last;
        let away = entropy.below(2 * NODES as u64) as usize;
        let there = || (0..NODES).filter(|node| *node != away);
        let leader = there().max_by_key(|node| last(&members[*node])).unwrap();
        for _ in 0..1 + entropy.below(12) {
            let index = last(&members[leader]).map_or(0, |last| last.index + 1);
            let new = record(term, index, 1 + entropy.below(400) as usize);
            members[leader].journal.append(shard, vec![new], Box::new(|_| ()));
            members[leader].committer.step().unwrap();
        }
        let log = all(&members[leader].journal, shard);
        for node in there().filter(|node| *node != leader) {
            let vote = Bytes::from(format!("{term} of {leader}"));
            members[node].journal.save_vote(shard, vote, Box::new(|_| ()));
            if entropy.below(4) > 0 {
                let upto = log.len() - entropy.below(4.min(log.len() as u64)) as usize;
                follow(&members[node].journal, shard, &log[..upto]);
            }
            members[node].committer.step().unwrap();
        }
        if term % 5 == 0 {
            purge(&members, shard, &log, &entropy);
        }
    }
    for Member { journal, committer } in members {
        drop(journal);
        committer.run().unwrap();
    }
    disk
}

/// Entries that all nodes have are committed. Each node includes some of them in a checkpoint and
/// purges a part of those.
fn purge(members: &[Member], shard: ShardId, log: &[Record], entropy: &SeededEntropy) {
    let is_everywhere = |record: &&Record| {
        let has = |member: &Member| {
            let purged = member.journal.log_state(shard).purged;
            purged.is_some_and(|purged| purged.index >= record.index)
                || member.journal.term_of(shard, record.index) == Some(record.term)
        };
        members.iter().all(has)
    };
    let common = log.iter().take_while(is_everywhere).count();
    for member in members {
        let Some(upto) = common.checked_sub(1 + entropy.below(12) as usize) else { continue };
        let mark = |at: usize| id(log[at].term, log[at].index);
        member.journal.note_checkpoint(shard, mark(upto));
        if let Some(gone) = upto.checked_sub(entropy.below(12) as usize) {
            member.journal.purge(shard, mark(gone));
        }
    }
}

/// Makes a node's log equal to the part of the leader's log that it received.
fn follow(journal: &Journal, shard: ShardId, log: &[Record]) {
    let begins = journal.log_state(shard).purged.map_or(0, |purged| purged.index + 1);
    let same = |record: &&Record| {
        record.index < begins || journal.term_of(shard, record.index) == Some(record.term)
    };
    let common = log.iter().take_while(same).count();
    if common == log.len() {
        return;
    }
    let last = journal.log_state(shard).last;
    if last.is_some_and(|last| last.index >= log[common].index) {
        let before = log[common].index.checked_sub(1);
        journal.truncate_after(shard, before, Box::new(|_| ()));
    }
    journal.append(shard, log[common..].to_vec(), Box::new(|_| ()));
}

fn contents(disk: &SimDisk, node: usize) -> Contents {
    let member = start(&disk.fork(0), node);
    [A, B].map(|shard| (member.journal.log_state(shard), all(&member.journal, shard))).into()
}

/// Whether a node's journal is damaged.
fn is_damaged(disk: &SimDisk, node: usize) -> bool {
    let witness = load_witness(disk, &place(node)).unwrap().unwrap();
    journal::verify(disk, &place(node).join(JOURNAL_DIR), &witness).is_err()
}

/// Flips a bit in the written part of a random segment of a node.
fn flip(disk: &SimDisk, node: usize, entropy: &SeededEntropy) {
    let dir = place(node).join(JOURNAL_DIR);
    let names = disk.list(&dir).unwrap();
    let file = dir.join(&names[entropy.below(names.len() as u64) as usize]);
    let bytes = disk.bytes(&file).unwrap();
    let used = bytes.iter().rposition(|byte| *byte != 0).unwrap() as u64 + 1;
    disk.flip(&file, entropy.below(used), entropy.below(8) as u8).unwrap();
}

fn repair_node(disk: &SimDisk, node: usize) -> Result<journal::Repaired, RepairError> {
    let others: Vec<PathBuf> = (0..NODES).filter(|it| *it != node).map(place).collect();
    repair(disk, &place(node), &others, 99)
}

/// Checks that the logs are what they were, apart from entries covered by a checkpoint. A log that
/// is `behind` begins after an entry that another node purged. It is empty if it differed from that
/// node's log there: then none of its entries was committed.
fn assert_same(found: &Contents, whole: &Contents, behind: &[ShardId], case: &str) {
    for ((shard, (state, entries)), (was, all)) in [A, B].iter().zip(found).zip(whole) {
        assert_eq!(state.vote, was.vote, "{case}");
        let purged = state.purged.unwrap_or_default();
        let differs = |record: &Record| record.index == purged.index && record.term != purged.term;
        let is_replaced = all.iter().any(differs) || was.last.is_none_or(|last| last < purged);
        let from = state.purged.map_or(0, |purged| purged.index + 1);
        let mut kept: Vec<&Record> = all.iter().filter(|record| record.index >= from).collect();
        if behind.contains(shard) && is_replaced {
            kept.clear();
            assert_eq!(state.last, state.purged, "{case}");
        } else {
            assert_eq!(state.last, was.last, "{case}");
        }
        assert_eq!(entries.iter().collect::<Vec<_>>(), kept, "{case}");
    }
}

/// Damages an entry of 100 bytes of term 1.
fn spoil(disk: &SimDisk, node: usize, index: u64) {
    let dir = place(node).join(JOURNAL_DIR);
    let payload = record(1, index, 100).payload;
    let mut places = Vec::new();
    for name in disk.list(&dir).unwrap() {
        let bytes = disk.bytes(&dir.join(&name)).unwrap();
        let at = bytes.windows(payload.len()).position(|window| window == payload);
        places.extend(at.map(|at| (dir.join(&name), at as u64)));
    }
    let (file, at) = places.first().expect("the entry is there");
    disk.flip(file, *at, 3).unwrap();
}

/// Creates nodes with the same log but different checkpoints, and damages one entry on each.
fn alike(nodes: [(u64, u64); NODES]) -> SimDisk {
    let disk = SimDisk::new(1);
    for (node, (checkpoint, spoiled)) in nodes.into_iter().enumerate() {
        disk.create_dir_all(&place(node)).unwrap();
        let Member { journal, mut committer } = start(&disk, node);
        for index in 0..120 {
            journal.append(A, vec![record(1, index, 100)], Box::new(|_| ()));
            committer.step().unwrap();
        }
        journal.note_checkpoint(A, id(1, checkpoint));
        drop(journal);
        committer.run().unwrap();
        spoil(&disk, node, spoiled);
    }
    disk
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn journals_damaged_on_every_node_repair_one_another() {
    let mut damaged = 0;
    let mut repaired_count = 0;
    for seed in 0..25 {
        let lived = lived(seed);
        let whole: Vec<Contents> = (0..NODES).map(|node| contents(&lived, node)).collect();
        for case in 0..12 {
            let disk = lived.fork(case);
            let entropy = SeededEntropy::new(seed * 100 + case);
            (0..NODES).for_each(|node| flip(&disk, node, &entropy));
            for node in (0..NODES).filter(|node| is_damaged(&disk, *node)).collect::<Vec<_>>() {
                damaged += 1;
                let case_name = format!("seed {seed}, case {case}, node {node}");
                match repair_node(&disk, node) {
                    Ok(repaired) => {
                        repaired_count += 1;
                        assert!(!repaired.damage.is_empty(), "{case_name}");
                        assert_same(
                            &contents(&disk, node),
                            &whole[node],
                            &repaired.behind,
                            &case_name,
                        );
                    }
                    Err(RepairError::MissingEntry { .. } | RepairError::UnknownEnd { .. }) => {
                        assert!(
                            is_damaged(&disk, node),
                            "{case_name}: a failed repair changed the journal"
                        );
                    }
                    Err(error) => panic!("{case_name}: {error}"),
                }
            }
        }
    }
    // The rest are newest segments without a header, and entries that were damaged on several
    // nodes.
    assert!(damaged > 500 && repaired_count * 100 >= damaged * 90, "{repaired_count} of {damaged}");
}

/// The repair of one node must keep segments that the repair of another needs.
#[test]
fn journals_repair_one_another_in_any_order() {
    for order in [[0, 1, 2], [2, 1, 0], [1, 0, 2]] {
        let disk = alike([(100, 110), (60, 80), (20, 50)]);
        for node in order {
            assert!(is_damaged(&disk, node));
            repair_node(&disk, node).unwrap_or_else(|error| panic!("{node} of {order:?}: {error}"));
            assert!(!is_damaged(&disk, node));
        }
    }
}

#[test]
fn entries_of_another_cluster_are_refused() {
    let disk = alike([(20, 50), (20, 60), (20, 70)]);
    let dir = place(1).join(JOURNAL_DIR);
    let other = SimDisk::new(2);
    other.create_dir_all(&place(1)).unwrap();
    let Member { journal, committer } = start(&other, 1);
    let records = (0..120).map(|index| record(1, index, 99)).collect::<Vec<_>>();
    journal.append(A, records, Box::new(|_| ()));
    drop(journal);
    committer.run().unwrap();
    disk.list(&dir).unwrap().iter().for_each(|name| disk.remove(&dir.join(name)).unwrap());
    for name in other.list(&dir).unwrap() {
        let file = disk.open(&dir.join(&name), Access::Create).unwrap();
        file.write_at(&other.bytes(&dir.join(&name)).unwrap(), 0).unwrap();
    }
    let refused = repair_node(&disk, 0).unwrap_err();
    assert!(matches!(refused, RepairError::DifferentEntry { shard: A, .. }), "{refused}");
    assert!(is_damaged(&disk, 0), "nothing was changed");
}

#[test]
fn an_unreadable_sector_is_repaired_like_other_damage() {
    let disk = alike([(2, 100), (2, 110), (2, 115)]);
    disk.wear(&place(0).join(JOURNAL_DIR).join("segment-000000000001"), 3000).unwrap();
    let repaired = repair_node(&disk, 0).unwrap();
    assert!(repaired.taken[0] > 10, "the sector's entries came from another node: {repaired:?}");
    assert!(!is_damaged(&disk, 0));
}

#[test]
fn repairing_an_undamaged_journal_changes_nothing() {
    let disk = lived(1);
    let names = disk.list(&place(0).join(JOURNAL_DIR)).unwrap();
    assert_eq!(repair_node(&disk, 0).unwrap(), journal::Repaired::default());
    assert_eq!(disk.list(&place(0).join(JOURNAL_DIR)).unwrap(), names);
}

#[test]
fn an_interrupted_repair_leaves_the_damaged_journal_or_the_repaired_one() {
    let lived = lived(3);
    let whole = contents(&lived, 0);
    let disk = lived.fork(1);
    let entropy = SeededEntropy::new(5);
    while !is_damaged(&disk, 0) || repair_node(&disk.fork(0), 0).is_err() {
        flip(&disk, 0, &entropy);
    }
    let mut repaired_count = 0;
    for steps in 0..40 {
        let disk = disk.fork(steps);
        disk.power_off_after(steps);
        let done = repair_node(&disk, 0);
        disk.crash();
        if is_damaged(&disk, 0) {
            assert!(done.is_err(), "a repair reported success and was lost");
            repair_node(&disk, 0).unwrap();
        } else {
            repaired_count += 1;
        }
        assert_same(&contents(&disk, 0), &whole, &[], &format!("after {steps} steps"));
    }
    assert!((1..40).contains(&repaired_count), "{repaired_count}");
}

#[test]
fn the_witness_has_the_last_entry_of_each_log() {
    for seed in 30..50 {
        let disk = lived(seed);
        for node in 0..NODES {
            let ends = load_witness(&disk, &place(node)).unwrap().unwrap().ends;
            for (shard, (state, _)) in [A, B].into_iter().zip(contents(&disk, node)) {
                let expected: Option<LogId> = state.last;
                assert_eq!(ends.get(&shard).copied(), expected, "seed {seed}, node {node}");
            }
        }
    }
}
