//! A repeated command gets the reply that it had at its place in the log, or none.

use streams::command::{Step, Transaction};
use streams::split::SplitStep;

use super::*;

const KEY: Bytes = Bytes::from_static(b"k");

/// Enough for sealed blocks and an open one.
const ENTRIES_COUNT: u64 = 30;

/// A gateway that repeats `run`, and another one whose commands come in between.
struct Repeating {
    shard: StoredData,
    memory: Arc<StateMemory>,
    run: Bytes,
    other_next: u64,
}

impl Repeating {
    fn with_entries(memory_bytes: u64) -> Self {
        let mut shard = StoredData::new();
        let cache = Arc::new(BlockCache::new(0));
        let store = Arc::new(shard.store.clone());
        let memory = StateMemory::new(0, memory_bytes);
        shard.data = Data::new(SHARD, store, cache, memory.clone());
        let mut it = Self { shard, memory, run: Bytes::new(), other_next: 1 };
        it.interfere((0..ENTRIES_COUNT).map(|at| add(&format!("{at:0500}"))).collect());
        it
    }

    /// Applies a transaction that reads the stream, a group read, and a read of the consumer's history.
    fn read(&mut self) -> Vec<RunReply> {
        let range = Query::Range {
            key: KEY,
            start: EntryId::MIN,
            end: EntryId::MAX,
            count: None,
            reverse: true,
            trimmed_up_to: None,
        };
        let steps = vec![Step::Query(Query::Stream { key: KEY }), Step::Query(range)];
        let transaction = Command::Transaction(Transaction { watched: Vec::new(), steps });
        let [create, read] = read_by_new_group();
        let history = Command::Delivery(DeliveryCommand::Read(ReadGroup {
            group: "g".into(),
            streams: vec![(KEY, ReadFrom::History(EntryId::MIN))],
            ..ReadGroup::default()
        }));
        self.run = propose(1, 1, vec![create, transaction, read, delete([3]), history]);
        self.repeat()
    }

    fn repeat(&mut self) -> Vec<RunReply> {
        self.shard.apply(&self.run).runs.remove(0)
    }

    fn interfere(&mut self, commands: Vec<Command>) {
        let first = self.other_next;
        self.other_next += commands.len() as u64;
        let splits = self.shard.data.state().splits();
        let run = CommandRun { origin: origin(2), splits, ..run_of(first, first, commands) };
        let batch = Batch { stamp: Stamp { now_ms: 5 }, runs: vec![run], ..Batch::default() };
        let replies = self.shard.apply(&batch.encode()).runs.remove(0);
        assert!(!replies.iter().any(|it| matches!(it, RunReply::Given(Reply::Refused(_)))));
    }
}

fn delete(seqs: impl IntoIterator<Item = u64>) -> Command {
    let ids = seqs.into_iter().map(|seq| EntryId::new(5, seq)).collect();
    Command::Stream(StreamCommand::DeleteEntries { key: KEY, ids, references: None })
}

fn trim_all() -> Command {
    let trim = Trim {
        keep: Keep::Newest(0),
        approximate: false,
        limit: None,
        references: References::Keep,
    };
    Command::Stream(StreamCommand::Trim { key: KEY, trim })
}

/// The ways in which entries stop being what a reply has named.
fn removals() -> Vec<Vec<Command>> {
    let rewind = Command::Stream(StreamCommand::SetId {
        key: KEY,
        last_id: EntryId::new(5, 3),
        entries_added: None,
        max_deleted_id: None,
    });
    let others = (0..ENTRIES_COUNT).map(|_| add("other"));
    let split = |step| Command::Shard(ShardCommand::Split { number: 1, step });
    let slot = base::slot_of(&KEY);
    let begin = split(SplitStep::Begin { first: base::SlotId(0), cut: slot, last: slot });
    vec![
        vec![trim_all()],
        vec![delete([0, 9, ENTRIES_COUNT - 1])],
        vec![Command::Key(KeyCommand::Delete { keys: vec![KEY] }), add("other")],
        vec![Command::Shard(ShardCommand::Flush)],
        vec![delete([9]), begin, split(SplitStep::Cut)],
        [trim_all(), rewind].into_iter().chain(others).collect(),
    ]
}

#[test]
fn a_repeated_reply_has_the_entries_of_its_place_whoever_has_removed_them() {
    for (at, removal) in removals().into_iter().enumerate() {
        // Each bit is a checkpoint: before the reads, before the removal, and after it.
        for checkpoints in 0..8 {
            let mut it = Repeating::with_entries(u64::MAX);
            let save_if = |it: &mut Repeating, bit: u8| {
                if checkpoints & bit > 0 {
                    it.shard.checkpoint();
                }
            };
            save_if(&mut it, 1);
            let original = it.read();
            save_if(&mut it, 2);
            it.interfere(removal.clone());
            save_if(&mut it, 4);
            assert!(it.repeat() == original, "removal {at}, checkpoints {checkpoints:b}");
        }
    }
}

#[test]
fn a_replica_that_has_only_a_later_checkpoint_repeats_no_other_data() {
    for (at, removal) in removals().into_iter().enumerate() {
        let mut it = Repeating::with_entries(u64::MAX);
        let original = it.read();
        it.interfere(removal);
        it.shard.checkpoint();
        it.shard.reload();
        let [created, lost @ .., deleted, history] = &it.repeat()[..] else { panic!() };
        assert_eq!([created, deleted], [&original[0], &original[3]]);
        assert!(lost.iter().chain([history]).all(|it| *it == RunReply::Lost), "removal {at}");
    }
}

#[test]
fn originals_stay_within_their_budget_and_never_change_the_hash() {
    let [mut ample, mut short] = [u64::MAX, 1].map(Repeating::with_entries);
    let [of_ample, of_short] = [&mut ample, &mut short].map(|it| {
        it.read();
        it.interfere(vec![trim_all()]);
        it.shard.checkpoint();
        it.repeat()
    });
    assert_eq!(of_short[1..3], [RunReply::Lost, RunReply::Lost]);
    assert!(of_short[4] == of_ample[4], "the newest one stays");
    assert_eq!(short.shard.data.hash(), ample.shard.data.hash());
}

#[test]
fn originals_are_freed_once_their_gateway_has_the_replies() {
    let mut it = Repeating::with_entries(u64::MAX);
    it.read();
    it.interfere(vec![trim_all()]);
    assert!(it.memory.originals_bytes() > 500 * ENTRIES_COUNT as usize);
    it.shard.apply(&propose(6, 6, vec![Command::Void]));
    assert_eq!(it.memory.originals_bytes(), 0);
}
