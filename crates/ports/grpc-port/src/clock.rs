//! `LowerClock` and `ListKeysAhead`: the gRPC methods for recovering after a shard's clock has run
//! ahead.

use base::{EntryId, ShardId};
use bytes::Bytes;
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use streams::clock::TimeAhead;
use streams::command::{Command, ShardCommand};
use streams::query::Query;
use streams::reply::Reply;
use weir_proto::v1;

pub(super) async fn lower(
    backend: &Backend,
    shard: u32,
) -> Result<v1::LowerClockResponse, CallFailure> {
    match backend
        .write_at(existing(backend, shard)?, Command::Shard(ShardCommand::LowerClock), None)
        .await?
    {
        Reply::Count(lowered_ms) => Ok(v1::LowerClockResponse { lowered_ms }),
        _ => Err(CallFailure::unexpected_reply("LowerClock")),
    }
}

pub(super) async fn list_keys(
    backend: &Backend,
    v1::ListKeysAheadRequest { shard, position }: v1::ListKeysAheadRequest,
) -> Result<v1::ListKeysAheadResponse, CallFailure> {
    let reply = backend.read_at(existing(backend, shard)?, Query::KeysAhead { position }).await?;
    let Reply::KeysAhead(page) = reply else {
        return Err(CallFailure::unexpected_reply("ListKeysAhead"));
    };
    let mut keys = Vec::new();
    for (key, time) in page.keys {
        let is_listed =
            time != TimeAhead::Schedule || is_scheduled(backend, &key, page.wrong_ms).await?;
        keys.extend(is_listed.then(|| v1::KeyAhead { key, time: time.name().to_owned() }));
    }
    Ok(v1::ListKeysAheadResponse {
        ahead_ms: page.ahead_ms,
        wrong_ms: page.wrong_ms,
        keys,
        next: page.next,
    })
}

/// Whether an entry of a stream is due at `from_ms` or later.
async fn is_scheduled(backend: &Backend, key: &Bytes, from_ms: u64) -> Result<bool, CallFailure> {
    let after = EntryId::new(from_ms, 0).previous();
    let reply =
        backend.read_if_stream(Query::Scheduled { key: key.clone(), after, count: 1 }).await?;
    Ok(matches!(reply, Some(Reply::Scheduled(page)) if !page.entries.is_empty()))
}

fn existing(backend: &Backend, shard: u32) -> Result<ShardId, CallFailure> {
    let found = backend.shards.shards().into_iter().find(|it| u32::from(it.0) == shard);
    found.ok_or_else(|| CallFailure::invalid("NO_SHARD", format!("there is no shard {shard}")))
}
