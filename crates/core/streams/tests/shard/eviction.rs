//! Evicted streams: what they cost, what is answered without loading them, and which streams stay
//! in memory. That eviction changes no reply is shown by `sequences` and `scripts`.

use bytes::Bytes;
use streams::command::{Command, DeliveryCommand, ReadGroup, Stamp};
use streams::error::Fault;
use streams::id::StreamNumber;
use streams::query::Query;
use streams::reply::Reply;
use streams::{Loader, NoBlocks, State, Undelivered};

use super::script::{Request, Words};
use super::stored::Stored;

const STAMP: Stamp = Stamp { now_ms: 1_800_000_000_000 };

fn command(line: &str) -> Command {
    let Request::Command(command) = Words::new(line).request() else { panic!("{line}") };
    command
}

fn query(line: &str) -> Query {
    let Request::Query(query) = Words::new(line).request() else { panic!("{line}") };
    query
}

/// A shard after these commands, with every stream evicted that can be.
fn evicted(lines: &[&str]) -> Stored {
    let mut shard = Stored::default();
    for line in lines {
        let reply = shard.apply(STAMP, &command(line));
        assert!(!matches!(reply, Reply::Refused(_)), "{line}: {reply:?}");
    }
    shard.evict_streams();
    shard
}

fn group_read() -> ReadGroup {
    let Command::Delivery(DeliveryCommand::Read(read)) = command(GROUP_READ) else { panic!() };
    read
}

const GROUP_READ: &str = "xreadgroup group g c streams s >";

/// The memory that dropping a state frees.
fn bytes_of(state: State) -> isize {
    let before = fuzz::allocated_bytes();
    drop(state);
    before - fuzz::allocated_bytes()
}

/// Of the 300 bytes that a node may take for a stream, the rest is for sled and the caches.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_stream_that_is_not_used_takes_at_most_125_bytes() {
    const STREAMS: isize = 5_000;
    let mut shard = Stored::default();
    for number in 0..3 * STREAMS {
        let line = format!("xadd device:{:09} * value {}", number / 3, "x".repeat(100));
        shard.apply(STAMP, &command(&line));
    }
    shard.evict_streams();
    let mut loader = Loader::new(&shard.state.checkpoint().header).unwrap().evicting();
    let before = fuzz::allocated_bytes();
    shard.parts.iter().for_each(|(key, value)| loader.part(key, value).unwrap());
    let loading = fuzz::allocated_bytes() - before;
    let loaded = loader.finish().unwrap();
    assert_eq!(loaded.hash(), shard.state.hash());
    let each = [bytes_of(shard.state), loading, bytes_of(loaded)].map(|all| all / STREAMS);
    println!("bytes a stream when evicted, while loading, after loading: {each:?}");
    assert!(each.iter().all(|bytes| (50..=125).contains(bytes)), "{each:?}");
}

#[test]
fn listing_counting_and_deleting_read_nothing_from_the_store() {
    let Stored { mut state, .. } = evicted(&["xadd s * f v", "xadd t * f v", "xadd u * f v"]);
    let key = Bytes::from("s");
    let none = Bytes::new;
    for query in [
        Query::Length { key: key.clone() },
        Query::Exists { keys: vec![key.clone()] },
        Query::Type { key: key.clone() },
        Query::Lifetime { key: key.clone(), absolute: false, in_ms: false },
        Query::LastIds { keys: vec![key.clone()] },
        Query::GroupPage { key, from: none(), count: 10 },
        Query::StreamPage { prefix: none(), from: none(), count: 10 },
        Query::Scan { position: 0, count: 10, pattern: None, only: None },
        Query::Keys { pattern: "*".into() },
    ] {
        state.load_for_query(&NoBlocks, &query).unwrap();
        state.answer(&NoBlocks, STAMP, &query).unwrap();
    }
    assert_eq!(state.apply(&NoBlocks, STAMP, &command("del s")).unwrap().reply, Reply::Count(1));
    assert_eq!(state.evicted_count(), 2);
}

