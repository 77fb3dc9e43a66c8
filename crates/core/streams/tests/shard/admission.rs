//! What a shard refuses while a node is short of memory, and that workers can still drain it.

use base::NodeId;
use streams::command::{AddAll, AddMulti, Command, GroupCommand, Stamp, Step, Transaction};
use streams::controls::ObstacleKind;
use streams::error::Refusal;
use streams::memory::MemoryLevel::{self, Full, HalfReserve, Low, Overdrawn, Short};
use streams::memory::NodeMemory;
use streams::reply::{Entry, Reply};
use streams::{Headroom, Texts};

use crate::joined_appends::joined;
use crate::script::{Request, Words, command, shown};
use crate::scripting::{Lines, script};
use crate::stored::Stored;

pub(crate) const NOW: Stamp = Stamp { now_ms: 1000 };
const LIMIT_BYTES: u64 = 100 << 20;
pub(crate) const REFUSED: Reply<Entry> = Reply::Refused(Refusal::OutOfMemory(NodeId(2)));

/// A shard whose largest key is `s`, with 3,000 entries of which the consumer `hoarder` has read 1,500.
fn shard(policy: &str) -> Stored {
    let mut shard = Stored::default();
    let appends = (1..=3000).map(|ms| format!("xadd s {ms} k {}", ms % 2000));
    let ensure = format!("ensure s g 0 {policy}");
    let others = [
        &ensure,
        "xreadgroup group g hoarder count 1500 streams s >",
        "xadd s idmp p known * k 1",
        "xschedule s every 60000 name tick f v",
        "xadd t idmp p known * f v",
        "xgroup create t g 0",
        "incr counter",
    ];
    appends
        .chain(others.map(str::to_owned))
        .for_each(|line| drop(shard.apply(NOW, &command(&line))));
    shard
}

pub(crate) fn headroom(shard: &Stored, level: MemoryLevel) -> Headroom {
    let footprint = shard.state.footprint();
    let memory = NodeMemory {
        held_bytes: LIMIT_BYTES / 100 * level.percent(),
        limit_bytes: LIMIT_BYTES,
        main_kind: footprint.main_kind(),
        large_key_bytes: shard.state.key_sizes().size_holding(footprint.lasting() / 2) as u64,
    };
    Headroom { node: NodeId(2), memory, log_entry_bytes: 1 << 20, is_disk_full: false }
}

/// Judges and applies a command, as a leader does.
pub(crate) fn propose(shard: &mut Stored, headroom: Headroom, command: &Command) -> Reply<Entry> {
    let mut state = std::mem::take(&mut shard.state);
    let restriction = state.judge(command, &headroom).restriction;
    let applied = state.apply_with(Some(&Lines), restriction, shard, NOW, command).unwrap();
    shard.state = state;
    shard.state.resolve(shard, applied.reply).unwrap()
}

pub(crate) fn run(shard: &mut Stored, level: MemoryLevel, line: &str) -> Reply<Entry> {
    propose(shard, headroom(shard, level), &command(line))
}

fn calling(calls: [&str; 2]) -> Command {
    Command::Script(script(&calls.map(|it| format!("redis.call('{it}')")).join(" ")))
}

pub(crate) fn delivered(reply: Reply<Entry>) -> Vec<Entry> {
    match reply {
        Reply::Streams(mut streams) => streams.remove(0).1,
        Reply::Nil => Vec::new(),
        other => panic!("{other:?}"),
    }
}

