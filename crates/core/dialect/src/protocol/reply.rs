//! Writes the shards' replies in the shapes that Redis gives them in RESP2 and RESP3.

use std::borrow::Cow;

use base::EntryId;
use bytes::Bytes;
use resp::Writer;
use streams::Texts;
use streams::collection::Change;
use streams::command::{CollectionCommand, Command, DeliveryCommand};
use streams::list::ListChange;
use streams::policy::Redriven;
use streams::reply::{
    Claimed, Deleted, Delivery, Entry, PendingEntry, PendingSummary, PreviousDelivery, Reply,
};

use crate::protocol::refusal::refusal_text;
use crate::protocol::{key_type, script_reply};

mod info;
mod job;
mod listing;
mod queues;
mod values;

use values::{bulk_or_null, each, id};

/// The form of a reply where it depends on the command and not on the shard's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyForm {
    /// An empty result is written as a null string, as for XADD.
    NullString,
    /// An empty result is written as a null array, as for stream reads.
    NullArray,
    /// The reply of WAITAOF: a 1, which stands for the leader's own disk, followed by the count.
    WaitAof,
}

impl ReplyForm {
    /// The form of the reply to a command.
    pub fn of(command: &Command) -> Self {
        match command {
            Command::Delivery(DeliveryCommand::Read(_))
            | Command::Collection(CollectionCommand::Change {
                change: Change::List(ListChange::Pop { .. }),
                ..
            }) => Self::NullArray,
            _ => Self::NullString,
        }
    }
}

/// Writes a reply. Returns its text if it is an error.
pub fn write(
    out: &mut Writer<'_>,
    reply: &Reply<Entry>,
    form: ReplyForm,
) -> Option<Cow<'static, str>> {
    match reply {
        Reply::Ok => out.simple("OK"),
        Reply::Nil => nil(out, form),
        Reply::Count(count) if form == ReplyForm::WaitAof => {
            out.array(2);
            out.unsigned(1);
            out.unsigned(*count);
        }
        Reply::Count(count) => out.unsigned(*count),
        Reply::Added(added) => id(out, *added),
        Reply::Entries(found) => entries(out, found),
        Reply::LongRange { entries, rest } => first_entries(out, entries, rest.count),
        Reply::Ids(found) => ids(out, found),
        Reply::Deleted(done) => each(out, done, deleted),
        Reply::Streams(streams) => write_streams(out, streams, entry),
        Reply::Deliveries(streams) => write_streams(out, streams, delivery),
        Reply::AutoClaimed { next, claimed, deleted } => auto_claimed(out, *next, claimed, deleted),
        Reply::PendingSummary(summary) => pending_summary(out, summary),
        Reply::Pending(lines) => each(out, lines, pending_entry),
        Reply::Stream(found) => info::stream(out, found),
        Reply::StreamFull(found) => info::stream_full(out, found),
        Reply::Groups(groups) => each(out, groups, info::group),
        Reply::Consumers(consumers) => each(out, consumers, info::consumer),
        Reply::Policy(None) => out.null(),
        Reply::Policy(Some(found)) => queues::policy(out, found),
        Reply::Holds(holds) => queues::holds(out, holds),
        Reply::Jobs(jobs) => job::write_first(out, jobs),
        Reply::Job(job) => job::write_named(out, job),
        Reply::Settled(results) => job::write_saved(out, results),
        Reply::Reasons(list) => queues::reasons(out, list),
        Reply::Scheduled(page) => queues::scheduled(out, page),
        Reply::Type(found) => out.simple(found.map_or("none", key_type::name)),
        Reply::Listing(found) => listing::write(out, found),
        Reply::Strings(values) => each(out, values, |out, it| bulk_or_null(out, it.as_ref())),
        // A connection handles these before it writes: see `WatchedKeys` and `ExecReply`.
        Reply::Watched(_) | Reply::Transaction(_) => out.simple("OK"),
        Reply::Redriven(done) => redriven(out, done),
        // No command of this port has these replies.
        Reply::Fetched { .. }
        | Reply::StreamPage(_)
        | Reply::GroupPage(_)
        | Reply::KeysAhead(_)
        | Reply::Crons(_)
        | Reply::Erased(_)
        | Reply::Whereabouts(_)
        | Reply::Forecast(_)
        | Reply::PendingPage(_) => out.null(),
        Reply::Resolved(reply) => return write(out, reply, form),
        Reply::Script(items) | Reply::Publishing { items, .. } => {
            return script_reply::write(out, items);
        }
        Reply::NoKey => out.null(),
        Reply::Signed(number) => out.integer(*number),
        Reply::Text(text) => out.bulk(text),
        Reply::Keys(keys) => each(out, keys, |out, key| out.bulk(key)),
        Reply::Scanned { next, keys } => scanned(out, *next, keys),
        Reply::Refused(refusal) => {
            let text = refusal_text(refusal);
            out.error(&text);
            return Some(text);
        }
    }
    None
}