#[test]
fn an_evicted_stream_is_never_taken_for_a_missing_one() {
    let mut shard = evicted(&["xadd s * f v"]);
    let range = query("xrange s - +");
    let number = StreamNumber(0);
    let add = shard.state.clone().apply(&NoBlocks, STAMP, &command("xadd s * f v"));
    assert_eq!(add, Err(Fault::StreamMissing(number)));
    let unloaded = shard.state.clone().answer(&shard, STAMP, &range);
    assert_eq!(unloaded, Err(Fault::StreamNotLoaded(number)));

    let mut state = shard.state.clone();
    state.load_for_query(&shard, &range).unwrap();
    let kept = state.answer(&shard, STAMP, &Query::Stream { key: "s".into() }).unwrap();
    let unloaded = shard.state.clone().resolve(&shard, kept.clone());
    assert_eq!(unloaded, Err(Fault::StreamNotLoaded(number)));
    let mut later = shard.state.clone();
    later.load_for_reply(&shard, &kept).unwrap();
    assert_eq!(later.resolve(&shard, kept.clone()), state.resolve(&shard, kept));

    let mut stale = shard.state.clone();
    shard.apply(STAMP, &command("xadd s * f v"));
    shard.evict();
    assert_eq!(stale.load_for_query(&shard, &range), Err(Fault::StreamMissing(number)));
}

#[test]
fn streams_that_are_read_stay_in_memory_while_others_come_and_go() {
    let lines: Vec<String> = (0..200).map(|number| format!("xadd s{number} * f v")).collect();
    let mut shard = evicted(&lines.iter().map(String::as_str).collect::<Vec<_>>());
    let mut loads = 0;
    for number in 1..200 {
        let before = shard.state.evicted_count();
        shard.load_and_answer(STAMP, &query("xrange s0 - +"));
        loads += before - shard.state.evicted_count();
        shard.load_and_answer(STAMP, &query(&format!("xrange s{number} - +")));
        assert!(!shard.state.evict(20 << 10));
    }
    assert!(loads <= 2, "loaded {loads} times");
    assert!((180..190).contains(&shard.state.evicted_count()));
}

#[test]
fn a_stream_that_takes_long_to_load_stays_in_memory() {
    for (pending, evicted_count) in [(200, 1), (300, 0)] {
        let mut lines = vec!["xadd s * f v"; pending];
        lines.extend(["xgroup create s g 0", GROUP_READ]);
        assert_eq!(evicted(&lines).state.evicted_count(), evicted_count);
    }
}

#[test]
fn a_queue_leaves_memory_unless_it_has_deadlines() {
    let queue = ["ensure s g 0 ackwait 20", "xadd s 1-1 f v", GROUP_READ, "xack s g 1-1"];
    let evicted_counts = [1, 2, 3, 4].map(|steps| evicted(&queue[..steps]).state.evicted_count());
    assert_eq!(evicted_counts, [1, 1, 0, 1]);
}

#[test]
fn an_evicted_queue_keeps_its_bound_and_counts_its_losses() {
    let mut shard = evicted(&["ensure s g 0 maxbacklog 2", "xadd s * f v"]);
    let mut loaded = shard.clone();
    loaded.load_and_answer(STAMP, &query("xrange s - +"));
    for line in ["xadd s maxlen 1 * f v", "xadd s * f v", "xadd s * f v"] {
        assert_eq!(shard.state.evicted_count(), 1);
        assert_eq!(shard.apply(STAMP, &command(line)), loaded.apply(STAMP, &command(line)));
        assert_eq!(shard.state.hash(), loaded.state.hash());
        shard.evict_streams();
    }
    assert_eq!(shard.answer(STAMP, &query("xlen s")), Reply::Count(2));
}

