//! XGROUP HOLDS: what holds a group back. Reads one entry for each key that it lists.

use base::EntryId;
use bytes::Bytes;

use crate::api::controls::{BlockingKey, Holds};
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::limits::{HOLDS_KEYS_MAX, HOLDS_VALUE_BYTES_MAX};
use crate::api::quotas::QuotaUsage;
use crate::api::reply::Reply;
use crate::data::block::{Blocks, RawEntry};
use crate::data::budget::BlockBudget;
use crate::data::group::Group;
use crate::data::order::Blocking;
use crate::data::stream::Stream;
use crate::shard::view::View;

pub(super) fn of_group<E>(
    view: View<'_>,
    blocks: &dyn Blocks,
    key: &Bytes,
    name: &Bytes,
    keys_max: u64,
) -> Result<Reply<E>, Stop> {
    let stream = view.stream(key).ok_or(Refusal::GroupNeedsKey)?;
    let group = stream.groups.get(name).ok_or_else(|| Refusal::no_group_for_key(key, name))?;
    let mut budget = BlockBudget::default();
    let mut blocking = Vec::new();
    for Blocking { pending, first_blocked, blocked_count } in worst_keys(group, keys_max) {
        if stream.locate(blocks, first_blocked)?.is_some_and(|span| !budget.admit(&span)) {
            break;
        }
        // The pending entry may have been trimmed. A blocked one leaves the order when it is.
        let value = shown_value(stream, blocks, group, first_blocked)?.unwrap_or_default();
        blocking.push(BlockingKey { value, pending, blocked_count });
    }
    let pause = group.pause(view.now_ms());
    let quotas = group.has_quotas().then(|| QuotaUsage {
        keys_in_line: group.order.as_ref().map_or(0, |order| order.turns.line.len() as u64),
        rate_wait_ms: group.rate_allows_ms().saturating_sub(view.now_ms()),
        backlog: stream.backlog(group),
        is_full: stream.excess(group).is_some(),
    });
    Ok(Reply::Holds(Holds {
        pause,
        blocked_count: group.blocked_count(),
        blocking,
        quotas,
        reasons_count: group.reasons_count(),
    }))
}

/// The keys that the query lists.
pub(crate) fn worst_keys(group: &Group, keys_max: u64) -> impl Iterator<Item = Blocking> {
    let all = group.order.iter().flat_map(|order| order.blocking());
    all.take(keys_max.min(HOLDS_KEYS_MAX) as usize)
}

/// The beginning of an entry's value in the field of ORDERBY or FAIRBY.
fn shown_value(
    stream: &Stream,
    blocks: &dyn Blocks,
    group: &Group,
    id: EntryId,
) -> Result<Option<Bytes>, Fault> {
    let beginning = |entry: &RawEntry<'_>| {
        let value = entry.value(group.order_field()?)?;
        Some(Bytes::copy_from_slice(&value[..value.len().min(HOLDS_VALUE_BYTES_MAX)]))
    };
    Ok(stream.find(blocks, id, beginning)?.flatten())
}
