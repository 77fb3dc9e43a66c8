//! The steps of a split that this node takes while it leads the old shard.

use std::time::Duration;

use base::ShardId;
use replica::checkpoint;
use replication::group::typed::DataGroup;
use replication::peers::router::Router;
use streams::command::{Command, ShardCommand};
use streams::split::{SplitProgress, SplitStep};
use tokio::time::{Instant, sleep};
use topology::{MetaCommand, Split, SplitChange, SplitStage};

use crate::local::groups::Groups;
use crate::local::intake::Intake;
use crate::local::shards::LocalShards;
use crate::split::fork;
use crate::split::fork::ForkStage;
use crate::split::state::{BUSY, IDLE, progress, under_way};

/// How long a split waits for slow voters once a majority is ready. After the split, they copy the
/// new shard from a peer.
const STRAGGLERS_TIMEOUT: Duration = Duration::from_secs(30);

/// Takes each step of one split from what the shard and the meta group have applied.
pub(super) struct SplitLeader<'a> {
    shards: &'a LocalShards,
    groups: &'a Groups,
    intake: &'a Intake,
    router: &'a Router,
    /// Since when a majority has been ready for the next step.
    waits_since: Option<Instant>,
    /// Whether this node has started the first election of the new shard.
    has_campaigned: bool,
}

impl<'a> SplitLeader<'a> {
    pub(super) fn new(
        shards: &'a LocalShards,
        groups: &'a Groups,
        intake: &'a Intake,
        router: &'a Router,
    ) -> Self {
        Self { shards, groups, intake, router, waits_since: None, has_campaigned: false }
    }

    /// Drives the split with this number whenever this node leads the old shard, until the split has
    /// ended.
    pub(super) async fn run(mut self, number: u64) {
        while let Some(split) = under_way(self.shards, number) {
            let group = self.shards.data_group(split.shard).filter(|it| it.leads());
            let pause = match group {
                Some(group) => self.step(&group, split).await,
                None => IDLE,
            };
            sleep(pause).await;
        }
    }

    /// Takes the next step if it is due. Returns how long to wait before the one after it.
    async fn step(&mut self, group: &DataGroup, split: Split) -> Duration {
        let Split { shard, new, cut, stage, .. } = split;
        match (progress(group, &split), stage) {
            (SplitProgress::NotBegun | SplitProgress::Begun, SplitStage::Cancelling) => {
                self.propose(group, split, SplitStep::Cancel).await;
            }
            (SplitProgress::NotBegun, SplitStage::Copying) => {
                let slots = self.shards.map().and_then(|map| map.slots_of(shard));
                let Some((first, last)) = slots.filter(|(_, last)| cut <= *last) else {
                    return IDLE;
                };
                tracing::info!(%shard, %new, cut = cut.0, "splitting a shard");
                self.propose(group, split, SplitStep::Begin { first, cut, last }).await;
            }
            (SplitProgress::Begun, SplitStage::Copying) => {
                if !self.are_voters_ready(group, split, ForkStage::Ready).await {
                    return IDLE;
                }
                self.propose(group, split, SplitStep::Cut).await;
                return Duration::ZERO;
            }
            // A new leader has yet to apply the cut.
            (SplitProgress::NotBegun | SplitProgress::Begun, SplitStage::Finishing) => {}
            (SplitProgress::Cut, SplitStage::Copying | SplitStage::Cancelling) => {
                self.record(split, SplitChange::Cut).await;
            }
            (SplitProgress::Cut, SplitStage::Finishing) => {
                if self.are_voters_ready(group, split, ForkStage::Started).await {
                    self.propose(group, split, SplitStep::End).await;
                }
            }
            (SplitProgress::Ending, _) => {
                // A checkpoint after each step keeps the store's batches small.
                checkpoint::save_applied(&group.replica).await;
                self.propose(group, split, SplitStep::End).await;
            }
            (SplitProgress::Over, _) => self.record(split, SplitChange::Ended).await,
        }
        BUSY
    }

    /// Whether enough voters have reached the stage `wanted`. A majority is always required. The other voters
    /// that answer, and the standbys, are then awaited for at most `STRAGGLERS_TIMEOUT`.
    async fn are_voters_ready(
        &mut self,
        group: &DataGroup,
        split: Split,
        wanted: ForkStage,
    ) -> bool {
        let stages = fork::stages(self.groups, self.router, group.voters(), split).await;
        let ready = stages.iter().flatten().filter(|stage| **stage >= wanted).count();
        if 2 * ready <= stages.len() {
            self.waits_since = None;
            return false;
        }
        if wanted == ForkStage::Started {
            self.campaign(split.new).await;
        }
        let since = *self.waits_since.get_or_insert_with(Instant::now);
        let answering = stages.iter().flatten().count();
        since.elapsed() >= STRAGGLERS_TIMEOUT
            || (ready == answering && self.are_standbys_ready(split, wanted).await)
    }

    /// Whether the standbys let the split take its next step. The cut waits for no standby. No client waits
    /// for the end of the split, so that step gives the standbys that answer time to make the new shard
    /// themselves, instead of copying it from a distant node.
    async fn are_standbys_ready(&self, split: Split, wanted: ForkStage) -> bool {
        if wanted < ForkStage::Started {
            return true;
        }
        let standbys = Vec::from_iter(self.shards.meta().unwrap_or_default().full_copies());
        let stages = fork::stages(self.groups, self.router, standbys, split).await;
        stages.iter().flatten().all(|stage| *stage >= wanted)
    }

    /// Starts the new shard's first election, so that its clients need not wait for a timeout.
    async fn campaign(&mut self, new: ShardId) {
        if !self.has_campaigned
            && let Some(group) = self.shards.data_group(new)
            && group.term().unwrap_or(0) == 0
        {
            self.has_campaigned = true;
            drop(group.raft.trigger().elect(false).await);
        }
    }

    /// Proposes a step, and waits for its reply or for the split to advance. If an earlier leader has
    /// cut the shard, the reply waits for the new map, which only the next step brings.
    async fn propose(&mut self, group: &DataGroup, split: Split, step: SplitStep) {
        self.waits_since = None;
        // The shard may have been cut since the step was chosen.
        let before = progress(group, &split);
        if before == SplitProgress::Cut && matches!(step, SplitStep::Cut | SplitStep::Cancel) {
            return;
        }
        let command = Command::Shard(ShardCommand::Split { number: split.number, step });
        let advanced = async {
            while progress(group, &split) == before {
                sleep(BUSY).await;
            }
        };
        tokio::select! {
            biased;
            outcome = self.intake.propose(split.shard, command) => {
                if !matches!(outcome, Ok(Ok(_))) {
                    sleep(IDLE).await;
                }
            }
            () = advanced => {}
        }
    }

    async fn record(&self, split: Split, change: SplitChange) {
        match self.groups.propose(MetaCommand::Split { number: split.number, change }).await {
            Ok(_) => tracing::debug!(shard = %split.shard, ?change, "recorded a step of a split"),
            Err(why) => tracing::debug!(%why, "a step of a split is not recorded yet"),
        }
    }
}
