//! The processor time of one call of `apply`, for the most important commands.
//!
//! `cargo bench -p streams --bench apply`

use std::collections::VecDeque;
use std::time::Duration;

use base::{Entropy, EntryId, Incarnation, NodeId, SeededEntropy, thread_time};
use bytes::Bytes;
use streams::command::{
    Add, AddId, Command, DeliveryCommand, GroupCommand, GroupStart, Keep, ReadFrom, ReadGroup,
    References, SettlementCommand, Stamp, Trim,
};
use streams::policy::Policy;
use streams::reply::Reply;
use streams::{Admit, Batch, CommandRun, NoBlocks, Origin, State, Texts};

const ENTRIES: u64 = 1_000_000;
const PAYLOAD_BYTES: usize = 100;

fn main() {
    add("add, 1 stream", 1, None);
    add("add, 100 streams", 100, None);
    add("add, 10,000 streams", 10_000, None);
    let keep = Keep::Newest(1000);
    let trim =
        |approximate| Some(Trim { keep, approximate, limit: None, references: References::Keep });
    add("add, MAXLEN ~ 1000", 1, trim(true));
    add("add, MAXLEN 1000", 1, trim(false));
    whole_path();
    group();
    work("read and ack, no order, an entry", 1000, Policy::default());
    let ordered = Policy { order_by: Some("key".into()), ..Policy::default() };
    work("read and ack, ORDERBY, 1,000 keys, an entry", 1000, ordered);
    let fair = Policy { fair_by: Some("key".into()), ..Policy::default() };
    work("read and ack, FAIRBY, 1,000 keys, an entry", 1000, fair.clone());
    work("read and ack, FAIRBY, 100,000 keys, an entry", 100_000, fair);
}

#[expect(clippy::print_stdout, reason = "it is what the program is for")]
fn report(what: &str, count: u64, elapsed: Duration) {
    let each = elapsed.as_nanos() / u128::from(count.max(1));
    println!("{what:<44} {each:>7} ns");
}

fn timed(run: impl FnOnce()) -> Duration {
    let start = thread_time();
    run();
    thread_time() - start
}

fn add_command(key: u64, trim: Option<Trim>) -> Command {
    Command::Add(Add {
        key: Bytes::from(format!("stream-{key}")),
        id: AddId::Auto,
        fields: Texts::of([Bytes::from_static(b"payload"), Bytes::from(vec![b'x'; PAYLOAD_BYTES])]),
        must_exist: false,
        trim,
        producer: None,
        last_id: None,
    })
}

fn add(what: &str, streams: u64, trim: Option<Trim>) {
    let mut state = new_state();
    let none = NoBlocks;
    let commands: Vec<Command> = (0..streams).map(|key| add_command(key, trim)).collect();
    let mut elapsed = Duration::ZERO;
    let mut at = 0;
    while at < ENTRIES {
        // A checkpoint after some thousand commands, as in a node. Its time doesn't count.
        let end = at + 20_000;
        elapsed += timed(|| {
            for number in at..end {
                let stamp = Stamp { now_ms: number / 20 };
                let command = &commands[(number % streams) as usize];
                state.apply(&none, stamp, command).expect("no fault");
            }
        });
        drop(state.checkpoint());
        drop(state.release());
        if matches!(trim, Some(trim) if !trim.approximate) {
            // An exact trim reads the first block, which is in memory only until the checkpoint.
            state = new_state();
        }
        at = end;
    }
    report(what, at, elapsed);
}

/// The whole way of a Raft entry with 50 commands, from its bytes to the kept replies.
fn whole_path() {
    const COMMANDS: u64 = 50;
    let mut state = new_state();
    let none = NoBlocks;
    let origin = Origin {
        node: NodeId(1),
        read_session: None,
        incarnation: Incarnation { count: 1, random: 7 },
    };
    let mut first = streams::SEQUENCE_FIRST;
    let mut encoding = Duration::ZERO;
    let mut applying = Duration::ZERO;
    let batches = ENTRIES / COMMANDS;
    for number in 0..batches {
        let commands = (0..COMMANDS).map(|key| add_command(key, None)).collect();
        let run = CommandRun {
            origin,
            first,
            lowest_unanswered: first,
            commands,
            ..CommandRun::default()
        };
        let batch = Batch { stamp: Stamp { now_ms: number }, runs: vec![run], ..Batch::default() };
        let mut bytes = Bytes::new();
        encoding += timed(|| bytes = batch.encode());
        applying += timed(|| {
            let batch = Batch::decode(&bytes).expect("just encoded");
            for run in &batch.runs {
                for (sequence, command) in (run.first..).zip(&run.commands) {
                    let admit = state.admit(&run.origin, sequence, run.lowest_unanswered);
                    assert_eq!(admit, Admit::Apply);
                    let applied = state.apply(&none, batch.stamp, command).expect("no fault");
                    state.keep(&run.origin, sequence, &applied.reply);
                }
            }
        });
        first += COMMANDS;
        if number % 400 == 0 {
            drop(state.checkpoint());
            drop(state.release());
        }
    }
    report("encode, of a batch of 50", ENTRIES, encoding);
    report("decode, admit, apply, keep, of a batch of 50", ENTRIES, applying);
}

