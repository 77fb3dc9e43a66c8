//! Creating, changing and deleting groups.

use base::EntryId;
use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use port_common::group::declare::{Declaration, Declared};
use streams::command::{Command, GroupCommand, GroupStart};
use streams::policy::PolicyPatch;
use weir_proto::v1;
use weir_proto::v1::update_group_request::Change;

use super::{messages, policy};

pub(super) async fn create(
    call: GroupCall,
    request: v1::CreateGroupRequest,
) -> Result<v1::CreateGroupResponse, CallFailure> {
    let stated = policy::stated(&request.policy.unwrap_or_default())?;
    let start = start_of_new(request.position)?;
    Ok(v1::CreateGroupResponse { created: call.create(&stated, start).await? })
}

pub(super) async fn declare(
    call: GroupCall,
    request: v1::DeclareGroupRequest,
) -> Result<v1::DeclareGroupResponse, CallFailure> {
    let (patch, ignored) = policy::declared(request.patch.unwrap_or_default())?;
    let declaration = Declaration {
        patch,
        start: start_of_new(request.position)?,
        keep_finished_ms: request.keep_finished_ms,
    };
    let Declared { is_new, warnings } = call.declare(declaration).await?;
    Ok(v1::DeclareGroupResponse { created: is_new, warnings: [ignored, warnings].concat() })
}

fn start_of_new(position: Option<v1::Position>) -> Result<GroupStart, CallFailure> {
    position.map_or(Ok(GroupStart::After(EntryId::MIN)), messages::start)
}

pub(super) async fn update(
    call: GroupCall,
    request: v1::UpdateGroupRequest,
) -> Result<v1::UpdateGroupResponse, CallFailure> {
    let command = match request.change {
        Some(Change::Policy(stated)) => updating(&call, policy::stated(&stated)?)?,
        Some(Change::Patch(listed)) if listed.options.is_empty() => {
            return Err(CallFailure::invalid("NO_CHANGE", "`options` names no option"));
        }
        Some(Change::Patch(listed)) => call.patch_command(policy::listed(listed)?),
        Some(Change::RemovePolicy(true)) => call.policy_command(None)?,
        _ => return Err(CallFailure::invalid("NO_CHANGE", "set `policy` or `remove_policy`")),
    };
    call.backend.write(command, call.deadline).await?;
    Ok(v1::UpdateGroupResponse {})
}

/// Builds the command that updates a group's policy. A patch that covers every option replaces the whole policy.
fn updating(call: &GroupCall, patch: PolicyPatch) -> Result<Command, CallFailure> {
    if patch.keeps_nothing() {
        return call.policy_command(Some(patch.values().clone()));
    }
    Ok(call.patch_command(patch))
}

pub(super) async fn seek(
    call: GroupCall,
    request: v1::SeekGroupRequest,
) -> Result<v1::SeekGroupResponse, CallFailure> {
    let GroupCall { backend, key, group, deadline } = call;
    let start = messages::start(request.position.unwrap_or_default())?;
    backend
        .write(
            Command::Group(GroupCommand::SetId { key, group, start, entries_read: None }),
            deadline,
        )
        .await?;
    Ok(v1::SeekGroupResponse {})
}

pub(super) async fn delete(call: GroupCall) -> Result<v1::DeleteGroupResponse, CallFailure> {
    let GroupCall { backend, key, group, deadline } = call;
    let removed =
        backend.count(Command::Group(GroupCommand::Destroy { key, group }), deadline).await?;
    Ok(v1::DeleteGroupResponse { existed: removed > 0 })
}
