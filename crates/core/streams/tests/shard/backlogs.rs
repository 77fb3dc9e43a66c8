//! No backlog makes a request slow. Each row of a table runs against each kind of large state, at two sizes,
//! and the entries, groups and consumers that it visits are counted. That includes what the leader does
//! around a command: judging its memory, forecasting its reads, and waking readers.
//!
//! `cargo test --release -p streams --test shard backlogs::long -- --ignored --nocapture` shows the processor
//! times with a million jobs.

use std::hint::black_box;

mod cases;
mod memory;
mod queue;
mod states;

use base::{EntryId, NodeId};
use streams::command::{Appends, Command, Stamp};
use streams::memory::NodeMemory;
use streams::query::Query;
use streams::reply::{EntryRef, Reply};
use streams::{FetchForecast, ForecastContext, Headroom, State, Unapplied, UpkeepPosition};

use self::Cost::{Bounded, Listing, Rare};
use self::states::{BACKLOGS, Backlog, CachedBlocks, Many};
use crate::script::{Request, Words, command};
use crate::scripting::{Lines, script};

/// How the work of a request may grow with the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cost {
    Bounded,
    /// In proportion to the groups or the consumers, which it lists.
    Listing(&'static [Many]),
    /// In proportion to the state. `docs/reference/limits.md` names these commands.
    Rare,
}

impl Cost {
    fn grows_with(self, many: Many) -> bool {
        match self {
            Bounded => false,
            Listing(listed) => listed.contains(&many),
            Rare => true,
        }
    }
}

