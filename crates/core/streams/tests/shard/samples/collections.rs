//! Samples of commands, queries and replies about collections, and about what scripts publish.

use streams::collection::CollectionType::{Hash, Set, SortedSet};
use streams::collection::{
    Change, CollectionRefusal, Edge, ElementAttribute, End, FieldMode, Listing, MemberRange,
    Reading, Score, ScoreCondition, Shape, Shown, Updates, Value,
};
use streams::command::{CollectionCommand, Command, Stamp};
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::Reply;
use streams::scripting::{Edition, Effect, Item, KeyScope, Message, Script, ScriptRefusal};
use streams::{KeyType, NoBlocks, State};

use super::b;

pub(crate) fn score(number: f64) -> Score {
    Score::new(number).unwrap()
}

fn ranges() -> [MemberRange; 3] {
    [
        MemberRange::Ranks { first: 1, last: -2 },
        MemberRange::Scores { min: Edge::Excluded(score(1.0)), max: Edge::Included(score(2.5)) },
        MemberRange::Names { min: Edge::Included(b("b")), max: Edge::Beyond(End::Highest) },
    ]
}

/// The first three fill a hash, a set and a sorted set.
pub(crate) fn changes() -> Vec<Change> {
    let large = vec![b'v'; 1100].into();
    let members = vec![(b("a"), score(-1.0)), (b("b"), score(2.5)), (b("c"), score(f64::INFINITY))];
    let set_scores = |adds, updates| Change::SetScores {
        members: members.clone(),
        condition: ScoreCondition { adds, updates },
        counts_changed: adds,
    };
    let mut changes = vec![
        Change::SetFields {
            fields: vec![(b("a"), b("1")), (b("b"), large)],
            mode: FieldMode::Counted,
        },
        Change::AddMembers { members: vec![b("a"), b("b"), b("")] },
        set_scores(true, Updates::Always),
        set_scores(true, Updates::Never),
        set_scores(true, Updates::IfGreater),
        set_scores(false, Updates::IfLess),
        Change::SetFields { fields: vec![(b("b"), b("2"))], mode: FieldMode::Confirmed },
        Change::SetFields { fields: vec![(b("c"), b(""))], mode: FieldMode::OnlyNew },
        Change::IncrementField { field: b("a"), by: -3 },
        Change::IncrementScore {
            member: b("a"),
            by: score(1.5),
            condition: ScoreCondition::ALWAYS,
        },
        Change::Pop { end: End::Lowest, count: None },
        Change::Pop { end: End::Highest, count: Some(2) },
        Change::PopAny { count: Some(2) },
    ];
    let removal = |of_type| Change::Remove { of_type, names: vec![b("a"), b("b"), b("a")] };
    changes.extend([Hash, Set, SortedSet].map(removal));
    changes.extend(ranges().map(Change::RemoveRange));
    changes
}

pub(crate) fn commands() -> Vec<Command> {
    let publishing = Command::Script(Script {
        program: b("program"),
        keys: Vec::new(),
        args: Vec::new(),
        effect: Effect::Changes,
        entry_bytes_max: 1000,
        edition: Edition::Second,
        scope: KeyScope::Declared,
        grants: None,
        channels: Some(vec![b("news:*")]),
    });
    let changes = changes()
        .into_iter()
        .map(|change| Command::Collection(CollectionCommand::Change { key: b("c"), change }));
    changes.chain([publishing]).collect()
}

pub(crate) fn readings() -> Vec<Reading> {
    let mut readings = vec![
        Reading::Length,
        Reading::One { name: b("a"), attribute: ElementAttribute::Content },
        Reading::One { name: b("b"), attribute: ElementAttribute::Length },
        Reading::Many { names: vec![b("a"), b("c")], attribute: ElementAttribute::Exists },
        Reading::All { shown: Shown::Contents },
        Reading::Rank { member: b("b"), from: End::Lowest, with_score: true },
        Reading::Scan { position: 1, count: 10, pattern: Some(b("[ab]")), shown: Shown::Both },
        Reading::Sample { seed: 7, count: Some(-3), shown: Shown::Names },
    ];
    let from = End::Highest;
    let listed = |range| Reading::Range { range, from, skipped: 1, count: 2, shown: Shown::Both };
    readings.extend(ranges().map(listed));
    readings.extend(ranges().map(Reading::Count));
    readings
}

pub(crate) fn queries() -> Vec<Query> {
    let read = |reading| Query::Collection { key: b("c"), of_type: Hash, reading };
    let scan = |of_type| {
        let only = Some(KeyType::Collection(of_type));
        Query::Scan { position: 0, count: 10, pattern: None, only }
    };
    readings().into_iter().map(read).chain([Hash, Set, SortedSet].map(scan)).collect()
}

pub(crate) fn replies<E>() -> Vec<Reply<E>> {
    let values = vec![Value::Nil, Value::Count(1), Value::Text(b("a")), Value::Score(score(-2.5))];
    let message = Message { is_sharded: true, channel: b("news"), payload: b("text") };
    let mut replies = vec![
        Reply::Listing(Listing { shape: Shape::One, values: vec![Value::Nil] }),
        Reply::Publishing { items: vec![Item::Nil], messages: vec![message] },
        Reply::Refused(Refusal::Script(ScriptRefusal::ChannelDenied)),
    ];
    let shapes = [Shape::List, Shape::Set, Shape::Map, Shape::Pairs, Shape::Step { next: 9 }];
    replies.extend(shapes.map(|shape| Reply::Listing(Listing { shape, values: values.clone() })));
    replies.extend([Hash, Set, SortedSet].map(|it| Reply::Type(Some(KeyType::Collection(it)))));
    let refusals = [
        CollectionRefusal::NotInteger,
        CollectionRefusal::Overflow,
        CollectionRefusal::NotANumber,
        CollectionRefusal::TooLong,
        CollectionRefusal::Full,
        CollectionRefusal::ReplyTooLarge,
    ];
    replies.extend(refusals.map(|refusal| Reply::Refused(Refusal::Collection(refusal))));
    replies
}

/// A hash with a small and a large field, a set and a sorted set.
pub(crate) fn state() -> State {
    let mut state = State::new();
    for (key, change) in ["hash", "set", "sorted"].map(b).into_iter().zip(changes()) {
        state
            .apply(
                &NoBlocks,
                Stamp { now_ms: 1_000 },
                &Command::Collection(CollectionCommand::Change { key, change }),
            )
            .unwrap();
    }
    state
}