/// Commands for [`shard`], and the level from which each is refused.
const FIRST_REFUSED: &[(&str, Option<MemoryLevel>)] = &[
    ("xadd new * f v", Some(Short)),
    ("incr new", Some(Short)),
    ("copy t new", Some(Short)),
    ("xgroup create t new 0", Some(Short)),
    ("xadd s * f v", Some(Short)),
    ("xschedule s in 5 f v", Some(Short)),
    ("xclaim s g hoarder 0 2000 force", Some(Short)),
    ("multi ; xadd t * f v ; xadd s * f v", Some(Short)),
    ("xreadgroup group g hoarder count 1 streams s >", Some(Short)),
    ("fetch s g hoarder 1", Some(Short)),
    ("xreadgroup group g restarted count 1 streams s >", Some(HalfReserve)),
    ("xadd t idmp p new * f v", Some(Full)),
    ("xgroup createconsumer t g new", Some(Overdrawn)),
    ("xreadgroup group g hoarder count 1 streams s t > >", Some(Overdrawn)),
    ("multi ; xack s g 1 ; xadd t idmp p new * f v", Some(Overdrawn)),
    ("xretain t keeplen 5", Some(Overdrawn)),
    ("xretain s keeplen 5", None),
    ("xgroup setpolicy t g ackwait 5", Some(Overdrawn)),
    ("xadd s idmp p known * k 1", None),
    ("xadd t idmp p known * f v", None),
    ("xschedule s every 60000 name tick f v", None),
    ("incr counter", None),
    ("xgroup create t g 0 mkstream", None),
    ("ensure s g 0 ackwait 60000", None),
    ("xgroup setpolicy s g ackwait 5", None),
    ("xautoclaim s g restarted 0 0 count 10", None),
    ("xreadgroup group g hoarder count 1 streams s 0", None),
    ("xreadgroup group g hoarder count 1 noack streams s >", None),
    ("multi ; xadd s * f v ; xack s g 1", None),
    ("multi ; xack s g 1 2 ; xaddall s f=v f=w", None),
    ("multi ; xack s g 1 ; xaddall s f=v f=w", Some(Short)),
    ("xack s g 1", None),
    ("xnack s g fail 1", None),
    ("xtrim s maxlen 5", None),
    ("xcfgset s maxsize 1", None),
    ("del s", None),
];

#[test]
fn each_command_is_refused_from_its_level_on_and_then_changes_nothing() {
    let loaded = shard("ackwait 60000");
    let mut evicted = loaded.clone();
    evicted.evict_streams();
    let scripts = [
        (calling(["xtrim t maxlen 0", "xadd s * f v"]), Some(Short)),
        (calling(["xack s g 1", "xadd t * f v"]), Some(Full)),
        (calling(["xlen s", "xreadgroup group g hoarder streams s >"]), Some(HalfReserve)),
        (calling(["xack s g 1", "xdel s 1"]), None),
    ];
    for (command, first_refused) in
        FIRST_REFUSED.iter().map(|(line, level)| (command(line), *level)).chain(scripts)
    {
        for level in [Low, Short, HalfReserve, Full, Overdrawn] {
            for mut shard in [loaded.clone(), evicted.clone()] {
                let is_refused = propose(&mut shard, headroom(&loaded, level), &command) == REFUSED;
                assert_eq!(
                    is_refused,
                    first_refused.is_some_and(|it| level >= it),
                    "{level:?}: {command:?}"
                );
                assert!(!is_refused || shard.state.hash() == loaded.state.hash(), "{command:?}");
            }
        }
    }
}

#[test]
fn an_append_to_several_streams_replaces_what_its_transaction_acknowledges() {
    for (acknowledgement, is_refused) in [("xack s g 1 2", false), ("xack s g 1", true)] {
        let mut shard = shard("ackwait 60000");
        shard.apply(NOW, &command("xadd {s}first * f v"));
        let to = |key: &'static str| AddAll {
            key: key.into(),
            last_id: None,
            producer: None,
            entries: vec![Texts::of(["f", "v"])],
        };
        let appends = Command::AddMulti(AddMulti::new(vec![to("{s}first"), to("s")]).unwrap());
        let steps = [command(acknowledgement), appends].map(Step::Command).into();
        let transaction = Command::Transaction(Transaction { watched: Vec::new(), steps });
        let headroom = headroom(&shard, Overdrawn);
        assert_eq!(propose(&mut shard, headroom, &transaction) == REFUSED, is_refused);
    }
}

