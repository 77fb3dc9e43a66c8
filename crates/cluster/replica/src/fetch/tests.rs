//! Tests of fetching and reading ahead: what they cost, and what happens if the state advances
//! during a fetch.

use std::pin::{Pin, pin};
use std::time::Duration;

use base::EntryId;
use bytes::Bytes;
use futures::FutureExt;
use store::{CheckpointNumber, Part, Store, Switch};
use streams::ShardSettings;
use streams::command::{
    Add, Command, DeliveryCommand, GroupCommand, GroupStart, Keep, ReadFrom, ReadGroup, ReadLimits,
    References, ScheduleCommand, ShardCommand, Stamp, StreamCommand, Trim,
};
use streams::id::{BlockKey, BlockNumber, StreamNumber};
use streams::query::After;
use streams::reply::Reply;
use streams::schedule::{Naming, Schedule, When};

use super::*;
use crate::read_ahead::renew_due;
use crate::runtime::offload::Offload;
use history::{
    BLOCK_ENTRIES, History, KEY, Reads, SHARD, add, answer, apply_all, id, numbers, range,
};

mod history;

/// The blocks of a stream with folded pages, and ten times as many.
const SIZES: [u64; 2] = [1100, 11_000];

const CACHE_BYTES: usize = 8 << 20;

const GROUP: Bytes = Bytes::from_static(b"g");

fn block_key(number: u64) -> Bytes {
    streams::block_part_key(BlockKey { stream: StreamNumber(0), block: BlockNumber(number) })
}

fn trim_of(keep: Keep, approximate: bool) -> Trim {
    Trim { keep, approximate, limit: None, references: References::Keep }
}

fn trim_below(number: u64) -> Command {
    Command::Stream(StreamCommand::Trim { key: KEY, trim: trim_of(Keep::From(id(number)), false) })
}

fn create_group(start: GroupStart) -> Command {
    Command::Group(GroupCommand::Create {
        key: KEY,
        group: GROUP,
        start,
        make_stream: false,
        entries_read: None,
    })
}

fn read_group(count: u64) -> Command {
    let streams = vec![(KEY, ReadFrom::New)];
    Command::Delivery(DeliveryCommand::Read(ReadGroup {
        group: GROUP,
        count,
        no_ack: true,
        streams,
        ..Default::default()
    }))
}

/// Polls a future whose work runs inline, and lets the runtime wake it. The first step of a fetch ends
/// before the store is read, the second after that.
async fn step<T>(future: Pin<&mut impl Future<Output = T>>) -> Option<T> {
    let done = future.now_or_never();
    tokio::task::yield_now().await;
    done
}

/// Lets a cold query read the store, but not look at the result.
async fn fetch_once<T>(history: &History, mut answering: Pin<&mut impl Future<Output = T>>) {
    history.take_reads();
    for _ in 0..2 {
        assert!(step(answering.as_mut()).await.is_none());
    }
    assert_ne!(history.take_reads(), Reads::default());
}

/// Applies a command after everything that is due was read ahead. Returns its reply.
async fn apply_after_reading_ahead(
    history: &History,
    command: Command,
) -> Reply<streams::reply::Entry> {
    renew_due(&history.replica).await;
    history.apply(command)
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_cold_range_reads_its_page_and_its_blocks_once_and_nothing_on_the_shards_thread() {
    for (blocks, cache_bytes) in [(SIZES[0], 0), (SIZES[0], CACHE_BYTES), (SIZES[1], CACHE_BYTES)] {
        let history = History::new(blocks, cache_bytes, Offload::threads());
        assert_eq!(history.read(range(600, 10)).await, Vec::from_iter(600..610));
        assert_eq!(history.take_reads(), Reads { blocks: 5, pages: 1, on_thread: 0 });

        let start = EntryId::MIN;
        let back = Query::Range {
            key: KEY,
            start,
            end: id(1203),
            count: Some(4),
            reverse: true,
            trimmed_up_to: None,
        };
        assert_eq!(history.read(back).await, [1203, 1202, 1201, 1200]);
        assert_eq!(history.take_reads(), Reads { blocks: 2, pages: 1, on_thread: 0 });

        let streams = vec![(KEY, After::Id(id(1700)))];
        let limits = ReadLimits { entries: Some(3), bytes: None };
        assert_eq!(
            history.read(Query::Read { count: 0, limits, streams }).await,
            [1701, 1702, 1703]
        );
        assert_eq!(history.take_reads(), Reads { blocks: 2, pages: 1, on_thread: 0 });
        assert_eq!(history.blocking_reads(), 0);
    }
}

/// Hundreds of readers that each built most of a reply in vain would hold up the shard's appends.
#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn the_reply_to_a_long_cold_range_is_built_only_once() {
    for blocks in SIZES {
        let history = History::new(blocks, 0, Offload::threads());
        let queries = [range(1, u64::MAX)];
        let mut attempts = 0;
        let attempt = |data: &mut Data| {
            attempts += 1;
            data.answer(&queries[0], Stamp::default())
        };
        let reply = Fetcher::new(&history.replica).run(&queries, attempt).await.unwrap();
        assert_eq!(numbers(&reply), Vec::from_iter(1..=blocks * BLOCK_ENTRIES));
        assert_eq!(attempts, 1);
        assert_eq!(history.take_reads(), Reads { blocks, pages: blocks / 256 - 1, on_thread: 0 });
    }
}

