//! Tests of the cache: its budget, and which values it keeps.

use tokio::time::advance;

use super::*;

const A: ShardId = ShardId(1);
const B: ShardId = ShardId(2);

const BLOCK: usize = 4096;

/// Reads a block as a replica does. Returns whether it was cached.
fn read(cache: &Cache<u64, u64>, key: u64) -> bool {
    let is_cached = cache.get(A, key).is_some();
    if !is_cached {
        cache.insert(A, key, key, BLOCK);
    }
    is_cached
}

/// Reads a block twice, so far apart that it is promoted.
async fn promote(cache: &Cache<u64, u64>, key: u64) {
    read(cache, key);
    advance(LATER).await;
    read(cache, key);
}

fn window(keys: std::ops::Range<u64>) -> Vec<(u64, u64, usize)> {
    keys.map(|key| (key, key, BLOCK)).collect()
}

#[tokio::test(start_paused = true)]
async fn never_keeps_more_than_its_budget_less_what_is_dirty() {
    let cache = Cache::new(100 * BLOCK);
    for key in 0..300 {
        promote(&cache, key).await;
        read(&cache, 1000 + key);
        cache.insert_unread(A, 2000 + key, key, BLOCK);
        cache.open_window(A, window(3000 + key..3002 + key), None);
        assert!(cache.bytes() <= 100 * BLOCK, "{}", cache.bytes());
    }
    assert!(cache.bytes() >= 50 * BLOCK);
    cache.set_dirty(B, 50 * BLOCK);
    assert!(!cache.is_pressed() && cache.is_filling());
    cache.set_dirty(B, 80 * BLOCK);
    cache.set_dirty(A, 10 * BLOCK);
    assert_eq!(cache.dirty_bytes(), 90 * BLOCK);
    assert!(cache.is_pressed());
    assert!(cache.bytes() <= 10 * BLOCK);
    cache.set_dirty(B, 200 * BLOCK);
    cache.insert(A, 1, 1, 10);
    assert_eq!(cache.bytes(), 0);
    cache.set_dirty(B, 0);
    assert!(!cache.is_pressed());
}

/// On a node with much memory, writes could wait minutes for one checkpoint.
#[test]
fn dirty_data_is_bounded_however_large_the_memory_is() {
    let cache: Cache<u64, u64> = Cache::new(16 << 30);
    cache.set_dirty(A, DIRTY_BYTES_MAX);
    assert!(cache.is_filling() && !cache.is_pressed());
    cache.set_dirty(A, DIRTY_BYTES_MAX + 1);
    assert!(cache.is_pressed());
}

#[tokio::test(start_paused = true)]
async fn used_values_stay_and_unused_ones_are_evicted() {
    let cache = Cache::new(16 * BLOCK);
    promote(&cache, 0).await;
    for key in 1..50 {
        promote(&cache, key).await;
        assert!(read(&cache, 0), "after {key}");
    }
    assert_eq!(cache.get(A, 1), None);
}

#[tokio::test(start_paused = true)]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_replay_that_uses_each_block_several_times_displaces_no_hot_block() {
    for replayed in [1000, 10_000] {
        let cache = Cache::new(100 * BLOCK);
        for key in 0..60 {
            promote(&cache, key).await;
        }
        for key in 100..100 + replayed {
            for _ in 0..4 {
                read(&cache, key);
                advance(LATER / 100).await;
            }
        }
        assert!((0..60).all(|key| cache.peek(A, key).is_some()));
        assert!(cache.bytes() <= 60 * BLOCK + 100 * BLOCK / PROBATION_PART);
    }
}

/// Its blocks leave probation before they are used again.
#[tokio::test(start_paused = true)]
async fn a_working_set_that_is_larger_than_probation_is_cached_from_its_second_use_on() {
    let cache = Cache::new(100 * BLOCK);
    let mut hits = Vec::new();
    for _ in 0..3 {
        hits.push((0..30).filter(|key| read(&cache, *key)).count());
        advance(LATER).await;
    }
    assert_eq!(hits[0], 0);
    assert_eq!(hits[2], 30);
}

#[tokio::test(start_paused = true)]
async fn values_that_nobody_reads_take_little_memory_and_displace_nothing() {
    let cache = Cache::new(8000);
    cache.insert(A, 0, 0, 100);
    cache.insert_unread(A, 1, 1, 100);
    assert_eq!(cache.get(A, 1), Some(1));
    (2..500).for_each(|key| cache.insert_unread(A, key, key, 100));
    assert_eq!(cache.bytes(), 200 + 8000 / UNREAD_PART);
    let is_cached = [0, 1, 489, 490].map(|key| cache.get(A, key).is_some());
    assert_eq!(is_cached, [true, true, false, true]);
    cache.set_dirty(B, 8000);
    assert_eq!(cache.bytes(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_fast_reader_that_overtakes_a_slow_one_leaves_it_its_window() {
    let cache = Cache::new(100 * BLOCK);
    let slow = cache.open_window(A, window(10..14), None);
    let mut fast = None;
    for key in 0..500 {
        fast = Some(cache.open_window(A, window(key..key + 4), fast));
        assert!(read(&cache, key));
    }
    assert!((10..14).all(|key| cache.peek(A, key).is_some()));
    cache.close_window(slow);
    assert_eq!(cache.peek(A, 10), None);
}

#[test]
fn a_value_inserted_again_counts_once() {
    let cache = Cache::new(8000);
    cache.insert(A, 0, 1, 100);
    cache.insert_unread(A, 0, 2, 50);
    cache.insert(A, 0, 2, 150);
    assert_eq!((cache.get(A, 0), cache.bytes()), (Some(2), 150));
}

#[tokio::test(start_paused = true)]
async fn forgetting_a_shard_leaves_the_others() {
    let cache = Cache::new(100 * BLOCK);
    promote(&cache, 0).await;
    read(&cache, 1);
    cache.insert_unread(A, 2, 2, BLOCK);
    cache.open_window(A, window(3..4), None);
    cache.insert(B, 0, 2, 100);
    cache.forget(A);
    assert_eq!((cache.get(A, 0), cache.get(B, 0), cache.bytes()), (None, Some(2), 100));
}
