//! Distributes cluster-wide settings to every shard. The meta group stores the chosen settings. A
//! shard follows the settings in its own log, and its leader adds newer ones there. All replicas
//! thus change their behaviour at the same log entry, and an acknowledged choice is as durable as
//! the data. Settings of single nodes are not handled here.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use replication::peers::router::Router;
use replication::requests::meta;
use replication::requests::routing::Routing;
use shard_api::settings::Settings;
use shard_api::{Outcome, ProposeError};
use streams::command::{Command, ShardCommand};
use streams::reply::Reply;
use tokio::time::{Instant, sleep};
use topology::{MetaCommand, MetaReply};

use crate::common::CommonParts;
use crate::fatal::FatalCause;
use crate::local::groups::Groups;
use crate::local::intake::Intake;

/// Time between two checks whether this node has applied the chosen settings.
const CHECK_EVERY: Duration = Duration::from_millis(2);

/// Changes the cluster's settings, and has this node and its shards follow them and the format.
pub(crate) struct SettingsSync {
    groups: Arc<Groups>,
    intake: Arc<Intake>,
    routing: Arc<Routing>,
    router: Arc<Router>,
    request_timeout: Duration,
}

impl SettingsSync {
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>, intake: Arc<Intake>) -> Self {
        Self {
            groups,
            intake,
            routing: parts.routing.clone(),
            router: parts.router.clone(),
            request_timeout: parts.options.request_timeout,
        }
    }

    /// The chosen settings, as far as this node has applied them.
    pub(crate) fn applied(&self) -> Option<Settings> {
        Some(Settings::of(self.groups.meta()?.settings()))
    }

    /// Changes settings of the whole cluster. Returns once every shard follows them and this node
    /// has applied them.
    pub(crate) async fn configure(&self, values: BTreeMap<String, u64>) -> Outcome {
        self.groups.check_fence()?;
        let deadline = Instant::now() + self.request_timeout;
        let revision = self.record(values).await?;
        let settings = loop {
            match self.applied() {
                Some(settings) if settings.shards.revision >= revision => break settings,
                _ if Instant::now() >= deadline => return Err(ProposeError::Unknown),
                _ => sleep(CHECK_EVERY).await,
            }
        };
        let shards = self.routing.table().map.shards();
        let proposals: Vec<_> = shards
            .map(|shard| {
                self.intake
                    .propose(shard, Command::Shard(ShardCommand::SetSettings(settings.shards)))
            })
            .collect();
        for proposal in proposals {
            // If a shard misses the settings now, its leader adds them later.
            if !matches!(proposal.await, Ok(Ok(_))) {
                return Err(ProposeError::Unknown);
            }
        }
        Ok(Reply::Ok)
    }

    /// Records settings in the meta group, and returns their revision.
    async fn record(&self, values: BTreeMap<String, u64>) -> Result<u64, ProposeError> {
        let group = self.groups.meta_group().map_err(|_| ProposeError::Expired)?;
        let command = MetaCommand::Configure { values };
        match meta::propose(&self.router, &group, &command, self.request_timeout).await {
            Ok(MetaReply::Configured(revision)) => Ok(revision),
            Ok(_) => Err(ProposeError::Stopped),
            Err(why) => {
                tracing::warn!(%why, "the meta group did not accept the settings");
                Err(ProposeError::Unknown)
            }
        }
    }

    /// Applies the chosen format and settings. Shards that this node leads get the settings if
    /// theirs are older: the node that chose them may have gone before every shard had them.
    pub(crate) fn follow(&self) -> Result<(), FatalCause> {
        let Some(meta) = self.groups.meta() else { return Ok(()) };
        self.router.follow_format(&meta)?;
        let chosen = Settings::of(meta.settings()).shards;
        for group in self.groups.led_data() {
            let revision = group.replica.with(|data| data.state().settings().revision);
            if revision < chosen.revision {
                // No reply is needed: the next call checks the result.
                drop(
                    self.intake
                        .propose(group.shard, Command::Shard(ShardCommand::SetSettings(chosen))),
                );
            }
        }
        Ok(())
    }
}
