//! Scripts in the state machine, with the syntax of the text scripts as their dialect.

use ::script::Value;
use base::{Entropy, NodeId, SeededEntropy};
use bytes::Bytes;
use streams::command::{Command, Stamp, Step};
use streams::error::{Fault, Refusal};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::restriction::Restriction;
use streams::scripting::{Edition, Effect, Item, KeyScope, Message, Script, ScriptRefusal};
use streams::{Applied, Call, Dialect, NoBlocks, Rules};

use crate::script::{Request, Words, command, shown};
use crate::stored::{Stored, new_state};

const NOW: Stamp = Stamp { now_ms: 1_000 };

/// A dialect for tests. It joins the arguments of `redis.call` with spaces, runs them as a line of a text
/// script, and returns the reply as text. Only `redis.call('publish', channel)` is not such a line.
pub(crate) struct Lines;

impl Dialect for Lines {
    fn parse(&self, words: &[Bytes], _: &Script, _: Stamp) -> Call {
        if words[0] == "publish" {
            let channel = words[1].clone();
            return Call::Publish(Message { is_sharded: false, channel, payload: Bytes::new() });
        }
        let line = String::from_utf8(words.join(&b' ')).unwrap();
        Call::Step(Box::new(match Words::new(&line).request() {
            Request::Query(query) => Step::Query(query),
            Request::Command(command) => Step::Command(command),
        }))
    }

    fn path_of(&self, name: &[u8], _: Option<&Bytes>, _: Edition) -> Option<String> {
        String::from_utf8(name.to_vec()).ok()
    }

    fn removes(&self, path: &str) -> bool {
        matches!(path, "xack" | "xdel" | "del")
    }

    fn value_of(&self, reply: &Reply<Entry>) -> Value {
        let text = shown(reply).into();
        if matches!(reply, Reply::Refused(it) if it.is_failed_condition()) {
            Value::Error(text)
        } else {
            Value::Bulk(text)
        }
    }
}

pub(crate) fn script(text: &str) -> Script {
    Script {
        program: ::script::compile(text.as_bytes()).unwrap().encode(),
        keys: vec!["s".into(), "t".into()],
        args: Vec::new(),
        effect: Effect::Grows,
        entry_bytes_max: u64::MAX,
        edition: Edition::Second,
        scope: KeyScope::Declared,
        grants: None,
        channels: None,
    }
}

fn run(shard: &mut Stored, script: Script) -> Applied {
    let mut state = std::mem::take(&mut shard.state);
    let applied =
        state.apply_with(Some(&Lines), None, shard, NOW, &Command::Script(script)).unwrap();
    shard.state = state;
    applied
}

#[test]
fn a_script_does_what_its_commands_do_whether_or_not_its_streams_are_evicted() {
    let mut plain = Stored::default();
    for ms in 1..=300 {
        plain.apply(NOW, &command(&format!("xadd s {ms}-0 f v")));
    }
    plain.apply(NOW, &command("xadd t 1-0 f v"));
    let mut evicted = plain.clone();
    evicted.evict_streams();
    assert_eq!(evicted.state.evicted_count(), 2);

    let applied = run(
        &mut evicted,
        script(
            "local first = redis.call('xrange s - + count 2')
             redis.call('del s')
             redis.call('xadd t 2-0 f v')
             return first",
        ),
    );
    let Request::Query(range) = Words::new("xrange s - + count 2").request() else { panic!() };
    let first = plain.answer(NOW, &range);
    let (_, mut events) = plain.apply_with_events(NOW, &command("del s"));
    events.extend(plain.apply_with_events(NOW, &command("xadd t 2-0 f v")).1);
    assert_eq!(applied.reply, Reply::Script(vec![Item::Text(shown(&first).into())]));
    assert_eq!(applied.events, events);
    assert_eq!(evicted.state.hash(), plain.state.hash());
}