/// Each row has a line for [`Work::parse`], and says how its work may grow.
const ROWS: &[(Cost, &str)] = &[
    (Bounded, "xadd s * k a"),
    (Bounded, "xadd s idmp p 1 * k a"),
    (Bounded, "xadd s iflast 0 * k a"),
    (Bounded, "xadd s maxlen LENGTH * k a"),
    (Bounded, "xadd s maxlen LENGTH delref * k a"),
    (Bounded, "xadd s maxlen LENGTH acked * k a"),
    (Bounded, "xadd s maxlen ~ 10 limit 100 * k a"),
    (Bounded, "xadd s minid 5 * k a"),
    (Bounded, "joined xadd s maxlen LENGTH * k a"),
    (Bounded, "xaddall s k=a k=b"),
    (Bounded, "xschedule s in 5 k a"),
    (Bounded, "xschedule s every 50 name n7 replace k a"),
    (Bounded, "xunschedule s n7"),
    (Bounded, "xscheduledue s"),
    (Bounded, "script xack s g 7"),
    (Bounded, "script xgroup createconsumer s g new"),
    (Bounded, "xtrim s minid 9"),
    (Bounded, "xtrim s minid 9 acked"),
    (Bounded, "xtrim s minid 9 delref"),
    (Bounded, "xdel s 7"),
    (Bounded, "xdelex s acked 7"),
    (Bounded, "xdelex s delref 7"),
    (Bounded, "xackdel s g acked 7"),
    (Bounded, "xackdel s g delref 7"),
    (Rare, "multi ; xsetid s 99999999999 ; xsetid s 9999999999"),
    (Bounded, "xretain s keeplen 5"),
    (Bounded, "xcfgset s maxsize 5"),
    (Bounded, "xreadgroup group g ann count 100 streams s >"),
    (Bounded, "xreadgroup group g ann count 100 maxsize 500 streams s >"),
    (Bounded, "xreadgroup group g ann count 100 noack streams s >"),
    (Bounded, "xreadgroup group g ann count 100 claim 0 streams s >"),
    (Bounded, "xreadgroup group g ann count 100 claim 99999999 streams s >"),
    (Bounded, "xreadgroup group g c0 count 100 streams s 0"),
    (Bounded, "fetch s g ann 100"),
    (Bounded, "fetch s g c0 100 call 1"),
    (Bounded, "fetch s g busy 100 call 9999999"),
    (Bounded, "would group g c0 streams s >"),
    (Bounded, "would group g c0 claim 99999999 call 1 streams s >"),
    (Bounded, "xack s g 7"),
    (Bounded, "xnack s g fail 7 reason slow"),
    (Bounded, "xnack s g silent 7 delay 50"),
    (Bounded, "xnack s g fatal 7 force"),
    (Bounded, "xextend s g c0 7"),
    (Bounded, "xsave s g c0 7 v"),
    (Bounded, "xjob s g 7 seen 1"),
    (Bounded, "xjob s g idmp p 1"),
    (Bounded, "xcancel s g idmp p 1"),
    (Bounded, "settle s g 3 3 ack 4 4 retry 5 5 release after 9 6 6 extend 7 7 dead x"),
    (Bounded, "xclaim s g ann 0 7 force"),
    (Bounded, "xautoclaim s g ann 0 - count 10"),
    (Bounded, "xautoclaim s g ann 99999999 - count 10 justid"),
    (Bounded, "multi ; xnack s g fatal 7 ; redrive {s}d - +"),
    (Bounded, "multi ; xack s g 7 ; xadd s * k a"),
    (Bounded, "xgroup create s new 0"),
    (Bounded, "ensure s new $ ackwait 5"),
    (Bounded, "xgroup createconsumer s g new"),
    (Bounded, "xgroup pause s g for 5"),
    (Bounded, "xgroup resume s g"),
    (Bounded, "watch s"),
    (Bounded, "pexpire s 99999999"),
    (Bounded, "rename s {s}2"),
    (Bounded, "xlen s"),
    (Bounded, "xrange s 5 + count 10"),
    (Bounded, "xrevrange s + 5 count 10"),
    (Bounded, "xreasons s g"),
    (Bounded, "xread count 10 streams s 5"),
    (Bounded, "xpending s g"),
    (Bounded, "xpending s g 5 + 10"),
    (Bounded, "xpending s g 5 + 10 c0"),
    (Bounded, "xpending s g idle 50 - + 10"),
    (Bounded, "xpending s g idle 99999999 - + 10 c0"),
    (Bounded, "xholds s g largest"),
    (Bounded, "xinfo stream s"),
    (Bounded, "pages"),
    (Bounded, "upkeep"),
    (Listing(&[Many::Groups]), "status"),
    (Listing(&[Many::Groups]), "xinfo groups s"),
    (Listing(&[Many::Consumers]), "xinfo consumers s g"),
    (Listing(&[Many::Groups, Many::Consumers]), "xinfo full s"),
    (Rare, "object bytes s"),
    (Rare, "xtrim s maxlen 0"),
    (Rare, "xtrim s maxlen 0 delref"),
    (Rare, "xtrim s maxlen 0 acked"),
    (Rare, "xgroup patch s g ack-wait ackwait 5"),
    (Rare, "xgroup setpolicy s g ackwait 1000 orderby other"),
    (Rare, "xgroup setpolicy s g ackwait 5 backoff 5 jitter 20 fairby k perkey 3 maxbacklog 9"),
    (Rare, "xgroup setpolicy s g"),
    (Rare, "xgroup delconsumer s g c0"),
    (Rare, "xgroup setid s g 0"),
    (Rare, "xgroup setid s g $"),
    (Rare, "xgroup destroy s g"),
    (Rare, "copy s {s}2"),
    (Rare, "del s"),
    (Bounded, "mset s v"),
    (Rare, "xadd s iflast LENGTH maxlen 0 * k a"),
    (Rare, "joined xadd s maxlen 0 * k a"),
    (Rare, "script xtrim s maxlen 0"),
    (Rare, "script xgroup setid s g 0"),
    (Rare, "multi ; xadd {s}2 * k a ; rename {s}2 s"),
    (Rare, "pexpire s 0"),
    (Rare, "flush"),
];

/// What a row of the table makes the shard do.
enum Work {
    Request(Box<Request>),
    /// The leader's search for background work, and the commands that it finds.
    Upkeep,
    /// The shard's part of `weir status`.
    Status,
    /// The paged queries of the gRPC API, for which text scripts have no words.
    Pages,
}

