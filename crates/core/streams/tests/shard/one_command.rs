//! What one command may copy and rewrite, and what it pays for that.

use streams::command::Stamp;
use streams::error::Refusal;
use streams::limits::{HANDLED_ITEM_BYTES, PAGE_BLOCKS, REWRITTEN_PAGE_ITEMS};
use streams::policy::Redriven;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{Budgets, NoBlocks};

use crate::script::{command, shown};
use crate::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1 };

fn run(shard: &mut Stored, line: &str) -> Reply<Entry> {
    shard.apply(NOW, &command(line))
}

fn listed(numbers: impl Iterator<Item = u64>, each: impl Fn(u64) -> String) -> String {
    Vec::from_iter(numbers.map(each)).join(" ")
}

/// A queue whose jobs are all pending, each with the number of its id as its token.
fn queue(policy: &str, count: u64, entry_bytes: usize, budgets: Budgets) -> Stored {
    let mut shard = Stored::default();
    shard.state = shard.state.with_budgets(budgets);
    run(&mut shard, &format!("ensure s g 0 {policy}"));
    for ms in 1..=count {
        run(&mut shard, &format!("xadd s {ms} f {}", "x".repeat(entry_bytes)));
    }
    run(&mut shard, &format!("fetch s g ann {count}"));
    shard
}

fn length_of(shard: &Stored, key: &'static str) -> Reply<Entry> {
    shard.answer(NOW, &Query::Length { key: key.into() })
}

/// Ten pending jobs. A command may copy three of them.
fn queue_of_large_jobs() -> Stored {
    queue(
        "maxdeliver 1 deadletter {s}d",
        10,
        5000,
        Budgets { letters_bytes: 12_000, ..Budgets::default() },
    )
}

fn finish_upkeep(shard: &mut Stored) {
    while let commands @ [_, ..] = &shard.search_upkeep(NOW)[..] {
        commands.iter().for_each(|command| drop(shard.apply(NOW, command)));
    }
}

#[test]
fn the_leader_makes_the_dead_letters_that_one_command_may_not_copy() {
    let ids = listed(1..=10, |ms| ms.to_string());
    let all_done = format!("[{}]", ["Done"; 10].join(", "));
    for (line, reply) in [
        (format!("xnack s g fatal {ids}"), "10"),
        (format!("xnack s g fail {ids}"), "10"),
        (format!("settle s g {}", listed(1..=10, |ms| format!("{ms} {ms} dead bad"))), &all_done),
        (
            format!("multi {}", listed(1..=10, |ms| format!("; xnack s g fatal {ms}"))),
            "(1 | 1 | 1 | 1 | 1 | 1 | 1 | 1 | 1 | 1)",
        ),
    ] {
        let mut shard = queue_of_large_jobs();
        assert_eq!(shown(&run(&mut shard, &line)), reply);
        assert_eq!(length_of(&shard, "{s}d"), Reply::Count(3), "{line}");
        finish_upkeep(&mut shard);
        assert_eq!(length_of(&shard, "{s}d"), Reply::Count(10), "{line}");
    }
}

