//! XINFO. XINFO STREAM without FULL and XINFO CONSUMERS read no block.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::{Fault, Refusal};
use crate::api::reply::{
    ConsumerFullInfo, ConsumerInfo, EntryRef, GroupFullInfo, GroupInfo, PendingDetail, Reply,
    StreamFullInfo, StreamInfo, StreamSummary,
};
use crate::api::rules::Behaviour;
use crate::commands::context::Outcome;
use crate::data::blocks::block::Blocks;
use crate::data::groups::group::{Consumer, Group};
use crate::data::reading::range::RangeRead;
use crate::data::stream::Stream;
use crate::shard::view::View;

use super::lag::UnreadCounts;
use super::lines::LineBudget;
use super::range::Range;

/// The nodes of Redis's radix tree are counted for this many blocks, and extrapolated for longer
/// streams: dashboards run XINFO every few seconds.
const NODES_BLOCKS_MAX: usize = 10_000;

/// Replaces [`NODES_BLOCKS_MAX`] under rules V11. It is lower because the index pages of the counted blocks
/// must be fetched.
pub(crate) const NODES_BLOCKS_PAGED_MAX: usize = 1000;

pub(super) fn stream(
    view: View<'_>,
    stream: &Stream,
    blocks: &dyn Blocks,
) -> Result<Reply<EntryRef>, Fault> {
    let edge = |id: EntryId| (stream.meta.length > 0).then(|| stream.entry_ref(id));
    Ok(Reply::Stream(Box::new(StreamInfo {
        summary: summary(view, stream, blocks)?,
        groups_count: stream.groups.len() as u64,
        first: edge(stream.first_id()),
        last: edge(stream.last_live_id()),
    })))
}

pub(super) fn stream_full(
    view: View<'_>,
    stream: &Stream,
    blocks: &dyn Blocks,
    count: u64,
) -> Outcome {
    let read = RangeRead::range(EntryId::MIN, EntryId::MAX, false, count);
    let count = (count > 0).then_some(count);
    let entries = Range { view, blocks, stream, read, count }.all()?;
    let mut budget = LineBudget::new(view);
    let unread = UnreadCounts::new(stream, stream.groups.values(), blocks)?;
    let groups = stream.groups.iter().map(|(name, group)| {
        let info = group_info(stream, &unread, name, group);
        group_full(view, info, group, count.unwrap_or(u64::MAX), &mut budget)
    });
    Ok(Reply::StreamFull(Box::new(StreamFullInfo {
        summary: summary(view, stream, blocks)?,
        entries,
        groups: groups.collect::<Result<_, _>>()?,
    })))
}

fn summary(view: View<'_>, stream: &Stream, blocks: &dyn Blocks) -> Result<StreamSummary, Fault> {
    let blocks_count = stream.blocks_count();
    let bases_max = if view.rules().has(Behaviour::PagedIndex) {
        NODES_BLOCKS_PAGED_MAX
    } else {
        NODES_BLOCKS_MAX
    };
    let mut bases = Vec::new();
    let mut walk = stream.walk_from(EntryId::MIN);
    while bases.len() < bases_max
        && let Some(span) = walk.next_span(blocks)?
    {
        bases.push(span.base);
    }
    let (seen, nodes) = count_nodes(bases.into_iter());
    let tree_nodes_count = if seen < blocks_count { nodes * blocks_count / seen } else { nodes };
    Ok(StreamSummary {
        length: stream.meta.length,
        blocks_count,
        tree_nodes_count,
        last_id: stream.meta.last_id,
        max_deleted_id: stream.meta.max_deleted_id,
        entries_added: stream.meta.entries_added,
        first_id: stream.first_id(),
        idempotence: Some(stream.idempotence.info(view.settings(), view.now_ms())),
    })
}

/// The number of keys, and of the nodes of their radix tree, which joins chains of single children:
/// one node for the end of each key, one for each byte at which keys diverge, one for each chain in
/// between.
fn count_nodes(keys: impl Iterator<Item = EntryId>) -> (u64, u64) {
    const KEY_BYTES: usize = 16;
    let mut count = 0;
    let mut nodes = 0;
    let mut previous: Option<[u8; KEY_BYTES]> = None;
    // The depths at which the path to the previous key branches, ascending.
    let mut branches: Vec<usize> = Vec::new();
    for id in keys {
        count += 1;
        let mut key = [0; KEY_BYTES];
        key[..8].copy_from_slice(&id.ms.to_be_bytes());
        key[8..].copy_from_slice(&id.seq.to_be_bytes());
        if let Some(previous) = previous {
            let depth = previous.iter().zip(&key).take_while(|(a, b)| a == b).count();
            nodes += edge_nodes(branches.last().copied().max(Some(depth)), KEY_BYTES);
            while let Some(lower) = branches.pop_if(|branch| *branch > depth) {
                nodes += edge_nodes(branches.last().copied().max(Some(depth)), lower);
            }
            if branches.last() != Some(&depth) {
                branches.push(depth);
            }
        }
        previous = Some(key);
    }
    if count == 0 {
        return (0, 1);
    }
    nodes += edge_nodes(branches.last().copied(), KEY_BYTES);
    while let Some(lower) = branches.pop() {
        nodes += edge_nodes(branches.last().copied(), lower);
    }
    (count, nodes)
}