#[test]
fn an_acknowledgement_is_undone_when_its_script_runs_out_of_steps() {
    let mut shard = Stored::default();
    for line in ["ensure s g 0", "xadd s 1 f v", "xreadgroup group g ann streams s >"] {
        shard.apply(NOW, &command(line));
    }
    let endless = script("redis.call('xack', 's g 1') while true do end");
    assert!(matches!(run(&mut shard, endless).reply, Reply::Refused(_)));
    assert_eq!(shard.apply(NOW, &command("xack s g 1")), Reply::Count(1));
}

#[test]
fn a_script_that_was_admitted_to_a_full_disk_adds_nothing() {
    let mut shard = Stored::default();
    let adding = script("redis.call('xadd s * f v')");
    run(&mut shard, Script { effect: Effect::Changes, ..adding });
    assert_eq!(shard.state.keys_count(), 0);
}

/// A command that was meant for the shard before a split is refused without being applied. If it
/// were charged for an earlier one, a replica that has just restarted would end its run elsewhere.
#[test]
fn the_cost_of_a_script_is_charged_to_no_later_command() {
    let mut shard = Stored::default();
    assert!(run(&mut shard, script("redis.call('xadd s * f v')")).cost_bytes > 0);
    assert_eq!(shard.state.refuse_outdated().cost_bytes, 0);
}

#[test]
fn matching_a_channel_against_the_patterns_of_a_user_is_charged() {
    let channel_bytes = 1000;
    let cost_with = |patterns_count| {
        let channels = Some(vec![Bytes::from_static(b"*x"); patterns_count]);
        let args = vec![vec![b'c'; channel_bytes].into()];
        let mut shard = Stored::default();
        run(&mut shard, Script { channels, args, ..script("redis.call('publish', ARGV[1])") })
            .cost_bytes
    };
    assert!(cost_with(11) >= cost_with(1) + 10 * channel_bytes as u64);
}

#[test]
fn a_program_that_does_not_decode_is_refused_and_stops_no_replica() {
    let damaged = Script { program: Bytes::from_static(&[0xff; 9]), ..script("return 1") };
    let refused = Reply::Refused(Refusal::Script(ScriptRefusal::Undecodable));
    assert_eq!(run(&mut Stored::default(), damaged).reply, refused);
}

#[test]
fn a_replica_without_a_dialect_stops_instead_of_skipping_a_script() {
    let applied = new_state().apply(&NoBlocks, NOW, &Command::Script(script("return 1")));
    assert_eq!(applied, Err(Fault::DialectMissing));
}

/// Nodes of format 11 can't decode it, and all replicas must agree.
#[test]
fn a_script_of_the_first_edition_does_not_run_a_newer_program() {
    let newer = Script { edition: Edition::First, ..script("return cjson.encode(1)") };
    let reply = run(&mut Stored::default(), newer).reply;
    assert_eq!(reply, Reply::Refused(Refusal::Script(ScriptRefusal::Undecodable)));
}

/// A script without declared keys that calls each line, and returns their replies.
fn undeclared(lines: &[impl AsRef<str>]) -> Script {
    let calls = Vec::from_iter(lines.iter().map(|it| format!("redis.call('{}')", it.as_ref())));
    let text = format!("return {{{}}}", calls.join(", "));
    Script { keys: Vec::new(), scope: KeyScope::Shard, edition: Edition::Fifth, ..script(&text) }
}