fn group() {
    let mut state = new_state();
    let none = NoBlocks;
    let stamp = Stamp { now_ms: 1 };
    let key = Bytes::from_static(b"stream-0");
    let group = Bytes::from_static(b"group");
    let add = add_command(0, None);
    for number in 0..ENTRIES {
        state.apply(&none, Stamp { now_ms: number }, &add).expect("no fault");
    }
    let start = GroupStart::After(EntryId::MIN);
    let make_stream = false;
    let entries_read = None;
    let key_of = key.clone();
    let group_of = group.clone();
    let create = Command::Group(GroupCommand::Create {
        key: key_of,
        group: group_of,
        start,
        make_stream,
        entries_read,
    });
    state.apply(&none, stamp, &create).expect("no fault");
    let read = Command::Delivery(DeliveryCommand::Read(ReadGroup {
        group: group.clone(),
        consumer: Bytes::from_static(b"consumer"),
        count: 10,
        no_ack: false,
        streams: vec![(key.clone(), ReadFrom::New)],
        ..ReadGroup::default()
    }));
    let elapsed = timed(|| {
        for _ in 0..ENTRIES / 10 {
            state.apply(&none, stamp, &read).expect("no fault");
        }
    });
    report("group read of 10, an entry", ENTRIES, elapsed);
    let mut hash = 0;
    report("hash, with 1,000,000 pending", 1, timed(|| hash = state.hash()));
    report("checkpoint of all of it", 1, timed(|| drop(state.checkpoint())));
    let ack = |number: u64| {
        Command::Settlement(SettlementCommand::Ack {
            key: key.clone(),
            group: group.clone(),
            ids: vec![EntryId::new(number, 0)],
        })
    };
    let acks: Vec<Command> = (1..ENTRIES).map(ack).collect();
    let elapsed = timed(|| {
        for command in &acks {
            state.apply(&none, stamp, command).expect("no fault");
        }
    });
    report("ack of 1", ENTRIES, elapsed);
    assert_ne!(hash, state.hash());
}

/// Ten workers take turns to acknowledge their ten entries and to read the next ones, until none is
/// left. Each entry has one of the keys, at random.
fn work(what: &str, keys_count: u64, policy: Policy) {
    const WORKERS: usize = 10;
    let mut state = new_state();
    let mut apply = |command: Command| {
        state.apply(&NoBlocks, Stamp { now_ms: 1 }, &command).expect("no fault").reply
    };
    let key = Bytes::from_static(b"stream");
    let group = Bytes::from_static(b"group");
    let policy = Box::new(Policy { ack_wait_ms: Some(1000), ..policy });
    let start = GroupStart::Last;
    apply(Command::Group(GroupCommand::Ensure {
        key: key.clone(),
        group: group.clone(),
        start,
        policy,
    }));
    let random = SeededEntropy::new(1);
    let payload = "x".repeat(PAYLOAD_BYTES);
    for _ in 0..ENTRIES {
        let fields = Texts::of(["key", &random.below(keys_count).to_string(), "payload", &payload]);
        apply(Command::Add(Add { key: key.clone(), fields, ..Add::default() }));
    }
    let streams = vec![(key.clone(), ReadFrom::New)];
    let read = ReadGroup { group: group.clone(), count: 10, streams, ..ReadGroup::default() };
    let mut held = VecDeque::from(vec![Vec::new(); WORKERS]);
    let mut acknowledged = 0;
    let elapsed = timed(|| {
        while acknowledged < ENTRIES {
            let ids: Vec<EntryId> = held.pop_front().unwrap_or_default();
            acknowledged += ids.len() as u64;
            apply(Command::Settlement(SettlementCommand::Ack {
                key: key.clone(),
                group: group.clone(),
                ids,
            }));
            held.push_back(match apply(Command::Delivery(DeliveryCommand::Read(read.clone()))) {
                Reply::Streams(found) => found[0].1.iter().map(|entry| entry.id).collect(),
                _ => Vec::new(),
            });
        }
    });
    report(what, ENTRIES, elapsed);
}

fn new_state() -> State {
    let mut state = State::new();
    state.adopt_rules(streams::Rules::NEWEST);
    state
}
