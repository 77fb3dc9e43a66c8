//! Folded indexes: what they cost, when they are folded, and what a damaged page does. That folding
//! changes no reply is shown by `paged_sequences`.

use base::SlotId;
use bytes::Bytes;
use streams::command::{Command, ShardCommand, Stamp, StreamCommand};
use streams::error::Fault;
use streams::id::{PageNumber, StreamNumber};
use streams::limits::PAGE_BLOCKS;
use streams::query::Query;
use streams::reply::Reply;
use streams::split::SplitStep;
use streams::{Loader, NoBlocks, PageCheck, Rules, State, UpkeepPosition};

use super::samples;
use super::script::{Request, Words, command};
use super::stored::Stored;

const START_MS: u64 = 1_800_000_000_000;
const NOW: Stamp = Stamp { now_ms: START_MS + 10_000_000 };

fn query(line: &str) -> Query {
    let Request::Query(query) = Words::new(line).request() else { panic!("{line}") };
    query
}

/// The id of the one entry in a block of [`append`].
fn id_in(block: u64) -> u64 {
    START_MS + block
}

/// Appends blocks of one entry each to a new stream.
fn append(shard: &mut Stored, key: &str, blocks: u64) {
    shard.apply(NOW, &command("set 1 entries 1"));
    let Command::Add(mut add) = command(&format!("xadd {key} * f v")) else { panic!() };
    for block in 0..blocks {
        add.id = streams::command::AddId::Ms(id_in(block));
        shard.apply(NOW, &Command::Add(add.clone()));
    }
}

/// A saved shard whose stream `s` has this many full pages, and an open block.
pub(crate) fn shard(rules: Rules, pages: u64) -> Stored {
    let mut shard = Stored::under(rules);
    append(&mut shard, "s", pages * PAGE_BLOCKS + 1);
    shard.evict();
    shard
}

/// The memory that dropping a state frees.
pub(crate) fn bytes_of(state: State) -> u64 {
    let before = fuzz::allocated_bytes();
    drop(state);
    (before - fuzz::allocated_bytes()).try_into().unwrap()
}

