//! Raises the cluster's format, which is one of the meta group's settings: by itself to [`Format::OLDEST`], and to the
//! newest one when the operator finishes an upgrade. It converts no data.

use std::sync::Arc;
use std::time::Duration;

use base::Format;
use replica::meta::view;
use replication::group::typed::MetaGroup;
use replication::peers::router::Router;
use replication::requests::meta;
use shard_api::board::ProblemBoard;
use shard_api::problem::ProblemKind;
use shard_api::{AdminError, format};
use tokio::time::{Instant, sleep};

use crate::common::CommonParts;
use crate::local::groups::Groups;

/// Time between two looks at the meta group, while requests wait for it.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Time between two attempts to raise the format.
const RAISE_EVERY: Duration = Duration::from_millis(500);

/// The key of this part's problem on the board.
const PROBLEM: &str = "format";

/// Proposes the changes of the cluster's format.
pub(crate) struct Upgrade {
    groups: Arc<Groups>,
    router: Arc<Router>,
    problems: ProblemBoard,
}

impl Upgrade {
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>) -> Self {
        Self { groups, router: parts.router.clone(), problems: parts.options.problems.clone() }
    }

    /// Returns once this node has applied the cluster's shard map, and a format of at least [`Format::OLDEST`]. After a
    /// restart, both may exist in the log only.
    pub(crate) async fn reach_oldest(&self) {
        let mut next_attempt = Instant::now();
        loop {
            match self.groups.meta().filter(|meta| meta.map().is_some()).map(|meta| meta.format()) {
                Some(used) if used >= Format::OLDEST => return self.problems.clear(PROBLEM),
                Some(used) if Instant::now() >= next_attempt => {
                    self.try_to_raise(used).await;
                    next_attempt = Instant::now() + RAISE_EVERY;
                }
                Some(_) | None => sleep(LOOK_EVERY).await,
            }
        }
    }

    /// Raises the format only if a majority runs this program. Otherwise the other nodes still serve, and their operator
    /// may yet take them back to an earlier release.
    async fn try_to_raise(&self, used: Format) {
        let cause = format!(
            "it does not serve, because the cluster uses format {used}, and its version needs at least format {}",
            Format::OLDEST
        );
        let next_step = format!(
            "if the other nodes run {}, run `weir upgrade finish`. Otherwise start its old program again, or make a \
             backup and start all nodes with this version, which can't be undone",
            Format::OLDEST_RELEASE
        );
        self.problems.set(PROBLEM, ProblemKind::OldFormat, cause, next_step);
        if self.groups.meta_group().is_ok_and(|group| self.has_upgraded_majority(&group))
            && let Err(why) = self.raise(Format::OLDEST).await
        {
            tracing::debug!(%why, "the cluster's format is not raised yet");
        }
    }

    fn has_upgraded_majority(&self, group: &MetaGroup) -> bool {
        let mut upgraded = vec![self.router.me().node];
        let peers = self.router.peers().into_iter();
        let peers = peers.filter(|(_, peer)| peer.connected && peer.format >= Format::NEWEST);
        upgraded.extend(peers.map(|(id, _)| id));
        group.is_quorum(&upgraded)
    }

    /// Switches the cluster to the newest format that this program knows, once every member knows it. If the upgrade to
    /// the previous release was never finished, finishes that one instead. There is no way back. Returns the format in use.
    pub(crate) async fn finish(&self) -> Result<Format, AdminError> {
        let meta = view(&self.groups.meta_group()?.replica);
        if meta.map().is_none() {
            return Err(AdminError::refused("the cluster is forming: wait until it is ready"));
        }
        if meta.format() >= Format::NEWEST {
            return Ok(meta.format());
        }
        let next = if meta.format() < Format::OLDEST { Format::OLDEST } else { Format::NEWEST };
        meta::check_format_known(&self.router, format::members(&meta), next)
            .map_err(AdminError::refused)?;
        self.raise(next).await?;
        Ok(next)
    }

    async fn raise(&self, format: Format) -> Result<(), AdminError> {
        self.groups.propose(format::command(format)).await?;
        tracing::info!(%format, "the cluster uses a new format: no node can go back to a version that lacks it");
        Ok(())
    }
}