#[tokio::test]
async fn a_repeated_long_range_is_answered_from_the_cache() {
    let mut history = History::new(0, CACHE_BYTES, Offload::threads());
    let settings = ShardSettings { revision: 2, block_entries_max: 4, ..ShardSettings::default() };
    history.apply(Command::Shard(ShardCommand::SetSettings(settings)));
    history.append(1300);
    history.restart();
    assert_eq!(history.read(range(1, 1199)).await.len(), 1199);
    assert_eq!(history.take_reads().blocks, 301, "the forecast names one block too many");

    history.read(range(1, 1199)).await;
    assert_eq!(history.take_reads(), Reads::default());
}

#[tokio::test]
async fn the_cold_queries_of_a_batch_share_their_fetches() {
    let history = History::new(SIZES[0], 0, Offload::threads());
    let queries = [600, 1200, 1700, 20].map(|first| range(first, 2));
    let mut fetcher = Fetcher::new(&history.replica);
    let first = |data: &mut Data| data.answer(&queries[0], Stamp::default());
    fetcher.run(&queries, first).await.unwrap();
    assert_eq!(history.take_reads(), Reads { blocks: 4, pages: 3, on_thread: 0 });
    for query in &queries {
        let answering = fetcher.run(&[], |data| data.answer(query, Stamp::default()));
        assert_eq!(numbers(&answering.now_or_never().unwrap().unwrap()).len(), 2);
    }
}

#[tokio::test]
async fn a_list_of_scheduled_entries_is_fetched_in_three_steps_off_the_shards_thread() {
    let mut history = History::evicting(Offload::threads());
    let fields = add(KEY).fields;
    let schedule =
        Schedule { key: KEY, when: When::InMs(5), naming: Naming::Made, no_overlap: false, fields };
    apply_all(&history.replica, vec![Command::Schedule(ScheduleCommand::Add(schedule)); 500]);
    history.restart();
    let queries = [Query::Scheduled { key: KEY, after: None, count: 400 }];
    let mut attempts = 0;
    let attempt = |data: &mut Data| {
        attempts += 1;
        data.answer(&queries[0], Stamp::default())
    };
    let reply = Fetcher::new(&history.replica).run(&queries, attempt).await.unwrap();
    assert!(matches!(reply, Reply::Scheduled(page) if page.entries.len() == 400));
    // They lack the stream, its pages, the long fields, and nothing.
    assert_eq!((attempts, history.take_reads().on_thread), (4, 0));
}

#[tokio::test]
async fn evicted_streams_are_fetched_together_and_off_the_shards_thread() {
    let mut history = History::evicting(Offload::threads());
    let keys: Vec<Bytes> = (0..50).map(|number| format!("small-{number}").into()).collect();
    for key in &keys {
        history.apply(Command::Add(add(key.clone())));
    }
    history.restart();
    let streams = keys.into_iter().map(|key| (key, After::Id(EntryId::MIN))).collect();
    let read = Query::Read { count: 0, limits: ReadLimits::default(), streams };
    let reply = answer(history.replica.clone(), read).await.unwrap();
    assert!(matches!(reply, Reply::Streams(streams) if streams.len() == 50));
    assert_eq!(history.take_reads().on_thread, 0);
}

