//! WATCH: a transaction runs only if the keys it watches are unchanged, whatever happens in
//! between, restarts included.

use base::{Entropy, SeededEntropy};
use bytes::Bytes;
use streams::clock::Outage;
use streams::command::{Command, KeyCommand, ShardCommand, Stamp, Step, Transaction};
use streams::query::Query;
use streams::reply::{Entry, Reply};

use super::random::Script;
use super::script::command;
use super::sequences::Step as Done;
use super::stored::Stored;

fn key() -> Bytes {
    Bytes::from_static(b"s")
}

/// Everything that queries report about the key, except producers' ids: these change with time,
/// without a command.
fn contents(shard: &Stored, stamp: Stamp) -> [Reply<Entry>; 2] {
    let full = Query::StreamFull { key: key(), count: 0 };
    let time = Query::Lifetime { key: key(), absolute: true, in_ms: true };
    let mut description = shard.answer(stamp, &full);
    if let Reply::StreamFull(info) = &mut description {
        info.summary.idempotence = None;
    }
    [description, shard.answer(stamp, &time)]
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_transaction_runs_only_if_the_keys_it_watches_are_unchanged() {
    let random = SeededEntropy::new(3);
    let mut ran = 0;
    let mut failed = 0;
    let mut spared = 0;
    for seed in 0..150 {
        let mut shard = Stored::default();
        let mut watched = None;
        for step in Script::new(seed).steps() {
            let Done::Command(now_ms, command) = step else { continue };
            let stamp = Stamp { now_ms };
            let names = command.keys().any(|named| *named == key())
                || command == Command::Shard(ShardCommand::Flush);
            let flushes = matches!(&command, Command::Transaction(it)
                if it.steps.contains(&Step::Command(Command::Shard(ShardCommand::Flush))));
            shard.apply(stamp, &command);
            if random.below(4) == 0 {
                shard.reload();
            }
            let Some((number, before, mut touched)) = watched.take() else {
                let watch = Command::Key(KeyCommand::Watch { keys: vec![key()] });
                let Reply::Watched(numbers) = shard.apply(stamp, &watch) else { panic!() };
                watched = Some((numbers[0], contents(&shard, stamp), false));
                continue;
            };
            touched |= names || flushes;
            if random.below(3) > 0 {
                watched = Some((number, before, touched));
                continue;
            }
            let now = contents(&shard, stamp);
            let transaction = Transaction { watched: vec![(key(), number)], steps: Vec::new() };
            match shard.apply(stamp, &Command::Transaction(transaction)) {
                Reply::Nil => {
                    let expired = before[1] != now[1];
                    assert!(touched || expired, "seed {seed}: no command changed the key");
                    failed += 1;
                }
                _ => {
                    assert_eq!(now, before, "seed {seed}");
                    ran += 1;
                    spared += u32::from(!touched);
                }
            }
        }
    }
    assert!(ran > 50 && failed > 50 && spared > 20, "{ran} {failed} {spared}");
}

#[test]
fn an_outage_aborts_no_transaction_whatever_command_follows_it() {
    for next in ["xadd other * f v", "del missing"] {
        let mut shard = Stored::default();
        let stamp = Stamp { now_ms: 1 };
        for line in ["ensure s g 0 ackwait 20", "xadd s * f v", "fetch s g ann 1"] {
            shard.apply(stamp, &command(line));
        }
        let watched = shard.apply(stamp, &command("watch s"));
        shard.state.note_outage(Outage { from_ms: 1, until_ms: 1 + Outage::MS_MIN });
        shard.apply(stamp, &command(next));
        assert_eq!(shard.apply(stamp, &command("watch s")), watched, "{next}");
    }
}
