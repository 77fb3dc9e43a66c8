//! Conversions between the messages of `Groups` and the types of `streams`.

use base::EntryId;
use bytes::Bytes;
use port_common::backend::Backend;
use port_common::deadline::Deadline;
use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use port_common::group::settle::{self, StatedAction, StatedSettlement};
use streams::command::GroupStart;
use streams::delivery::{Action, Fetched, Settled, Token};
use streams::jobs::JobResult;
use streams::reply::{Entry, GroupStatus};
use weir_proto::v1;
use weir_proto::v1::position::Position;

use crate::convert;

/// Builds a call on a consumer group from the names in a gRPC request. Each name comes as a text field
/// and a bytes field, of which one must be set.
pub(super) fn call(
    backend: Backend,
    stream: (String, Bytes),
    group: (String, Bytes),
    deadline: Option<Deadline>,
) -> Result<GroupCall, CallFailure> {
    let key = convert::key_with_bytes_twin(stream.0, stream.1)?;
    let group = convert::name_with_bytes_twin("group", "TWO_GROUPS", group.0, group.1)?;
    if group.is_empty() {
        return Err(CallFailure::invalid("NO_GROUP", "`group` is empty"));
    }
    Ok(GroupCall { backend, key, group, deadline })
}

pub(super) fn group(status: GroupStatus) -> v1::Group {
    let info = status.info;
    let (name, name_bytes) = convert::text_or_bytes(info.name);
    v1::Group {
        name,
        name_bytes,
        policy: status.policy.map(super::policy::message),
        consumers_count: info.consumers_count,
        pending_count: info.pending_count,
        lag: info.lag.or(info.unread).unwrap_or(0),
        last_delivered_id: Some(convert::id_message(info.last_delivered_id)),
        dead_letters_count: status.dead_letters_count,
        dead_letter_blocked: status.is_dead_letter_blocked,
        lost_count: status.lost_count,
        ..v1::Group::default()
    }
}

pub(super) fn start(position: v1::Position) -> Result<GroupStart, CallFailure> {
    Ok(GroupStart::After(match position.position {
        Some(Position::Start(true)) => EntryId::MIN,
        Some(Position::End(true)) => return Ok(GroupStart::Last),
        Some(Position::After(id)) => convert::entry_id(id),
        Some(Position::TimeMs(ms)) => {
            port_common::checks::time_ms("`time_ms`", ms)?;
            EntryId::new(ms, 0).saturating_previous()
        }
        _ => {
            let message = "`position` needs `start`, `end`, `after` or `time_ms`";
            return Err(CallFailure::invalid("NO_POSITION", message));
        }
    }))
}

/// The message for a delivery; `None` if its entry has been deleted since.
pub(super) fn delivery(fetched: Fetched<Entry>) -> Option<v1::Delivery> {
    let token = settle::token_of(&fetched);
    let entry = Some(convert::entry_message(fetched.entry)?);
    Some(v1::Delivery { entry, token, deliveries: fetched.deliveries, saved: fetched.saved })
}

/// Converts the settlements of a gRPC request. Fails if there are too many, or if one is invalid.
pub(super) fn settlements(all: Vec<v1::Settlement>) -> Result<Vec<(Token, Action)>, CallFailure> {
    settle::checked(all.into_iter().map(settlement))
}

fn settlement(settlement: v1::Settlement) -> StatedSettlement {
    let action = match settlement.action() {
        v1::Action::Unspecified => None,
        v1::Action::Ack => Some(StatedAction::Ack),
        v1::Action::Retry => Some(StatedAction::Retry),
        v1::Action::Release => Some(StatedAction::Release),
        v1::Action::Extend => Some(StatedAction::Extend),
        v1::Action::DeadLetter => Some(StatedAction::DeadLetter),
        v1::Action::Save => Some(StatedAction::Save),
    };
    let v1::Settlement {
        token, delay_ms, reason, result, result_dropped, saved, save_number, ..
    } = settlement;
    let result = match result {
        _ if result_dropped => JobResult::Dropped,
        Some(value) => JobResult::of(value),
        None => JobResult::None,
    };
    StatedSettlement { token, action, delay_ms, reason, result, saved, save_number }
}

/// Converts the results of settlements into the enum numbers of [`v1::SettleResult`].
pub(super) fn results(all: Vec<Settled>) -> Vec<i32> {
    all.into_iter().map(result).collect()
}

fn result(settled: Settled) -> i32 {
    i32::from(match settled {
        Settled::Done => v1::SettleResult::Settled,
        Settled::NotYours => v1::SettleResult::NotYours,
        Settled::Parked => v1::SettleResult::Parked,
        Settled::NotSaved => v1::SettleResult::NotSaved,
    })
}