#[tokio::test]
async fn a_block_that_is_trimmed_during_its_fetch_is_no_damage() {
    let mut history = History::new(SIZES[0], 0, Offload::inline());
    let mut answering = pin!(answer(history.replica.clone(), range(0, 2)));
    assert!(step(answering.as_mut()).await.is_none());
    history.apply(trim_below(100));
    history.checkpoint();
    assert_eq!(history.store.get(SHARD, &block_key(0)).unwrap(), None);
    assert_eq!(numbers(&answering.await.unwrap()), [100, 101]);
}

#[tokio::test]
async fn a_page_that_is_written_again_during_its_fetch_is_no_damage() {
    let mut history = History::new(SIZES[0], 0, Offload::inline());
    let mut answering = pin!(answer(history.replica.clone(), range(600, 2)));
    assert!(step(answering.as_mut()).await.is_none());
    history.apply(Command::Stream(StreamCommand::DeleteEntries {
        key: KEY,
        ids: vec![id(600)],
        references: None,
    }));
    history.checkpoint();
    history.append(1);
    history.checkpoint();
    assert_eq!(numbers(&answering.await.unwrap()), [601, 602]);
}

#[tokio::test]
async fn a_stream_that_is_changed_and_evicted_after_its_fetch_is_fetched_again() {
    let mut history = History::evicting(Offload::inline());
    let mut answering = pin!(answer(history.replica.clone(), range(0, 9)));
    fetch_once(&history, answering.as_mut()).await;
    history.append(1);
    history.checkpoint();
    assert_eq!(history.replica.with(|data| data.state().evicted_count()), 1);
    assert_eq!(numbers(&answering.await.unwrap()), [0, 1]);
}

#[tokio::test]
async fn a_block_that_the_state_needs_and_the_store_lacks_is_damage() {
    let history = History::new(SIZES[0], 0, Offload::threads());
    let removed = vec![block_key(7)];
    let switch = Switch { number: CheckpointNumber(999), removed, ..Switch::default() };
    history.store.switch(SHARD, switch).unwrap();
    // The forecast names the missing block, but the query ends before it.
    assert_eq!(history.read(range(10, 4)).await, [10, 11, 12, 13]);
    let failed = answer(history.replica.clone(), range(10, 5)).await;
    assert!(matches!(failed, Err(Unanswered::Broken(Broken::Store(store::Error::Damaged { .. })))));
    assert_eq!(history.take_reads().on_thread, 0);
}

#[tokio::test]
async fn a_replica_that_is_closed_during_a_fetch_reports_no_damage() {
    let history = History::new(SIZES[0], 0, Offload::inline());
    let mut answering = pin!(answer(history.replica.clone(), range(0, 2)));
    assert!(step(answering.as_mut()).await.is_none());
    history.replica.close().unwrap();
    history.store.forget(SHARD).unwrap();
    assert!(matches!(answering.await, Err(Unanswered::Closed)));
}

#[tokio::test]
async fn a_fetch_that_failed_before_a_snapshot_was_installed_is_repeated() {
    let history = History::new(SIZES[0], 0, Offload::inline());
    let store = &history.store;
    let keys = store.keys(SHARD, b"", None, usize::MAX).unwrap();
    let part = |key: Bytes| Part { value: store.get(SHARD, &key).unwrap().unwrap(), key };
    let number = history.replica.staging_number();
    for parts in keys.into_iter().map(part).collect::<Vec<_>>().chunks(store::PUT_PARTS_MAX) {
        store.put(SHARD, number, parts).unwrap();
    }
    assert!(store.damage(SHARD, &block_key(0)));

    let mut answering = pin!(answer(history.replica.clone(), range(0, 2)));
    fetch_once(&history, answering.as_mut()).await;
    history.replica.replace(number, store.root(SHARD).unwrap().unwrap().meta).unwrap();
    assert_eq!(numbers(&answering.await.unwrap()), [0, 1]);
}

