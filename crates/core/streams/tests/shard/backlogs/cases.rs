//! The requests whose memory is measured in a [`Queue`]: at least one for each row of the state machine's tables.

use std::fmt::Debug;

use base::{EntryId, SlotId};
use bytes::Bytes;
use streams::Texts;
use streams::collection::CollectionType::{Hash, List, Set, SortedSet};
use streams::collection::{
    Change, Edge, ElementAttribute, End, MemberRange, Reading, Score, ScoreCondition, SetOperation,
    Shown, StoreRange,
};
use streams::command::{
    AddAll, AddMulti, CollectionCommand, Command, GroupCommand, KeyCommand, ShardCommand,
    StreamCommand,
};
use streams::decimal::Decimal;
use streams::id::{BlockNumber, StreamNumber};
use streams::list::{ListChange, MoveItem};
use streams::long_range::RangeRest;
use streams::lost::LostBlocks;
use streams::policy::Retention;
use streams::query::Query;
use streams::restore::Piece;
use streams::split::SplitStep;
use streams::string::{Condition, Expiry, Extension, StringAttribute, StringCommand};

use super::queue::{Queue, fillings, names};
use super::{ROWS, Work, request};
use crate::script::Request;

/// Lines beyond [`ROWS`]: those that name many jobs, and those for which only memory matters.
const LINES: &[&str] = &[
    "xadd s * text LONG",
    "xadd NAME * f v",
    "xschedule s in 5 name NAME text LONG",
    "xreadgroup group g NAME streams s >",
    "xreadgroup group g ann noack streams s >",
    "xreadgroup group g ann claim 0 streams s >",
    "xreadgroup group g c0 streams s 0",
    "fetch s g ann 1000 call 2",
    "xclaim s g ann 0 PENDING",
    "xclaim s g ann 0 PENDING justid",
    "xclaim s g ann 0 UNREAD force justid",
    "xautoclaim s g ann 0 - count SIZE",
    "xack s g NEXT",
    "xack s g LATE",
    "xack s g PENDING",
    "xackdel s g delref PENDING",
    "xcomplete s g NEXT LONG",
    "xcancel s g DONE",
    "xcancel s g NEXT reason LONG",
    "xcancel s g AHEAD",
    "completeown s g c0 NEXT LONG",
    "cancelmany s g PENDING",
    "cancelmany s g UNREAD",
    "cancelscheduled s g 5-1",
    "whereabouts s g DONE",
    "freekeys s g 0",
    "erase s entries LATE",
    "erase s entries PENDING",
    "erase s entries UNREAD",
    "erase s results DONE",
    "erase s dry entries PENDING",
    "orphans s",
    "forecast s own keepms 1 keeplen 1",
    "forecast s policy g noprotect",
    "blank 0",
    "forgetreplies 1",
    "xnack s g fail PENDING reason LONG",
    "xnack s g fatal PENDING",
    "xnack s g fail UNREAD force",
    "xextend s g c0 PENDING",
    "xsave s g c0 NEXT LONG",
    "settle s g EACH-save-value",
    "xschedule s in 5 name NAME maxwait 9 text LONG",
    "settle s g EACH-ack",
    "settle s g EACH-retry-reason-failed",
    "settle s g EACH-dead-rejected",
    "xredrive {s}d LETTERS",
    "multi ; xtrim s maxlen 0 delref ; xredrive {s}d addmissing LETTERS",
    "redrive {s}d - +",
    "xdel s UNREAD",
    "xdelex s delref PENDING",
    "xgroup create s NAME 0",
    "ensure NAME g 0 ackwait 5 priorityby p keepoutcomes 5000",
    "xgroup patch s g ack_wait_ms ackwait 5",
    "xgroup setid s g SIZE",
    "xsetid s 99999999999",
    "xrange s - +",
    "xread streams s 0",
    "xpending s g - + SIZE",
    "xinfo full s count 0",
    "xholds s g count 1000 largest",
    "xpolicy s g",
    "xstate s g DONE",
    "xstate s g PENDING",
    "xtokens s g NEXT 1",
    "persist s",
    "removeidle s",
    "exists s",
    "type s",
    "pttl s",
    "xscheduledue {s}later",
    "xscheduled {s}later",
    "xunschedule {s}later NAME",
    "xinfo groups {s}groups",
    "xinfo consumers {s}groups g0",
    "xinfo full {s}groups",
    "copy {s}groups NAME",
    "copy {s}ids NAME",
    "copy {s}sorted NAME",
    "copy {s}text NAME",
    "rename {s}sorted NAME",
    "incr NAME",
    "mset NAME LONG",
    "keys *",
    "scan 0 SIZE",
    "keyat 0",
    "dbsize",
    "keysahead",
    "tick",
    "set 9",
    "defaults 9 {s} keeplen 5 idle 5",
    "lowerclock",
    "clamp",
];

