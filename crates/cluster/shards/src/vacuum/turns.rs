//! Gives the nodes their turns in a vacuum. The node that an operator's program calls keeps nothing for that: at each call it
//! asks all nodes, and starts the next one. So any node can take the next call.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use futures::future::join_all;
use parking_lot::Mutex;
use replication::group::snapshot_receive::IncomingSnapshots;
use replication::peers::router::call::{IncomingCall, Method};
use shard_api::{AdminError, NodeVacuum, Unavailable, VacuumId, VacuumStage, format};
use tokio::sync::Notify;

use super::message::{Request, decode_reply, encode_reply};
use super::progress::{Failure, Progress};
use super::stages::{Arrivals, Stages};
use crate::common::CommonParts;
use crate::local::groups::Groups;
use crate::local::intake::Intake;

const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// A node gives up a vacuum that would need more turns than this.
const TURNS_MAX: u32 = 5;

/// How many earlier vacuums a node remembers, so that two programs don't displace each other for ever.
const DISPLACED_MAX: usize = 16;

/// This node's part in vacuums.
pub(crate) struct Vacuum {
    stages: Stages,
    known: Mutex<Known>,
    /// Notified when the node begins to prepare, or to work.
    has_work: Notify,
}

#[derive(Default)]
struct Known {
    latest: Option<Latest>,
    displaced: VecDeque<VacuumId>,
}

struct Latest {
    id: VacuumId,
    progress: Progress,
    turns_count: u32,
    /// The arrivals at the beginning of the node's last complete turn.
    arrivals: Arrivals,
}

impl Vacuum {
    pub(crate) fn new(
        common: &Arc<CommonParts>,
        groups: Arc<Groups>,
        intake: Arc<Intake>,
        snapshots: Arc<IncomingSnapshots>,
    ) -> Self {
        let stages = Stages { common: common.clone(), groups, intake, snapshots };
        Self { stages, known: Mutex::default(), has_work: Notify::new() }
    }

    /// Asks all nodes how far they are, and starts the next one if all others wait or are done.
    pub(crate) async fn step(&self, id: VacuumId) -> Result<Vec<NodeVacuum>, AdminError> {
        let groups = &self.stages.groups;
        // Without a majority, the members that this node knows tell which nodes are away.
        let current = groups.current_meta().await;
        let known = groups.meta().ok_or_else(|| AdminError::unknown(Unavailable::NoMetaGroup))?;
        let request = Request { id, is_turn: false };
        let mut nodes = join_all(format::members(&known).map(|node| self.ask(node, request))).await;
        if nodes.iter().all(|it| matches!(it.stage, VacuumStage::Waiting | VacuumStage::Done)) {
            current.map_err(AdminError::unknown)?;
            if let Some(next) = nodes.iter_mut().find(|it| it.stage == VacuumStage::Waiting) {
                *next = self.ask(next.node, Request { id, is_turn: true }).await;
            }
        }
        Ok(nodes)
    }

    async fn ask(&self, node: NodeId, request: Request) -> NodeVacuum {
        let common = &self.stages.common;
        if node == common.me {
            return self.answer(request);
        }
        let away = NodeVacuum::at(node, VacuumStage::Away);
        match common
            .router
            .call(node, ShardId::META, Method::Vacuum, request.encode(), CALL_TIMEOUT)
            .await
        {
            Ok(reply) => decode_reply(node, &reply.head).unwrap_or_else(|why| away.because(why)),
            Err(why) => away.because(why),
        }
    }

    /// Answers a peer's [`Vacuum::step`].
    pub(crate) fn serve(&self, call: IncomingCall) {
        let request = Request::decode(&call.content.head);
        call.responder.send_result(request.map(|request| encode_reply(&self.answer(request))));
    }

    fn answer(&self, Request { id, is_turn }: Request) -> NodeVacuum {
        let me = self.stages.common.me;
        let Known { latest, displaced } = &mut *self.known.lock();
        if displaced.contains(&id) {
            return NodeVacuum::at(me, VacuumStage::Failed).because(Failure::Displaced);
        }
        if let Some(earlier) = latest.take_if(|it| it.id != id) {
            displaced.truncate(DISPLACED_MAX - 1);
            displaced.push_front(earlier.id);
        }
        let Latest { progress, turns_count, arrivals, .. } = latest.get_or_insert_with(|| {
            self.has_work.notify_one();
            Latest {
                id,
                progress: Progress::new(me),
                turns_count: 0,
                arrivals: Arrivals::default(),
            }
        });
        match progress.report().stage {
            VacuumStage::Done if *arrivals != self.stages.arrivals() => {
                progress.begin(VacuumStage::Waiting)
            }
            VacuumStage::Waiting if *turns_count == TURNS_MAX => progress.fail(&Failure::Unsettled),
            VacuumStage::Waiting if is_turn => {
                *turns_count += 1;
                progress.begin(VacuumStage::Blocks);
                self.has_work.notify_one();
            }
            _ => {}
        }
        progress.report()
    }

    /// Does this node's work, until the node stops. A later vacuum ends that for an earlier one.
    pub(crate) async fn run(self: Arc<Self>) {
        self.has_work.notified().await;
        loop {
            tokio::select! {
                biased;
                () = self.has_work.notified() => {}
                () = self.work() => self.has_work.notified().await,
            }
        }
    }

    async fn work(&self) {
        let Some(progress) = self.known.lock().latest.as_ref().map(|it| it.progress.clone()) else {
            return;
        };
        let next_stage = match progress.report().stage {
            VacuumStage::Preparing => {
                self.stages.prepare(&progress).await.map(|()| VacuumStage::Waiting)
            }
            VacuumStage::Blocks => self.take_turn(&progress).await,
            _ => return,
        };
        match next_stage {
            Ok(stage) => progress.begin(stage),
            Err(Failure::Closed) => progress.begin(VacuumStage::Waiting),
            Err(failure) => {
                tracing::warn!(%failure, "this node gives up a vacuum");
                progress.fail(&failure);
            }
        }
    }

    async fn take_turn(&self, progress: &Progress) -> Result<VacuumStage, Failure> {
        tracing::info!("a vacuum begins to remove the freed bytes from this node's files");
        let arrivals = self.stages.run(progress).await?;
        tracing::info!("a vacuum has removed the freed bytes from this node's files");
        self.known.lock().latest.iter_mut().for_each(|it| it.arrivals = arrivals);
        Ok(VacuumStage::Done)
    }
}
