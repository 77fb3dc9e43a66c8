//! Samples of commands, queries and replies about deliveries with tokens, and of pages.

use streams::command::{Command, Stamp};
use streams::delivery::{Fetched, Settled};
use streams::policy::Redriven;
use streams::query::Query;
use streams::reply::Reply;
use streams::{NoBlocks, State};

use super::{b, id};
use crate::script::command;

pub(crate) fn commands() -> Vec<Command> {
    [
        "ensure s g $ ackwait 100",
        "fetch s g ann 5 bytes 1000",
        "settle s g 1-2 3 ack 1-3 4 retry after 9 1-4 5 release 1-5 6 extend 1-6 7 dead why",
        "redrive dead 1-2 3-4 of s g addmissing",
    ]
    .map(command)
    .into()
}

pub(crate) fn queries() -> Vec<Query> {
    vec![
        Query::StreamPage { prefix: b("s"), from: b(""), count: 10 },
        Query::GroupPage { key: b("s"), from: b("g"), count: 1 },
    ]
}

pub(crate) fn replies<E: Clone>(entries: &[E]) -> Vec<Reply<E>> {
    let fetched =
        |entry: &E| Fetched { entry: entry.clone(), number: 300, deliveries: 2, saved: None };
    let page = |query| match state().answer(&NoBlocks, Stamp::default(), &query).unwrap() {
        Reply::StreamPage(page) => Reply::StreamPage(page),
        Reply::GroupPage(page) => Reply::GroupPage(page),
        other => panic!("{other:?}"),
    };
    let others = [
        Reply::Fetched {
            entries: entries.iter().map(fetched).collect(),
            ack_wait_ms: Some(100),
            is_last: false,
        },
        Reply::Settled(vec![Settled::Done, Settled::NotYours, Settled::Parked]),
        Reply::Redriven(Redriven { done: 1, kept: 2, rest: Some((id(3, 4), id(5, 6))) }),
    ];
    queries().into_iter().map(page).chain(others).collect()
}

/// One pending entry with a token and one without.
pub(crate) fn state() -> State {
    let mut state = State::new();
    for line in [
        "ensure s g 0 ackwait 100",
        "ensure s h 0",
        "xadd s * f 1",
        "xadd s * f 2",
        "fetch s g ann 1",
        "xreadgroup group g bob streams s >",
    ] {
        state.apply(&NoBlocks, Stamp { now_ms: 1_000 }, &command(line)).unwrap();
    }
    state
}
