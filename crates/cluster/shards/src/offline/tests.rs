//! Directories whose logs end at chosen points, which real nodes pass too quickly to be stopped at.

use std::collections::BTreeSet;
use std::sync::Arc;

use base::{
    ClusterId, Incarnation, NodeId, OsEntropy, RealDisk, SLOTS_COUNT, ShardId, SlotId, SystemClock,
};
use bytes::Bytes;
use journal::Witness;
use journal::guard::{Forming, GuardError, Identity, JOURNAL_DIR, save_witness};
use openraft::EntryPayload;
use replica::log::to_record;
use replica::runtime::types::{Entry, Membership, Proposal, log_id};
use shard_api::NodeError;
use streams::command::{Add, AddId, Command, ShardCommand, Stamp};
use streams::limits::SPLIT_END_KEYS_MAX;
use streams::restore::Piece;
use streams::split::SplitStep;
use streams::{Batch, CommandRun, Origin, Texts};
use tempfile::TempDir;
use topology::{Addresses, MetaCommand};

use super::*;

const SHARD: ShardId = ShardId(0);
const INCARNATION: Incarnation = Incarnation { count: 1, random: 1 };
const CUT: SlotId = SlotId(SLOTS_COUNT / 2);
const LAST: SlotId = SlotId(SLOTS_COUNT - 1);

fn add(key: impl Into<Bytes>) -> Command {
    let fields = Texts::of(["f", "v"].map(Bytes::from));
    let key = key.into();
    Command::Add(Add {
        key,
        id: AddId::Auto,
        fields,
        must_exist: false,
        trim: None,
        producer: None,
        last_id: None,
    })
}

/// The directory of one of three nodes, without a store. The shard's log has an entry for each
/// command, with the term beside it, and the first `committed` commands are known to be committed.
fn directory(node: u64, commands: Vec<(u64, Command)>, committed: u64) -> TempDir {
    let dir = TempDir::new().unwrap();
    let node = NodeId(node);
    let identity = Identity {
        cluster: ClusterId(1),
        node,
        incarnation: INCARNATION,
        forming: Forming::Formed,
    };
    identity.save(&RealDisk, dir.path()).unwrap();
    let witness = Witness::default();
    save_witness(&RealDisk, dir.path(), &witness).unwrap();
    let options = journal::Options { segment_bytes: 1 << 20, ..journal::Options::default() };
    let path = dir.path().join(JOURNAL_DIR);
    let (journal, mut committer) =
        journal::open(Arc::new(RealDisk), &path, options, &witness).unwrap();
    let nodes = (1..=3).map(|id| (NodeId(id), Addresses::default())).collect();
    let form = (1, MetaCommand::Form { shards: 1, nodes }.encode().into());
    let proposal = |(first, (term, command))| {
        let origin = Origin { node: NodeId(1), read_session: None, incarnation: INCARNATION };
        let commands = vec![command];
        let run = CommandRun {
            origin,
            first,
            lowest_unanswered: first,
            commands,
            ..CommandRun::default()
        };
        let is_cut = matches!(
            run.commands[0],
            Command::Shard(ShardCommand::Split { step: SplitStep::End, .. })
        );
        let run = CommandRun { splits: is_cut.into(), ..run };
        (
            term,
            Batch { stamp: Stamp { now_ms: first }, runs: vec![run], ..Batch::default() }.encode(),
        )
    };
    let proposals: Vec<_> = (1..).zip(commands).map(proposal).collect();
    for (shard, proposals, index) in [(ShardId::META, vec![form], 1), (SHARD, proposals, committed)]
    {
        let voters = Membership::new_with_defaults(vec![BTreeSet::from([1, 2, 3])], []);
        let first = Entry { log_id: log_id(0, 0), payload: EntryPayload::Membership(voters) };
        let rest = (1..).zip(proposals).map(|(index, (term, bytes))| Entry {
            log_id: log_id(term, index),
            payload: EntryPayload::Normal(Proposal(bytes)),
        });
        let records: Vec<_> = std::iter::once(first).chain(rest).map(|it| to_record(&it)).collect();
        journal.append(shard, records, Box::new(|done| done.unwrap()));
        journal.save_committed(shard, journal::LogId { term: 1, index });
    }
    while committer.step().unwrap() {}
    dir
}

