//! The dispatch of queries, and XREAD.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::{Fault, Refusal};
use crate::api::query::{After, Query};
use crate::api::read::ReadLimits;
use crate::api::reply::Reply;
use crate::commands::context::Outcome;
use crate::commands::delivery_preview::effect_of;
use crate::data::blocks::block::Blocks;
use crate::data::reading::budget::ReadBudget;
use crate::data::reading::range::RangeRead;
use crate::data::stream::Stream;
use crate::shard::listed::Listed;
use crate::shard::view::View;

use super::found::Found;
use super::jobs;
use super::range::{self, Range};
use super::{
    ahead, collection, erasure, forecast, holds, info, keys, pages, pending, scheduled, string,
};

/// Answers a query from a view of the state. `E` is the form of the entries of XRANGE and XREAD.
pub(crate) fn answer<E: Found>(view: View<'_>, blocks: &dyn Blocks, query: &Query) -> Outcome {
    if query.needs_streams() && query.keys().any(|key| view.has_other_type(key)) {
        return Err(Refusal::WrongType.into());
    }
    answer_checked::<E>(view, blocks, query)
}

fn trimmed_id(view: View<'_>, key: &[u8]) -> Option<EntryId> {
    view.find_stream(key)?.meta.max_trimmed_id
}

#[expect(clippy::too_many_lines, reason = "a table with one arm for each query")]
fn answer_checked<E: Found>(view: View<'_>, blocks: &dyn Blocks, query: &Query) -> Outcome {
    Ok(match query {
        Query::Length { key } => Reply::Count(view.listed(key).map_or(0, |it| it.outline().length)),
        Query::Range { key, trimmed_up_to: Some(trimmed_up_to), .. }
            if trimmed_id(view, key) > Some(*trimmed_up_to) =>
        {
            Reply::Ids(Vec::from_iter(trimmed_id(view, key)))
        }
        Query::Range { key, start, end, count, reverse, .. } => match (view.stream(key)?, count) {
            (None, _) => Reply::Entries(Vec::new()),
            (Some(_), Some(0)) => Reply::Nil,
            (Some(stream), count) => {
                let read = RangeRead::range(*start, *end, *reverse, count.unwrap_or(0));
                E::reply(Range { view, blocks, stream, read, count: *count }.reply()?)
            }
        },
        Query::RangeRest(rest) => E::reply(Reply::Entries(range::more(view, blocks, rest)?)),
        Query::Read { count, limits, streams } => {
            E::reply(read(view, blocks, *count, *limits, streams)?)
        }
        Query::PendingSummary { key, group } => pending::summary(view, key, group)?,
        Query::PendingRange { key, group, min_idle_ms, start, end, count, consumer } => {
            let range = pending::Range {
                min_idle_ms: *min_idle_ms,
                start: *start,
                end: *end,
                count: *count,
                consumer: consumer.as_ref(),
            };
            pending::range(view, key, group, view.now_ms(), &range)?
        }
        Query::Stream { key } => info::stream(view, existing(view, key)?, blocks)?,
        Query::StreamFull { key, count } => {
            info::stream_full(view, existing(view, key)?, blocks, *count)?
        }
        Query::Groups { key } => info::groups(existing(view, key)?, blocks)?,
        Query::Consumers { key, group } => info::consumers(view, existing(view, key)?, key, group)?,
        Query::Policy { key, group } => info::policy(view, key, group)?,
        Query::StreamPage { prefix, from, count } => pages::streams(view, prefix, from, *count),
        Query::GroupPage { key, from, count } => pages::groups(view, key, blocks, from, *count)?,
        Query::PendingPage { key, group, from, count } => {
            pending::page(view, key, group, *from, *count)?
        }
        Query::OldestUnacknowledged { key, group } => pending::oldest(view, blocks, key, group)?,
        Query::Reasons { key, group, start, end } => {
            pending::reasons(view, key, group, *start, *end)?
        }
        Query::Jobs { key, group, ids } => {
            Reply::Jobs(jobs::states(view, blocks, key, group, ids)?)
        }
        Query::Job { key, group, job, .. } => jobs::named(view, blocks, key, group, job)?,
        Query::Whereabouts { key, group, ids } => {
            jobs::whereabouts(view, blocks, key, group.as_ref(), ids)?
        }
        Query::Tokens { key, group, tokens } => jobs::tokens(view, key, group, tokens)?,
        Query::Erasure(step) => erasure::preview(view, blocks, step)?,
        Query::OrphanedResults { key, from } => erasure::orphaned_results(view, blocks, key, from)?,
        Query::Forecast { key, assumption } => {
            forecast::of(view, blocks, existing(view, key)?, assumption)?
        }
        Query::Blocker { key, group, id } => pending::blocker(view, key, group, *id)?,
        Query::Holds { key, group, keys_max, lists_largest } => {
            holds::of_group(view, blocks, key, group, *keys_max, *lists_largest)?
        }
        Query::Scheduled { key, after, count } => {
            scheduled::page(view, blocks, key, *after, *count)?
        }
        Query::Exists { keys } => {
            Reply::Count(keys.iter().filter(|key| view.has(key)).count() as u64)
        }
        Query::Type { key } => Reply::Type(view.listed(key).map(Listed::key_type)),
        Query::String { key, attribute } => string::one(view, key, *attribute)?,
        Query::Strings { keys } => string::many(view, keys),
        Query::CombinedSets { keys, operation } => collection::combine(view, keys, *operation)?,
        Query::Collection { key, of_type, reading } => {
            collection::read(view, key, *of_type, reading)?
        }
        Query::KeysCount => Reply::Count(view.keys_count()),
        Query::LastIds { keys } => {
            let last =
                |key: &Bytes| view.listed(key).map_or(EntryId::MIN, |it| it.outline().last_id);
            Reply::Ids(keys.iter().map(last).collect())
        }
        Query::WouldDeliver(read) => Reply::Count(effect_of(view, read)? as u64),
        Query::Scan { position, count, pattern, only } => {
            keys::scan(view, *position, *count, pattern.as_deref(), *only)?
        }
        Query::Keys { pattern } => keys::all(view, pattern)?,
        Query::KeysAhead { position } => Reply::KeysAhead(ahead::page(view, *position)),
        Query::KeyAt { position } => keys::at(view, *position),
        Query::Lifetime { key, absolute, in_ms } => keys::lifetime(view, key, *absolute, *in_ms),
        Query::Object { key, attribute } => keys::object(view, key, *attribute)?,
    })
}

