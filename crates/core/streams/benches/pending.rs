//! The processor time of queries about a stream with a million pending entries, and of the steps of
//! its group's policy; and the memory that a pending entry takes.
//!
//! `cargo bench -p streams --bench pending`

use std::time::Duration;

use base::{EntryId, thread_time};
use bytes::Bytes;
use streams::command::{
    Add, AddId, AutoClaim, Command, DeliveryCommand, GroupCommand, GroupStart, Nack, NackMode,
    ReadFrom, ReadGroup, SettlementCommand, Stamp, StreamCommand,
};
use streams::policy::Policy;
use streams::query::Query;
use streams::reply::Reply;
use streams::{NoBlocks, State, Texts, UpkeepPosition};

const ENTRIES: u64 = 1_000_000;
const CONSUMERS: u64 = 100;
const NOW: Stamp = Stamp { now_ms: 1_000 };

fn main() {
    let mut shard = State::new();
    shard.adopt_rules(streams::Rules::NEWEST);
    for _ in 0..ENTRIES {
        run(&mut shard, &add());
    }
    let key = name("s");
    let group = name("g");
    let start = GroupStart::After(EntryId::MIN);
    run(
        &mut shard,
        &Command::Group(GroupCommand::Create {
            key: key.clone(),
            group: group.clone(),
            start,
            make_stream: false,
            entries_read: None,
        }),
    );
    let before = resident_bytes();
    for consumer in 0..CONSUMERS {
        run(&mut shard, &Command::Delivery(DeliveryCommand::Read(read(consumer))));
    }
    let each = (resident_bytes() - before) / ENTRIES;
    report("a pending entry, bytes of memory", &each.to_string());
    let nacked = Nack {
        key: key.clone(),
        group: group.clone(),
        mode: NackMode::Fail,
        ids: (0..1000).map(|seq| EntryId::new(NOW.now_ms, seq)).collect(),
        deliveries: None,
        force: false,
        reason: Bytes::new(),
        delay_ms: None,
    };
    run(&mut shard, &Command::Settlement(SettlementCommand::Nack(nacked)));
    // A deletion ahead of this group, so that its lag has to be counted.
    let create = Command::Group(GroupCommand::Create {
        key: key.clone(),
        group: name("behind"),
        start: GroupStart::After(EntryId::new(NOW.now_ms, 150)),
        make_stream: false,
        entries_read: None,
    });
    run(&mut shard, &create);
    let deleted = EntryId::new(NOW.now_ms, ENTRIES / 2);
    run(
        &mut shard,
        &Command::Stream(StreamCommand::DeleteEntries {
            key: key.clone(),
            ids: vec![deleted],
            references: None,
        }),
    );
    ask_all(&shard, key, group);
    policy(&mut shard);
}

fn ask_all(shard: &State, key: Bytes, group: Bytes) {
    ask(shard, "XPENDING", &Query::PendingSummary { key: key.clone(), group: group.clone() });
    let range = |min_idle_ms, count| Query::PendingRange {
        key: key.clone(),
        group: group.clone(),
        min_idle_ms,
        start: EntryId::MIN,
        end: EntryId::MAX,
        count,
        consumer: None,
    };
    ask(shard, "XPENDING - + 10", &range(0, 10));
    ask(shard, "XPENDING - + 1000000", &range(0, ENTRIES));
    ask(shard, "XPENDING IDLE, none is", &range(u64::MAX, 10));
    ask(shard, "XINFO STREAM", &Query::Stream { key: key.clone() });
    ask(shard, "XINFO GROUPS, one lag counted", &Query::Groups { key: key.clone() });
    let consumers = Query::Consumers { key: key.clone(), group };
    ask(shard, "XINFO CONSUMERS, 100", &consumers);
    ask(shard, "XINFO STREAM FULL", &Query::StreamFull { key: key.clone(), count: 10 });
    ask(shard, "XINFO STREAM FULL COUNT 0", &Query::StreamFull { key, count: 0 });
}

