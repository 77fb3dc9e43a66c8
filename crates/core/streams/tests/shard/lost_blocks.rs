//! Blocks that no replica has: the leader foresees which commands would read one, and a write-off
//! removes them without reading them.

use std::collections::BTreeSet;

use base::{Entropy, SeededEntropy};
use streams::command::{Command, ShardCommand, Stamp};
use streams::id::BlockKey;
use streams::lost::LostBlocks;
use streams::reply::Reply;
use streams::{FetchForecast, ForecastContext, Need, Rules, Unapplied, UpkeepPosition};

use super::paging;
use super::script::{Request, Words, command, shown};
use super::stored::Stored;

const ENTRIES: u64 = 120;
const NOW: Stamp = Stamp { now_ms: 1000 };

/// A stream with the ids 1 to [`ENTRIES`] in stored blocks of four, and four kinds of groups.
fn shard() -> Stored {
    let mut shard = Stored::default();
    run(&mut shard, "set 1 entries 4");
    for id in 1..=ENTRIES {
        run(&mut shard, &format!("xadd s {id} who {}", id % 5));
    }
    run(&mut shard, "xgroup create s plain 0");
    run(&mut shard, "ensure s retrying 9 ackwait 20 maxdeliver 2 deadletter {s}:dead");
    run(&mut shard, "ensure s ordered 30 ackwait 20 orderby who");
    run(&mut shard, "ensure s fair 20 ackwait 20 fairby who perkey 3 maxbacklog 1000");
    shard.evict();
    shard
}

fn run(shard: &mut Stored, line: &str) -> String {
    shown(&match Words::new(line).request() {
        Request::Command(command) => shard.apply(NOW, &command),
        Request::Query(query) => shard.load_and_answer(NOW, &query),
    })
}

