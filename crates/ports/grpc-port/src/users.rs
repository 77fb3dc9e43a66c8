//! The methods for users.

use port_common::access::Access;
use port_common::failure::CallFailure;
use port_common::shards::PortShards;
use weir_proto::v1;

pub(super) async fn set(
    access: &Access,
    shards: &PortShards,
    request: &v1::SetUserRequest,
) -> Result<v1::SetUserResponse, CallFailure> {
    if request.name.is_empty() {
        return Err(CallFailure::invalid("NO_USER", "`name` is empty"));
    }
    let changed =
        access.change(|access| access.edit(request.name.as_bytes(), &request.rules, |_| false));
    changed.await.map_err(|error| error.failure(shards))?;
    Ok(v1::SetUserResponse {})
}

pub(super) async fn delete(
    access: &Access,
    shards: &PortShards,
    name: &str,
) -> Result<v1::DeleteUserResponse, CallFailure> {
    let count = access
        .change(|access| access.deletion(&[name]))
        .await
        .map_err(|error| error.failure(shards))?;
    Ok(v1::DeleteUserResponse { deleted: count > 0 })
}

pub(super) fn list(access: &Access) -> v1::ListUsersResponse {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let users = access.all().into_iter().map(|login| v1::User {
        name: text(&login.name),
        rules: access.with_passwords(&login).rules().iter().map(|rule| text(rule)).collect(),
    });
    v1::ListUsersResponse { users: users.collect() }
}