/// A group with a million pending entries gets a policy, loses the consumer of all of them, and
/// gives them up.
fn policy(shard: &mut State) {
    let key = name("s");
    let group = name("g");
    let one = name("one");
    let claim = AutoClaim {
        key: key.clone(),
        group: group.clone(),
        consumer: one.clone(),
        min_idle_ms: 0,
        start: EntryId::MIN,
        count: ENTRIES,
        just_id: true,
    };
    run(shard, &Command::Delivery(DeliveryCommand::AutoClaim(claim)));
    let policy = Policy {
        ack_wait_ms: Some(1),
        deliveries_max: Some(1),
        dead_letter_stream: Some(name("{s}:dead")),
        ..Policy::default()
    };
    let policy = Some(Box::new(policy));
    let set =
        Command::Group(GroupCommand::SetPolicy { key: key.clone(), group: group.clone(), policy });
    time(shard, "XGROUP SETPOLICY", NOW, &set);
    let delete = Command::Group(GroupCommand::DeleteConsumer { key, group, consumer: one });
    time(shard, "XGROUP DELCONSUMER", NOW, &delete);
    let mut slowest = Duration::ZERO;
    let mut steps = 0;
    let mut position = UpkeepPosition::default();
    let later = Stamp { now_ms: NOW.now_ms + 2 };
    loop {
        let start = thread_time();
        let found = shard.search_upkeep(&NoBlocks, later, &mut position);
        slowest = slowest.max(thread_time() - start);
        let commands = found.expect("nothing is damaged");
        if commands.is_empty() {
            break;
        }
        for command in commands {
            let start = thread_time();
            shard.apply(&NoBlocks, later, &command).expect("nothing is damaged");
            slowest = slowest.max(thread_time() - start);
            steps += 1;
        }
    }
    report("steps to give all of them up", &steps.to_string());
    report("the slowest step", &milliseconds(slowest));
}

fn time(shard: &mut State, what: &str, now: Stamp, command: &Command) {
    let start = thread_time();
    let applied = shard.apply(&NoBlocks, now, command).expect("nothing is damaged");
    let took = thread_time() - start;
    assert!(!matches!(applied.reply, Reply::Refused(_)), "{what}: {:?}", applied.reply);
    report(what, &milliseconds(took));
}

fn milliseconds(time: Duration) -> String {
    format!("{:.3} ms", time.as_secs_f64() * 1000.0)
}

#[expect(clippy::print_stdout, reason = "it is what the program is for")]
fn report(what: &str, value: &str) {
    println!("{what:<40} {value:>12}");
}

fn name(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn add() -> Command {
    Command::Add(Add {
        key: name("s"),
        id: AddId::Auto,
        fields: Texts::of(["f", "v"]),
        must_exist: false,
        trim: None,
        producer: None,
        last_id: None,
    })
}

fn read(consumer: u64) -> ReadGroup {
    ReadGroup {
        group: name("g"),
        consumer: Bytes::from(format!("consumer-{consumer}")),
        count: ENTRIES / CONSUMERS,
        streams: vec![(name("s"), ReadFrom::New)],
        ..ReadGroup::default()
    }
}

fn run(shard: &mut State, command: &Command) {
    shard.apply(&NoBlocks, NOW, command).expect("nothing is damaged");
}

/// Reports the time of a query with its entries, but without writing the reply to a client. Repeats
/// it until the time is long enough to measure.
fn ask(shard: &State, what: &str, query: &Query) {
    const LONG: Duration = Duration::from_millis(300);
    let start = thread_time();
    let mut count = 0;
    let took = loop {
        let reply = shard.answer(&NoBlocks, NOW, query).expect("nothing is damaged");
        let reply = shard.resolve(&NoBlocks, reply).expect("nothing is damaged");
        assert!(!matches!(reply, Reply::Refused(_)), "{what}: {reply:?}");
        count += 1;
        let took = thread_time() - start;
        if took >= LONG {
            break took;
        }
    };
    report(what, &milliseconds(took / count));
}

fn resident_bytes() -> u64 {
    let text = std::fs::read_to_string("/proc/self/statm").expect("Linux has it");
    let pages = text.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok());
    pages.expect("it is a number") * 4096
}
