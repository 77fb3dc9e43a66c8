//! Ranges that exceed one read: the first reply and the rest together are the whole range, or its reader
//! notices.

use base::{Entropy, EntryId, SeededEntropy};
use streams::command::Stamp;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{Budgets, Rules};

use crate::paging;
use crate::script::command;
use crate::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1 };

fn range(start: EntryId, end: EntryId, count: Option<u64>, reverse: bool) -> Query {
    Query::Range { key: "s".into(), start, end, count, reverse, trimmed_up_to: None }
}

fn with_short_reads(mut shard: Stored) -> Stored {
    shard.state = shard.state.with_budgets(Budgets { read_entries: 3, ..Budgets::default() });
    shard
}

/// All entries of a range, beginning with its first reply; `None` if it breaks off.
pub(crate) fn completed(
    shard: &mut Stored,
    stamp: Stamp,
    first: Reply<Entry>,
) -> Option<Reply<Entry>> {
    let Reply::LongRange { mut entries, rest } = first else { return Some(first) };
    let mut rest = *rest;
    while rest.count > 0 {
        let reply = shard.load_and_answer(stamp, &Query::RangeRest(rest.clone()));
        let Reply::Entries(more) = reply else { return None };
        rest = rest.after(more.len() as u64, more.last()?.id)?;
        entries.extend(more);
    }
    Some(Reply::Entries(entries))
}

#[test]
fn the_index_counts_the_rest_of_any_range_with_a_few_fetches() {
    let random = SeededEntropy::new(1);
    let mut whole = paging::shard(Rules::NEWEST, 5);
    let all = whole.answer(NOW, &range(EntryId::MIN, EntryId::MAX, None, false));
    let Reply::Entries(all) = all else { panic!("{all:?}") };
    let any_id = || all[random.below(all.len() as u64) as usize].id;
    for _ in 0..50 {
        whole.apply(NOW, &command(&format!("xdel s {}", any_id())));
    }
    whole.evict();
    whole.evict();
    assert!(whole.pages_count() > 2);
    let mut short = with_short_reads(whole.clone());
    for _ in 0..100 {
        let count = (random.below(2) == 0).then(|| random.below(all.len() as u64 / 2));
        let query = range(any_id(), any_id(), count, random.below(2) == 0);
        assert!(short.blocks_read_by_query(NOW, &query) <= 5, "{query:?}");
        let first = short.answer(NOW, &query);
        assert_eq!(completed(&mut short, NOW, first), Some(whole.answer(NOW, &query)), "{query:?}");
    }
}

#[test]
fn a_long_range_breaks_off_only_if_its_unread_entries_change() {
    let fill = |shard: &mut Stored| {
        (1..=10).for_each(|ms| drop(shard.apply(NOW, &command(&format!("xadd s {ms}-0 f v")))));
    };
    for (line, is_complete) in [
        ("xadd s 11-0 f v", true),
        ("xdel s 2-0 9-0", true),
        ("xdel s 5-0", false),
        ("xdel s 8-0", false),
        ("del s", false),
    ] {
        let mut shard = with_short_reads(Stored::default());
        fill(&mut shard);
        let first = shard.answer(NOW, &range(EntryId::MIN, EntryId::MAX, Some(8), false));
        let expected = completed(&mut shard, NOW, first.clone()).unwrap();
        shard.apply(NOW, &command(line));
        // After DEL, this makes another stream with the same ids.
        fill(&mut shard);
        assert_eq!(completed(&mut shard, NOW, first), is_complete.then_some(expected), "{line}");
    }
}
