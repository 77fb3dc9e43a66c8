//! `SetDefaults`, `DeleteDefaults` and `ListDefaults`.

use bytes::Bytes;
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use shard_api::defaults::DefaultsChange;
use streams::defaults::PrefixDefaults;
use weir_proto::v1;

use super::convert;

pub(super) async fn set(
    backend: &Backend,
    request: v1::SetDefaultsRequest,
) -> Result<v1::SetDefaultsResponse, CallFailure> {
    let stated = request.defaults.unwrap_or_default();
    let defaults = PrefixDefaults {
        prefix: prefix(stated.prefix, stated.prefix_bytes)?,
        retention: convert::retention(stated.retention.unwrap_or_default()),
        idle_ms: stated.idle_ms,
    };
    backend.change_defaults(DefaultsChange::Set(defaults)).await?;
    Ok(v1::SetDefaultsResponse {})
}

pub(super) async fn delete(
    backend: &Backend,
    request: v1::DeleteDefaultsRequest,
) -> Result<v1::DeleteDefaultsResponse, CallFailure> {
    let prefix = prefix(request.prefix, request.prefix_bytes)?;
    let existed = backend.change_defaults(DefaultsChange::Delete(prefix)).await?;
    Ok(v1::DeleteDefaultsResponse { existed })
}

pub(super) async fn list(backend: &Backend) -> Result<v1::ListDefaultsResponse, CallFailure> {
    let defaults = backend.list_defaults().await?;
    Ok(v1::ListDefaultsResponse { defaults: defaults.into_iter().map(message).collect() })
}

fn prefix(text: String, bytes: Bytes) -> Result<Bytes, CallFailure> {
    convert::name_with_bytes_twin("prefix", "TWO_PREFIXES", text, bytes)
}

fn message(defaults: PrefixDefaults) -> v1::Defaults {
    let (prefix, prefix_bytes) = convert::text_or_bytes(defaults.prefix);
    let retention = Some(convert::retention_message(defaults.retention));
    v1::Defaults { prefix, prefix_bytes, retention, idle_ms: defaults.idle_ms }
}