/// The number of radix tree nodes on one edge: the node at depth `lower`, plus one for any bytes between it and
/// the branch at depth `upper`. Without `upper`, the edge starts at the root.
fn edge_nodes(upper: Option<usize>, lower: usize) -> u64 {
    let start = upper.map_or(0, |upper| upper + 1);
    1 + u64::from(lower > start)
}

pub(super) fn groups(stream: &Stream, blocks: &dyn Blocks) -> Result<Reply<EntryRef>, Fault> {
    let unread = UnreadCounts::new(stream, stream.groups.values(), blocks)?;
    let groups = stream.groups.iter();
    let groups = groups.map(|(name, group)| group_info(stream, &unread, name, group));
    Ok(Reply::Groups(groups.collect()))
}

pub(super) fn consumers(
    view: View<'_>,
    stream: &Stream,
    key: &Bytes,
    name: &Bytes,
) -> Result<Reply<EntryRef>, Refusal> {
    let now_ms = view.now_ms();
    let group = stream.groups.get(name).ok_or_else(|| Refusal::no_group_for_key(key, name))?;
    let describe = |consumer: &Consumer| ConsumerInfo {
        name: consumer.name.clone(),
        pending_count: consumer.pending.len() as u64,
        idle_ms: now_ms.saturating_sub(view.seen_ms(consumer)),
        inactive_ms: consumer.active_ms.map(|active_ms| now_ms.saturating_sub(active_ms)),
    };
    Ok(Reply::Consumers(by_name(group).map(describe).collect()))
}

/// XGROUP GETPOLICY.
pub(super) fn policy(
    view: View<'_>,
    key: &Bytes,
    name: &Bytes,
) -> Result<Reply<EntryRef>, Refusal> {
    let stream = view.stream(key)?.ok_or(Refusal::GroupNeedsKey)?;
    let group = stream.groups.get(name).ok_or_else(|| Refusal::no_group_for_key(key, name))?;
    Ok(Reply::Policy(group.meta.policy.as_deref().cloned().map(Box::new)))
}

fn by_name(group: &Group) -> impl Iterator<Item = &Consumer> {
    group.names.values().filter_map(|number| group.consumers.get(number))
}

pub(super) fn group_info(
    stream: &Stream,
    unread: &UnreadCounts,
    name: &Bytes,
    group: &Group,
) -> GroupInfo {
    let undelivered = |ahead: u64| {
        ahead.saturating_sub(group.cancelled_ahead_count()).saturating_add(group.blocked_count())
    };
    let lag = stream.lag(group).map(undelivered);
    GroupInfo {
        name: name.clone(),
        consumers_count: group.names.len() as u64,
        pending_count: group.pending.len() as u64,
        last_delivered_id: group.meta.last_id,
        entries_read: group.meta.entries_read,
        lag,
        unread: if lag.is_none() { unread.of(group).map(undelivered) } else { None },
        nacked_count: Some(group.released_count()),
    }
}

fn group_full(
    view: View<'_>,
    info: GroupInfo,
    group: &Group,
    count: u64,
    budget: &mut LineBudget<'_>,
) -> Result<GroupFullInfo, Refusal> {
    let detail = |id: &EntryId| {
        let pending = group.pending.get(id)?;
        let consumer = group.owner_name(pending);
        Some(PendingDetail {
            id: *id,
            consumer,
            delivered_ms: pending.delivered_at_ms(),
            deliveries: pending.deliveries(),
        })
    };
    let details = group.pending.iter().filter_map(|(id, _)| detail(id));
    let pending = budget.take(details, count, |it| &it.consumer)?;
    let mut consumers = Vec::new();
    for consumer in by_name(group) {
        let details = consumer.pending.iter().filter_map(detail);
        consumers.push(ConsumerFullInfo {
            name: consumer.name.clone(),
            seen_ms: view.seen_ms(consumer),
            active_ms: consumer.active_ms,
            pending_count: consumer.pending.len() as u64,
            pending: budget.take(details, count, |it| &it.consumer)?,
        });
    }
    Ok(GroupFullInfo { info, pending, consumers })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[(u64, u64)]) -> (u64, u64) {
        count_nodes(ids.iter().map(|(ms, seq)| EntryId::new(*ms, *seq)))
    }

    #[test]
    fn nodes_are_those_of_a_radix_tree() {
        assert_eq!(nodes(&[]), (0, 1));
        assert_eq!(nodes(&[(5, 1)]), (1, 2));
        // One chain, one branch at the last byte, two ends.
        assert_eq!(nodes(&[(5, 1), (5, 2)]), (2, 4));
        // The branch is one byte earlier, with a chain of one byte on each side.
        assert_eq!(nodes(&[(5, 1), (5, 256)]), (2, 6));
        assert_eq!(nodes(&[(5, 1), (5, 2), (5, 256)]), (3, 7));
    }
}
