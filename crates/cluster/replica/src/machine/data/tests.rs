//! Compares two machines: one that stays in memory, and one whose blocks and streams are all
//! evicted and that is checkpointed, reloaded and fed again at any moment.

use base::{Entropy, EntryId, Incarnation, NodeId, SeededEntropy};
use store::{CheckpointNumber, Memory, PUT_PARTS_MAX, Part, Switch};
use streams::command::{
    Add, AddAll, AddId, AutoClaim, Claim, DeliveryCommand, GroupCommand, GroupStart, Keep,
    KeyCommand, ReadFrom, References, SettlementCommand, ShardCommand, StreamCommand, Trim,
};
use streams::error::Refusal;
use streams::id::{PageNumber, StreamNumber};
use streams::limits::{LOG_ENTRY_COST_BYTES_MAX, PAGE_BLOCKS};
use streams::{CommandRun, ShardSettings, Texts};

use super::*;
use crate::parts::stored_parts;
use crate::runtime::types::RunReply;

mod repeats;

const SHARD: ShardId = ShardId(1);

fn origin(node: u64) -> Origin {
    Origin {
        node: NodeId(node),
        read_session: None,
        incarnation: Incarnation { count: 1, random: 7 },
    }
}

fn data(store: &Memory, cache_bytes: usize) -> Data {
    let cache = Arc::new(BlockCache::new(cache_bytes));
    Data::new(SHARD, Arc::new(store.clone()), cache, StateMemory::unlimited(cache_bytes))
}

/// The only receiver of the machine's events.
fn listen(data: &mut Data) -> EventReceiver {
    data.event_senders.clear();
    data.events_while(Arc::new(true.into()))
}

/// A machine with its checkpoints, and the proposals since the last one.
struct StoredData {
    data: Data,
    store: Memory,
    number: u64,
    header: Bytes,
    since: Vec<Bytes>,
}

impl StoredData {
    fn new() -> Self {
        let store = Memory::new();
        Self { data: data(&store, 0), store, number: 0, header: Bytes::new(), since: Vec::new() }
    }

    fn apply(&mut self, proposal: &Bytes) -> Outcomes {
        self.since.push(proposal.clone());
        self.data.apply(proposal, true).unwrap()
    }

    fn checkpoint(&mut self) {
        self.store_checkpoint();
        while self.data.release_some() {}
        self.data.switched();
        while self.data.shrink() {}
        self.since.clear();
        while self.store.sweep(SHARD).unwrap() {}
    }

    /// Writes a checkpoint, and doesn't tell the machine that the store has it.
    fn store_checkpoint(&mut self) {
        let contents = self.data.checkpoint();
        self.number += 1;
        let number = CheckpointNumber(self.number);
        let parts = contents.put.into_iter().map(|(key, value)| Part { key, value });
        for batch in parts.collect::<Vec<_>>().chunks(PUT_PARTS_MAX) {
            self.store.put(SHARD, number, batch).unwrap();
        }
        self.header = contents.header.clone();
        let switch = Switch {
            number,
            meta: contents.header,
            removed: contents.removed,
            dropped_prefixes: contents.dropped_prefixes,
        };
        self.store.switch(SHARD, switch).unwrap();
    }

    /// Restarts the machine: loads the last checkpoint and applies the later proposals again.
    fn reload(&mut self) {
        self.data = data(&self.store, 0);
        if self.number > 0 {
            let mut parts = stored_parts(&self.store, SHARD, b"", self.data.unwanted());
            self.data.load(&self.header, &mut parts).unwrap();
        }
        for proposal in &self.since {
            self.data.apply(proposal, false).unwrap();
        }
    }
}

fn key(by: &dyn Entropy) -> Bytes {
    Bytes::from(format!("stream-{}", by.below(3)))
}

fn id(by: &dyn Entropy, now_ms: u64) -> EntryId {
    EntryId::new(now_ms.saturating_sub(by.below(200)), by.below(2))
}