impl Work {
    /// `LENGTH` in the line stands for `length`, the length of the stream.
    fn parse(line: &str, length: u64) -> Self {
        match line {
            "upkeep" => Self::Upkeep,
            "status" => Self::Status,
            "pages" => Self::Pages,
            _ => Self::Request(Box::new(request(&line.replace("LENGTH", &length.to_string())))),
        }
    }
}

/// Parses a line of a text script. The prefix `script` wraps the command in a Lua script, and the prefix
/// `joined` turns an append into the joined appends of a pipeline.
fn request(line: &str) -> Request {
    match line.split_once(' ') {
        Some(("script", call)) => {
            let text = format!("return redis.call('{}')", call.replace(' ', "', '"));
            Request::Command(Command::Script(script(&text)))
        }
        Some(("joined", append)) => Request::Command(joined(&[append])),
        _ => {
            let mut words = Words::new(line);
            let request = words.request();
            assert!(words.is_empty(), "left over in: {line}");
            request
        }
    }
}

fn joined(lines: &[&str]) -> Command {
    let parse = |line: &&str| {
        let Command::Add(add) = command(line) else { panic!("{line}") };
        add
    };
    let adds = Vec::from_iter(lines.iter().map(parse));
    let appends = Appends::of(adds.iter().map(|add| (&add.key, add.fields.iter())));
    let options = adds.iter().map(|add| add.options_for_joining().unwrap()).collect();
    Command::AddEach(appends.with_options(options))
}

/// A large state, with its blocks in a store as after a checkpoint.
struct Shard<'a> {
    state: State,
    blocks: &'a CachedBlocks,
}

impl Shard<'_> {
    fn run(&mut self, line: &str) {
        let stamp = self.state.clock();
        let Reply::Count(length) = self.ask(&Query::Length { key: "s".into() }) else { panic!() };
        match Work::parse(line, length) {
            Work::Upkeep => {
                let due =
                    self.state.search_upkeep(self.blocks, stamp, &mut UpkeepPosition::default());
                due.unwrap().iter().for_each(|command| self.propose(command));
            }
            Work::Status => drop(black_box((
                self.state.hash(),
                self.state.obstacles(&streams::NoBlocks, stamp),
            ))),
            Work::Pages => {
                self.ask(&Query::GroupPage { key: "s".into(), from: "".into(), count: 10 });
                self.ask(&Query::PendingPage {
                    key: "s".into(),
                    group: "g".into(),
                    from: EntryId::MIN,
                    count: 10,
                });
                self.ask(&Query::OldestUnacknowledged { key: "s".into(), group: "g".into() });
                self.ask(&Query::StreamPage { prefix: "".into(), from: "".into(), count: 10 });
                let id = EntryId::new(700, 0);
                self.ask(&Query::Blocker { key: "s".into(), group: "g".into(), id });
                self.ask(&Query::Range {
                    key: "s".into(),
                    start: id,
                    end: EntryId::MAX,
                    count: Some(10),
                    reverse: false,
                    trimmed_up_to: Some(id),
                });
            }
            Work::Request(request) => match *request {
                Request::Command(command) => self.propose(&command),
                Request::Query(query) => drop(self.ask(&query)),
            },
        }
    }

    fn ask(&self, query: &Query) -> Reply<EntryRef> {
        FetchForecast::new(self.blocks).add_query(&self.state, query);
        self.state.answer(self.blocks, self.state.clock(), query).unwrap()
    }

    fn propose(&mut self, command: &Command) {
        let state = &mut self.state;
        let stamp = state.clock();
        let memory = NodeMemory { limit_bytes: 1 << 40, ..NodeMemory::default() };
        state.judge(
            command,
            &Headroom { node: NodeId(1), memory, log_entry_bytes: 1 << 30, is_disk_full: false },
        );
        let mut context = ForecastContext {
            state,
            stamp,
            earlier: &Unapplied::default(),
            own: &mut Unapplied::default(),
            is_damaged: &|_| false,
        };
        FetchForecast::new(self.blocks).add_command(&mut context, command);
        state.apply_with(Some(&Lines), None, self.blocks, stamp, command).unwrap();
        state.undelivered(b"s", b"g", stamp.now_ms, 100);
        state.has_entry_for(b"s", b"g", stamp.now_ms);
    }
}

