//! Samples of what only the console asks for.

use base::EntryId;
use streams::policy::{Due, Fate};
use streams::query::Query;
use streams::reply::{PendingStatus, Reply};

use super::b;

pub(crate) fn queries() -> Vec<Query> {
    vec![Query::PendingPage { key: b("s"), group: b("g"), from: EntryId::new(5, 1), count: 50 }]
}

pub(crate) fn replies<E>() -> Vec<Reply<E>> {
    let entry = |idle_ms, due| PendingStatus {
        id: EntryId::new(5, 1),
        consumer: b("ann"),
        idle_ms,
        deliveries: 2,
        due,
    };
    let due = Due { in_ms: 300, fate: Fate::GiveUp };
    vec![Reply::PendingPage(vec![entry(Some(700), Some(due)), entry(None, None)])]
}
