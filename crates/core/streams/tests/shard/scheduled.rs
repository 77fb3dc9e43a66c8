//! Scheduled entries: what they cost, how the leader finds them, and what becomes of them in
//! transactions, splits and backups.

mod sequences;

use base::{Entropy, SeededEntropy, SlotId};
use bytes::Bytes;
use streams::command::{
    Command, KeyCommand, ScheduleCommand, ShardCommand, Stamp, Step, Transaction,
};
use streams::error::Refusal;
use streams::limits::{
    SCHEDULED_NAME_BYTES_MAX, SCHEDULED_PAGE_BYTES_MAX, SCHEDULED_STEP_BYTES,
    SCHEDULED_STEP_ENTRIES_MAX,
};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::restore::Piece;
use streams::schedule::{Naming, Schedule, ScheduledPage, When};
use streams::split::SplitStep;
use streams::string::StringCommand;
use streams::{FetchForecast, Need, NoBlocks, State, Texts};

use crate::paging::{bytes_of, start};
use crate::script::command;
use crate::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1000 };
const DUE: Stamp = Stamp { now_ms: 5000 };
const END: Stamp = Stamp { now_ms: 1 << 30 };

fn new_shard() -> Stored {
    Stored::default()
}

fn schedule(key: &str, due_ms: u64, naming: Naming, value_bytes: usize) -> Command {
    let fields = Texts::of(["f", &"v".repeat(value_bytes)]);
    let key = Bytes::from(key.to_owned());
    Command::Schedule(ScheduleCommand::Add(Schedule {
        key,
        when: When::AtMs(due_ms),
        naming,
        no_overlap: false,
        fields,
    }))
}

fn named(number: u64) -> Naming {
    Naming::Given(format!("order:{number:016x}").into())
}

/// Schedules entries with random names, at random times from [`DUE`] on.
fn fill(shard: &mut Stored, key: &str, count: u64, value_bytes: usize) {
    let random = SeededEntropy::new(count);
    for _ in 0..count {
        let due_ms = DUE.now_ms + random.below(1_000_000);
        shard.apply(NOW, &schedule(key, due_ms, named(random.below(u64::MAX)), value_bytes));
    }
}

fn list(key: &str, count: u64) -> Query {
    Query::Scheduled { key: Bytes::from(key.to_owned()), after: None, count }
}

fn listed(shard: &mut Stored, key: &str) -> ScheduledPage {
    let Reply::Scheduled(page) = shard.load_and_answer(NOW, &list(key, u64::MAX)) else { panic!() };
    page
}

/// Applies what one search finds. Returns the number of entries that each command appended.
fn tick(shard: &mut Stored, stamp: Stamp) -> Vec<u64> {
    let commands = shard.state.search_scheduled(stamp);
    let appended = |command| match shard.apply(stamp, command) {
        Reply::Count(count) => count,
        other => panic!("{other:?}"),
    };
    commands.iter().map(appended).collect()
}

/// Appends all scheduled entries. Returns their number.
fn drain(shard: &mut Stored) -> u64 {
    let ticks = std::iter::repeat_with(|| tick(shard, END));
    ticks.take_while(|appended| !appended.is_empty()).flatten().sum()
}