#[test]
fn the_retention_of_an_evicted_stream_fires_in_time() {
    for restarts in [false, true] {
        let mut shard = evicted(&["xadd s * f v", "xretain s keepms 5000"]);
        if restarts {
            let mut loader = Loader::new(&shard.state.checkpoint().header).unwrap().evicting();
            shard.parts.iter().for_each(|(key, value)| loader.part(key, value).unwrap());
            shard.state = loader.finish().unwrap();
        }
        assert_eq!(shard.search_upkeep(Stamp { now_ms: STAMP.now_ms + 5000 }), []);
        assert_eq!(shard.state.evicted_count(), 1);
        let later = Stamp { now_ms: STAMP.now_ms + 5501 };
        for command in shard.search_upkeep(later) {
            shard.apply(later, &command);
        }
        assert_eq!(shard.answer(later, &query("xlen s")), Reply::Count(0));
        shard.evict_streams();
        assert_eq!(shard.state.evicted_count(), 1);
    }
}

#[test]
fn a_large_last_entry_leaves_memory_while_its_queue_stays() {
    let append = format!("xadd s * f {}", "x".repeat(200_000));
    let shard = evicted(&["ensure s g 0 ackwait 20", &append, GROUP_READ]);
    assert_eq!(shard.state.evicted_count(), 0);
    assert!(shard.state.footprint().total() < 20_000, "{:?}", shard.state.footprint());
}

#[test]
fn eviction_keeps_the_time_at_which_the_leader_saw_a_consumer() {
    let mut shard = evicted(&["xadd s * f v", "xgroup create s g 0", GROUP_READ]);
    let later = Stamp { now_ms: STAMP.now_ms + 500 };
    let consumers = query("xinfo consumers s g");
    let before = shard.load_and_answer(later, &consumers);
    shard.state.note_seen(&group_read(), later);
    let seen = shard.load_and_answer(later, &consumers);
    assert_ne!(seen, before);
    shard.evict_streams();
    assert_eq!(shard.state.evicted_count(), 1);
    assert_eq!(shard.load_and_answer(later, &consumers), seen);
}

#[test]
fn no_blocked_reader_sleeps_on_because_its_stream_is_evicted() {
    let state =
        evicted(&["xadd s 5-0 f v", "xadd s 6-1 f v", "xdel s 6-1", "xgroup create s g 0"]).state;
    assert!(state.is_ready(&query("xread streams s 4-0")));
    assert!(!state.is_ready(&query("xread streams s 5-0")));
    assert!(state.is_ready(&Query::WouldDeliver(group_read())));
    assert_eq!(state.undelivered(b"s", b"g", 0, 10), Undelivered::Unknown);
    assert_eq!(state.claimable_ms(&group_read(), 0), Some(0));
}

#[test]
fn deleted_blocks_count_as_freed_whether_their_stream_is_evicted_or_not() {
    let append = format!("xadd s * value {}", "x".repeat(1000));
    let ids: String = (0..60).map(|seq| format!(" {}-{seq}", STAMP.now_ms)).collect();
    let delete = format!("xdel s{ids}");
    let trims = [("xtrim s maxlen 40", 60), ("xadd s maxlen 41 * f v", 60), (&delete, 60)];
    for (line, entries) in [("del s", 100), ("flush", 100)].into_iter().chain(trims) {
        for is_loaded in [false, true] {
            let mut shard = evicted(&[&append[..]; 100]);
            if is_loaded {
                shard.load_and_answer(STAMP, &query("xrange s - + count 1"));
            }
            shard.apply(STAMP, &command(line));
            let freed_bytes = shard.state.dirty().freed_bytes;
            assert!(freed_bytes.abs_diff(entries * 1000) < 5000, "{line}: {freed_bytes}");
        }
    }
}

/// Back-pressure counts dirty bytes, and the store is slow to add streams, however small they are.
#[test]
fn a_new_stream_counts_as_far_more_dirty_bytes_than_an_append_until_it_is_deleted() {
    let mut shard = evicted(&["xadd old * f v"]);
    let mut dirty_after = |line| {
        shard.apply(STAMP, &command(line));
        shard.state.dirty().bytes
    };
    assert!(dirty_after("xadd old * f v") < 100);
    assert!(dirty_after("xadd new * f v") > 2000);
    assert!(dirty_after("del new") < 100);
}