fn random_line(random: &SeededEntropy, step: u64) -> String {
    let one_of = |words: &[&'static str]| words[random.below(words.len() as u64) as usize];
    let group = one_of(&["plain", "retrying", "ordered", "fair"]);
    let id = 1 + random.below(50);
    let near = one_of(&["", "", "~"]);
    let references = one_of(&["keepref", "keepref", "delref", "acked"]);
    let length = ENTRIES - random.below(2 + step);
    match random.below(18) {
        0 => format!("xtrim s maxlen {near} {length} {references}"),
        1 => format!("xtrim s minid {near} {} {references}", random.below(2 + step)),
        2 => format!("xadd s maxlen {near} {length} * who 1"),
        3 => format!("xdel s {id}"),
        4 => format!("xackdel s {group} {references} {id}"),
        5..=8 => format!("xreadgroup group {group} c count {} streams s >", 1 + random.below(9)),
        9 => format!("xreadgroup group {group} c count 3 streams s 0"),
        10 => format!("xclaim s {group} d 0 {id} force"),
        11 => format!("xautoclaim s {group} d 0 {id}"),
        12 => format!("xnack s {group} {} {id}", one_of(&["fail", "fatal"])),
        13 => format!("xack s {group} {id}"),
        14 => format!("fetch s {group} c 4"),
        15 => "redrive {s}:dead - + addmissing".to_owned(),
        16 => format!("xretain s keepms {}", NOW.now_ms - random.below(2 + step)),
        _ => format!("xgroup setid s {group} {id}"),
    }
}

/// What the leader checks before it proposes a command for a stream with known damage.
fn foreseen(shard: &Stored, stamp: Stamp, command: &Command) -> BTreeSet<BlockKey> {
    let mut forecast = FetchForecast::new(shard);
    let mut ahead = ForecastContext {
        state: &shard.state,
        stamp,
        earlier: &Unapplied::default(),
        own: &mut Unapplied::default(),
        is_damaged: &|_| true,
    };
    if command.may_read_blocks() {
        forecast.add_command(&mut ahead, command);
    }
    let block =
        |(need, _): &(Need, u64)| if let Need::Block(key) = need { Some(*key) } else { None };
    forecast.needs.iter().filter_map(block).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn the_leader_foresees_every_block_of_a_damaged_stream_that_a_command_reads() {
    let start = shard();
    let number = lost_blocks(&start, 0, 0).stream;
    let mut read_count = 0;
    for seed in 0..test_size::of(60, 5_000) {
        let random = SeededEntropy::new(seed);
        let mut shard = start.clone();
        for step in 0..40 {
            let stamp = Stamp { now_ms: NOW.now_ms + step / 8 * 15 };
            let mut position = UpkeepPosition::default();
            let mut commands = shard.state.search_upkeep(&shard, stamp, &mut position).unwrap();
            commands.push(command(&random_line(&random, step)));
            for command in commands {
                let mut read = shard.keys_read(stamp, &command);
                read.retain(|key| key.stream == number);
                let foreseen = foreseen(&shard, stamp, &command);
                let missed: Vec<_> = read.difference(&foreseen).collect();
                assert!(
                    missed.is_empty(),
                    "seed {seed}, step {step}: {command:?} reads {missed:?}"
                );
                read_count += read.len();
                shard.apply(stamp, &command);
                shard.evict();
            }
        }
    }
    assert!(read_count > 1000, "{read_count}");
}

#[test]
fn a_trim_that_drops_whole_blocks_is_not_refused_for_them() {
    let mut shard = shard();
    run(&mut shard, "xgroup destroy s retrying");
    run(&mut shard, "xgroup destroy s ordered");
    for line in ["xtrim s minid ~ 50", "xtrim s minid 49", "xtrim s maxlen 100", "del s"] {
        assert_eq!(foreseen(&shard, NOW, &command(line)), BTreeSet::new(), "{line}");
    }
}

/// Stored blocks of the first stream, by their places in the store.
fn lost_blocks(shard: &Stored, first: usize, last: usize) -> LostBlocks {
    let keys = shard.parts.keys().filter(|key| streams::is_block_part(key));
    let all: Vec<_> = keys.filter_map(|key| streams::lost_with_part(key)).collect();
    LostBlocks { last: all[last].last, ..all[first] }
}

#[test]
fn a_write_off_reads_no_block_and_leaves_what_xdel_would() {
    for (first, last) in [(0, 0), (0, 3), (2, 2), (5, 11), (27, 28)] {
        let mut shard = shard();
        run(&mut shard, "xreadgroup group plain c count 30 streams s >");
        let mut deleted = shard.clone();
        let ids = first as u64 * 4 + 1..=last as u64 * 4 + 4;
        ids.clone().for_each(|id| drop(run(&mut deleted, &format!("xdel s {id}"))));

        let write_off =
            Command::Shard(ShardCommand::WriteOff(vec![lost_blocks(&shard, first, last)]));
        assert_eq!(shard.blocks_read(NOW, &write_off), 0);
        assert_eq!(shard.apply(NOW, &write_off), Reply::Count(ids.count() as u64));
        assert_eq!(shard.apply(NOW, &write_off), Reply::Count(0), "a repetition changes nothing");
        let hash = shard.state.hash();
        shard.reload();
        assert_eq!(shard.state.hash(), hash);
        assert_eq!(shard.blocks_count(), 29 - (last - first + 1));
        for line in [
            "xlen s",
            "xrange s - +",
            "xreadgroup group plain c streams s 0",
            "xreadgroup group plain c streams s >",
            "xreadgroup group retrying c streams s >",
            "xreadgroup group ordered c streams s >",
            "xtrim s maxlen 3",
        ] {
            assert_eq!(run(&mut shard, line), run(&mut deleted, line), "{first}-{last}: {line}");
        }
    }
}

#[test]
fn a_lost_page_of_the_index_is_written_off_with_its_blocks() {
    let mut shard = paging::shard(Rules::NEWEST, 5);
    shard.evict();
    let page = shard.parts.keys().find(|key| streams::page_of_part(key).is_some()).unwrap().clone();
    let length = |shard: &mut Stored| run(shard, "xlen s").parse::<u64>().unwrap();
    let length_before = length(&mut shard);
    // A read of the page would fail to decode this.
    shard.parts.insert(page.clone(), "damaged".into());
    let write_off =
        Command::Shard(ShardCommand::WriteOff(vec![streams::lost_with_part(&page).unwrap()]));
    let Reply::Count(count @ 1..) = shard.apply(NOW, &write_off) else { panic!("nothing lost") };
    shard.reload();
    assert!(!shard.parts.contains_key(&page));
    assert_eq!(length(&mut shard), length_before - count);
    assert_eq!(run(&mut shard, "xtrim s maxlen 0"), (length_before - count).to_string());
}
