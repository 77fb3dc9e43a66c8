//! How the replies of several shards become one.

use bytes::Bytes;
use streams::command::ReadLimits;
use streams::reply::{Delivery, Entry, Reply};

/// How to merge the replies to one request.
pub(super) enum Merge {
    /// Add up the counts.
    Sum,
    /// OK: there is nothing to merge.
    Ok,
    /// Concatenate the keys.
    Keys,
    /// Take a key from any shard that has one. The number chooses the shard to start with.
    AnyKey(u64),
    /// Return the values in the order of the request. For each key, the list has the index of the shard reply
    /// that holds its value.
    Strings(Vec<usize>),
    /// Return the streams in the order of the request, truncated to the limits of one read. The list pairs each
    /// stream's key with the index of its shard's reply.
    Streams(Vec<(usize, Bytes)>, ReadLimits),
}

impl Merge {
    pub(super) fn merge(&self, replies: Vec<Reply<Entry>>) -> Reply<Entry> {
        match self {
            Self::Sum => Reply::Count(replies.iter().fold(0, |sum, reply| match reply {
                Reply::Count(count) => sum + count,
                _ => sum,
            })),
            Self::Ok => Reply::Ok,
            Self::Keys => {
                let keys = replies.into_iter().filter_map(|reply| match reply {
                    Reply::Keys(keys) => Some(keys),
                    _ => None,
                });
                Reply::Keys(keys.flatten().collect())
            }
            Self::Strings(order) => {
                let values = |reply| match reply {
                    Reply::Strings(values) => values.into_iter(),
                    _ => Vec::new().into_iter(),
                };
                let mut parts: Vec<_> = replies.into_iter().map(values).collect();
                Reply::Strings(order.iter().map(|part| parts.get_mut(*part)?.next()?).collect())
            }
            Self::AnyKey(start) => {
                let start = usize::try_from(start % replies.len().max(1) as u64).unwrap_or(0);
                let mut around = replies.iter().cycle().skip(start).take(replies.len());
                around.find(|reply| **reply != Reply::NoKey).cloned().unwrap_or(Reply::NoKey)
            }
            Self::Streams(order, _) if replies.iter().any(is_claim) => {
                Reply::Deliveries(in_order(order, replies.into_iter().map(deliveries)))
            }
            Self::Streams(order, limits) => {
                let found = |reply| match reply {
                    Reply::Streams(streams) => streams,
                    _ => Vec::new(),
                };
                let mut streams = in_order(order, replies.into_iter().map(found));
                if *limits != ReadLimits::default() {
                    limits.truncate(&mut streams);
                }
                if streams.is_empty() { Reply::Nil } else { Reply::Streams(streams) }
            }
        }
    }
}

fn is_claim(reply: &Reply<Entry>) -> bool {
    matches!(reply, Reply::Deliveries(_))
}

fn deliveries(reply: Reply<Entry>) -> Vec<(Bytes, Vec<Delivery<Entry>>)> {
    match reply {
        Reply::Deliveries(streams) => streams,
        _ => Vec::new(),
    }
}

/// The streams that the parts returned, in the order of the request.
fn in_order<T>(
    order: &[(usize, Bytes)],
    parts: impl Iterator<Item = Vec<(Bytes, Vec<T>)>>,
) -> Vec<(Bytes, Vec<T>)> {
    let mut parts: Vec<_> = parts.map(|found| found.into_iter().peekable()).collect();
    let next =
        |(part, key): &(usize, Bytes)| parts.get_mut(*part)?.next_if(|(found, _)| found == key);
    order.iter().filter_map(next).collect()
}
