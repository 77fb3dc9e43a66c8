//! Distributes the defaults by key prefix to every shard. The meta group stores them. A shard follows
//! the copy in its own log, and its leader adds newer ones there, as with the settings.

use std::sync::Arc;
use std::time::Duration;

use replication::requests::routing::Routing;
use shard_api::defaults::{self, DefaultsChange, DefaultsError};
use shard_api::{AdminError, ProposeError};
use streams::command::{Command, ShardCommand};
use streams::defaults::{Defaults, PrefixDefaults};
use streams::reply::Reply;
use tokio::time::Instant;
use topology::{Meta, MetaReply};

use crate::common::CommonParts;
use crate::local::groups::Groups;
use crate::local::intake::Intake;

/// The pause between attempts to read the meta group.
const RETRY: Duration = Duration::from_millis(50);

/// Lists and changes the cluster's defaults, and has the shards follow them.
pub(crate) struct DefaultsSync {
    groups: Arc<Groups>,
    intake: Arc<Intake>,
    routing: Arc<Routing>,
    request_timeout: Duration,
}

impl DefaultsSync {
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>, intake: Arc<Intake>) -> Self {
        let request_timeout = parts.options.request_timeout;
        Self { groups, intake, routing: parts.routing.clone(), request_timeout }
    }

    /// The defaults with every change that was acknowledged before this call.
    pub(crate) async fn list(&self) -> Result<Vec<PrefixDefaults>, DefaultsError> {
        let meta = self.current_meta(Instant::now() + self.request_timeout).await?;
        Ok(defaults::of(meta.defaults()).prefixes)
    }

    /// Changes the defaults, and waits until every shard follows them. Returns whether the prefix
    /// had defaults before.
    pub(crate) async fn change(&self, change: DefaultsChange) -> Result<bool, DefaultsError> {
        change.check()?;
        self.groups.check_fence()?;
        let deadline = Instant::now() + self.request_timeout;
        let had_defaults = self.record(&change, deadline).await?;
        let meta = self.current_meta(deadline).await.map_err(|_| ProposeError::Unknown)?;
        self.distribute(&defaults::of(meta.defaults())).await?;
        Ok(had_defaults)
    }

    /// Records a change in the meta group. It names the revision on which it is based, so that a
    /// late copy of the command can't undo a later change.
    async fn record(
        &self,
        change: &DefaultsChange,
        deadline: Instant,
    ) -> Result<bool, DefaultsError> {
        let mut meta = self.current_meta(deadline).await?;
        loop {
            let had_defaults = meta.defaults().by_prefix.contains_key(&change.prefix()[..]);
            match self.groups.propose(change.command(meta.defaults())?).await {
                Ok(MetaReply::Outdated) if Instant::now() < deadline => {}
                // An earlier copy of the command may have been applied, and then been overwritten.
                Ok(MetaReply::Outdated) | Err(AdminError::Unknown(_)) => {
                    return Err(ProposeError::Unknown.into());
                }
                Ok(_) => return Ok(had_defaults),
                Err(AdminError::Refused(why)) => {
                    tracing::warn!(%why, "the meta group did not accept the defaults");
                    return Err(ProposeError::Expired.into());
                }
            }
            meta = self.current_meta(deadline).await.map_err(|_| ProposeError::Unknown)?;
        }
    }

    /// The cluster's current state. Waits for a leader of the meta group until `deadline`.
    async fn current_meta(&self, deadline: Instant) -> Result<Arc<Meta>, ProposeError> {
        let attempts = async {
            loop {
                match self.groups.current_meta().await {
                    Ok(meta) => return meta,
                    Err(why) => tracing::debug!(%why, "retrying to read the defaults"),
                }
                tokio::time::sleep(RETRY).await;
            }
        };
        tokio::time::timeout_at(deadline, attempts).await.map_err(|_| ProposeError::Expired)
    }

    /// Sends the defaults to every shard, also to one that a split adds meanwhile.
    async fn distribute(&self, defaults: &Defaults) -> Result<(), ProposeError> {
        loop {
            let map = self.routing.map();
            let propose = |shard| {
                self.intake
                    .propose(shard, Command::Shard(ShardCommand::SetDefaults(defaults.clone())))
            };
            let outcomes = futures::future::join_all(map.shards().map(propose)).await;
            if self.routing.map().len() != map.len() {
                continue;
            }
            // If a shard misses the defaults now, its leader adds them later.
            let is_applied = |outcome: &_| matches!(outcome, Ok(Ok(Reply::Ok)));
            return outcomes.iter().all(is_applied).then_some(()).ok_or(ProposeError::Unknown);
        }
    }

    /// Proposes the cluster's current defaults to each shard that this node leads and that has older
    /// ones. The node that changed the defaults may have stopped before every shard had them.
    pub(crate) fn follow(&self) {
        let Some(meta) = self.groups.meta() else { return };
        let chosen = meta.defaults();
        if chosen.revision == 0 {
            return;
        }
        for group in self.groups.led_data() {
            let revision = group.replica.with(|data| data.state().defaults_revision());
            if revision < chosen.revision {
                // No reply is needed: the next call checks the result.
                drop(self.intake.propose(
                    group.shard,
                    Command::Shard(ShardCommand::SetDefaults(defaults::of(chosen))),
                ));
            }
        }
    }
}
