//! Writes the replies of XINFO.

use resp::Writer;
use streams::reply::{
    ConsumerFullInfo, ConsumerInfo, Entry, GroupFullInfo, GroupInfo, IdempotenceInfo,
    PendingDetail, StreamFullInfo, StreamInfo, StreamSummary,
};

use super::values::{each, id, number_or_null};
use super::{entries, entry};

pub(crate) fn stream(out: &mut Writer<'_>, info: &StreamInfo<Entry>) {
    out.map(10 + if info.summary.idempotence.is_some() { IDEMPOTENCE_PAIRS } else { 0 });
    summary(out, &info.summary);
    number(out, "groups", info.groups_count);
    for (name, found) in [("first-entry", &info.first), ("last-entry", &info.last)] {
        out.bulk(name);
        match found {
            Some(found) => entry(out, found),
            None => out.null(),
        }
    }
}

/// The number of name-value pairs about idempotent producers in the reply of XINFO STREAM.
const IDEMPOTENCE_PAIRS: usize = 6;

fn summary(out: &mut Writer<'_>, summary: &StreamSummary) {
    number(out, "length", summary.length);
    number(out, "radix-tree-keys", summary.blocks_count);
    number(out, "radix-tree-nodes", summary.tree_nodes_count);
    out.bulk("last-generated-id");
    id(out, summary.last_id);
    out.bulk("max-deleted-entry-id");
    id(out, summary.max_deleted_id);
    number(out, "entries-added", summary.entries_added);
    out.bulk("recorded-first-entry-id");
    id(out, summary.first_id);
    if let Some(known) = &summary.idempotence {
        idempotence(out, known);
    }
}

fn idempotence(out: &mut Writer<'_>, known: &IdempotenceInfo) {
    number(out, "idmp-duration", known.duration_ms.div_ceil(1000));
    number(out, "idmp-maxsize", known.ids_max);
    number(out, "pids-tracked", known.producers_count);
    number(out, "iids-tracked", known.ids_count);
    number(out, "iids-added", known.added);
    number(out, "iids-duplicates", known.duplicates);
}

fn number(out: &mut Writer<'_>, name: &str, value: u64) {
    out.bulk(name);
    out.unsigned(value);
}

/// A number, or -1 for "never".
fn number_or_never(out: &mut Writer<'_>, name: &str, value: Option<u64>) {
    out.bulk(name);
    match value {
        Some(value) => out.unsigned(value),
        None => out.integer(-1),
    }
}

pub(crate) fn group(out: &mut Writer<'_>, info: &GroupInfo) {
    out.map(6);
    out.bulk("name");
    out.bulk(&info.name);
    number(out, "consumers", info.consumers_count);
    number(out, "pending", info.pending_count);
    out.bulk("last-delivered-id");
    id(out, info.last_delivered_id);
    number_or_null(out, "entries-read", info.entries_read);
    number_or_null(out, "lag", info.lag.or(info.unread));
}

pub(crate) fn consumer(out: &mut Writer<'_>, info: &ConsumerInfo) {
    out.map(4);
    out.bulk("name");
    out.bulk(&info.name);
    number(out, "pending", info.pending_count);
    number(out, "idle", info.idle_ms);
    number_or_never(out, "inactive", info.inactive_ms);
}

pub(super) fn stream_full(out: &mut Writer<'_>, info: &StreamFullInfo<Entry>) {
    let later = if info.summary.idempotence.is_some() { IDEMPOTENCE_PAIRS } else { 0 };
    out.map(9 + later);
    summary(out, &info.summary);
    out.bulk("entries");
    entries(out, &info.entries);
    out.bulk("groups");
    each(out, &info.groups, group_full);
}

fn group_full(out: &mut Writer<'_>, full: &GroupFullInfo) {
    let info = &full.info;
    out.map(7 + usize::from(info.nacked_count.is_some()));
    out.bulk("name");
    out.bulk(&info.name);
    out.bulk("last-delivered-id");
    id(out, info.last_delivered_id);
    number_or_null(out, "entries-read", info.entries_read);
    number_or_null(out, "lag", info.lag.or(info.unread));
    number(out, "pel-count", info.pending_count);
    if let Some(nacked_count) = info.nacked_count {
        number(out, "nacked-count", nacked_count);
    }
    out.bulk("pending");
    each(out, &full.pending, |out, pending| {
        out.array(4);
        id(out, pending.id);
        out.bulk(&pending.consumer);
        delivered(out, pending);
    });
    out.bulk("consumers");
    each(out, &full.consumers, consumer_full);
}

fn consumer_full(out: &mut Writer<'_>, full: &ConsumerFullInfo) {
    out.map(5);
    out.bulk("name");
    out.bulk(&full.name);
    number(out, "seen-time", full.seen_ms);
    number_or_never(out, "active-time", full.active_ms);
    number(out, "pel-count", full.pending_count);
    out.bulk("pending");
    each(out, &full.pending, |out, pending| {
        out.array(3);
        id(out, pending.id);
        delivered(out, pending);
    });
}

fn delivered(out: &mut Writer<'_>, pending: &PendingDetail) {
    out.unsigned(pending.delivered_ms);
    out.unsigned(pending.deliveries);
}

#[cfg(test)]
mod tests {
    use base::EntryId;
    use resp::Protocol;
    use streams::reply::Reply;

    use super::super::tests::{check, five, shown};
    use super::*;

