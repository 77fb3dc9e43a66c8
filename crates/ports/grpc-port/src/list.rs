//! `ListStreams`. A page token is the key at which the page begins.

use port_common::backend::Backend;
use port_common::failure::CallFailure;
use streams::reply::StreamStatus;
use weir_proto::v1;

use super::convert;

pub(super) async fn streams(
    backend: &Backend,
    request: v1::ListStreamsRequest,
) -> Result<v1::ListStreamsResponse, CallFailure> {
    let prefix = convert::name_with_bytes_twin(
        "prefix",
        "TWO_PREFIXES",
        request.prefix,
        request.prefix_bytes,
    )?;
    let count = convert::page_size(request.page_size);
    let page = backend.streams(prefix, request.page_token, count).await?;
    Ok(v1::ListStreamsResponse {
        streams: page.items.into_iter().map(|it| message(backend, it)).collect(),
        next_page_token: page.next.unwrap_or_default(),
    })
}

fn message(backend: &Backend, status: StreamStatus) -> v1::StreamStatus {
    let shard = Some(backend.shard_of(Some(&status.key)).0.into());
    let (stream, stream_bytes) = convert::text_or_bytes(status.key);
    v1::StreamStatus {
        stream,
        stream_bytes,
        shard,
        length: status.length,
        bytes: status.bytes,
        last_id: Some(convert::id_message(status.last_id)),
        groups_count: status.groups_count,
        retention: Some(convert::retention_message(status.retention)),
    }
}
