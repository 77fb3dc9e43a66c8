//! Replaces the entry references in a reply by the entries themselves. Only the leader does this,
//! because only the leader has a client to answer.

use bytes::Bytes;

use crate::api::delivery::Fetched;
use crate::api::error::Fault;
use crate::api::reply::{Claimed, Delivery, Entry, EntryRef, Reply, StreamFullInfo, StreamInfo};

use super::finder::Finder;

pub(super) fn resolve(
    finder: &mut Finder<'_>,
    reply: Reply<EntryRef>,
) -> Result<Reply<Entry>, Fault> {
    Ok(match reply {
        Reply::Entries(entries) => Reply::Entries(existing(finder, entries)?),
        Reply::LongRange { entries, rest } => {
            Reply::LongRange { entries: existing(finder, entries)?, rest }
        }
        Reply::Streams(streams) => Reply::Streams(by_stream(streams, |entry| finder.entry(entry))?),
        Reply::Deliveries(streams) => Reply::Deliveries(by_stream(streams, |delivery| {
            Ok(Delivery { entry: finder.entry(delivery.entry)?, previous: delivery.previous })
        })?),
        Reply::AutoClaimed { next, claimed, deleted } => {
            Reply::AutoClaimed { next, claimed: of_claim(finder, claimed)?, deleted }
        }
        Reply::Stream(info) => Reply::Stream(Box::new(stream_info(finder, *info)?)),
        Reply::StreamFull(info) => {
            let StreamFullInfo { summary, entries, groups } = *info;
            let entries = existing(finder, entries)?;
            Reply::StreamFull(Box::new(StreamFullInfo { summary, entries, groups }))
        }
        Reply::Fetched { entries, ack_wait_ms, is_last } => {
            Reply::Fetched { entries: fetched(finder, entries)?, ack_wait_ms, is_last }
        }
        Reply::Settled(results) => Reply::Settled(results),
        Reply::Redriven(redriven) => Reply::Redriven(redriven),
        Reply::StreamPage(page) => Reply::StreamPage(page),
        Reply::GroupPage(page) => Reply::GroupPage(page),
        Reply::PendingPage(list) => Reply::PendingPage(list),
        Reply::KeysAhead(page) => Reply::KeysAhead(page),
        Reply::Crons(crons) => Reply::Crons(crons),
        Reply::Reasons(list) => Reply::Reasons(list),
        Reply::Jobs(jobs) => Reply::Jobs(jobs),
        Reply::Job(job) => Reply::Job(job),
        Reply::Erased(erased) => Reply::Erased(erased),
        Reply::Whereabouts(found) => Reply::Whereabouts(found),
        Reply::Forecast(forecast) => Reply::Forecast(forecast),
        Reply::Holds(holds) => Reply::Holds(holds),
        Reply::Scheduled(page) => Reply::Scheduled(page),
        Reply::Script(items) => Reply::Script(items),
        Reply::Publishing { items, messages } => Reply::Publishing { items, messages },
        Reply::Listing(listing) => Reply::Listing(listing),
        Reply::Ok => Reply::Ok,
        Reply::Nil => Reply::Nil,
        Reply::Count(count) => Reply::Count(count),
        Reply::Added(id) => Reply::Added(id),
        Reply::Ids(ids) => Reply::Ids(ids),
        Reply::Deleted(done) => Reply::Deleted(done),
        Reply::PendingSummary(summary) => Reply::PendingSummary(summary),
        Reply::Pending(pending) => Reply::Pending(pending),
        Reply::Groups(groups) => Reply::Groups(groups),
        Reply::Consumers(consumers) => Reply::Consumers(consumers),
        Reply::Policy(policy) => Reply::Policy(policy),
        Reply::Type(found) => Reply::Type(found),
        Reply::Strings(values) => Reply::Strings(values),
        Reply::Transaction(replies) => {
            let all = replies.into_iter().map(|reply| resolve(finder, reply));
            Reply::Transaction(all.collect::<Result<_, Fault>>()?)
        }
        Reply::Resolved(reply) => *reply,
        Reply::Watched(numbers) => Reply::Watched(numbers),
        Reply::NoKey => Reply::NoKey,
        Reply::Signed(number) => Reply::Signed(number),
        Reply::Text(text) => Reply::Text(text),
        Reply::Keys(keys) => Reply::Keys(keys),
        Reply::Scanned { next, keys } => Reply::Scanned { next, keys },
        Reply::Refused(refusal) => Reply::Refused(refusal),
    })
}

fn of_claim(finder: &mut Finder<'_>, claimed: Claimed<EntryRef>) -> Result<Claimed<Entry>, Fault> {
    Ok(match claimed {
        Claimed::Entries(entries) => Claimed::Entries(existing(finder, entries)?),
        Claimed::Ids(ids) => Claimed::Ids(ids),
    })
}

fn existing(finder: &mut Finder<'_>, entries: Vec<EntryRef>) -> Result<Vec<Entry>, Fault> {
    let mut all = each(entries, |entry| finder.entry(entry))?;
    all.retain(|entry| entry.fields.is_some());
    Ok(all)
}

fn stream_info(
    finder: &mut Finder<'_>,
    info: StreamInfo<EntryRef>,
) -> Result<StreamInfo<Entry>, Fault> {
    let StreamInfo { summary, groups_count, first, last } = info;
    let first = existing(finder, Vec::from_iter(first))?.pop();
    let last = existing(finder, Vec::from_iter(last))?.pop();
    Ok(StreamInfo { summary, groups_count, first, last })
}

fn fetched(
    finder: &mut Finder<'_>,
    entries: Vec<Fetched<EntryRef>>,
) -> Result<Vec<Fetched<Entry>>, Fault> {
    let one = |Fetched { entry, number, deliveries, saved }| {
        Ok(Fetched { entry: finder.entry(entry)?, number, deliveries, saved })
    };
    each(entries, one)
}

fn by_stream<T, U>(
    streams: Vec<(Bytes, Vec<T>)>,
    mut one: impl FnMut(T) -> Result<U, Fault>,
) -> Result<Vec<(Bytes, Vec<U>)>, Fault> {
    each(streams, |(key, items)| Ok((key, each(items, &mut one)?)))
}

/// Converts each item. Collecting results would start with an empty list, and copy it as it grows.
fn each<T, U>(items: Vec<T>, mut one: impl FnMut(T) -> Result<U, Fault>) -> Result<Vec<U>, Fault> {
    let mut all = Vec::with_capacity(items.len());
    for item in items {
        all.push(one(item)?);
    }
    Ok(all)
}