#[test]
fn joined_appends_are_refused_one_by_one() {
    let mut shard = shard("ackwait 60000");
    let appends = joined(&["s", "t", "new", "t"].map(Into::into), "v", Vec::new());
    let headroom = headroom(&shard, Short);
    let Reply::Transaction(replies) = propose(&mut shard, headroom, &appends) else { panic!() };
    assert_eq!(Vec::from_iter(replies.iter().map(|it| *it == REFUSED)), [true, false, true, false]);
}

#[test]
fn one_read_takes_in_no_more_than_a_log_entry_should_add() {
    let mut shard = shard("ackwait 60000");
    let headroom = Headroom { log_entry_bytes: 1200 * 200, ..headroom(&shard, Low) };
    assert_eq!(
        delivered(propose(&mut shard, headroom, &command("xreadgroup group g ann streams s >")))
            .len(),
        1200
    );
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_restarted_worker_drains_a_queue_of_any_policy_while_the_node_stays_full() {
    for policy in ["ackwait 60000", "orderby k", "fairby k", "fairby k perkey 1"] {
        let mut shard = shard(policy);
        run(&mut shard, Full, "xgroup delconsumer s g hoarder");
        run(&mut shard, Full, "xgroup createconsumer s g ann");
        let give_back = Command::Group(GroupCommand::Due {
            key: "s".into(),
            group: "g".into(),
            ids: Vec::new(),
        });
        while shard.apply(NOW, &give_back) != Reply::Count(0) {}
        let mut done_count = 0;
        for _ in 0..300 {
            for entry in
                delivered(run(&mut shard, Full, "xreadgroup group g ann count 50 streams s >"))
            {
                assert_eq!(
                    run(&mut shard, Full, &format!("xack s g {}", entry.id)),
                    Reply::Count(1)
                );
                done_count += 1;
            }
        }
        assert_eq!(done_count, 3001, "{policy}");
    }
}

#[test]
fn only_the_script_of_a_worker_goes_on_after_it_has_changed_a_long_pending_list() {
    let mut shard = shard("ackwait 60000");
    run(&mut shard, Low, "xreadgroup group g hoarder streams s >");
    let headroom = headroom(&shard, Full);
    let hash = shard.state.hash();
    assert_eq!(propose(&mut shard, headroom, &calling(["xdel s 1", "xadd t * f v"])), REFUSED);
    assert_eq!(shard.state.hash(), hash);
    assert!(matches!(
        propose(&mut shard, headroom, &calling(["xack s g 1", "xadd t * f v"])),
        Reply::Script(_)
    ));
}

#[test]
fn the_evicted_streams_that_appends_load_are_no_reason_to_refuse_them() {
    let keys = Vec::from_iter((0..100).map(|number| format!("s{number}").into()));
    let appends = joined(&keys, "v", Vec::new());
    let mut shard = Stored::default();
    shard.apply(NOW, &appends);
    shard.evict_streams();
    let memory = NodeMemory { limit_bytes: 30_000, ..NodeMemory::default() };
    let verdict = shard.state.judge(&appends, &Headroom { memory, ..headroom(&shard, Low) });
    assert!(verdict.bytes > memory.limit_bytes);
    assert_eq!(verdict.restriction, None);
}

#[test]
fn a_script_adds_no_consumers_to_a_node_that_consumers_fill() {
    let mut shard = Stored::default();
    shard.apply(NOW, &command("ensure s g 0"));
    for number in 0..3000 {
        shard.apply(NOW, &command(&format!("xgroup createconsumer s g c{number}")));
    }
    let headroom = headroom(&shard, HalfReserve);
    assert_eq!(
        propose(&mut shard, headroom, &calling(["xlen s", "xgroup createconsumer s g new"])),
        REFUSED
    );
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn surplus_request_ids_stop_growing_before_anything_else_is_refused() {
    let mut shard = Stored::default();
    for id in 0..=streams::limits::IDEMPOTENCE_IDS_MAX {
        shard.apply(NOW, &command(&format!("xadd s idmp p {id} * f v")));
    }
    let new_id = "xadd s idmp p new * f v";
    let refused = Reply::Refused(Refusal::TooManyIds(NodeId(2)));
    let mut nearly_short = headroom(&shard, Low);
    nearly_short.memory.held_bytes = LIMIT_BYTES / 100 * 76;
    assert_eq!(propose(&mut shard, nearly_short, &command(new_id)), refused);
    assert_eq!(propose(&mut shard, nearly_short, &calling(["xadd t * f v", new_id])), refused);
    for line in ["xadd s idmp p 0 * f v", "xadd s * f v", "xadd other idmp p new * f v"] {
        assert!(
            matches!(propose(&mut shard, nearly_short, &command(line)), Reply::Added(_)),
            "{line}"
        );
    }
    assert!(matches!(run(&mut shard, Low, new_id), Reply::Added(_)));
}

#[test]
fn while_memory_or_disk_is_full_jobs_end_and_their_outcomes_replace_the_oldest() {
    let mut shard = shard("ackwait 60000 keepoutcomes 60000");
    run(&mut shard, Low, "xack s g 1 2 3");
    assert!(shard.state.obstacles(&shard, NOW).is_empty());
    assert_eq!(run(&mut shard, Short, "xack s g 4"), Reply::Count(1));
    let disk_full = Headroom { is_disk_full: true, ..headroom(&shard, Low) };
    let long = command(&format!("xcomplete s g 5 {}", "r".repeat(500)));
    assert_eq!(propose(&mut shard, disk_full, &long), Reply::Count(1));
    assert_eq!(
        crate::jobs::states(&shard, NOW, "1 2 3 4 5"),
        "[unknown, unknown, done, done, done (dropped)]"
    );
    assert_eq!(shard.state.obstacles(&shard, NOW)[0].kind, ObstacleKind::OutcomesDropped);
}

#[test]
fn a_small_queue_keeps_its_outcomes_for_as_long_as_it_takes_appends() {
    let mut shard = shard("ackwait 60000");
    run(&mut shard, Low, "ensure small g 0 keepoutcomes 60000");
    for ms in 1..=3 {
        for line in [
            format!("xadd small {ms} f v"),
            "fetch small g ann 1".into(),
            format!("xack small g {ms}"),
        ] {
            assert_ne!(run(&mut shard, HalfReserve, &line), REFUSED);
        }
    }
    let Request::Query(query) = Words::new("xstate small g 1 2 3").request() else { panic!() };
    assert_eq!(shown(&shard.answer(NOW, &query)), "[done, done, done]");
}

#[test]
fn while_memory_is_short_a_group_without_outcomes_keeps_those_of_its_last_command() {
    let mut shard = shard("ackwait 60000 keepoutcomes 60000");
    assert_eq!(run(&mut shard, Short, "xack s g 1 2"), Reply::Count(2));
    assert_eq!(crate::jobs::states(&shard, NOW, "1 2"), "[done, done]");
}

#[test]
fn while_memory_is_short_a_retry_of_a_low_level_gets_past_new_jobs_of_a_high_one() {
    let mut shard = shard("ackwait 60000 priorityby p");
    for line in [
        "xadd s * p 5",
        "xadd s * p 5",
        "xreadgroup group g hoarder count 1 streams s >",
        "xnack s g fail 1",
    ] {
        shard.apply(NOW, &command(line));
    }
    let entries =
        delivered(run(&mut shard, Short, "xreadgroup group g hoarder count 5 streams s >"));
    assert_eq!(Vec::from_iter(entries.iter().map(|it| it.id.ms)), [1]);
}