#[test]
fn a_redrive_appends_no_more_than_one_command_may_copy() {
    let mut shard = queue_of_large_jobs();
    run(&mut shard, &format!("xnack s g fatal {}", listed(1..=10, |ms| ms.to_string())));
    finish_upkeep(&mut shard);
    run(&mut shard, "xtrim s maxlen 0");
    let letters = listed(0..10, |seq| format!("1-{seq}"));
    let refusal = run(&mut shard, &format!("xredrive {{s}}d addmissing {letters}"));
    assert_eq!(refusal, Reply::Refused(Refusal::RedriveTooLarge));
    assert_eq!(length_of(&shard, "s"), Reply::Count(0));

    let reply = run(&mut shard, "redrive {s}d - + addmissing");
    assert!(matches!(reply, Reply::Redriven(Redriven { done: 3, rest: Some(_), .. })), "{reply:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_transaction_that_walks_through_a_group_again_and_again_is_refused_whole() {
    let budgets = Budgets { repeated_items: 100, ..Budgets::default() };
    let shard = queue("ackwait 1000", 2000, 1, budgets);
    for step in [
        "xgroup setpolicy s g ackwait 9 orderby f",
        "xgroup setid s g 0",
        "xsetid s 2000",
        "xautoclaim s g bob 5000 0 1000",
        "xpending s g idle 5000 - + 1",
        "xtrim s maxlen 0 acked",
    ] {
        let times =
            |count| format!("multi ; xadd {{s}}t * f v {}", format!("; {step} ").repeat(count));
        let mut shard = shard.clone();
        let hash = shard.state.hash();
        assert_eq!(run(&mut shard, &times(20)), Reply::Refused(Refusal::TooMuchWork), "{step}");
        assert_eq!(shard.state.hash(), hash);
        assert!(matches!(run(&mut shard, &times(1)), Reply::Transaction(_)), "{step}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn rebuilding_a_group_that_has_grown_in_the_same_transaction_has_a_limit() {
    let budgets = Budgets { repeated_items: 100, ..Budgets::default() };
    let mut shard = queue("ackwait 1000", 2000, 1, budgets);
    let rebuilds = "; xgroup setpolicy s new ackwait 9 ".repeat(20);
    let line =
        format!("multi ; xgroup create s new 0 ; xreadgroup group new ann streams s > {rebuilds}");
    let reply = shown(&run(&mut shard, &line));
    assert!(reply.contains("TooMuchWork"), "{reply}");
}

/// Every hundredth job is still pending, so each is in another page of outcomes.
fn queue_with_late_jobs(budgets: Budgets) -> Stored {
    let mut shard = queue("keepoutcomes 60000", 12_000, 1, budgets);
    for hundred in 0..120 {
        run(
            &mut shard,
            &format!("xack s g {}", listed(2..=100, |ms| (hundred * 100 + ms).to_string())),
        );
    }
    shard
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn each_page_that_a_command_rewrites_counts_as_work() {
    let mut shard = queue_with_late_jobs(Budgets::default());
    let late = command(&format!("xack s g {}", listed(0..20, |it| (it * 300 + 1).to_string())));
    let work_bytes = shard.state.apply(&NoBlocks, NOW, &late).unwrap().work_bytes;
    assert!(work_bytes >= 20 * REWRITTEN_PAGE_ITEMS * HANDLED_ITEM_BYTES, "{work_bytes}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_transaction_that_rewrites_too_many_pages_is_refused_whole_but_may_rewrite_one_again_and_again()
{
    let mut shard =
        queue_with_late_jobs(Budgets { transaction_reply_bytes: 100_000, ..Budgets::default() });
    let hash = shard.state.hash();
    let late = format!("multi {}", listed(0..120, |it| format!("; xack s g {}", it * 100 + 1)));
    assert_eq!(run(&mut shard, &late), Reply::Refused(Refusal::TooMuchWork));
    assert_eq!(shard.state.hash(), hash);

    let schedules =
        format!("multi {}", listed(0..500, |it| format!("; xschedule s in 5 name n{it} f v")));
    let Reply::Transaction(replies) = run(&mut shard, &schedules) else { panic!() };
    assert!(replies.iter().all(|it| !matches!(it, Reply::Refused(_))));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn deletions_that_would_unfold_too_many_pages_are_refused_whole() {
    let mut shard = Stored::default();
    shard.state = shard.state.with_budgets(Budgets { deletion_pages: 3, ..Budgets::default() });
    run(&mut shard, "set 1 entries 1");
    run(&mut shard, "ensure s g 0 ackwait 5");
    (1..=5 * PAGE_BLOCKS).for_each(|ms| drop(run(&mut shard, &format!("xadd s {ms} f v"))));
    let mut folded = shard.clone();
    folded.evict();
    let spread = |each: fn(u64) -> String| listed((0..4).map(|page| page * PAGE_BLOCKS + 9), each);
    let ids = spread(|ms| ms.to_string());
    let transaction = format!("multi {}", spread(|ms| format!("; xdel s {ms}")));
    for mut shard in [shard, folded] {
        for line in [&format!("xdel s {ids}"), &format!("xackdel s g {ids}"), &transaction] {
            assert_eq!(run(&mut shard, line), Reply::Refused(Refusal::DeletionTooWide), "{line}");
        }
        let neighbours = listed(1..=3 * PAGE_BLOCKS, |ms| ms.to_string());
        assert_eq!(run(&mut shard, &format!("xdel s {neighbours}")), Reply::Count(3 * PAGE_BLOCKS));
    }
}