    fn summary_of(idempotence: Option<IdempotenceInfo>) -> StreamSummary {
        StreamSummary {
            length: 1,
            blocks_count: 1,
            tree_nodes_count: 2,
            last_id: EntryId::new(9, 9),
            max_deleted_id: EntryId::new(5, 1),
            entries_added: 9,
            first_id: EntryId::new(6, 0),
            idempotence,
        }
    }

    fn known() -> IdempotenceInfo {
        IdempotenceInfo {
            duration_ms: 100_000,
            ids_max: 200,
            producers_count: 3,
            ids_count: 40,
            added: 500,
            duplicates: 6,
            dropped: 7,
        }
    }

    #[test]
    fn descriptions_without_producers_have_the_pairs_of_redis_7_2() {
        let info = StreamInfo {
            summary: summary_of(None),
            groups_count: 1,
            first: Some(five()),
            last: None,
        };
        check(
            Reply::Stream(Box::new(info)),
            "*20['length', :1, 'radix-tree-keys', :1, 'radix-tree-nodes', :2, \
             'last-generated-id', '9-9', 'max-deleted-entry-id', '5-1', 'entries-added', :9, \
             'recorded-first-entry-id', '6-0', 'groups', :1, 'first-entry', \
             *2['5-1', *2['a', '1']], 'last-entry', nil]",
            "%10{'length': :1, 'radix-tree-keys': :1, 'radix-tree-nodes': :2, \
             'last-generated-id': '9-9', 'max-deleted-entry-id': '5-1', 'entries-added': :9, \
             'recorded-first-entry-id': '6-0', 'groups': :1, 'first-entry': \
             *2['5-1', *2['a', '1']], 'last-entry': nil}",
        );
        let never =
            ConsumerInfo { name: "c".into(), pending_count: 0, idle_ms: 7, inactive_ms: None };
        check(
            Reply::Consumers(vec![never]),
            "*1[*8['name', 'c', 'pending', :0, 'idle', :7, 'inactive', :-1]]",
            "*1[%4{'name': 'c', 'pending': :0, 'idle': :7, 'inactive': :-1}]",
        );
    }

    #[test]
    fn a_description_has_only_pairs_that_redis_has() {
        let summary = summary_of(Some(known()));
        let info = StreamInfo { summary, groups_count: 1, first: None, last: None };
        let resp2 = "*32['length', :1, 'radix-tree-keys', :1, 'radix-tree-nodes', :2, \
             'last-generated-id', '9-9', 'max-deleted-entry-id', '5-1', 'entries-added', :9, \
             'recorded-first-entry-id', '6-0', 'idmp-duration', :100, 'idmp-maxsize', :200, \
             'pids-tracked', :3, 'iids-tracked', :40, 'iids-added', :500, 'iids-duplicates', :6, \
             'groups', :1, 'first-entry', nil, 'last-entry', nil]";
        let reply = Reply::Stream(Box::new(info));
        assert_eq!(shown(&reply, Protocol::Resp2), resp2);
        assert!(shown(&reply, Protocol::Resp3).starts_with("%16{'length': :1, "));
    }

    fn group_of(unread: Option<u64>, nacked_count: Option<u64>) -> GroupInfo {
        GroupInfo {
            name: "g".into(),
            consumers_count: 1,
            pending_count: 1,
            last_delivered_id: EntryId::new(5, 1),
            entries_read: None,
            lag: None,
            unread,
            nacked_count,
        }
    }

    #[test]
    fn a_full_description_shows_groups_and_consumers() {
        let detail = || PendingDetail {
            id: EntryId::new(5, 1),
            consumer: "c".into(),
            delivered_ms: 100,
            deliveries: 2,
        };
        let full = |idempotence, unread, nacked_count| {
            let consumer = ConsumerFullInfo {
                name: "c".into(),
                seen_ms: 100,
                active_ms: None,
                pending_count: 1,
                pending: vec![detail()],
            };
            let info = group_of(unread, nacked_count);
            let group = GroupFullInfo { info, pending: vec![detail()], consumers: vec![consumer] };
            let summary = summary_of(idempotence);
            Reply::StreamFull(Box::new(StreamFullInfo {
                summary,
                entries: Vec::new(),
                groups: vec![group],
            }))
        };
        let start = "'length': :1, 'radix-tree-keys': :1, 'radix-tree-nodes': :2, \
             'last-generated-id': '9-9', 'max-deleted-entry-id': '5-1', 'entries-added': :9, \
             'recorded-first-entry-id': '6-0', ";
        let producers = "'idmp-duration': :100, 'idmp-maxsize': :200, 'pids-tracked': :3, \
             'iids-tracked': :40, 'iids-added': :500, 'iids-duplicates': :6, ";
        let end = "'pending': *1[*4['5-1', 'c', :100, :2]], 'consumers': \
             *1[%5{'name': 'c', 'seen-time': :100, 'active-time': :-1, 'pel-count': :1, \
             'pending': *1[*3['5-1', :100, :2]]}]}]}";
        assert_eq!(
            shown(&full(None, None, None), Protocol::Resp3),
            format!(
                "%9{{{start}'entries': *0[], 'groups': *1[%7{{'name': 'g', 'last-delivered-id': \
                 '5-1', 'entries-read': nil, 'lag': nil, 'pel-count': :1, {end}"
            )
        );
        assert_eq!(
            shown(&full(Some(known()), Some(8), Some(1)), Protocol::Resp3),
            format!(
                "%15{{{start}{producers}'entries': *0[], 'groups': *1[%8{{'name': 'g', \
                 'last-delivered-id': '5-1', 'entries-read': nil, 'lag': :8, 'pel-count': :1, \
                 'nacked-count': :1, {end}"
            )
        );
    }
}