fn nil(out: &mut Writer<'_>, form: ReplyForm) {
    match form {
        ReplyForm::NullString => out.null(),
        ReplyForm::NullArray | ReplyForm::WaitAof => out.null_array(),
    }
}

/// `[cursor, keys]`.
fn scanned(out: &mut Writer<'_>, next: u64, keys: &[Bytes]) {
    out.array(2);
    out.bulk(itoa::Buffer::new().format(next));
    each(out, keys, |out, key| out.bulk(key));
}

/// `[cursor, claimed entries or their ids, deleted ids]`.
fn auto_claimed(
    out: &mut Writer<'_>,
    next: EntryId,
    claimed: &Claimed<Entry>,
    deleted: &[EntryId],
) {
    out.array(3);
    id(out, next);
    match claimed {
        Claimed::Entries(claimed) => entries(out, claimed),
        Claimed::Ids(claimed) => ids(out, claimed),
    }
    ids(out, deleted);
}

/// `[redriven, kept, [start, end] of the next step or null]`.
fn redriven(out: &mut Writer<'_>, redriven: &Redriven) {
    out.array(3);
    out.unsigned(redriven.done);
    out.unsigned(redriven.kept);
    match redriven.rest {
        Some((start, end)) => ids(out, &[start, end]),
        None => out.null(),
    }
}

fn deleted(out: &mut Writer<'_>, done: &Deleted) {
    out.integer(match done {
        Deleted::Missing => -1,
        Deleted::Done => 1,
        Deleted::Kept => 2,
    });
}

fn ids(out: &mut Writer<'_>, found: &[EntryId]) {
    each(out, found, |out, found| id(out, *found));
}

fn entries(out: &mut Writer<'_>, found: &[Entry]) {
    each(out, found, entry);
}

/// Writes the array header for all entries of a reply, followed by the `first` entries. The connection writes
/// the remaining `others_count` entries when they arrive.
fn first_entries(out: &mut Writer<'_>, first: &[Entry], others_count: u64) {
    out.array(first.len() + others_count as usize);
    first.iter().for_each(|it| entry(out, it));
}

/// Writes a stream entry as `[id, [name, value, ...]]`; a deleted entry has null instead of fields.
pub fn entry(out: &mut Writer<'_>, entry: &Entry) {
    out.array(2);
    id_and_fields(out, entry);
}

/// `[id, fields, idle-ms, earlier deliveries]`; the last two are missing in a history read.
fn delivery(out: &mut Writer<'_>, delivery: &Delivery<Entry>) {
    let Some(PreviousDelivery { idle_ms, deliveries }) = delivery.previous else {
        return entry(out, &delivery.entry);
    };
    out.array(4);
    id_and_fields(out, &delivery.entry);
    out.unsigned(idle_ms);
    out.unsigned(deliveries);
}

fn id_and_fields(out: &mut Writer<'_>, entry: &Entry) {
    id(out, entry.id);
    match &entry.fields {
        Some(fields) => texts(out, fields),
        None => out.null_array(),
    }
}

fn texts(out: &mut Writer<'_>, fields: &Texts) {
    out.array(fields.count());
    fields.iter().for_each(|text| out.bulk(text));
}

