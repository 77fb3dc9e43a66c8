//! Samples of what format 14 adds to collections: lists, and HINCRBYFLOAT.

use streams::collection::CollectionType::{Hash, List};
use streams::collection::{Change, CollectionRefusal, End, Reading};
use streams::command::{CollectionCommand, Command, Stamp};
use streams::decimal::Decimal;
use streams::error::Refusal;
use streams::list::{ListChange, MoveItem};
use streams::query::Query;
use streams::reply::Reply;
use streams::{KeyType, NoBlocks, State};

use super::b;

/// The first two fill a list from both ends.
pub(crate) fn changes() -> Vec<Change> {
    let large = vec![b'v'; 1100].into();
    let of_lists = [
        ListChange::Push {
            end: End::Highest,
            items: vec![b("a"), large, b("")],
            creates_list: true,
        },
        ListChange::Push { end: End::Lowest, items: vec![b("b"), b("a")], creates_list: false },
        ListChange::Pop { end: End::Lowest, count: None },
        ListChange::Pop { end: End::Highest, count: Some(2) },
        ListChange::Set { index: -2, item: b("c") },
        ListChange::Remove { item: b("a"), count: -1 },
        ListChange::Trim { first: 1, last: -2 },
    ];
    let increment =
        Change::IncrementDecimal { field: b("a"), by: Decimal::parse(b"-2.5").unwrap() };
    of_lists.into_iter().map(Change::List).chain([increment]).collect()
}

pub(super) fn commands() -> Vec<Command> {
    let changes = changes()
        .into_iter()
        .map(|change| Command::Collection(CollectionCommand::Change { key: b("c"), change }));
    let request = MoveItem {
        source: b("c"),
        source_end: End::Highest,
        target: b("d"),
        target_end: End::Lowest,
    };
    changes.chain([Command::Collection(CollectionCommand::MoveItem(request))]).collect()
}

pub(crate) fn readings() -> [Reading; 2] {
    [Reading::Item { index: -1 }, Reading::Items { first: 0, last: -1 }]
}

pub(super) fn queries() -> Vec<Query> {
    let read = |of_type, reading| Query::Collection { key: b("c"), of_type, reading };
    let only = Some(KeyType::Collection(List));
    let mut queries = vec![
        read(List, Reading::Length),
        Query::Scan { position: 0, count: 10, pattern: None, only },
    ];
    // The encoding allows any type with any reading, so these must wait for lists whatever their type.
    queries.extend(readings().map(|reading| read(Hash, reading)));
    queries
}

pub(super) fn replies<E>() -> Vec<Reply<E>> {
    let refused = |refusal| Reply::Refused(Refusal::Collection(refusal));
    vec![
        Reply::Type(Some(KeyType::Collection(List))),
        refused(CollectionRefusal::IndexOutOfRange),
        refused(CollectionRefusal::NotDecimal),
        refused(CollectionRefusal::DecimalTooLarge),
    ]
}

/// A list with small items and a large one.
pub(crate) fn state() -> State {
    let mut state = State::new();
    for change in changes().into_iter().take(2) {
        let command = Command::Collection(CollectionCommand::Change { key: b("list"), change });
        state.apply(&NoBlocks, Stamp { now_ms: 1_000 }, &command).unwrap();
    }
    state
}