fn existing<'a>(view: View<'a>, key: &Bytes) -> Result<&'a Stream, Refusal> {
    view.stream(key)?.ok_or(Refusal::NoKey)
}

fn read<E: Found>(
    view: View<'_>,
    blocks: &dyn Blocks,
    count: u64,
    limits: ReadLimits,
    streams: &[(Bytes, After)],
) -> Result<Reply<E>, Fault> {
    let mut found = Vec::new();
    let mut budget = ReadBudget::new(limits).within(view.read_bytes_max());
    for (key, after) in streams {
        let Some(stream) = view.find_stream(key).filter(|stream| stream.meta.length > 0) else {
            continue;
        };
        budget.start_stream(key);
        let entries = match range_after(stream, *after, count, streams.len()) {
            Some(range) => {
                range.collect(stream, blocks, &mut budget, |it| E::of(stream, it))?.found
            }
            None if *after == After::Newest => newest(stream, blocks, &mut budget)?,
            None => Vec::new(),
        };
        if !entries.is_empty() {
            found.push((stream.key.clone(), entries));
        }
    }
    if found.is_empty() { Ok(Reply::Nil) } else { Ok(Reply::Streams(found)) }
}

fn newest<E: Found>(
    stream: &Stream,
    blocks: &dyn Blocks,
    budget: &mut ReadBudget,
) -> Result<Vec<E>, Fault> {
    let id = stream.last_live_id();
    let bytes = if budget.limits_bytes() { stream.resp_bytes(blocks, id)? } else { None };
    if !budget.admit(|| bytes.unwrap_or(0)) {
        return Ok(Vec::new());
    }
    Ok(Vec::from_iter(E::with_id(stream, blocks, id)?))
}

fn range_after(stream: &Stream, after: After, count: u64, streams: usize) -> Option<RangeRead> {
    match after {
        After::Id(id) if stream.last_live_id() > id => RangeRead::after(id, count, streams),
        After::Id(_) | After::Last | After::Newest => None,
    }
}
