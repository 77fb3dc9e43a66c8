//! Strings: their limits, and that saving and loading changes nothing. The server's scripts compare
//! the replies with those of Redis.

use base::{Entropy, SeededEntropy};
use bytes::Bytes;
use streams::command::{Command, Stamp};
use streams::error::{Refusal, StringRefusal};
use streams::limits::{STRING_BYTES_MAX, STRING_OVERHEAD_BYTES, STRINGS_BYTES_MAX};
use streams::reply::{Entry, Reply};
use streams::string::StringCommand;

use super::samples;
use super::script::command;
use super::stored::Stored;

const FULL: Reply<Entry> = Reply::Refused(Refusal::String(StringRefusal::Full));

fn append(shard: &mut Stored, key: &str, bytes: usize) -> Reply<Entry> {
    let key = Bytes::from(key.to_owned());
    let suffix = vec![b'v'; bytes].into();
    shard.apply(Stamp::default(), &Command::String(StringCommand::Append { key, suffix }))
}

/// Fills a shard without strings exactly to its limit, with the keys `000`, `001` and so on.
fn fill(shard: &mut Stored) {
    let bytes = STRING_BYTES_MAX - STRING_OVERHEAD_BYTES - 3;
    for key in 0..STRINGS_BYTES_MAX / STRING_BYTES_MAX {
        assert_eq!(append(shard, &format!("{key:03}"), bytes), Reply::Count(bytes as u64));
    }
    assert_eq!(append(shard, "000", 1), FULL);
}

#[test]
fn a_string_does_not_grow_beyond_its_limit() {
    let mut shard = Stored::default();
    let longest = Reply::Count(STRING_BYTES_MAX as u64);
    assert_eq!(append(&mut shard, "a", STRING_BYTES_MAX), longest);
    assert_eq!(append(&mut shard, "a", 1), Reply::Refused(Refusal::String(StringRefusal::TooLong)));
    assert_eq!(append(&mut shard, "a", 0), longest);
}

#[test]
fn a_full_shard_refuses_only_commands_that_need_more_room() {
    let mut shard = Stored::default();
    fill(&mut shard);
    shard.reload();
    for (line, reply) in [
        ("copy 000 new", FULL),
        ("rename 000 longer", FULL),
        ("rename 000 new", Reply::Ok),
        ("copy 001 002 replace", Reply::Count(1)),
        ("xgroup create s g 0 mkstream", Reply::Ok),
        ("del 001", Reply::Count(1)),
        ("copy new 001", Reply::Count(1)),
    ] {
        assert_eq!(shard.apply(Stamp::default(), &command(line)), reply, "{line}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn random_commands_survive_saving_and_loading_and_leak_no_room() {
    let others = [
        "rename a long",
        "rename long b",
        "copy b a replace",
        "del a b",
        "xadd long * f v",
        "watch a",
        "persist a",
        "tick",
    ];
    let commands = [samples::strings::commands(), others.map(command).into()].concat();
    let random = SeededEntropy::new(1);
    let queries = samples::strings::queries();
    let mut alone = Stored::default();
    let mut loaded = Stored::default();
    for step in 0..20_000 {
        let stamp = Stamp { now_ms: 100 * step };
        let command = &commands[random.below(commands.len() as u64) as usize];
        assert_eq!(alone.apply(stamp, command), loaded.apply(stamp, command), "{command:?}");
        match random.below(6) {
            0 | 1 => loaded.reload(),
            2 => loaded.evict_streams(),
            _ => {}
        }
        assert_eq!(alone.state.hash(), loaded.state.hash(), "{command:?}");
        for query in &queries {
            assert_eq!(alone.answer(stamp, query), loaded.load_and_answer(stamp, query));
        }
    }
    alone.apply(Stamp::default(), &command("del a b long"));
    fill(&mut alone);
}