/// Loads the last checkpoint as a node does. Returns the state and the size of the parts that it read.
pub(crate) fn start(shard: &mut Stored) -> (State, u64) {
    let parts = shard.state.checkpoint();
    let mut loader = Loader::new(&parts.header).unwrap().evicting();
    shard.store(parts);
    shard.state.release();
    let mut bytes = 0;
    for (key, value) in shard.parts.iter().filter(|it| streams::last_fetched_key(it.0).is_none()) {
        loader.part(key, value).unwrap();
        bytes += key.len() + value.len();
    }
    (loader.finish().unwrap(), bytes as u64)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_terabyte_in_blocks_of_2_kib_takes_at_most_200_mb_and_a_start_reads_less() {
    const PAGES: u64 = 26;
    const PAGES_PER_TB: u64 = 1_000_000_000_000 / (PAGE_BLOCKS * 2048);
    let [little, much] = [PAGES, 10 * PAGES].map(|pages| {
        let mut shard = shard(Rules::NEWEST, pages);
        let (loaded, read_bytes) = start(&mut shard);
        assert_eq!(loaded.hash(), shard.state.hash());
        [bytes_of(shard.state), read_bytes]
    });
    let [memory_mb, read_mb] =
        [0, 1].map(|at| (much[at] - little[at]) * PAGES_PER_TB / (9 * PAGES) / 1_000_000);
    println!("MB a TB: {memory_mb} in memory, {read_mb} read at a start");
    assert!(memory_mb <= 200 && read_mb <= 80, "{memory_mb} MB in memory, {read_mb} MB read");
}

#[test]
fn a_query_fetches_as_many_pages_of_a_long_stream_as_of_a_short_one() {
    for pages in [6, 60] {
        let mut shard = shard(Rules::NEWEST, pages);
        let inside = id_in(4 * PAGE_BLOCKS + 7);
        let page_end = id_in(5 * PAGE_BLOCKS - 1);
        shard.apply(NOW, &command(&format!("xgroup create s g {inside}")));
        for (line, expected) in [
            (format!("xrange s {inside} + count 3"), (1, 3)),
            (format!("xrevrange s {inside} - count 3"), (1, 3)),
            (format!("xrange s {page_end} + count 1"), (1, 1)),
            (format!("xrange s {page_end} {page_end}"), (1, 1)),
            ("xinfo groups s".to_owned(), (1, 0)),
            ("xinfo stream s".to_owned(), (3, 1)),
            ("object bytes s".to_owned(), (0, 0)),
        ] {
            assert_eq!(
                shard.fetched_by_query(NOW, &query(&line)),
                expected,
                "{line}, {pages} pages"
            );
        }
    }
}

/// Each command is applied without a store, so that a fetch would be a fault.
#[test]
fn trimming_and_retention_remove_whole_pages_without_fetching_anything() {
    for pages in [4, 40] {
        let mut whole = shard(Rules::NEWEST, pages + 1);
        let removed = pages * PAGE_BLOCKS;
        let first_kept = id_in(removed);
        let kept = PAGE_BLOCKS + 1;
        whole.apply(NOW, &command("ensure s g 0 ackwait 100 noprotect"));
        for line in [
            format!("xtrim s maxlen {kept}"),
            format!("xtrim s minid ~ {first_kept} limit 0 delref"),
            format!("xretain s keeplen {kept}"),
            format!("xretain s keepms {}", NOW.now_ms - first_kept),
        ] {
            let mut shard = whole.clone();
            let mut commands = vec![command(&line)];
            while !commands.is_empty() {
                for command in &commands {
                    shard.state.apply(&NoBlocks, NOW, command).unwrap();
                }
                let position = &mut UpkeepPosition::default();
                let found = shard.state.search_upkeep(&NoBlocks, NOW, position);
                commands = found.unwrap_or_else(|fault| panic!("{line}: {fault}"));
            }
            assert!(shard.state.dirty().freed_bytes > removed * 35, "{line}");
            let parts = shard.state.checkpoint();
            assert_eq!(parts.dropped_prefixes.len() as u64, pages - 1, "{line}");
            shard.store(parts);
            assert_eq!((shard.blocks_count() as u64, shard.pages_count()), (PAGE_BLOCKS, 1));
            let groups = Query::GroupPage { key: "s".into(), from: Bytes::new(), count: 1 };
            let Reply::GroupPage(page) = shard.answer(NOW, &groups) else { panic!() };
            assert_eq!(page.items[0].lost_count, removed, "{line}");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn an_old_index_is_folded_in_bounded_steps_without_any_command() {
    const PAGES: u64 = 140;
    let mut shard = shard(Rules::V10, PAGES);
    assert_eq!((shard.pages_count(), shard.state.wants_checkpoint()), (0, false));
    shard.state.adopt_rules(Rules::V11);
    let hash = shard.state.hash();
    let mut steps = Vec::new();
    while shard.state.wants_checkpoint() {
        let left = shard.state.blocks_to_fold() / PAGE_BLOCKS;
        // A restart in between goes on where it was.
        if steps.len() == 1 {
            shard.reload()
        } else {
            shard.evict()
        }
        steps.push((left, shard.pages_count()));
        assert_eq!(shard.state.hash(), hash);
    }
    assert_eq!(steps, [(140, 64), (76, 128), (12, 139)]);
    assert_eq!(shard.state.blocks_to_fold(), 0);
}

#[test]
fn a_changed_page_is_removed_by_one_checkpoint_and_folded_again_by_the_next() {
    let mut shard = shard(Rules::NEWEST, 3);
    shard.apply(NOW, &command(&format!("xdel s {}", id_in(300))));
    assert!(shard.state.dirty().bytes > 10_000, "the loose entries are charged");
    shard.evict();
    assert_eq!((shard.pages_count(), shard.state.wants_checkpoint()), (1, false));
    shard.evict();
    assert_eq!(shard.pages_count(), 2);
}

#[test]
fn a_page_is_read_from_memory_until_the_store_has_it() {
    let mut state = samples::rules_11::sparse().state;
    let length = |state: &State| state.answer(&NoBlocks, NOW, &query("xinfo stream s")).map(drop);
    state.checkpoint();
    assert_eq!(length(&state), Ok(()));
    assert_eq!(state.release().pages.len(), 2);
    assert!(matches!(length(&state), Err(Fault::PageMissing(_))));
}

#[test]
fn streams_of_some_hundred_blocks_are_evicted_and_leave_small_stubs() {
    let mut shard = Stored::under(Rules::V10);
    for (key, blocks) in [("a", 200), ("b", 400), ("c", 1_000)] {
        append(&mut shard, key, blocks);
    }
    let mut alone = shard.state.clone();
    shard.evict_streams();
    assert_eq!(shard.state.evicted_count(), 1);
    alone.adopt_rules(Rules::V11);
    shard.state.adopt_rules(Rules::V11);
    shard.evict_streams();
    assert_eq!((shard.state.evicted_count(), shard.state.hash()), (3, alone.hash()));
    let (started, _) = start(&mut shard);
    assert_eq!((started.evicted_count(), started.hash()), (3, alone.hash()));
    assert!(bytes_of(started) < 2_000);
}

#[test]
fn a_page_with_other_content_is_a_fault_and_is_told_from_the_expected_one() {
    let stream = StreamNumber(0);
    let page = PageNumber(1);
    let key = streams::page_part_key(stream, page);
    let mut shard = shard(Rules::NEWEST, 3);
    let outdated = shard.parts[&key].clone();
    shard.apply(NOW, &command(&format!("xdel s {}", id_in(300))));
    assert_eq!(shard.state.check_page(&NoBlocks, stream, page, &outdated), Ok(PageCheck::Unneeded));
    shard.evict();
    shard.evict();
    let current = shard.parts.insert(key, outdated.clone()).unwrap();
    let read = shard.state.answer(&shard, NOW, &query(&format!("xread streams s {}", id_in(299))));
    assert!(matches!(read, Err(Fault::Damaged { what: "index page", .. })), "{read:?}");
    for evicted_count in [0, 1] {
        assert_eq!(shard.state.evicted_count(), evicted_count);
        let checks = [&current, &outdated, &current.slice(1..)]
            .map(|value| shard.state.check_page(&shard, stream, page, value).unwrap());
        assert_eq!(checks, [PageCheck::Expected, PageCheck::Differs, PageCheck::Differs]);
        shard.evict_streams();
    }
}

#[test]
fn departed_streams_keep_their_rules_and_their_parts() {
    let begin = SplitStep::Begin { first: SlotId(0), cut: SlotId(8192), last: SlotId(16_383) };
    for rules_at_cut in [Rules::V10, Rules::V11] {
        let mut shard = Stored::under(rules_at_cut);
        append(&mut shard, "{a}short", 5);
        append(&mut shard, "{a}long", 3 * PAGE_BLOCKS);
        for step in [begin, SplitStep::Cut] {
            shard.apply(NOW, &Command::Shard(ShardCommand::Split { number: 1, step }));
        }
        shard.state.adopt_rules(Rules::V11);
        let (started, _) = start(&mut shard);
        assert_eq!((started.hash(), shard.pages_count()), (shard.state.hash(), 0));
        shard.state = started.fork().unwrap();
        shard.state.adopt_rules(Rules::V11);
        assert!(shard.state.wants_checkpoint());
        shard.evict();
        assert_eq!(shard.pages_count(), 1);
    }
}

#[test]
fn a_stream_that_cannot_be_read_stops_the_upkeep_of_no_other() {
    let mut shard = shard(Rules::NEWEST, 4);
    shard.apply(NOW, &command("xretain s keeplen 500"));
    append(&mut shard, "u", 3);
    shard.apply(NOW, &command("xretain u keeplen 1"));
    let found = shard.state.search_upkeep(&NoBlocks, NOW, &mut UpkeepPosition::default());
    let partly = found.unwrap_err();
    assert!(matches!(partly.fault, Fault::PageMissing(_)), "{partly}");
    assert!(
        matches!(&partly.commands[..], [.., Command::Stream(StreamCommand::Retain { key, .. })] if key == "u")
    );
}

/// Each block that it reads counts against a limit, at which the trim would end early.
#[test]
fn a_trim_of_acknowledged_entries_reads_only_the_blocks_with_pending_ones() {
    let now = Stamp { now_ms: 1 };
    let mut shard = shard(Rules::NEWEST, 3);
    for line in [
        "xgroup create s slow 0",
        "xreadgroup group slow ann count 1 streams s >",
        "xgroup setid s slow $",
    ] {
        shard.apply(now, &command(line));
    }
    shard.evict();
    let trim = command("xtrim s maxlen 0 acked");
    assert!(shard.blocks_read(now, &trim) <= 1);
    shard.apply(now, &trim);
    assert_eq!(shard.answer(now, &Query::Length { key: "s".into() }), Reply::Count(1));
}

#[test]
fn a_trim_passes_over_pending_blocks_whether_or_not_their_page_is_folded() {
    let run = |shard: &mut Stored, line: &str| shard.apply(Stamp { now_ms: 1 }, &command(line));
    let mut loose = Stored::default();
    run(&mut loose, "set 1 entries 3");
    (1..=3000).for_each(|ms| drop(run(&mut loose, &format!("xadd s {ms} f v"))));
    for line in [
        "ensure s g 0",
        "fetch s g ann 3000",
        "xack s g 1540 1541",
        "xtrim s maxlen 0 acked",
        "xack s g 1542",
    ] {
        run(&mut loose, line);
    }
    let mut folded = loose.clone();
    folded.evict();
    assert!(folded.pages_count() > 0);
    for mut shard in [loose, folded] {
        assert_eq!(run(&mut shard, "xtrim s maxlen ~ 0 limit 2 acked"), Reply::Count(1));
    }
}
