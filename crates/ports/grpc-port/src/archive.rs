//! The methods that check a node's archive for damaged files, and that write off entries as lost when no
//! replica has them any more.

use base::ShardId;
use port_common::failure::CallFailure;
use shard_api::{Management, ScrubCursor};
use streams::lost::LostEntries;
use weir_proto::v1;

use super::convert::id_message;
use super::splits::required;

pub(super) async fn scrub(
    node: Option<&dyn Management>,
    request: v1::ScrubRequest,
) -> Result<v1::ScrubResponse, CallFailure> {
    let v1::ScrubCursor { shard, after } = request.from.unwrap_or_default();
    let shard = u16::try_from(shard).map(ShardId).map_err(|_| {
        CallFailure::invalid("NO_SHARD", "`from` must be the `next` of an earlier response")
    })?;
    let scrubbed = required(node)?.scrub(ScrubCursor { shard, after }).await?;
    let cursor = |it: ScrubCursor| v1::ScrubCursor { shard: it.shard.0.into(), after: it.after };
    Ok(v1::ScrubResponse {
        next: scrubbed.next.map(cursor),
        bytes: scrubbed.bytes,
        all_bytes: scrubbed.all_bytes,
        damaged_files: scrubbed.damaged_files.iter().map(|it| it.display().to_string()).collect(),
    })
}

pub(super) async fn write_off(
    node: Option<&dyn Management>,
    is_dry_run: bool,
) -> Result<v1::WriteOffResponse, CallFailure> {
    let lost = required(node)?.write_off(is_dry_run).await?;
    Ok(v1::WriteOffResponse { lost: lost.into_iter().map(lost_message).collect() })
}

fn lost_message(lost: LostEntries) -> v1::LostEntries {
    v1::LostEntries {
        stream: lost.key,
        first_id: Some(id_message(lost.first)),
        last_id: Some(id_message(lost.last)),
        count: lost.count,
    }
}
