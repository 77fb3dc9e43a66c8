//! Why a group has entries that it has not finished, in a word or two for lists.

use bytes::Bytes;
use maud::{Markup, Render, html};
use port_common::failure::CallFailure;
use port_common::group::workers::has_no_worker;
use port_common::rights::Operation;
use streams::controls::{Holds, Pause};
use streams::reply::GroupStatus;

use super::group::lag;
use super::holds;
use crate::console::visit::Visit;

/// A list doesn't read the consumers of a group that has more than this.
const CONSUMERS_MAX: u64 = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    Paused,
    NoWorker,
    /// MAXPENDING is reached.
    Full,
    AtRate,
    /// All unread entries wait behind others of their keys.
    Blocked,
    /// MAXBACKLOG refuses appends.
    BacklogFull,
    /// Nothing holds the group back, and its workers have yet to get to all entries.
    Busy,
}

/// All causes that apply to a group.
pub(super) async fn read(
    visit: &Visit<'_>,
    key: &Bytes,
    group: &GroupStatus,
) -> Result<Vec<Cause>, CallFailure> {
    let holds = holds::read(visit, key, &group.info.name, 0).await?;
    let lag = lag(group);
    let has_work = lag > 0 || group.info.pending_count > 0;
    let all = [
        (Cause::Paused, holds.pause != Pause::None),
        (Cause::NoWorker, has_work && lacks_worker(visit, key, group, &holds).await?),
        (Cause::Full, holds::reached_max(group, &holds).is_some()),
        (Cause::AtRate, lag > 0 && holds::is_at_rate(visit, key, group, &holds)),
        (
            Cause::Blocked,
            holds.blocked_count >= lag.max(1) && holds.quotas.is_none_or(|it| it.keys_in_line == 0),
        ),
        (Cause::BacklogFull, holds.quotas.is_some_and(|it| it.is_full)),
    ];
    let causes =
        Vec::from_iter(all.into_iter().filter_map(|(cause, applies)| applies.then_some(cause)));
    Ok(if causes.is_empty() && lag > 0 { vec![Cause::Busy] } else { causes })
}

async fn lacks_worker(
    visit: &Visit<'_>,
    key: &Bytes,
    group: &GroupStatus,
    holds: &Holds,
) -> Result<bool, CallFailure> {
    let count = group.info.consumers_count;
    if !(1..=CONSUMERS_MAX).contains(&count) || !visit.client.may_use(Operation::ListConsumers, key)
    {
        return Ok(count == 0);
    }
    let consumers =
        visit.client.doing(Operation::ListConsumers)?.consumers(key, &group.info.name).await?;
    Ok(has_no_worker(group, holds, &consumers))
}

impl Cause {
    /// Whether the group's work waits until a person acts.
    pub(super) fn needs_person(self) -> bool {
        matches!(self, Self::Paused | Self::NoWorker | Self::BacklogFull)
    }
}

impl Render for Cause {
    fn render(&self) -> Markup {
        let text = match self {
            Self::Paused => "paused",
            Self::NoWorker => "no worker",
            Self::Full => "full",
            Self::AtRate => "RATE reached",
            Self::Blocked => "blocked by keys",
            Self::BacklogFull => "backlog full",
            Self::Busy => "workers are busy",
        };
        html! { " " span.tag.warn[self.needs_person()] { (text) } }
    }
}
