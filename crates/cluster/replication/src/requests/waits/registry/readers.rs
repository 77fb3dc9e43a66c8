//! What a blocked read waits for, and how many entries it takes.

use bytes::Bytes;
use streams::command::ReadGroup;
use streams::query::Query;
use streams::{Deliverable, Offer};

/// Undelivered entries of a group are counted up to this number. It limits how many readers are
/// woken at once.
pub(super) const UNDELIVERED_MAX: u64 = 1000;

/// A stream, and the group whose readers wait for it; `None` for reads without a group (XREAD).
pub(super) type QueueName = (Bytes, Option<Bytes>);

/// The queues that a wait joins. A stream that is named twice counts once.
pub(super) fn queues_of(query: &Query) -> Vec<QueueName> {
    let mut names: Vec<QueueName> = match query {
        Query::Read { streams, .. } => streams.iter().map(|(key, _)| (key.clone(), None)).collect(),
        Query::WouldDeliver(read) => {
            let group = Some(read.group.clone());
            read.streams.iter().map(|(key, _)| (key.clone(), group.clone())).collect()
        }
        _ => Vec::new(),
    };
    names.sort();
    names.dedup();
    names
}

/// The group read of a query, if it has CLAIM.
pub(super) fn claim(query: &Query) -> Option<&ReadGroup> {
    match query {
        Query::WouldDeliver(read) if read.claim_idle_ms.is_some() => Some(read),
        _ => None,
    }
}

/// Whether the reader also gets pending entries that a policy delivers again.
pub(super) fn takes_due(query: &Query) -> bool {
    match query {
        Query::WouldDeliver(read) => !read.no_ack && read.claim_idle_ms.is_none(),
        _ => false,
    }
}

/// Subtracts from `left` the entries that a reader would get, and returns whether it gets any. If an entry's
/// last delivery must be made alone, the reader gets only that entry. Readers with NOACK or CLAIM get new
/// entries only.
pub(super) fn take_share(left: &mut Deliverable, query: &Query, offer: Offer) -> bool {
    let wanted = entries_wanted(query).min(offer.entries_max);
    let take = |count: &mut u64, most: u64| {
        let taken = most.min(*count);
        *count -= taken;
        taken
    };
    let mut taken = 0;
    if takes_due(query) {
        if offer.takes_suspect && take(&mut left.suspects, 1) > 0 {
            return true;
        }
        if offer.takes_last && !offer.shares_last && take(&mut left.last, 1) > 0 {
            return true;
        }
        if offer.takes_last {
            taken += take(&mut left.last, wanted);
        }
        taken += take(&mut left.due, wanted - taken);
    }
    taken + take(&mut left.new, wanted - taken) > 0
}

/// How many entries of a stream the reader may take.
pub(super) fn entries_wanted(query: &Query) -> u64 {
    match query {
        Query::WouldDeliver(read) if read.count > 0 => read.count,
        _ => u64::MAX,
    }
}
