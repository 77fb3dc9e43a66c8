//! Pausing and resuming a group, and reporting what keeps it from delivering entries.

use bytes::Bytes;
use port_common::backend::Backend;
use port_common::checks;
use port_common::dead_letters::Counting;
use port_common::failure::{CallFailure, Code};
use port_common::group::GroupCall;
use port_common::group::workers::has_no_worker;
use streams::command::{Command, GroupCommand};
use streams::controls::{BlockingKey, Holds, KeyBacklog, Pause};
use streams::quotas::QuotaUsage;
use streams::reply::GroupStatus;
use weir_proto::v1;

use super::messages;
use crate::convert;

/// How many blocking keys are listed if the request gives no number: as many as a person reads at a glance.
const BLOCKING_KEYS_DEFAULT: u64 = 10;

pub(super) async fn pause(
    call: GroupCall,
    request: v1::PauseGroupRequest,
) -> Result<v1::PauseGroupResponse, CallFailure> {
    let pause = match request.duration_ms {
        None => Pause::UntilResumed,
        // A computed time that has run out must not pause the group for good.
        Some(0) => {
            let message = "a pause lasts at least 1 ms; without a duration it has no end";
            return Err(CallFailure::invalid("PAUSE_ZERO", message));
        }
        Some(ms) => checks::pause(ms)?,
    };
    set_pause(call, pause).await?;
    Ok(v1::PauseGroupResponse {})
}

pub(super) async fn resume(call: GroupCall) -> Result<v1::ResumeGroupResponse, CallFailure> {
    set_pause(call, Pause::None).await?;
    Ok(v1::ResumeGroupResponse {})
}

async fn set_pause(call: GroupCall, pause: Pause) -> Result<(), CallFailure> {
    let GroupCall { backend, key, group, deadline } = call;
    backend
        .write(Command::Group(GroupCommand::Pause { key, group, pause }), deadline)
        .await
        .map(drop)
}

pub(super) async fn holds(
    call: GroupCall,
    request: v1::GetHoldsRequest,
) -> Result<v1::Holds, CallFailure> {
    let keys_max = match request.keys_max {
        0 => BLOCKING_KEYS_DEFAULT,
        count => u64::from(count),
    };
    let holds = call.backend.holds(&call.key, &call.group, keys_max).await?;
    Ok(v1::Holds {
        no_worker: lacks_worker(&call, &holds).await.unwrap_or(false),
        oldest_unacknowledged_id: if holds.blocked_count > 0 {
            oldest_unacknowledged(&call).await
        } else {
            None
        },
        ..message(holds)
    })
}

/// `None` also if the query fails, as for a user who may not ask.
async fn oldest_unacknowledged(call: &GroupCall) -> Option<v1::EntryId> {
    call.backend.oldest_unacknowledged(&call.key, &call.group).await.ok()?.map(convert::id_message)
}

/// Whether the group lacks a worker. Fails for a user who may not see the group's consumers.
async fn lacks_worker(call: &GroupCall, holds: &Holds) -> Result<bool, CallFailure> {
    let (status, consumers) =
        futures::future::try_join(call.status(), call.backend.consumers(&call.key, &call.group))
            .await?;
    Ok(has_no_worker(&status, holds, &consumers))
}

/// Builds the gRPC message for a group of the stream `key`, including its `Holds`: the reasons why deliveries
/// are held back.
pub(super) async fn described(
    backend: &Backend,
    counting: &Counting<'_>,
    key: &Bytes,
    status: GroupStatus,
) -> Result<v1::Group, CallFailure> {
    let holds = match backend.holds(key, &status.info.name, 0).await {
        Ok(holds) => holds,
        // The group was deleted after its status was read.
        Err(failure) if failure.code() == Code::NotFound => Holds::default(),
        Err(failure) => return Err(failure),
    };
    let holds = Some(message(holds)).filter(|it| *it != v1::Holds::default());
    let own_dead_letters_count = counting.of_group(key, &status).await;
    Ok(v1::Group { holds, own_dead_letters_count, ..messages::group(status) })
}

fn message(holds: Holds) -> v1::Holds {
    let (paused, pause_left_ms) = match holds.pause {
        Pause::None => (false, None),
        Pause::ForMs(ms) => (true, Some(ms)),
        Pause::UntilResumed => (true, None),
    };
    let blocking_keys = holds.blocking.into_iter().map(key_message).collect();
    let QuotaUsage { keys_in_line, rate_wait_ms, backlog, is_full } =
        holds.quotas.unwrap_or_default();
    v1::Holds {
        paused,
        pause_left_ms,
        blocked_count: holds.blocked_count,
        blocking_keys,
        keys_in_line,
        rate_wait_ms,
        backlog,
        backlog_full: is_full,
        largest_keys: holds.largest.into_iter().flatten().map(backlog_message).collect(),
        pending_full: holds.is_pending_full,
        blocked_by_level: holds.blocked_by_level,
        no_worker: false,
        oldest_unacknowledged_id: None,
    }
}

fn key_message(key: BlockingKey) -> v1::BlockingKey {
    let (value, value_bytes) = convert::text_or_bytes(key.value);
    let pending_id = Some(convert::id_message(key.pending));
    v1::BlockingKey { value, value_bytes, pending_id, blocked_count: key.blocked_count }
}

fn backlog_message(key: KeyBacklog) -> v1::KeyBacklog {
    let (value, value_bytes) = convert::text_or_bytes(key.value);
    v1::KeyBacklog {
        value,
        value_bytes,
        blocked_count: key.blocked_count,
        pending_count: key.pending_count,
    }
}
