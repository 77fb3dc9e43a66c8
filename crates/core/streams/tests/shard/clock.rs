//! Lowering a shard clock that has run ahead. `scripts/clock_ahead.txt` has what becomes of each time.

use streams::Rules;
use streams::command::{Command, KeyCommand, ShardCommand, Stamp};
use streams::error::Refusal;
use streams::reply::{Entry, Reply};

use crate::script::{Request, Words, command};
use crate::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1_700_000_000_000 };
const AHEAD: Stamp = Stamp { now_ms: 1_800_000_000_000 };
const SECOND_LATER: Stamp = Stamp { now_ms: NOW.now_ms + 1000 };

fn whole_shard() -> Stored {
    Stored::default()
}

/// Gives a stream this many pending entries, by the wrong clock.
fn deliver(shard: &mut Stored, key: &str, count: usize) {
    for _ in 0..count {
        shard.apply(AHEAD, &command(&format!("xadd {key} * f v")));
    }
    shard.apply(AHEAD, &command(&format!("xgroup create {key} g 0")));
    shard.apply(AHEAD, &command(&format!("xreadgroup group g ann count {count} streams {key} >")));
}

/// The pending entries that have been idle for a second, a second after [`NOW`].
fn idle_count(shard: &mut Stored, key: &str) -> usize {
    let line = format!("xpending {key} g idle 1000 - + 10000");
    let Request::Query(query) = Words::new(&line).request() else { panic!("a query") };
    let Reply::Pending(idle) = shard.load_and_answer(SECOND_LATER, &query) else { panic!("{key}") };
    idle.len()
}

fn restore(shard: &mut Stored, from: &mut Stored) -> Reply<Entry> {
    let restore =
        |piece| shard.apply(NOW, &Command::Key(KeyCommand::Restore { attempt: 1, piece }));
    from.export().into_iter().map(restore).reduce(|_, last| last).unwrap()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn clamping_takes_bounded_steps_that_miss_no_stream_whatever_is_evicted_renamed_or_copied() {
    let keys = Vec::from_iter((0..150).map(|number| format!("s{number}")));
    let mut shards = [whole_shard(), whole_shard()];
    for shard in &mut shards {
        deliver(shard, "large", 5000);
        keys.iter().for_each(|key| deliver(shard, key, 1));
        shard.apply(NOW, &Command::Shard(ShardCommand::LowerClock));
    }
    let [in_memory, evicted] = &mut shards;
    let mut steps = 0;
    while in_memory.state.is_clamping() {
        let mut commands = vec![Command::Shard(ShardCommand::ClampTimes)];
        if steps == 3 {
            commands.extend(["rename s149 a", "copy s148 b"].map(command));
        }
        for command in commands {
            evicted.reload();
            evicted.evict_streams();
            assert_eq!(in_memory.apply(NOW, &command), evicted.apply(NOW, &command));
            assert_eq!(in_memory.state.hash(), evicted.state.hash());
        }
        steps += 1;
    }
    assert_eq!(steps, 5);
    assert_eq!(idle_count(evicted, "large"), 5000);
    for key in keys[..149].iter().map(String::as_str).chain(["a", "b"]) {
        assert_eq!(idle_count(evicted, key), 1, "{key}");
    }
}

#[test]
fn a_backup_from_a_shard_that_was_ahead_brings_no_delivery_in_the_future() {
    let mut ahead = whole_shard();
    deliver(&mut ahead, "s", 3);
    let mut right = whole_shard();
    restore(&mut right, &mut ahead);
    assert_eq!(idle_count(&mut right, "s"), 3);
}

#[test]
fn a_shard_that_is_ahead_restores_no_key_that_it_would_expire_too_early() {
    let mut right = whole_shard();
    for line in ["xadd s * f v", "pexpire s 60000"] {
        right.apply(NOW, &command(line));
    }
    let mut ahead = whole_shard();
    ahead.apply(AHEAD, &Command::Shard(ShardCommand::ExpireDue));
    assert_eq!(restore(&mut ahead, &mut right), Reply::Refused(Refusal::ClockAhead));
    ahead.apply(NOW, &Command::Shard(ShardCommand::LowerClock));
    assert_eq!(restore(&mut ahead, &mut right), Reply::Count(1));
}

#[test]
fn earlier_rules_refuse_no_expiry() {
    let mut shard = Stored::under(Rules::V12);
    shard.apply(AHEAD, &command("xadd s * f v"));
    assert_eq!(shard.apply(NOW, &command("pexpireat s 1700000090000")), Reply::Count(1));
}
