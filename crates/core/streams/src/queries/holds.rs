//! XGROUP HOLDS: what holds a group back. Reads one entry for each key that it lists.

use base::EntryId;
use bytes::Bytes;

use crate::api::controls::{BlockingKey, Holds, KeyBacklog};
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::limits::{HOLDS_KEYS_MAX, HOLDS_VALUE_BYTES_MAX};
use crate::api::quotas::QuotaUsage;
use crate::api::reply::Reply;
use crate::api::rules::Behaviour;
use crate::data::blocks::block::{Blocks, RawEntry};
use crate::data::by_key::order::{Blocking, KeySize};
use crate::data::groups::group::Group;
use crate::data::reading::budget::BlockBudget;
use crate::data::stream::Stream;
use crate::shard::view::View;

pub(super) fn of_group<E>(
    view: View<'_>,
    blocks: &dyn Blocks,
    key: &Bytes,
    name: &Bytes,
    keys_max: u64,
    lists_largest: bool,
) -> Result<Reply<E>, Stop> {
    let stream = view.stream(key)?.ok_or(Refusal::GroupNeedsKey)?;
    let group = stream.groups.get(name).ok_or_else(|| Refusal::no_group_for_key(key, name))?;
    let mut budget = BlockBudget::default();
    let mut value_of = |id| -> Result<Option<Bytes>, Fault> {
        if stream.locate(blocks, id)?.is_some_and(|span| !budget.admit(&span)) {
            return Ok(None);
        }
        Ok(Some(shown_value(stream, blocks, group, id)?.unwrap_or_default()))
    };
    let mut blocking = Vec::new();
    for Blocking { pending, first_blocked, blocked_count } in worst_keys(group, keys_max) {
        // The pending entry may have been trimmed. A blocked one leaves the order when it is.
        let Some(value) = value_of(first_blocked)? else { break };
        blocking.push(BlockingKey { value, pending, blocked_count });
    }
    let lists_largest = lists_largest && group.is_fair() && group.order_field().is_some();
    let mut largest = Vec::new();
    for KeySize { first_blocked, blocked_count, pending_count } in
        largest_keys(group, keys_max).filter(|_| lists_largest)
    {
        let Some(value) = value_of(first_blocked)? else { break };
        largest.push(KeyBacklog { value, blocked_count, pending_count });
    }
    let has_pending_limit =
        view.rules().has(Behaviour::MarkedDeliveries) && group.pending_max().is_some();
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
        largest: lists_largest.then_some(largest),
        is_pending_full: has_pending_limit.then(|| group.room(view.rules(), view.now_ms(), 1) == 0),
        blocked_by_level: group.priority_field().map_or_else(Vec::new, |_| {
            group.order.as_ref().map(|order| order.blocked_by_level).unwrap_or_default().into()
        }),
    }))
}

/// The entries from which the query reads the values of the keys that it lists.
pub(crate) fn read_ids(group: &Group, keys_max: u64) -> impl Iterator<Item = EntryId> {
    let of_worst = worst_keys(group, keys_max).map(|key| key.first_blocked);
    of_worst.chain(largest_keys(group, keys_max).map(|key| key.first_blocked))
}

fn largest_keys(group: &Group, keys_max: u64) -> impl Iterator<Item = KeySize> {
    let all = group.order.iter().flat_map(|order| order.largest());
    all.take(keys_max.min(HOLDS_KEYS_MAX) as usize)
}

fn worst_keys(group: &Group, keys_max: u64) -> impl Iterator<Item = Blocking> {
    let all = group.order.iter().flat_map(|order| order.blocking());
    all.take(keys_max.min(HOLDS_KEYS_MAX) as usize)
}

/// The beginning of an entry's value in the field of ORDERBY or FAIRBY.
pub(crate) fn shown_value(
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
