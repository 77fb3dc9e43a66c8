//! Lists of streams and of groups, page by page.

use bytes::Bytes;

use crate::api::error::Refusal;
use crate::api::key::KeyType;
use crate::api::limits::PAGE_NAMES_BYTES;
use crate::api::reply::{EntryRef, GroupStatus, Page, Reply, StreamStatus};
use crate::api::rules::Behaviour;
use crate::commands::context::Outcome;
use crate::data::blocks::block::Blocks;
use crate::shard::stub::Outline;
use crate::shard::view::View;

use super::info::group_info;
use super::lag::UnreadCounts;

pub(super) fn streams(view: View<'_>, prefix: &[u8], from: &[u8], count: u64) -> Reply<EntryRef> {
    let streams = view.keys(prefix, from).filter(|listed| listed.key_type() == KeyType::Stream);
    let streams = streams.map(|listed| {
        let Outline { length, bytes, last_id, groups_count, .. } = listed.outline();
        let key = listed.to_key();
        let retention = view.retention(listed);
        StreamStatus { key, length, bytes, last_id, groups_count, retention }
    });
    Reply::StreamPage(Page::of_streams(streams, count))
}

pub(super) fn groups(
    view: View<'_>,
    key: &Bytes,
    blocks: &dyn Blocks,
    from: &Bytes,
    count: u64,
) -> Outcome {
    // A stream without groups is not loaded for this query.
    if view.listed(key).ok_or(Refusal::NoKey)?.outline().groups_count == 0 {
        return Ok(Reply::GroupPage(Page { items: Vec::new(), next: None }));
    }
    let stream = view.stream(key)?.ok_or(Refusal::NoKey)?;
    let unread = UnreadCounts::new(stream, stream.groups_from(from, count), blocks)?;
    let groups = stream.groups.range(from.clone()..).map(|(name, group)| {
        let is_linked = view.rules().has(Behaviour::LinkedLetters);
        let keys = if is_linked {
            stream.letter_keys(Some(name))
        } else {
            group.dead_letter_key().into_iter().cloned().collect()
        };
        let dead_letters = keys.iter().filter_map(|key| view.listed(key));
        let status = GroupStatus {
            info: group_info(stream, &unread, name, group),
            policy: group.meta.policy.as_deref().cloned(),
            dead_letters_count: dead_letters.map(|listed| listed.outline().length).sum(),
            is_dead_letter_blocked: view.is_dead_letter_blocked(group),
            lost_count: stream.lost_count(name, group, view.rules()),
        };
        (name.clone(), group.dead_letter_key().map_or(0, Bytes::len), status)
    });
    Ok(Reply::GroupPage(first_page(groups, count)))
}

impl Page<StreamStatus> {
    /// Merges the pages that several shards returned for the same query.
    pub fn merge(pages: Vec<Self>, count: u64) -> Self {
        // From the first key that a shard left out, the list may have gaps.
        let end = pages.iter().filter_map(|page| page.next.clone()).min();
        let mut streams: Vec<_> = pages.into_iter().flat_map(|page| page.items).collect();
        streams.retain(|stream| end.as_ref().is_none_or(|end| stream.key < *end));
        streams.sort_by(|one, other| one.key.cmp(&other.key));
        let page = Self::of_streams(streams.into_iter(), count);
        Self { items: page.items, next: page.next.or(end) }
    }

    fn of_streams(streams: impl Iterator<Item = StreamStatus>, count: u64) -> Self {
        first_page(streams.map(|stream| (stream.key.clone(), 0, stream)), count)
    }
}

/// The first page of at most `count` items. `list` yields each item's name, the bytes of other names inside the
/// item, and the item.
fn first_page<T>(list: impl Iterator<Item = (Bytes, usize, T)>, count: u64) -> Page<T> {
    let mut items = Vec::new();
    let mut bytes = 0;
    for (name, other_bytes, item) in list {
        if items.len() as u64 >= count || bytes >= PAGE_NAMES_BYTES {
            return Page { items, next: Some(name) };
        }
        bytes += name.len() + other_bytes;
        items.push(item);
    }
    Page { items, next: None }
}