/// The stored pages of scheduled entries and of their names, and the parts with long fields.
fn fetched_count(shard: &Stored) -> usize {
    let fetched = shard.parts.keys().filter(|key| streams::last_fetched_key(key).is_some());
    fetched.count() - shard.blocks_count() - shard.pages_count()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn ten_million_scheduled_entries_take_at_most_100_mb_and_a_start_reads_less() {
    const LITTLE: u64 = 300;
    for value_bytes in [100, 2000] {
        let [little, much] = [LITTLE, 10 * LITTLE].map(|count| {
            let mut shard = new_shard();
            fill(&mut shard, "s", count, value_bytes);
            let (loaded, read_bytes) = start(&mut shard);
            assert_eq!((loaded.hash(), loaded.scheduled_count()), (shard.state.hash(), count));
            [bytes_of(shard.state), read_bytes]
        });
        let [memory_mb, read_mb] = [0, 1].map(|at| (much[at] - little[at]) * 10 / (9 * LITTLE));
        println!("values of {value_bytes} bytes: {memory_mb} MB in memory, {read_mb} MB read");
        assert!(memory_mb <= 100 && read_mb <= 30, "{memory_mb} MB in memory, {read_mb} MB read");
    }
}

#[test]
fn a_change_writes_a_few_pages_however_many_entries_are_scheduled() {
    for count in [150, 1500] {
        let mut shard = new_shard();
        fill(&mut shard, "s", count, 2000);
        shard.evict();
        shard.apply(NOW, &schedule("s", DUE.now_ms + 500_000, named(u64::MAX / 2), 10));
        let charged = shard.state.dirty().bytes;
        let written: usize = shard.state.checkpoint().put.iter().map(|it| it.1.len()).sum();
        assert!(written <= 3 * SCHEDULED_PAGE_BYTES_MAX, "{written} bytes of {count} entries");
        assert!(charged >= written / 2, "{charged} of {written} bytes are charged");
    }
}

#[test]
fn pages_stay_well_filled_in_any_order_and_leave_the_store_with_their_entries() {
    const COUNT: u64 = 1000;
    /// An entry takes 44 bytes in its page.
    const PAGES_FULL: usize = 11;
    let ascending = |at: u64| at;
    let descending = |at: u64| COUNT - at;
    let into_a_gap = |at: u64| if at < 200 { at } else { 2 * COUNT - at };
    for order in [ascending, descending, into_a_gap] {
        let mut shard = new_shard();
        let mut names = Vec::new();
        for at in 0..COUNT {
            let scheduled = schedule("s", DUE.now_ms + order(at), Naming::Made, 20);
            let Reply::Text(name) = shard.apply(NOW, &scheduled) else { panic!() };
            names.push(name);
        }
        shard.evict();
        assert!(fetched_count(&shard) <= 2 * PAGES_FULL + 1, "{} pages", fetched_count(&shard));
        for (_, name) in names.into_iter().enumerate().filter(|(at, _)| at % 50 != 0) {
            shard.apply(NOW, &Command::Schedule(ScheduleCommand::Remove { key: "s".into(), name }));
        }
        shard.evict();
        assert_eq!(fetched_count(&shard), 1);
        assert_eq!(drain(&mut shard), COUNT / 50);
        shard.evict();
        assert_eq!(fetched_count(&shard), 0);
    }
}

#[test]
fn a_step_is_bounded_by_entries_by_bytes_and_by_names() {
    let steps = |count, naming: fn(u64) -> Naming, value_bytes| {
        let mut shard = new_shard();
        for at in 0..count {
            shard.apply(NOW, &schedule("s", DUE.now_ms, naming(at), value_bytes));
        }
        [tick(&mut shard, DUE), tick(&mut shard, DUE), tick(&mut shard, DUE)].concat()
    };
    let entries_max = SCHEDULED_STEP_ENTRIES_MAX as u64;
    assert_eq!(steps(entries_max + 5, |_| Naming::Made, 1), [entries_max, 5]);
    assert_eq!(steps(3, |_| Naming::Made, SCHEDULED_STEP_BYTES / 2), [2, 1]);
    assert_eq!(steps(2, |_| Naming::Made, 2 * SCHEDULED_STEP_BYTES), [1, 1]);
    assert_eq!(steps(300, named, 1), [256, 44]);
}

#[test]
fn a_backlog_in_some_streams_does_not_hold_up_the_others() {
    let mut shard = new_shard();
    for key in ["a", "b", "c"] {
        for _ in 0..=SCHEDULED_STEP_ENTRIES_MAX {
            shard.apply(NOW, &schedule(key, NOW.now_ms, Naming::Made, 1));
        }
    }
    shard.apply(NOW, &schedule("late", DUE.now_ms, Naming::Made, 1));
    assert_eq!(shard.state.scheduled_overdue_ms(DUE.now_ms), DUE.now_ms - NOW.now_ms);
    assert_eq!(tick(&mut shard, DUE), [1000, 1, 1000]);
}

#[test]
fn streams_that_have_just_fallen_due_share_a_log_entry_however_many_backlogs_there_are() {
    const PUNCTUAL: usize = 50;
    let mut shard = new_shard();
    for key in ["a", "b"] {
        for _ in 0..SCHEDULED_STEP_ENTRIES_MAX {
            shard.apply(NOW, &schedule(key, NOW.now_ms, Naming::Made, 1));
        }
    }
    for at in 0..PUNCTUAL {
        shard.apply(NOW, &schedule(&at.to_string(), DUE.now_ms, Naming::Made, 1));
    }
    let appended = tick(&mut shard, DUE);
    assert_eq!(appended.iter().filter(|count| **count == 1).count(), PUNCTUAL);
}

#[test]
fn a_copy_costs_nothing_for_the_scheduled_entries_that_it_leaves_behind() {
    let allocations_with = |count| {
        let mut shard = new_shard();
        fill(&mut shard, "s", count, 300);
        let copy = command("copy s other");
        let before = fuzz::allocations();
        assert_eq!(shard.state.apply(&NoBlocks, NOW, &copy).unwrap().reply, Reply::Count(1));
        fuzz::allocations() - before
    };
    assert_eq!(allocations_with(500), allocations_with(1));
}

#[test]
fn streams_with_scheduled_entries_are_evicted_and_loaded_only_when_one_is_due() {
    const STREAMS: u64 = 50;
    let mut shard = new_shard();
    for at in 0..STREAMS {
        shard.apply(NOW, &schedule(&at.to_string(), DUE.now_ms + at, named(at), 1));
    }
    shard.state = start(&mut shard).0;
    assert_eq!(shard.state.scheduled_next_ms(), Some(DUE.now_ms));
    assert_eq!(shard.state.scheduled_overdue_ms(NOW.now_ms), 0);
    assert_eq!(tick(&mut shard, NOW), []);
    assert_eq!(shard.state.evicted_count(), STREAMS);
    assert_eq!(tick(&mut shard, DUE), [1]);
    assert_eq!(shard.state.evicted_count(), STREAMS - 1);

    shard.evict();
    shard.apply(DUE, &command("del 1"));
    assert!(shard.state.dirty().freed_bytes > 0);
    assert_eq!(shard.state.scheduled_next_ms(), Some(DUE.now_ms + 2));
    assert_eq!(shard.state.scheduled_count(), STREAMS - 2);
}

#[test]
fn a_forecast_names_every_part_that_a_list_reads() {
    let mut shard = new_shard();
    fill(&mut shard, "s", 600, 300);
    shard.evict();
    let query = list("s", 200);
    let mut forecast = FetchForecast::new(&shard);
    forecast.add_query(&shard.state, &query);
    let key_of = |(need, _): &(Need, u64)| match need {
        Need::Timetable(key) => streams::timetable_part_key(*key),
        other => panic!("{other:?}"),
    };
    let keys: Vec<_> = forecast.needs.iter().map(key_of).collect();
    assert!(keys.len() < 220, "{} parts", keys.len());
    let whole = shard.answer(NOW, &query);
    shard.parts.retain(|key, _| keys.contains(key));
    assert_eq!(shard.answer(NOW, &query), whole);
}

#[test]
fn a_missing_or_changed_part_is_a_fault_and_never_an_empty_list() {
    let mut shard = new_shard();
    fill(&mut shard, "s", 1, 1);
    let header = shard.state.clone().checkpoint().header;
    shard.evict();
    assert!(shard.state.answer(&NoBlocks, NOW, &list("s", 1)).is_err());
    let mut changed = shard.clone();
    changed.parts.values_mut().for_each(|value| *value = value.slice(..2));
    assert!(changed.state.answer(&changed, NOW, &list("s", 1)).is_err());

    let loaded = shard.parts.keys().filter(|key| streams::last_fetched_key(key).is_none());
    for lost in loaded {
        let rest = shard.parts.clone().into_iter().filter(|(key, _)| key != lost);
        assert!(State::load(&header, rest).is_err(), "without {lost:?}");
    }
}

#[test]
fn a_name_has_at_most_256_bytes_and_a_string_has_no_scheduled_entries() {
    let mut shard = new_shard();
    let with_name = |bytes| schedule("s", 1, Naming::Given(vec![b'n'; bytes].into()), 1);
    let too_long = shard.apply(NOW, &with_name(SCHEDULED_NAME_BYTES_MAX + 1));
    assert_eq!(too_long, Reply::Refused(Refusal::ScheduledNameInvalid));
    assert!(matches!(shard.apply(NOW, &with_name(SCHEDULED_NAME_BYTES_MAX)), Reply::Text(_)));

    shard.apply(NOW, &command("del s"));
    shard.apply(
        NOW,
        &Command::String(StringCommand::Append { key: "s".into(), suffix: "v".into() }),
    );
    assert_eq!(shard.apply(NOW, &with_name(1)), Reply::Refused(Refusal::WrongType));
}

#[test]
fn watch_sees_a_change_of_the_scheduled_entries_and_nothing_else() {
    for (line, is_change) in [
        ("xschedule s in 9 f v", true),
        ("xschedule s in 9 name n replace f v", true),
        ("xunschedule s n", true),
        ("xschedule s in 9 name n f v", false),
        ("xunschedule s other", false),
        ("xscheduledue s", false),
    ] {
        let mut shard = new_shard();
        shard.apply(NOW, &command("xschedule s in 9 name n f v"));
        let watch = Command::Key(KeyCommand::Watch { keys: vec!["s".into()] });
        let Reply::Watched(numbers) = shard.apply(NOW, &watch) else { panic!() };
        shard.apply(NOW, &command(line));
        let steps = vec![Step::Command(command("xunschedule s n")), Step::Query(list("s", 9))];
        let watched = vec![("s".into(), numbers[0])];
        let reply = shard.apply(NOW, &Command::Transaction(Transaction { watched, steps }));
        let done = vec![Reply::Count(1), Reply::Scheduled(ScheduledPage::default())];
        assert_eq!(reply, if is_change { Reply::Nil } else { Reply::Transaction(done) }, "{line}");
    }
}

#[test]
fn after_a_split_exactly_one_shard_appends_each_entry() {
    let begin = SplitStep::Begin { first: SlotId(0), cut: SlotId(8192), last: SlotId(16_383) };
    for reloads in [false, true] {
        let mut old = new_shard();
        // The slot of "b" is below the cut, that of "a" above it.
        fill(&mut old, "b", 70, 300);
        fill(&mut old, "a", 200, 300);
        old.evict_streams();
        old.apply(NOW, &Command::Shard(ShardCommand::Split { number: 1, step: begin }));
        fill(&mut old, "a", 30, 300);
        old.apply(NOW, &Command::Shard(ShardCommand::Split { number: 1, step: SplitStep::Cut }));
        assert_eq!(old.state.scheduled_count(), 70);
        old.evict();
        if reloads {
            old.reload();
        }
        let mut parts = old.parts.clone();
        parts.retain(|key, _| old.state.part_departs(key));
        let mut new = Stored { state: old.state.fork().unwrap(), parts, cost_bytes: 0 };
        assert_eq!((drain(&mut old), drain(&mut new)), (70, 230));
        old.apply(END, &Command::Shard(ShardCommand::Split { number: 1, step: SplitStep::End }));
        old.evict();
        assert_eq!(fetched_count(&old), 0);
    }
}

fn restore(shard: &mut Stored, piece: Piece) -> Reply<Entry> {
    shard.apply(NOW, &Command::Key(KeyCommand::Restore { attempt: 1, piece }))
}

/// The only piece of a stream with several pages of entries and of names, and with long fields.
fn backup() -> Piece {
    let mut shard = new_shard();
    fill(&mut shard, "s", 120, 100);
    fill(&mut shard, "s", 3, 300);
    let [piece] = shard.export().try_into().unwrap();
    piece
}

#[test]
fn a_stream_that_is_restored_under_another_name_has_no_scheduled_entries() {
    let mut shard = new_shard();
    let piece = Piece { key: "other".into(), is_last: false, ..backup() };
    let last = Piece { number: 1, is_last: true, parts: Vec::new(), ..piece.clone() };
    restore(&mut shard, piece);
    shard.evict();
    assert_eq!(restore(&mut shard, last), Reply::Count(1));
    assert_eq!(shard.state.scheduled_count(), 0);
    shard.apply(NOW, &command("xschedule other in 5 f v"));
    shard.reload();
    assert_eq!((fetched_count(&shard), listed(&mut shard, "other").total), (1, 1));
}

#[test]
fn a_backup_whose_scheduled_entries_do_not_fit_together_is_refused() {
    let whole = backup();
    let refused = Reply::Refused(Refusal::NotRestorable);
    // The first part is the stream's record.
    for at in 1..whole.parts.len() {
        let mut lacking = whole.clone();
        lacking.parts.remove(at);
        assert_eq!(restore(&mut new_shard(), lacking), refused, "without part {at}");
    }

    let mut shard = new_shard();
    shard.apply(NOW, &command("xschedule s in 5 f v"));
    let [mut twice] = shard.export().try_into().unwrap();
    let (name, page) = twice.parts.last().unwrap().clone();
    twice.parts.push(([&name[..name.len() - 1], &[9]].concat().into(), page));
    assert_eq!(restore(&mut new_shard(), twice), refused, "pages overlap");
}

#[test]
fn no_changed_byte_of_a_backup_leads_to_a_fault() {
    let whole = backup();
    let random = SeededEntropy::new(1);
    let mut accepted = 0;
    for _ in 0..test_size::of(40, 20_000) {
        let mut piece = whole.clone();
        let (_, value) = &mut piece.parts[1 + random.below(whole.parts.len() as u64 - 1) as usize];
        let mut bytes = value.to_vec();
        bytes[random.below(value.len() as u64) as usize] ^= 1 << random.below(8);
        *value = bytes.into();
        let mut shard = new_shard();
        if restore(&mut shard, piece) == Reply::Count(1) {
            accepted += 1;
            shard.reload();
            assert_eq!(drain(&mut shard), 123);
        }
    }
    assert!(accepted > 0, "a changed value is as good as any other");
}
