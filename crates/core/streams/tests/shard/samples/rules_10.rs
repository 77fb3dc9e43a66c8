//! Samples of what only a shard with rules V10 writes.

use streams::command::{Command, DeliveryCommand, Stamp};
use streams::delivery::Fetched;
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::Reply;
use streams::{NoBlocks, Rules, State};

use super::b;
use crate::script::command;

const DEFERRING_READ: &str = "xreadgroup group g ann count 5 deferslast streams s >";

pub(crate) fn commands() -> Vec<Command> {
    [DEFERRING_READ, "fetch s g ann 5 deferslast"].map(command).into()
}

pub(crate) fn queries() -> Vec<Query> {
    let Command::Delivery(DeliveryCommand::Read(read)) = command(DEFERRING_READ) else {
        unreachable!()
    };
    vec![Query::WouldDeliver(read)]
}

pub(crate) fn replies<E: Clone>(entries: &[E]) -> Vec<Reply<E>> {
    let query = Query::GroupPage { key: b("s"), from: b(""), count: 10 };
    let answer = state().answer(&NoBlocks, Stamp::default(), &query).unwrap();
    let Reply::GroupPage(page) = answer else { panic!("{answer:?}") };
    let last = Fetched { entry: entries[0].clone(), number: 300, deliveries: 3, saved: None };
    vec![
        Reply::GroupPage(page),
        Reply::Fetched { entries: vec![last], ack_wait_ms: None, is_last: true },
        Reply::Refused(Refusal::RedriveNeedsPolicy { key: b("s"), group: b("g") }),
    ]
}

/// A group that has lost an entry.
pub(crate) fn state() -> State {
    let mut state = State::new();
    state.adopt_rules(Rules::V10);
    for line in ["ensure s g 0 ackwait 100", "xadd s * f 1", "xadd s maxlen 1 * f 2"] {
        state.apply(&NoBlocks, Stamp { now_ms: 1_000 }, &command(line)).unwrap();
    }
    state
}