/// Measures each row on its own copy of a state.
fn measure<T>(backlog: &Backlog, size: u64, meter: impl Fn(&mut dyn FnMut()) -> T) -> Vec<T> {
    let (state, blocks) = backlog.build(size);
    let measure_row = |(_, line): &(Cost, &str)| {
        let mut shard = Shard { state: state.clone(), blocks: &blocks };
        meter(&mut || shard.run(line))
    };
    ROWS.iter().map(measure_row).collect()
}

/// The smaller size is beyond the 10,000 entries that one read may look at. A request that visited one in
/// eight of the further jobs would fail. Counting them by chunks or blocks takes less.
#[cfg(debug_assertions)]
#[test]
#[ignore = "slow without optimisation"]
fn the_work_of_a_request_does_not_grow_with_the_backlog() {
    const SIZE: u64 = 11_000;
    let mut wrong = Vec::new();
    for backlog in BACKLOGS {
        let [small, large] =
            [SIZE, 2 * SIZE].map(|size| measure(backlog, size, |run| streams::steps_of(run)));
        for ((cost, line), (small, large)) in ROWS.iter().zip(small.into_iter().zip(large)) {
            let growth = if cost.grows_with(backlog.many) { small * 3 / 2 } else { 0 };
            if large > small + growth + backlog.many.count(SIZE) / 8 {
                wrong.push(format!("{}: {line}: {small} steps, then {large}", backlog.name));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Otherwise a leader would be replaced while it applies a rare command, or kept although it is lost.
#[test]
fn followers_can_tell_the_rare_commands_from_all_others() {
    const SIZE: u64 = 2000;
    let (mut state, blocks) = BACKLOGS.iter().find(|it| it.name == "pending").unwrap().build(SIZE);
    let now = state.clock();
    for (cost, line) in ROWS {
        if let Work::Request(request) = Work::parse(line, SIZE)
            && let Request::Command(command) = *request
        {
            assert_eq!(state.visited_items(now, &command) >= SIZE, *cost == Rare, "{line}");
        }
    }

    state.apply(&blocks, now, &command("copy s {s}2")).unwrap();
    let trim = "xadd s maxlen 0 * k a";
    let other_trim = "xadd {s}2 maxlen 0 * k a";
    let visited = |lines: &[&str]| state.visited_items(now, &joined(lines));
    assert_eq!(visited(&[trim, trim]), visited(&[trim]));
    assert!(visited(&[trim, other_trim]) >= 2 * SIZE);

    state.apply(&blocks, now, &command("pexpire s 5")).unwrap();
    let after_expiry = Stamp { now_ms: now.now_ms + 6 };
    for line in ["tick", "xack s g 7"] {
        assert_eq!(state.visited_items(now, &command(line)), 0, "{line}");
        assert!(state.visited_items(after_expiry, &command(line)) >= SIZE, "{line}");
    }
}

mod long {
    use super::{BACKLOGS, ROWS, measure};

    #[test]
    #[ignore = "a measurement"]
    fn times_with_a_million_jobs() {
        for backlog in BACKLOGS {
            let times = measure(backlog, 1_000_000, |run| {
                let began = base::thread_time();
                run();
                base::thread_time() - began
            });
            let mut rows = Vec::from_iter(times.into_iter().zip(ROWS));
            rows.sort_by_key(|(time, _)| std::cmp::Reverse(*time));
            println!("{}", backlog.name);
            for grows in [false, true] {
                let of_kind =
                    rows.iter().filter(|(_, (cost, _))| cost.grows_with(backlog.many) == grows);
                of_kind.take(5).for_each(|(time, (_, line))| println!("{time:>10.1?}  {line}"));
            }
        }
    }
}
