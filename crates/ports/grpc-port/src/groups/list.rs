//! `ListGroups`. For one stream, a page token is the name at which the page begins. For all streams
//! it is:
//!
//! ```text
//! length of the key u32 BE | key | name of the group
//! ```

use bytes::{Buf, Bytes};
use futures::{StreamExt, TryStreamExt, stream};
use port_common::backend::Backend;
use port_common::dead_letters::{Counting, DeadLetterCounts};
use port_common::failure::CallFailure;
use port_common::rights::Operation;
use streams::limits::PAGE_NAMES_BYTES;
use streams::query::Query;
use streams::reply::{GroupStatus, Page, Reply};
use weir_proto::v1;

use super::holds;
use crate::convert;

/// The streams or groups that are read at a time. Reads that wait together share one round trip.
const READS_AT_ONCE: usize = 128;

pub(super) async fn groups(
    backend: &Backend,
    dead_letters: &DeadLetterCounts,
    request: v1::ListGroupsRequest,
) -> Result<v1::ListGroupsResponse, CallFailure> {
    let counting = &dead_letters.begin(backend);
    let count = convert::page_size(request.page_size);
    if request.all_streams {
        if !request.stream.is_empty() || !request.stream_bytes.is_empty() {
            return Err(CallFailure::invalid(
                "STREAM_OR_ALL",
                "set either `stream` or `all_streams`",
            ));
        }
        let start = Position::of_token(request.page_token)?;
        let (groups, next) = of_all_streams(backend, start, count).await?;
        return response(backend, counting, groups, next).await;
    }
    let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
    let page = backend.groups(&key, request.page_token, count).await?;
    let groups =
        stream::iter(page.items).map(|status| holds::described(backend, counting, &key, status));
    Ok(v1::ListGroupsResponse {
        groups: groups.buffered(READS_AT_ONCE).try_collect().await?,
        next_page_token: page.next.unwrap_or_default(),
    })
}

/// The groups of one page, each with the key of its stream, and where the next page begins.
async fn of_all_streams(
    backend: &Backend,
    start: Position,
    count: u64,
) -> Result<(Vec<(Bytes, GroupStatus)>, Option<Position>), CallFailure> {
    backend.permit.check(Operation::ListStreams, [])?;
    let streams = backend.streams(Bytes::new(), start.key.clone(), count).await?;
    let with_groups = streams.items.into_iter().filter(|it| it.groups_count > 0);
    let keys = with_groups.map(|it| it.key).filter(|key| backend.permit.may_use(key));
    let mut pages = stream::iter(keys)
        .map(|key| {
            let from = if key == start.key { start.group.clone() } else { Bytes::new() };
            groups_of(backend, key, from, count)
        })
        .buffered(READS_AT_ONCE);
    let mut groups = Vec::new();
    let mut names_bytes = 0;
    while let Some((key, page)) = pages.try_next().await? {
        for status in page.items {
            if groups.len() as u64 >= count || names_bytes >= PAGE_NAMES_BYTES {
                let next = Position { key, group: status.info.name };
                return Ok((groups, Some(next)));
            }
            let dead_letter = status.policy.as_ref().and_then(|it| it.dead_letter_stream.as_ref());
            names_bytes += key.len() + status.info.name.len() + dead_letter.map_or(0, Bytes::len);
            groups.push((key.clone(), status));
        }
        if let Some(group) = page.next {
            return Ok((groups, Some(Position { key, group })));
        }
    }
    let next = streams.next.map(|key| Position { key, group: Bytes::new() });
    Ok((groups, next))
}

/// A page of a stream's groups. It is empty if the stream was deleted after it was listed.
async fn groups_of(
    backend: &Backend,
    key: Bytes,
    from: Bytes,
    count: u64,
) -> Result<(Bytes, Page<GroupStatus>), CallFailure> {
    let query = Query::GroupPage { key: key.clone(), from, count };
    let page = match backend.read_if_stream(query).await? {
        Some(reply) => page_of(reply)?,
        None => Page { items: Vec::new(), next: None },
    };
    Ok((key, page))
}

fn page_of<E>(reply: Reply<E>) -> Result<Page<GroupStatus>, CallFailure> {
    match reply {
        Reply::GroupPage(page) => Ok(page),
        _ => Err(CallFailure::unexpected_reply("a list of groups")),
    }
}

/// A page of groups, each with the key of its stream.
async fn response(
    backend: &Backend,
    counting: &Counting<'_>,
    groups: Vec<(Bytes, GroupStatus)>,
    next: Option<Position>,
) -> Result<v1::ListGroupsResponse, CallFailure> {
    let groups =
        stream::iter(groups).map(|(key, status)| with_stream(backend, counting, key, status));
    Ok(v1::ListGroupsResponse {
        groups: groups.buffered(READS_AT_ONCE).try_collect().await?,
        next_page_token: next.map(Position::token).unwrap_or_default(),
    })
}

async fn with_stream(
    backend: &Backend,
    counting: &Counting<'_>,
    key: Bytes,
    status: GroupStatus,
) -> Result<v1::Group, CallFailure> {
    let group = holds::described(backend, counting, &key, status).await?;
    let (stream, stream_bytes) = convert::text_or_bytes(key);
    Ok(v1::Group { stream, stream_bytes, ..group })
}

/// Where a page of the groups of all streams begins.
#[derive(Default)]
struct Position {
    key: Bytes,
    group: Bytes,
}

impl Position {
    fn of_token(mut token: Bytes) -> Result<Self, CallFailure> {
        if token.is_empty() {
            return Ok(Self::default());
        }
        match token.try_get_u32().map(|length| length as usize) {
            Ok(length) if length <= token.len() => {
                Ok(Self { key: token.split_to(length), group: token })
            }
            _ => Err(CallFailure::bad_page_token()),
        }
    }

    fn token(self) -> Bytes {
        let length = u32::try_from(self.key.len()).expect("a key has at most 1 MiB");
        [&length.to_be_bytes()[..], &self.key, &self.group].concat().into()
    }
}