#[test]
fn replicas_that_have_evicted_different_undeclared_keys_agree() {
    let forms =
        ["xadd K * f v", "xrange K - +", "xlen K", "del K", "xtrim K maxlen 1", "xadd full * f v"];
    let keys = ["a", "b", "c", "expired"];
    let mut loaded = Stored::under(Rules::V15);
    let lines = keys.map(|key| format!("xadd {key} * f v"));
    for line in lines.iter().map(String::as_str).chain([
        "pexpireat expired 900",
        "ensure full g 0 maxbacklog 1",
        "xadd full * f v",
    ]) {
        loaded.apply(Stamp { now_ms: 5 }, &command(line));
    }
    for seed in 0..200 {
        let entropy = SeededEntropy::new(seed);
        let one_of = |all: &[&'static str]| all[entropy.below(all.len() as u64) as usize];
        let mut evicted = loaded.clone();
        evicted.evict_streams();
        assert!(evicted.state.evicted_count() >= 3);
        // The first call sets a savepoint, so that a full backlog undoes the others.
        let mut lines = vec!["xlen full".to_owned()];
        lines.extend((0..5).map(|_| one_of(&forms).replace('K', one_of(&keys))));
        let [one, other] = [loaded.clone(), evicted].map(|mut shard| {
            let applied = run(&mut shard, undeclared(&lines));
            (applied, shard.state.hash())
        });
        assert_eq!(one, other, "{lines:?}");
        let is_refused = matches!(one.0.reply, Reply::Refused(Refusal::BacklogFull { .. }));
        assert_eq!(is_refused, lines.iter().any(|it| it.starts_with("xadd full")), "{lines:?}");
    }
}

#[test]
fn an_undeclared_key_does_not_grow_while_memory_is_short() {
    let mut shard = Stored::under(Rules::V15);
    let restriction = Some(Restriction { admits_groups: false, ..Restriction::none(NodeId(2)) });
    let script = Command::Script(undeclared(&["xadd a * f v"]));
    let reply =
        shard.state.apply_with(Some(&Lines), restriction, &NoBlocks, NOW, &script).unwrap().reply;
    assert_eq!(reply, Reply::Refused(Refusal::OutOfMemory(NodeId(2))));
    assert_eq!((shard.state.keys_count(), shard.state.counters().cross_slot_uses), (0, 1));
}

#[test]
fn a_script_is_undone_however_many_jobs_and_request_ids_its_stream_has() {
    for policy in ["keepoutcomes 9000", "orderby k", "fairby k"] {
        let mut shard = Stored::default();
        shard.apply(NOW, &command(&format!("ensure s g 0 ackwait 9000 {policy}")));
        for number in 1..=2500 {
            shard.apply(
                NOW,
                &command(&format!("xadd s idmp p{number} 1 {number} k {}", number % 1200)),
            );
        }
        shard.apply(NOW, &command("xreadgroup group g ann count 2200 streams s >"));
        let before = shard.state.hash();
        let failing = script(
            "redis.call('xack', 's g 1 700')
             redis.call('xadd s idmp q 1 3000 k 1')
             redis.call('xreadgroup group g bob count 5 streams s >')
             redis.call('xadd s iflast 0 * k 1')",
        );
        assert!(matches!(run(&mut shard, failing).reply, Reply::Refused(_)), "{policy}");
        assert_eq!(shard.state.hash(), before, "{policy}");
        assert_eq!(shard.apply(NOW, &command("xack s g 1 700")), Reply::Count(2), "{policy}");
    }
}

#[test]
fn a_failed_condition_undoes_a_script_unless_the_script_catches_it() {
    for (call, length) in [("call", 1), ("pcall", 0)] {
        let mut shard = Stored::default();
        shard.apply(NOW, &command("xadd a 1 f v"));
        let text =
            format!("redis.call('xdel', 'a 1') return redis.{call}('xadd a iflast 0 * f v')");
        run(&mut shard, Script { keys: vec!["a".into()], ..script(&text) });
        let query = Query::Length { key: "a".into() };
        assert_eq!(shard.load_and_answer(NOW, &query), Reply::Count(length), "{call}");
    }
}

#[test]
fn a_confined_script_is_undone_at_an_undeclared_key() {
    let mut shard = Stored::under(Rules::V15);
    let mut command = Command::Script(Script {
        keys: vec!["a".into()],
        ..undeclared(&["xadd a * f v", "xlen b"])
    });
    command.confine_scripts();
    let Command::Script(confined) = command else { unreachable!() };
    assert!(matches!(run(&mut shard, confined).reply, Reply::Refused(it) if it.is_limit()));
    assert_eq!(shard.state.keys_count(), 0);
}