fn command(by: &dyn Entropy, now_ms: u64) -> Command {
    let group = Bytes::from_static(b"group");
    let consumer = Bytes::from(format!("c{}", by.below(2)));
    let key = key(by);
    match by.below(24) {
        0 => Command::Group(GroupCommand::Create {
            key,
            group,
            start: GroupStart::After(EntryId::MIN),
            make_stream: true,
            entries_read: None,
        }),
        1..=3 => Command::Delivery(DeliveryCommand::Read(ReadGroup {
            group,
            consumer,
            count: 1 + by.below(5),
            claim_idle_ms: (by.below(4) == 0).then_some(50),
            streams: vec![(
                key,
                if by.below(3) == 0 { ReadFrom::History(EntryId::MIN) } else { ReadFrom::New },
            )],
            ..ReadGroup::default()
        })),
        4 => {
            let ids = vec![id(by, now_ms), id(by, now_ms)];
            Command::Settlement(SettlementCommand::Ack { key, group, ids })
        }
        5 => Command::Delivery(DeliveryCommand::Claim(Claim {
            key,
            group,
            consumer,
            min_idle_ms: 0,
            ids: vec![id(by, now_ms)],
            delivered: None,
            deliveries: None,
            force: by.below(2) == 0,
            just_id: false,
            last_id: None,
        })),
        6 => Command::Delivery(DeliveryCommand::AutoClaim(AutoClaim {
            key,
            group,
            consumer,
            min_idle_ms: by.below(20),
            start: EntryId::MIN,
            count: 5,
            just_id: by.below(2) == 0,
        })),
        7 | 8 => Command::Stream(StreamCommand::DeleteEntries {
            key,
            ids: (0..3).map(|_| id(by, now_ms)).collect(),
            references: None,
        }),
        9 => {
            let keep = Keep::Newest(by.below(100));
            let references = [References::Keep, References::Acked][by.below(2) as usize];
            let trim = Trim { keep, approximate: by.below(2) == 0, limit: None, references };
            Command::Stream(StreamCommand::Trim { key, trim })
        }
        10 if by.below(8) == 0 => Command::Key(KeyCommand::Delete { keys: vec![key] }),
        _ => Command::Add(Add {
            key,
            fields: Texts::of([
                Bytes::from_static(b"field"),
                Bytes::from(vec![b'v'; usize::try_from(by.below(600)).unwrap()]),
            ]),
            ..Add::default()
        }),
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn evictions_checkpoints_and_reloads_change_neither_replies_nor_hash() {
    let rounds = test_size::of(20, 400);
    for seed in 0..rounds {
        let by = SeededEntropy::new(seed);
        let mut plain = data(&Memory::new(), usize::MAX);
        let mut kept = StoredData::new();
        let mut first = streams::SEQUENCE_FIRST;
        let mut now_ms = 1_000;
        for step in 0..400 {
            now_ms += by.below(3);
            let commands: Vec<Command> =
                (0..1 + by.below(4)).map(|_| command(&by, now_ms)).collect();
            let count = commands.len() as u64;
            let lowest_unanswered = first.saturating_sub(by.below(5)).max(1);
            let run = run_of(first, lowest_unanswered, commands);
            first += count;
            let batch = Batch { stamp: Stamp { now_ms }, runs: vec![run], ..Batch::default() };
            let proposal = batch.encode();
            let mut of_plain = listen(&mut plain);
            let mut of_kept = listen(&mut kept.data);
            let expected = plain.apply(&proposal, true).unwrap();
            let got = kept.apply(&proposal);
            assert_eq!(got.runs, expected.runs, "seed {seed} step {step} {batch:?}");
            assert_eq!(of_kept.events.try_recv(), of_plain.events.try_recv());
            assert_eq!(kept.data.hash(), plain.hash(), "seed {seed} step {step} {batch:?}");
            match by.below(12) {
                0 => kept.checkpoint(),
                1 => kept.reload(),
                _ => {}
            }
            let everything = Query::Range {
                key: key(&by),
                start: id(&by, now_ms),
                end: EntryId::MAX,
                count: Some(20),
                reverse: by.below(2) == 0,
                trimmed_up_to: None,
            };
            let stamp = Stamp { now_ms };
            let expected = plain.answer(&everything, stamp).unwrap();
            assert_eq!(kept.data.answer(&everything, stamp).unwrap(), expected);
        }
        kept.checkpoint();
        assert_eq!(kept.data.blocks.cache.bytes(), 0, "nothing is kept beyond the budget");
    }
}

fn add(value: &str) -> Command {
    Command::Add(Add {
        key: Bytes::from_static(b"k"),
        id: AddId::Auto,
        fields: Texts::of([Bytes::from_static(b"f"), Bytes::copy_from_slice(value.as_bytes())]),
        must_exist: false,
        trim: None,
        producer: None,
        last_id: None,
    })
}

fn run_of(first: u64, lowest_unanswered: u64, commands: Vec<Command>) -> CommandRun {
    CommandRun { origin: origin(1), first, lowest_unanswered, commands, ..CommandRun::default() }
}

fn propose(first: u64, lowest_unanswered: u64, commands: Vec<Command>) -> Bytes {
    let run = run_of(first, lowest_unanswered, commands);
    Batch { stamp: Stamp { now_ms: 5 }, runs: vec![run], ..Batch::default() }.encode()
}

#[test]
fn the_blocks_of_a_checkpoint_move_into_the_cache_in_steps_of_a_bounded_size() {
    const BLOCK_BYTES: usize = 4096;
    let mut kept = StoredData::new();
    kept.data = data(&kept.store, 1 << 30);
    let entries = vec![Texts::of(["f", &"v".repeat(BLOCK_BYTES)]); 3 * RELEASED_BLOCKS_MAX];
    let fill = AddAll { key: "k".into(), last_id: None, producer: None, entries };
    kept.apply(&propose(1, 1, vec![Command::AddAll(fill)]));
    kept.store_checkpoint();
    let mut cached = vec![0];
    while kept.data.release_some() {
        cached.push(kept.data.blocks.cache.bytes());
        // Other work comes in between the steps.
        let number = cached.len() as u64;
        kept.apply(&propose(number, number, vec![add("a")]));
    }
    kept.data.switched();
    cached.push(kept.data.blocks.cache.bytes());
    let steps = Vec::from_iter(cached.windows(2).map(|it| it[1] - it[0]));
    let [full, _, _, rest] = steps[..] else { panic!("{steps:?}") };
    assert!(full < 2 * RELEASED_BLOCKS_MAX * BLOCK_BYTES && rest < full / 10, "{steps:?}");
}

#[test]
fn a_repeated_run_is_applied_once_and_gets_the_same_replies_after_a_restart() {
    let mut kept = StoredData::new();
    let proposal = propose(1, 1, vec![add("a"), add("b")]);
    let first = kept.apply(&proposal).runs;
    let hash = kept.data.hash();
    assert_eq!(kept.apply(&proposal).runs, first);
    kept.checkpoint();
    kept.reload();
    assert_eq!(kept.apply(&proposal).runs, first);
    assert_eq!((kept.data.hash(), kept.data.last_applied(&origin(1))), (hash, Some(2)));
    let overlapping = kept.apply(&propose(2, 1, vec![add("b"), add("c")])).runs;
    assert_eq!(overlapping[0][0], first[0][1]);
    assert_eq!(kept.data.last_applied(&origin(1)), Some(3));
}

/// Creates a group of the stream `k`, and delivers all entries to it.
fn read_by_new_group() -> [Command; 2] {
    let key = Bytes::from_static(b"k");
    let group = Bytes::from_static(b"g");
    let streams = vec![(key.clone(), ReadFrom::New)];
    let read = ReadGroup { group: group.clone(), streams, ..ReadGroup::default() };
    let start = GroupStart::After(EntryId::MIN);
    let create = Command::Group(GroupCommand::Create {
        key,
        group,
        start,
        make_stream: false,
        entries_read: None,
    });
    [create, Command::Delivery(DeliveryCommand::Read(read))]
}

#[test]
fn a_repeated_read_gets_its_entries_after_their_stream_was_evicted() {
    let mut kept = StoredData::new();
    let [create, read] = read_by_new_group();
    let proposal = propose(1, 1, vec![add("a"), create, read]);
    let first = kept.apply(&proposal).runs;
    assert!(first[0][2].clone().given().unwrap().has_entries());
    kept.checkpoint();
    assert_eq!(kept.data.state().evicted_count(), 1);
    assert_eq!(kept.apply(&proposal).runs, first);
    assert_eq!(kept.data.state().evicted_count(), 1);
}

#[test]
fn gaps_and_forgotten_sequence_numbers_are_refused_without_effect() {
    let mut kept = StoredData::new();
    kept.apply(&propose(1, 1, vec![add("a"), add("b")]));
    let stale = RunReply::Given(Reply::Refused(Refusal::Stale));
    let length = Query::Length { key: Bytes::from_static(b"k") };
    assert_eq!(kept.apply(&propose(4, 1, vec![add("d")])).runs, [[stale.clone()]]);
    kept.apply(&propose(3, 3, vec![add("c")]));
    assert_eq!(kept.apply(&propose(1, 1, vec![add("a")])).runs, [[stale]]);
    assert_eq!(kept.data.answer(&length, Stamp::default()).unwrap(), Reply::Count(3));
}

#[test]
fn no_block_is_read_for_a_reply_that_nobody_waits_for() {
    let mut kept = StoredData::new();
    let proposal = propose(1, 1, vec![add("a")]);
    assert_eq!(kept.data.apply(&proposal, false).unwrap().runs, [[]]);
}

#[test]
fn a_damaged_or_missing_block_is_an_error() {
    for missing in [false, true] {
        let mut kept = StoredData::new();
        let many = (0..200).map(|value| add(&format!("{value}-{}", "x".repeat(100)))).collect();
        kept.apply(&propose(1, 1, many));
        kept.checkpoint();
        let keys = kept.store.keys(SHARD, b"", None, usize::MAX).unwrap();
        let block = keys.iter().find(|key| streams::is_block_part(key)).expect("one was sealed");
        if missing {
            let number = CheckpointNumber(9);
            let removed = vec![block.clone()];
            let switch = Switch { number, removed, ..Switch::default() };
            kept.store.switch(SHARD, switch).unwrap();
        } else {
            assert!(kept.store.damage(SHARD, block));
        }
        let all = Query::Range {
            key: Bytes::from_static(b"k"),
            start: EntryId::MIN,
            end: EntryId::MAX,
            count: None,
            reverse: false,
            trimmed_up_to: None,
        };
        let broken = kept.data.answer(&all, Stamp::default()).unwrap_err();
        assert!(crate::repair::damaged_part(SHARD, &broken).is_some(), "{broken}");
        let length = Query::Length { key: Bytes::from_static(b"k") };
        assert_eq!(kept.data.answer(&length, Stamp::default()).unwrap(), Reply::Count(200));
    }
}

#[test]
fn an_idle_shard_with_keys_gets_a_log_entry_that_switches_its_rules() {
    let upkeep =
        |data: &Data| data.upkeep(Stamp::default, Rules::V11, &mut UpkeepPosition::default());
    let mut kept = StoredData::new();
    assert_eq!(upkeep(&kept.data), []);
    kept.apply(&propose(1, 1, vec![add("a")]));
    assert_eq!(upkeep(&kept.data), [Command::Shard(ShardCommand::ExpireDue)]);
    kept.apply(&Batch { rules: Rules::V11, ..Batch::default() }.encode());
    kept.checkpoint();
    kept.reload();
    assert_eq!(upkeep(&kept.data), []);
}

/// A saved shard whose stream has a block for each of its entries, and folded pages.
fn paged(pages: u64) -> StoredData {
    let settings = ShardSettings { revision: 1, block_entries_max: 1, ..ShardSettings::default() };
    let adds = (0..=pages * PAGE_BLOCKS).map(|value| add(&value.to_string()));
    let mut kept = StoredData::new();
    kept.apply(&Batch { rules: Rules::V11, ..Batch::default() }.encode());
    kept.apply(&propose(
        1,
        1,
        [Command::Shard(ShardCommand::SetSettings(settings))].into_iter().chain(adds).collect(),
    ));
    kept.checkpoint();
    kept
}

/// The sequence number in the id of the first entry from `seq` on.
fn first_from(kept: &mut StoredData, seq: u64) -> Result<u64, Broken> {
    let key = Bytes::from_static(b"k");
    let start = EntryId::new(5, seq);
    let range = Query::Range {
        key,
        start,
        end: EntryId::MAX,
        count: Some(1),
        reverse: false,
        trimmed_up_to: None,
    };
    let reply = kept.data.answer(&range, Stamp::default())?;
    let Reply::Entries(entries) = reply else { panic!("{reply:?}") };
    Ok(entries[0].id.seq)
}

#[test]
fn a_damaged_page_fails_only_the_reads_that_need_it() {
    let mut kept = paged(3);
    assert!(kept.store.damage(SHARD, &streams::page_part_key(StreamNumber(0), PageNumber(1))));
    kept.reload();
    assert_eq!(first_from(&mut kept, 600).unwrap(), 600);
    let broken = first_from(&mut kept, 300).unwrap_err();
    assert!(crate::repair::damaged_part(SHARD, &broken).is_some(), "{broken}");
}

#[test]
fn a_page_that_was_folded_again_is_not_read_from_the_cache() {
    let mut kept = paged(3);
    kept.data = Data { state: kept.data.state().clone(), ..data(&kept.store, 1 << 20) };
    assert_eq!(first_from(&mut kept, 300).unwrap(), 300);
    let first = kept.data.last_applied(&origin(1)).unwrap() + 1;
    let delete = Command::Stream(StreamCommand::DeleteEntries {
        key: Bytes::from_static(b"k"),
        ids: vec![EntryId::new(5, 300)],
        references: None,
    });
    kept.apply(&propose(first, first, vec![delete]));
    kept.checkpoint();
    kept.checkpoint();
    assert_eq!(first_from(&mut kept, 300).unwrap(), 301);
}

/// Otherwise the transactions and scripts of many gateways could hold up Raft's heartbeats together.
#[test]
fn a_costly_log_entry_leaves_its_further_transactions_for_the_next_one() {
    let fields = Texts::of([vec![b'f'], vec![0; LOG_ENTRY_COST_BYTES_MAX as usize]]);
    let add = Command::Add(Add { key: "s".into(), fields, ..Add::default() });
    let copy = Command::Key(KeyCommand::Copy { key: "s".into(), to: "t".into(), replace: true });
    let transaction = Command::Transaction(Default::default());
    let run = |node, commands| CommandRun {
        origin: origin(node),
        first: 1,
        commands,
        ..CommandRun::default()
    };
    let runs = vec![run(1, vec![add, copy]), run(2, vec![Command::Void, transaction])];
    for (rules, answered) in [(Rules::V12, 2), (Rules::V13, 1)] {
        let mut data = StoredData::new();
        let proposal =
            Batch { rules, outage: None, runs: runs.clone(), ..Batch::default() }.encode();
        assert_eq!(data.apply(&proposal).runs[1].len(), answered);
        assert_eq!(data.apply(&proposal).runs[1].len(), 2);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_follower_expects_a_long_silence_only_from_a_rare_command_on_a_backlog() {
    const PENDING_COUNT: usize = 20_000;
    let mut kept = StoredData::new();
    let key = Bytes::from_static(b"k");
    let delete = Command::Key(KeyCommand::Delete { keys: vec![key.clone()] });
    let expected = |kept: &StoredData, command| {
        let proposals = [vec![add("a")], vec![add("b"), command]].map(|it| propose(1, 1, it));
        kept.data.rare_time(&mut proposals.into_iter())
    };
    let entries = vec![Texts::of(["f", "v"]); PENDING_COUNT];
    let fill = Command::AddAll(AddAll { key, last_id: None, producer: None, entries });
    kept.apply(&propose(1, 1, vec![fill]));
    assert_eq!(expected(&kept, delete.clone()), Duration::ZERO);

    kept.apply(&propose(2, 2, read_by_new_group().into()));
    assert!(expected(&kept, delete) >= Duration::from_millis(200));
    assert_eq!(expected(&kept, add("c")), Duration::ZERO);
}

#[test]
fn ordinary_commands_use_up_a_log_entry_but_leave_each_node_a_share() {
    let ack = |count| {
        Command::Settlement(SettlementCommand::Ack {
            key: "s".into(),
            group: "g".into(),
            ids: vec![EntryId::MIN; count],
        })
    };
    let run = |node, commands| CommandRun {
        origin: origin(node),
        first: 1,
        commands,
        ..CommandRun::default()
    };
    let runs = vec![run(1, vec![ack(20_000); 3]), run(2, vec![ack(1), ack(3000), ack(1)])];
    for (rules, answered) in [(Rules::V14, 3), (Rules::NEWEST, 2)] {
        let mut data = StoredData::new();
        let proposal = Batch { rules, runs: runs.clone(), ..Batch::default() }.encode();
        assert!(data.apply(&proposal).runs.iter().all(|replies| replies.len() == answered));
        assert!(data.apply(&proposal).runs.iter().all(|replies| replies.len() == 3));
    }
}
