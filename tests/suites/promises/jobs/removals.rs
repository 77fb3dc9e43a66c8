//! The requests that remove entries, and those on a stream's key and limits. The limits are too wide to remove anything.

use anyhow::ensure;
use base::EntryId;
use weir_proto::v1;

use super::world::{DAY_MS, Promise, State, World, id_message};

const WIDE: v1::Retention = v1::Retention { age_ms: Some(DAY_MS), bytes: None, entries: None };

impl World {
    /// Promises what follows if entries are removed: a job that waits is gone, and its worker may still end any other.
    fn removed(&self, is_removed: impl Fn(EntryId) -> bool) -> Promise {
        let mut promise = Promise::default();
        for group in self.groups.keys() {
            for marker in self.jobs_in(group, &[State::Waiting]) {
                if self.ids_of(group, marker).pop().is_some_and(&is_removed) {
                    promise.add(group, marker, &[State::Unknown]);
                }
            }
        }
        promise
    }
}

pub(super) async fn trim(world: &mut World) -> anyhow::Result<Promise> {
    let from = world.pick(world.entries.keys()).and_then(|it| it.next()).unwrap_or(EntryId::MIN);
    let trim =
        Some(v1::Trim { keep: Some(v1::trim::Keep::From(id_message(from))), ..Default::default() });
    let request = world.noted(v1::TrimStreamRequest {
        stream: world.stream.clone(),
        trim,
        ..Default::default()
    });
    world.streams.trim_stream(request).await?;
    // The trim stops at the first entry that a group has blocked.
    let left = world.entries_of(&world.stream.clone());
    let may_stop = world.groups.values().any(|it| it.newest_wins);
    Ok(world.removed(|id| id < from && !(may_stop && left.contains_key(&id))))
}

pub(super) async fn delete_entries(world: &mut World) -> anyhow::Result<Promise> {
    let id = world.pick(world.entries.keys().copied());
    let ids = Vec::from_iter(id.map(id_message));
    let request = world.noted(v1::DeleteEntriesRequest {
        stream: world.stream.clone(),
        ids,
        ..Default::default()
    });
    world.streams.delete_entries(request).await?;
    Ok(world.removed(|it| Some(it) == id))
}

/// An erased job is gone from every group, also if it is scheduled or dead. It may end as cancelled, and its outcome may stay.
pub(super) async fn erase(world: &mut World) -> anyhow::Result<Promise> {
    let mut promise = Promise::default();
    let Some(marker) = world.pick(world.jobs.keys().copied()) else { return Ok(promise) };
    let having = format!("marker={marker}");
    let mut request = world.noted(v1::EraseRequest {
        stream: world.stream.clone(),
        having,
        ..Default::default()
    });
    loop {
        request.page_token =
            world.streams.erase(request.clone()).await?.into_inner().next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    for group in world.groups.keys() {
        let state = world.state(group, marker);
        // No condition can match the fields of a running job whose entry is gone.
        let stays =
            state == State::Done || state == State::Running && !world.has_entry(group, marker);
        let ending = if stays { state } else { State::Cancelled };
        promise.add(group, marker, &[State::Unknown, ending]);
    }
    Ok(promise)
}

/// Its dead-letter streams go, too, or a new group would find their letters.
pub(super) async fn delete_stream(world: &mut World) -> anyhow::Result<Promise> {
    if world.once_in(4) {
        for stream in world.dead_letter_streams.clone().into_iter().chain([world.stream.clone()]) {
            world
                .streams
                .delete_stream(v1::DeleteStreamRequest { stream, ..Default::default() })
                .await?;
        }
        world.groups.clear();
        world.jobs.clear();
        world.entries.clear();
    }
    Ok(Promise::default())
}

/// Renames the stream or one of its dead-letter streams.
pub(super) async fn rename(world: &mut World) -> anyhow::Result<Promise> {
    world.marker_next += 1;
    let to = format!("{}renamed-{}", world.tag, world.marker_next);
    let from = world.pick(world.dead_letter_streams.clone()).filter(|_| world.once_in(3));
    let request = world.noted(format!("RENAME {} {to}", from.as_ref().unwrap_or(&world.stream)));
    let reply = world.redis.text(&request);
    ensure!(reply.contains("OK") || from.is_some() && reply.contains("no such key"), "{reply}");
    match from {
        Some(_) => drop(world.dead_letter_streams.insert(to)),
        None => world.stream = to,
    }
    Ok(Promise::default())
}

pub(super) async fn expire_stream(world: &mut World) -> anyhow::Result<Promise> {
    let ttl_ms = world.one_of([0, DAY_MS]);
    let request = world.noted(v1::ExpireStreamRequest {
        stream: world.stream.clone(),
        ttl_ms,
        ..Default::default()
    });
    world.streams.expire_stream(request).await?;
    Ok(Promise::default())
}

pub(super) async fn set_retention(world: &mut World) -> anyhow::Result<Promise> {
    let request = v1::SetRetentionRequest {
        stream: world.stream.clone(),
        retention: Some(WIDE),
        ..Default::default()
    };
    world.streams.set_retention(request).await?;
    Ok(Promise::default())
}

pub(super) async fn set_defaults(world: &mut World) -> anyhow::Result<Promise> {
    let defaults =
        v1::Defaults { prefix: "{seed".into(), retention: Some(WIDE), ..Default::default() };
    world.streams.set_defaults(v1::SetDefaultsRequest { defaults: Some(defaults) }).await?;
    Ok(Promise::default())
}

pub(super) async fn delete_defaults(world: &mut World) -> anyhow::Result<Promise> {
    let request = v1::DeleteDefaultsRequest { prefix: "{seed".into(), ..Default::default() };
    world.streams.delete_defaults(request).await?;
    Ok(Promise::default())
}

pub(super) async fn revoke_tokens(world: &mut World) -> anyhow::Result<Promise> {
    world.streams.revoke_tokens(v1::RevokeTokensRequest {}).await?;
    Ok(Promise::default())
}