/// Each case with its name, as so many requests. They are all the same, except for words such as `NEXT`.
pub(super) fn all(
    queue: &Queue,
    repetitions: usize,
) -> impl Iterator<Item = (String, Vec<Request>)> {
    let is_request = |line: &&str| matches!(Work::parse(line, 0), Work::Request(_));
    let lines = ROWS.iter().map(|(_, line)| *line).filter(is_request).chain(LINES.iter().copied());
    let of_lines = lines.map(move |line| {
        (line.to_owned(), (0..repetitions).map(|it| request(&queue.line(line, it))).collect())
    });
    of_lines.chain(others(queue).map(move |it| (row_of(&it), vec![it; repetitions])))
}

/// The name of a request's row in its table.
pub(super) fn row_of(request: &Request) -> String {
    // The variants at the start of a value, such as `Settlement(Cancel`.
    let variants_of = |value: &dyn Debug| {
        String::from_iter(
            format!("{value:?}").chars().take_while(|it| it.is_alphabetic() || *it == '('),
        )
    };
    match request {
        Request::Command(Command::Collection(CollectionCommand::Change { change, .. })) => {
            format!("change {}", variants_of(change))
        }
        Request::Query(Query::Collection { reading, .. }) => {
            format!("reading {}", variants_of(reading))
        }
        Request::Command(command) => format!("command {}", variants_of(command)),
        Request::Query(query) => format!("query {}", variants_of(query)),
    }
}

/// The cases for which text scripts have no words.
fn others(queue: &Queue) -> impl Iterator<Item = Request> {
    let commands = [on_streams(queue.size), on_strings(), on_collections(queue.size)];
    let queries = [of_streams(queue.size), of_values(queue.size)];
    let commands = commands.into_iter().flatten().map(Request::Command);
    commands.chain(queries.into_iter().flatten().map(Request::Query))
}

/// The commands that restore the backup of `s` under a new name, one after the other.
pub(super) fn restore(queue: &Queue) -> impl Iterator<Item = Command> {
    let renamed = queue.pieces.iter().map(|it| Piece { key: "{s}restored".into(), ..it.clone() });
    renamed.map(|piece| Command::Key(KeyCommand::Restore { attempt: 1, piece }))
}

fn on_streams(size: u64) -> Vec<Command> {
    let key = || Bytes::from("s");
    let entries = vec![Texts::of(["f", "v"]); 400];
    let to = |key: &'static str| AddAll {
        key: key.into(),
        last_id: None,
        producer: None,
        entries: entries.clone(),
    };
    let ids = (1..=size.min(1000)).map(|ms| EntryId::new(ms, 0)).collect();
    let lost =
        LostBlocks { stream: StreamNumber(0), first: BlockNumber(0), last: BlockNumber(size) };
    let step = SplitStep::Begin { first: SlotId(0), cut: SlotId(1), last: SlotId(16383) };
    let from = EntryId::new(size, 0);
    vec![
        Command::AddMulti(AddMulti::new(vec![to("s"), to("{s}new")]).unwrap()),
        Command::Group(GroupCommand::Due { key: key(), group: "g".into(), ids }),
        Command::Stream(StreamCommand::Retain {
            key: key(),
            retention: Retention::default(),
            from,
        }),
        Command::Stream(StreamCommand::ExpireOutcomes { key: key() }),
        Command::Stream(StreamCommand::TidyLinks { key: key() }),
        Command::Stream(StreamCommand::ExpireIds { key: "{s}ids".into() }),
        Command::Shard(ShardCommand::WriteOff(vec![lost])),
        Command::Shard(ShardCommand::Split { number: 1, step }),
        Command::Void,
        Command::Misplaced,
        Command::Damaged,
    ]
}

fn on_strings() -> Vec<Command> {
    let key = || Bytes::from("{s}text");
    let owner = || Bytes::from("x".repeat(100_000));
    let commands = [
        StringCommand::GetExpire { key: key(), expiry: Expiry::Remove },
        StringCommand::GetDelete { key: key() },
        StringCommand::Append { key: key(), suffix: "x".into() },
        StringCommand::DeleteIf { key: key(), condition: Condition::Exists },
        StringCommand::Unlock { keys: vec![key()], owner: owner() },
        StringCommand::ExtendLock { key: key(), owner: owner(), ms: 5, extension: Extension::Set },
        StringCommand::LockLifetime { key: key(), owner: owner() },
    ];
    commands.map(Command::String).into()
}

const ALL_RANKS: MemberRange = MemberRange::Ranks { first: 0, last: -1 };

fn whole_ranges() -> [MemberRange; 3] {
    let scores =
        MemberRange::Scores { min: Edge::Beyond(End::Lowest), max: Edge::Beyond(End::Highest) };
    let names =
        MemberRange::Names { min: Edge::Beyond(End::Lowest), max: Edge::Beyond(End::Highest) };
    [ALL_RANKS, scores, names]
}

