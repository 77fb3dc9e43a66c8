//! Blanking removes the fields of deleted entries, and changes nothing that anybody can see.

use base::{Entropy, SeededEntropy};
use bytes::Bytes;
use streams::command::{Command, KeyCommand, ShardCommand, Stamp};
use streams::id::{BlockKey, StreamNumber};
use streams::limits::{ERASED_IDS_MAX, ERASED_JOBS_MAX, PAGE_BLOCKS};
use streams::reply::{Entry, Reply};
use streams::{Block, blanked_blocks, has_live_entries, is_block_part, open_blocks_to_blank};

use super::increments::{Counted, Receiver};
use super::script::{Request, Words, command};
use super::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1000 };

fn run(shard: &mut Stored, line: &str) -> Reply<Entry> {
    match Words::new(line).request() {
        Request::Command(command) => shard.apply(NOW, &command),
        Request::Query(query) => shard.load_and_answer(NOW, &query),
    }
}

/// Does what a vacuum does with a store. Returns the number of blocks that it has written.
fn vacuum(shard: &mut Stored) -> usize {
    shard.evict_streams();
    let mut next = Some(StreamNumber(0));
    while let Some(from) = next {
        let step = open_blocks_to_blank(&Counted::of(shard), from).unwrap();
        shard.apply(NOW, &Command::Shard(ShardCommand::BlankOpenBlocks(step.found)));
        next = step.next;
    }
    shard.evict_streams();
    let mut written_count = 0;
    let mut next = Some(BlockKey::default());
    while let Some(from) = next {
        let step = blanked_blocks(&Counted::of(shard), from).unwrap();
        written_count += step.found.len();
        shard.parts.extend(step.found);
        next = step.next;
    }
    written_count
}

/// The numbers of the values `<number>` in the store.
fn stored_values(shard: &Stored) -> Vec<u64> {
    let texts = shard.parts.values().flat_map(|value| value.split(|byte| *byte == b'<'));
    let number =
        |text: &[u8]| str::from_utf8(text.get(..7)?.strip_suffix(b">")?).ok()?.parse().ok();
    let mut numbers = Vec::from_iter(texts.filter_map(number));
    numbers.sort_unstable();
    numbers
}

/// A stream with three entries in each block, whose values are their numbers.
fn stream_of(count: u64) -> Stored {
    let mut shard = Stored::default();
    run(&mut shard, "set 1 entries 3");
    (1..=count).for_each(|id| drop(run(&mut shard, &format!("xadd s {id} f <{id:06}>"))));
    shard
}

#[test]
fn a_vacuum_leaves_exactly_the_live_entries_in_folded_and_loose_pages_and_in_backups() {
    let mut receiver = Receiver::default();
    for seed in 0..test_size::of(2, 100) {
        let random = SeededEntropy::new(seed);
        let count = 3 * PAGE_BLOCKS * (3 + 9 * (seed % 2)) + 2;
        let mut shard = stream_of(count);
        let mut live = Vec::from_iter(1..=count);
        for last in [count, count - 2] {
            for id in (0..random.below(300)).map(|_| 1 + random.below(count - 3)).chain([last]) {
                run(&mut shard, &format!("xdel s {id}"));
                live.retain(|it| *it != id);
            }
            // Some pages are folded again, and some stay loose.
            (0..random.below(3)).for_each(|_| shard.evict());
            let before = run(&mut shard, "xrange s - +");
            assert!(vacuum(&mut shard) > 0);
            assert_eq!(stored_values(&shard), live, "seed {seed}");
            assert_eq!(vacuum(&mut shard), 0, "nothing is written twice");
            shard.reload();
            assert!(run(&mut shard, "xrange s - +") == before);

            let mut restored = Stored::default();
            for piece in shard.export() {
                assert_eq!(
                    restored.apply(NOW, &Command::Key(KeyCommand::Restore { attempt: 1, piece })),
                    Reply::Count(1)
                );
            }
            assert!(run(&mut restored, "xrange s - +") == before);
        }
        // The next seed has blocks with the same checksums, and other entries of them are live.
        receiver.back_up(&mut shard, &format!("seed {seed}"));
    }
}

#[test]
fn a_replica_takes_no_block_that_is_blanked_beyond_the_deletions_of_its_checkpoint() {
    let mut behind = stream_of(4);
    run(&mut behind, "xdel s 1");
    let mut level = behind.clone();
    let mut ahead = behind.clone();
    run(&mut ahead, "xdel s 2");
    let block_of = |shard: &mut Stored| {
        vacuum(shard);
        shard
            .parts
            .iter()
            .find(|(key, _)| is_block_part(key))
            .map(|(key, it)| (key.clone(), it.clone()))
            .unwrap()
    };
    let (key, blanked_once) = block_of(&mut level);
    let (_, blanked_twice) = block_of(&mut ahead);
    behind.evict();
    assert_eq!(behind.state.hash(), level.state.hash());
    let takes =
        |shard: &Stored, value: &Bytes| has_live_entries(&Counted::of(shard), &key, value).unwrap();
    assert!(
        takes(&behind, &blanked_once)
            && takes(&ahead, &blanked_once)
            && takes(&ahead, &behind.parts[&key])
    );
    assert!(!takes(&behind, &blanked_twice));
    for at in 1..blanked_once.len() {
        let mut flipped = blanked_once.to_vec();
        flipped[at] ^= 1;
        assert!(Block::decode(&flipped.into()).is_err(), "a flipped bit in byte {at}");
    }
}

#[test]
fn a_copy_has_no_deleted_fields() {
    for deleted in [2, 5] {
        let mut shard = stream_of(5);
        for line in [&format!("xdel s {deleted}"), "copy s t", "del s"] {
            run(&mut shard, line);
        }
        assert_eq!(shard.export().len(), 1);
        assert_eq!(stored_values(&shard), Vec::from_iter((1..=5).filter(|id| *id != deleted)));
    }
}

#[test]
fn a_step_of_an_erasure_visits_few_groups_and_only_the_last_step_deletes() {
    let mut shard = stream_of(ERASED_IDS_MAX as u64);
    let groups_in_step = ERASED_JOBS_MAX / ERASED_IDS_MAX;
    for group in 0..=groups_in_step {
        shard.apply(NOW, &command(&format!("ensure s g{group} 0 ackwait 100 keepoutcomes 1000")));
    }
    let ids = Vec::from_iter((1..=ERASED_IDS_MAX).map(|id| id.to_string())).join(" ");
    let Reply::Erased(first) = run(&mut shard, &format!("erase s entries {ids}")) else { panic!() };
    let next = format!("g{groups_in_step}");
    assert_eq!((first.ids.len(), first.next.unwrap().group), (0, next.clone().into()));
    assert_eq!(run(&mut shard, "xreadgroup group g0 ann streams s >"), Reply::Nil);
    shard.reload();
    let Reply::Erased(last) = run(&mut shard, &format!("erase s entries from {next} {ids}")) else {
        panic!()
    };
    assert_eq!((last.ids.len(), last.next), (ERASED_IDS_MAX, None));
}