#[tokio::test]
async fn a_query_ends_although_every_fetch_is_trimmed_away() {
    let history = History::new(SIZES[0], 0, Offload::inline());
    let mut answering = pin!(answer(history.replica.clone(), range(0, 1)));
    for first in (2..500).step_by(2) {
        if let Some(reply) = step(answering.as_mut()).await {
            assert_eq!(numbers(&reply.unwrap()), [first - 2]);
            return assert_eq!(history.blocking_reads(), 1);
        }
        history.apply(trim_below(first));
    }
    panic!("the query is still fetching");
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_lagging_group_reads_each_block_once_and_none_on_the_shards_thread() {
    for blocks in SIZES {
        let history = History::new(blocks, CACHE_BYTES, Offload::threads());
        history.apply(create_group(GroupStart::After(EntryId::MIN)));
        let mut read = Vec::new();
        while (read.len() as u64) < blocks * BLOCK_ENTRIES {
            read.extend(numbers(&apply_after_reading_ahead(&history, read_group(25)).await));
        }
        assert!(read.iter().copied().eq(0..read.len() as u64));
        assert_eq!(history.take_reads(), Reads { blocks, pages: blocks / 256 - 1, on_thread: 0 });
    }
}

#[tokio::test]
async fn a_group_is_read_ahead_for_when_it_is_moved_and_after_a_restart() {
    let mut history = History::new(SIZES[0], CACHE_BYTES, Offload::threads());
    history.apply(create_group(GroupStart::Last));
    renew_due(&history.replica).await;
    assert_eq!(history.take_reads(), Reads::default());

    let start = GroupStart::After(id(1199));
    history.apply(Command::Group(GroupCommand::SetId {
        key: KEY,
        group: GROUP,
        start,
        entries_read: None,
    }));
    assert_eq!(numbers(&apply_after_reading_ahead(&history, read_group(2)).await), [1200, 1201]);
    assert_eq!(history.take_reads().on_thread, 0);

    history.restart();
    assert_eq!(numbers(&apply_after_reading_ahead(&history, read_group(2)).await), [1202, 1203]);
    assert_eq!(history.take_reads().on_thread, 0);
}

#[tokio::test]
async fn a_group_that_stalls_keeps_its_next_blocks_while_the_stream_grows() {
    let mut history = History::new(300, CACHE_BYTES, Offload::threads());
    history.apply(create_group(GroupStart::Last));
    for _ in 0..8 {
        history.append(500);
        history.checkpoint();
        renew_due(&history.replica).await;
    }
    assert_eq!(numbers(&history.apply(read_group(100))), Vec::from_iter(601..701));
    assert_eq!(history.take_reads(), Reads::default());
}

#[tokio::test]
async fn what_a_command_reads_on_the_shards_thread_is_counted() {
    let history = History::new(SIZES[0], CACHE_BYTES, Offload::threads());
    history.apply(Command::Stream(StreamCommand::DeleteEntries {
        key: KEY,
        ids: vec![id(600)],
        references: None,
    }));
    assert_eq!(history.take_reads(), Reads { blocks: 1, pages: 1, on_thread: 2 });
    assert_eq!(history.blocking_reads(), 2);
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn appends_that_trim_are_read_ahead_for_and_approximate_ones_read_no_block() {
    for approximate in [false, true] {
        let history = History::new(SIZES[0], CACHE_BYTES, Offload::threads());
        let trim = Some(trim_of(Keep::Newest(SIZES[0] * BLOCK_ENTRIES), approximate));
        let append = Command::Add(Add { trim, ..add(KEY) });
        // Nothing has announced the first trim.
        history.apply(append.clone());
        history.take_reads();
        for _ in 0..1500 {
            apply_after_reading_ahead(&history, append.clone()).await;
        }
        let reads = history.take_reads();
        assert_eq!(reads.on_thread, 0);
        assert_eq!(reads.blocks == 0, approximate, "{reads:?}");
    }
}

#[tokio::test]
async fn a_replay_is_read_ahead_for_from_its_third_query_on() {
    let history = History::new(SIZES[0], CACHE_BYTES, Offload::threads());
    for first in (0..2000).step_by(25) {
        renew_due(&history.replica).await;
        history.take_reads();
        assert_eq!(history.read(range(first, 25)).await.len(), 25);
        assert_eq!(history.take_reads().blocks > 0, first < 50, "from {first}");
    }
}

#[tokio::test(start_paused = true)]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn hot_blocks_survive_a_replay_that_is_larger_than_the_cache() {
    for blocks in SIZES {
        let history = History::new(blocks, 512 << 10, Offload::inline());
        let hot = || range(0, 200);
        history.read(hot()).await;
        tokio::time::advance(Duration::from_secs(2)).await;
        history.read(hot()).await;
        for first in (200..blocks * BLOCK_ENTRIES).step_by(25) {
            history.read(range(first, 25)).await;
            renew_due(&history.replica).await;
        }
        history.take_reads();
        history.read(hot()).await;
        assert_eq!(history.take_reads(), Reads::default());
    }
}