/// The keys that a backup gets, and the remarks on the shard.
fn read(dirs: &[&TempDir]) -> (Vec<Bytes>, Vec<Finding>) {
    let scratch = TempDir::new().unwrap();
    let dirs: Vec<_> = dirs.iter().map(|it| it.path().to_owned()).collect();
    let nodes = StoppedNodes::read(&OfflineEnvironment::real(None), &dirs, scratch.path()).unwrap();
    let mut keys = Vec::new();
    let add = |piece: Piece| {
        keys.push(piece.key);
        Ok::<_, NodeError>(())
    };
    nodes.export(SHARD, BTreeSet::new(), add).unwrap();
    let remarks = nodes.findings().iter().filter(|it| it.report_order() == Some((SHARD, true)));
    (keys, remarks.cloned().collect())
}

#[test]
fn a_later_term_beats_the_longer_log_of_a_deposed_leader() {
    let deposed = directory(1, vec![(1, add("a")), (1, add("lost")), (1, add("too"))], 1);
    let newer = directory(2, vec![(1, add("a")), (2, add("b"))], 1);
    let (keys, findings) = read(&[&deposed, &newer]);
    assert_eq!(keys, ["a", "b"]);
    assert_eq!(
        findings,
        [Finding::Unconfirmed { shard: SHARD, commands: 1, keys: vec!["b".into()] }]
    );
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_split_under_way_loses_no_key_silently() {
    let count = 3 * SPLIT_END_KEYS_MAX;
    let at = |steps: usize| {
        let all = [
            SplitStep::Begin { first: SlotId(0), cut: CUT, last: LAST },
            SplitStep::Cut,
            SplitStep::End,
        ];
        let steps = all
            .into_iter()
            .take(steps)
            .map(|step| Command::Shard(ShardCommand::Split { number: 1, step }));
        let commands: Vec<_> =
            (0..count).map(|key| add(key.to_string())).chain(steps).map(|it| (1, it)).collect();
        let committed = commands.len() as u64;
        let (keys, findings) = read(&[&directory(1, commands, committed)]);
        assert_eq!(
            findings[0],
            Finding::NoMajority { shard: SHARD, absent: vec![NodeId(2), NodeId(3)] }
        );
        (keys.len(), findings[1..].to_vec())
    };
    assert_eq!(at(1), (count, Vec::new()));
    assert_eq!(at(2), (count, vec![Finding::BeforeSplit { shard: SHARD, slots: CUT..=LAST }]));
    let (keys, findings) = at(3);
    assert_eq!(keys, count - SPLIT_END_KEYS_MAX);
    assert!(matches!(&findings[..], [Finding::Missing { slots, .. }] if *slots == (CUT..=LAST)));
}

fn promotion(dir: &TempDir, scratch: &TempDir) -> Result<Promotion, NodeError> {
    PromotionSurvey::read(OfflineEnvironment::real(None), dir.path(), scratch.path())?
        .into_promotion()
}

#[test]
fn no_node_starts_from_an_interrupted_promotion_and_a_repetition_finishes_it() {
    let dir = directory(1, vec![(1, add("a")), (1, add("b"))], 1);
    let scratch = [(); 2].map(|()| TempDir::new().unwrap());
    let interrupted = promotion(&dir, &scratch[0]).unwrap();
    // With a file in the journal's place, it fails between the checkpoints and the logs.
    let [journal, aside] = [JOURNAL_DIR, "aside"].map(|name| dir.path().join(name));
    std::fs::rename(&journal, &aside).unwrap();
    std::fs::write(&journal, "").unwrap();
    interrupted.run(&OsEntropy, Arc::new(SystemClock)).unwrap_err();
    std::fs::remove_file(&journal).unwrap();
    std::fs::rename(&aside, &journal).unwrap();
    assert!(matches!(Identity::load(&RealDisk, dir.path()), Err(GuardError::HalfPromoted { .. })));

    let cluster =
        promotion(&dir, &scratch[1]).unwrap().run(&OsEntropy, Arc::new(SystemClock)).unwrap();
    assert_eq!(Identity::load(&RealDisk, dir.path()).unwrap().unwrap().cluster, cluster);
    assert_eq!(read(&[&dir]), (vec!["a".into(), "b".into()], Vec::new()));
}

#[test]
fn a_directory_that_lacks_slots_is_not_promoted() {
    let steps = [
        SplitStep::Begin { first: SlotId(0), cut: CUT, last: LAST },
        SplitStep::Cut,
        SplitStep::End,
    ];
    let dir = directory(
        1,
        steps.map(|step| (1, Command::Shard(ShardCommand::Split { number: 1, step }))).into(),
        3,
    );
    let refusal = promotion(&dir, &TempDir::new().unwrap()).err().unwrap();
    assert!(refusal.to_string().contains("lacks slots"), "{refusal}");
}