fn on_collections(size: u64) -> Vec<Command> {
    let first = || names(1).remove(0);
    let count = Some(size);
    let changes = [
        ("{s}hash", Change::IncrementField { field: "n".into(), by: 1 }),
        (
            "{s}hash",
            Change::IncrementDecimal { field: "n".into(), by: Decimal::parse(b"0.5").unwrap() },
        ),
        ("{s}hash", Change::Remove { of_type: Hash, names: names(size) }),
        ("{s}set", Change::PopAny { count }),
        (
            "{s}sorted",
            Change::IncrementScore {
                member: first(),
                by: Score::new(1.0).unwrap(),
                condition: ScoreCondition::ALWAYS,
            },
        ),
        ("{s}sorted", Change::Pop { end: End::Lowest, count }),
        ("{s}list", Change::List(ListChange::Pop { end: End::Lowest, count })),
        ("{s}list", Change::List(ListChange::Set { index: 1, item: first() })),
        ("{s}list", Change::List(ListChange::Remove { item: first(), count: 0 })),
        ("{s}list", Change::List(ListChange::Trim { first: 0, last: 0 })),
    ];
    let new_names = Vec::from_iter(names(size + 100).split_off(size as usize));
    let removals = whole_ranges().map(|it| ("{s}sorted", Change::RemoveRange(it)));
    let changes = changes.into_iter().chain(removals).chain(fillings(&new_names));
    let moved = MoveItem {
        source: "{s}list".into(),
        source_end: End::Lowest,
        target: "{s}new".into(),
        target_end: End::Highest,
    };
    let stored = StoreRange {
        source: "{s}sorted".into(),
        target: "{s}new".into(),
        range: ALL_RANKS,
        from: End::Lowest,
        skipped: 0,
        count: size,
    };
    let commands = changes
        .map(|(key, change)| CollectionCommand::Change { key: key.into(), change })
        .chain([CollectionCommand::MoveItem(moved), CollectionCommand::StoreRange(stored.into())]);
    commands.map(Command::Collection).collect()
}

fn of_streams(count: u64) -> Vec<Query> {
    let key = || Bytes::from("s");
    let group = || Bytes::from("g");
    let start = EntryId::MIN;
    let end = EntryId::MAX;
    let stream = StreamNumber(0);
    vec![
        Query::RangeRest(RangeRest { key: key(), stream, start, end, reverse: false, count }),
        Query::LastIds { keys: vec![key()] },
        Query::GroupPage { key: "{s}groups".into(), from: "".into(), count },
        Query::StreamPage { prefix: "".into(), from: "".into(), count },
        Query::PendingPage { key: key(), group: group(), from: start, count },
        Query::Blocker { key: key(), group: group(), id: EntryId::new(count, 0) },
        Query::OldestUnacknowledged { key: key(), group: group() },
    ]
}

fn of_values(size: u64) -> Vec<Query> {
    let first = || names(1).remove(0);
    let attribute = ElementAttribute::Content;
    let shown = Shown::Both;
    let from = End::Lowest;
    let readings = [
        ("{s}hash", Hash, Reading::Length),
        ("{s}hash", Hash, Reading::One { name: first(), attribute }),
        ("{s}hash", Hash, Reading::Many { names: names(size), attribute }),
        ("{s}hash", Hash, Reading::All { shown }),
        ("{s}set", Set, Reading::All { shown: Shown::Names }),
        (
            "{s}set",
            Set,
            Reading::Scan { position: 0, count: size, pattern: None, shown: Shown::Names },
        ),
        ("{s}hash", Hash, Reading::Sample { seed: 1, count: Some(size as i64 / 2), shown }),
        (
            "{s}sorted",
            SortedSet,
            Reading::Range { range: ALL_RANKS, from, skipped: 0, count: size, shown },
        ),
        ("{s}sorted", SortedSet, Reading::Rank { member: first(), from, with_score: true }),
        ("{s}list", List, Reading::Item { index: 1 }),
        ("{s}list", List, Reading::Items { first: 0, last: -1 }),
    ];
    let counts = whole_ranges().map(|it| ("{s}sorted", SortedSet, Reading::Count(it)));
    let of_collections = readings
        .into_iter()
        .chain(counts)
        .map(|(key, of_type, reading)| Query::Collection { key: key.into(), of_type, reading });
    let others = [
        Query::String { key: "{s}text".into(), attribute: StringAttribute::Value },
        Query::Strings { keys: vec!["{s}text".into(); 3] },
        Query::CombinedSets { keys: vec!["{s}set".into(); 2], operation: SetOperation::Union },
    ];
    of_collections.chain(others).collect()
}
