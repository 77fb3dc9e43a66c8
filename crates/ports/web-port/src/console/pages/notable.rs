//! The groups that the overview and the list of dead letters choose from.

use std::time::Duration;

use bytes::Bytes;
use maud::{Markup, html};
use port_common::failure::{CallFailure, if_found};
use port_common::metrics::figures::GroupFigures;
use port_common::rights::Operation;
use tokio::time::timeout;

use super::group::lag;
use super::groups;
use crate::console::history::Nodes;
use crate::console::view::link::Link;
use crate::console::view::routes::View;
use crate::console::visit::Visit;

/// The overview must open without a majority, so it gives up its reads of shards after this time.
pub(super) const READ_TIMEOUT: Duration = Duration::from_millis(1500);

pub(super) struct Notable {
    pub(super) groups: Vec<GroupFigures>,
    /// Whether these are all groups that the user may see.
    pub(super) is_whole: bool,
}

impl Notable {
    /// The nodes report only their most notable groups, and those may all belong to other users. The groups of a user who
    /// sees only some are then read from the shards.
    pub(super) async fn read(visit: &Visit<'_>, nodes: &Nodes) -> Self {
        let reported = Vec::from_iter(nodes.values().flat_map(|it| &it.groups));
        let visible = reported
            .iter()
            .copied()
            .filter(|it| visit.client.may_use(Operation::ListGroups, &it.key));
        let mut notable = Self {
            groups: visible.cloned().collect(),
            is_whole: nodes.values().all(|it| it.has_all_groups()),
        };
        if !notable.is_whole
            && notable.groups.len() < reported.len()
            && visit.client.may(Operation::ListStreams, [])
            && let Ok(Ok(own)) = timeout(READ_TIMEOUT, Self::read_own(visit)).await
        {
            notable.groups.retain(|it| {
                own.groups.iter().all(|own| (&own.key, &own.group) != (&it.key, &it.group))
            });
            notable.groups.extend(own.groups);
            notable.is_whole = own.is_whole;
        }
        notable
    }

    async fn read_own(visit: &Visit<'_>) -> Result<Self, CallFailure> {
        let listed = groups::read(visit, Bytes::new(), groups::Position::default()).await?;
        let backend = visit.client.doing(Operation::ListGroups)?;
        let counting = visit.site.count_dead_letters();
        let mut groups = Vec::new();
        for (key, status) in &listed.groups {
            let oldest =
                if_found(backend.oldest_unacknowledged(key, &status.info.name).await)?.flatten();
            let dead_letter_key =
                status.policy.as_ref().and_then(|it| it.dead_letter_stream.clone());
            groups.push(GroupFigures {
                key: key.to_vec(),
                group: status.info.name.to_vec(),
                lag: lag(status),
                pending: status.info.pending_count,
                oldest_ms: oldest.map_or(0, |id| visit.now_ms.saturating_sub(id.ms)),
                dead_letters: status.dead_letters_count,
                own_dead_letters: counting.of_group(key, status).await,
                lost: status.lost_count,
                dead_letter_key: dead_letter_key.unwrap_or_default().into(),
            });
        }
        Ok(Self { groups, is_whole: listed.next.is_none() })
    }

    /// The line below a list of `shown_count` groups, if there may be more.
    pub(super) fn others(&self, shown_count: usize) -> Markup {
        html! {
            @if !self.is_whole || shown_count < self.groups.len() {
                p.muted { "These are not all groups. " a href=(Link::to(View::Groups)) { "See all" } "." }
            }
        }
    }
}