/// Entries by stream: an array of pairs in RESP2, a map in RESP3.
fn write_streams<T>(
    out: &mut Writer<'_>,
    streams: &[(Bytes, Vec<T>)],
    write: impl Fn(&mut Writer<'_>, &T),
) {
    let resp3 = out.protocol() == resp::Protocol::Resp3;
    if resp3 {
        out.map(streams.len());
    } else {
        out.array(streams.len());
    }
    for (key, found) in streams {
        if !resp3 {
            out.array(2);
        }
        out.bulk(key);
        each(out, found, &write);
    }
}

fn pending_summary(out: &mut Writer<'_>, summary: &PendingSummary) {
    out.array(4);
    out.unsigned(summary.total);
    let Some((first, last)) = summary.range else {
        out.null();
        out.null();
        out.null_array();
        return;
    };
    id(out, first);
    id(out, last);
    each(out, &summary.consumers, |out, (name, count)| {
        out.array(2);
        out.bulk(name);
        out.bulk(itoa::Buffer::new().format(*count));
    });
}

fn pending_entry(out: &mut Writer<'_>, line: &PendingEntry) {
    out.array(4);
    id(out, line.id);
    out.bulk(&line.consumer);
    match line.idle_ms {
        Some(idle_ms) => out.unsigned(idle_ms),
        None => out.integer(-1),
    }
    out.unsigned(line.deliveries);
}

/// The reply to TIME: seconds and microseconds.
pub fn write_time(out: &mut Writer<'_>, now_ms: u64) {
    out.array(2);
    out.bulk((now_ms / 1000).to_string());
    out.bulk((now_ms % 1000 * 1000).to_string());
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use resp::{Protocol, ReplyParser};
    use streams::error::Refusal;

    use streams::KeyType;

    use super::*;

    pub(crate) fn shown(reply: &Reply<Entry>, protocol: Protocol) -> String {
        let mut out = BytesMut::new();
        write(&mut Writer::new(&mut out, protocol), reply, ReplyForm::NullArray);
        let value = ReplyParser::new().next(&mut out).unwrap().expect("one whole reply");
        assert!(out.is_empty(), "more than one reply");
        value.to_string()
    }

    pub(crate) fn check(reply: Reply<Entry>, resp2: &str, resp3: &str) {
        assert_eq!(shown(&reply, Protocol::Resp2), resp2);
        assert_eq!(shown(&reply, Protocol::Resp3), resp3);
    }

    pub(super) fn five() -> Entry {
        Entry { id: EntryId::new(5, 1), fields: Some(Texts::of(["a", "1"])) }
    }

    #[test]
    fn simple_replies() {
        check(Reply::Ok, "+OK", "+OK");
        check(Reply::Nil, "nil-array", "nil");
        let done = vec![Deleted::Missing, Deleted::Done, Deleted::Kept];
        check(Reply::Deleted(done), "*3[:-1, :1, :2]", "*3[:-1, :1, :2]");
        check(Reply::Count(3), ":3", ":3");
        let max = "'18446744073709551615-18446744073709551615'";
        check(Reply::Added(EntryId::MAX), max, max);
        check(Reply::Type(Some(KeyType::Stream)), "+stream", "+stream");
        check(Reply::Refused(Refusal::NoKey), "-ERR no such key", "-ERR no such key");
        let moved = "-TRYAGAIN the shard does not own the slot of this key";
        check(Reply::Refused(Refusal::Misplaced), moved, moved);
    }

    #[test]
    fn entries_by_stream_are_pairs_or_a_map() {
        let gone = Entry { id: EntryId::new(6, 0), fields: None };
        check(
            Reply::Streams(vec![("s".into(), vec![five(), gone])]),
            "*1[*2['s', *2[*2['5-1', *2['a', '1']], *2['6-0', nil-array]]]]",
            "%1{'s': *2[*2['5-1', *2['a', '1']], *2['6-0', nil]]}",
        );
    }

    #[test]
    fn claimed_entries_have_their_idle_time_and_earlier_deliveries() {
        let previous = |idle_ms, deliveries| Some(PreviousDelivery { idle_ms, deliveries });
        let claimed = Delivery { entry: five(), previous: previous(900, 2) };
        let new = Delivery { entry: five(), previous: previous(0, 0) };
        let of_history = Delivery { entry: five(), previous: None };
        let a = vec![claimed, new];
        let b = vec![of_history];
        check(
            Reply::Deliveries(vec![("a".into(), a), ("b".into(), b)]),
            "*2[*2['a', *2[*4['5-1', *2['a', '1'], :900, :2], *4['5-1', *2['a', '1'], :0, :0]]], \
             *2['b', *1[*2['5-1', *2['a', '1']]]]]",
            "%2{'a': *2[*4['5-1', *2['a', '1'], :900, :2], *4['5-1', *2['a', '1'], :0, :0]], \
             'b': *1[*2['5-1', *2['a', '1']]]}",
        );
    }

    #[test]
    fn pending_entries_and_claims() {
        check(
            Reply::PendingSummary(PendingSummary::default()),
            "*4[:0, nil, nil, nil-array]",
            "*4[:0, nil, nil, nil]",
        );
        let id = EntryId::new(5, 1);
        let summary =
            PendingSummary { total: 1, range: Some((id, id)), consumers: vec![("c".into(), 1)] };
        let expected = "*4[:1, '5-1', '5-1', *1[*2['c', '1']]]";
        check(Reply::PendingSummary(summary), expected, expected);
        let claimed = Claimed::Entries(vec![five()]);
        let expected = "*3['0-0', *1[*2['5-1', *2['a', '1']]], *1['5-1']]";
        let next = EntryId::MIN;
        check(Reply::AutoClaimed { next, claimed, deleted: vec![id] }, expected, expected);
    }
}
